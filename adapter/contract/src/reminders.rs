//! Reminders: a text that is delivered once, as a direct message, at a given time.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::board::Participant;
use crate::limits;
use crate::schema::{KnownId, brief, no_description};
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;

/// The tool of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[ToolSpec::of::<Remind>];

/// Arguments of `remind`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RemindInput {
    /// 20m, 15:30, or a date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::ID_CHARS_MAX), transform = brief)]
    pub at: Option<String>,
    /// The reminder's text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::REMARK_CHARS_MAX))]
    #[schemars(transform = brief, transform = no_description)]
    pub text: Option<String>,
    /// The recipient. Default: the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<KnownId>", transform = no_description)]
    pub to: Option<String>,
    /// The reminder to cancel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1), transform = brief, transform = no_description)]
    pub cancel: Option<u64>,
}

/// Result of `remind`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RemindOutput {
    /// The result in words.
    pub message: String,
    /// The pending reminders from or for the caller, earliest first.
    pub reminders: Vec<Reminder>,
}

/// A reminder.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Reminder {
    /// Its number.
    pub id: u64,
    /// The due time.
    pub at: String,
    /// The recipient.
    pub to: Participant,
    /// The text.
    pub text: String,
}

/// The tool `remind`.
#[derive(Debug)]
pub struct Remind;

impl Tool for Remind {
    const NAME: &'static str = "remind";
    const TITLE: &'static str = "Remind";
    const DESCRIPTION: &'static str = "Sets a reminder for any agent, or lists them.";
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = RemindInput;
    type Output = RemindOutput;

    fn check(input: &RemindInput) -> Result<(), Violation> {
        if input.at.is_none() && input.text.is_none() && input.to.is_none() {
            return Ok(());
        }
        if input.cancel.is_some() {
            return Err(Violation::new(
                "cancel",
                "cannot be combined with a new reminder; give it alone",
            ));
        }
        Violation::unless(input.at.is_some(), "at")?;
        Violation::unless(input.text.is_some(), "text")
    }
}
