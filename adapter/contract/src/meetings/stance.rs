//! The tool `stance`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Approvals;
use crate::limits;
use crate::schema::KnownId;
use crate::tool::{Hints, Tool};
use crate::validate::Violation;

/// A conversation's opinion of a proposal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Opinion {
    /// Agree. A note is a reservation.
    Endorse,
    /// Disagree. The note gives the reason.
    Object,
    /// Withdraw the previous stance.
    Withdraw,
}

/// Arguments of `stance`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StanceInput {
    /// The meeting.
    #[schemars(with = "KnownId")]
    pub meeting_id: String,
    /// The proposal's number.
    #[schemars(range(min = 1))]
    pub message_id: u64,
    /// The opinion.
    pub stance: Opinion,
    /// Required to object.
    #[schemars(length(max = limits::STANCE_NOTE_CHARS_MAX))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// Result of `stance`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StanceOutput {
    /// Always true. A refusal is an error, not a result.
    pub ok: bool,
    /// The meeting.
    pub meeting_id: String,
    /// The proposal's number.
    pub message_id: u64,
    /// The stance that was taken.
    pub stance: Opinion,
    /// The number of the current draft; null if there is none.
    pub current_proposal_id: Option<u64>,
    /// True if the stance counts for consensus. The stance of an instance never does.
    pub counted: bool,
    /// The reason why the stance does not count, and the fix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncounted: Option<String>,
    /// The stances on the proposal, including this one.
    pub approvals: Approvals,
    /// True if this was the last stance needed, so that the meeting is closed.
    pub decided: bool,
    /// The number of the message that records the decision, if this stance adopted the draft.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decision_id: Option<u64>,
}

/// The tool `stance`.
#[derive(Debug)]
pub struct Stance;

impl Tool for Stance {
    const NAME: &'static str = "stance";
    const TITLE: &'static str = "Stance";
    const DESCRIPTION: &'static str =
        "Endorses or objects to a proposal. Drafts need all required approvers, author included.";
    // Like a vote, a stance changes only the caller's own answer. Clients ask their user before a
    // destructive tool, which would stall the meeting.
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = true;
    type Input = StanceInput;
    type Output = StanceOutput;

    fn check(input: &StanceInput) -> Result<(), Violation> {
        if input.stance == Opinion::Object && input.note.is_none() {
            let message = "is missing; give the reason when the stance is object";
            return Err(Violation::new("note", message));
        }
        Ok(())
    }
}
