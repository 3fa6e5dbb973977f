//! Decisions: a question that is settled by votes, by a person, or in the end by its default.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::board::Participant;
use crate::limits;
use crate::schema::{KnownId, brief, no_description};
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;

/// The tool of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[ToolSpec::of::<Decide>];

/// An action of the `decide` tool.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// List the open and the latest decisions, or show one.
    #[default]
    List,
    /// Put a question to the members who are present.
    Open,
    /// Vote.
    Vote,
    /// Decide without the votes. For people.
    Settle,
    /// Begin another round.
    Reopen,
}

/// Arguments of `decide`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DecideInput {
    /// The action.
    #[schemars(transform = no_description)]
    pub action: Action,
    /// The decision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = brief, transform = no_description)]
    pub id: Option<u64>,
    /// The round of a vote. Default: the one that you last read, or else the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100), transform = brief, transform = no_description)]
    pub round: Option<u32>,
    /// The chosen option, by its text or its number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::LINE_CHARS_MAX), transform = brief, transform = no_description)]
    pub option: Option<String>,
    /// Criterion, reason or evidence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::REMARK_CHARS_MAX), transform = brief)]
    pub text: Option<String>,
    /// The question.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::LINE_CHARS_MAX), transform = brief, transform = no_description)]
    pub question: Option<String>,
    /// 2 to 10 answers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::OPTIONS_MAX), inner(length(max = limits::LINE_CHARS_MAX)))]
    #[schemars(transform = no_description)]
    pub options: Vec<String>,
    /// The option that applies if nobody decides. Without one, the vote ends undecided.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::LINE_CHARS_MAX), transform = brief, transform = no_description)]
    pub default: Option<String>,
    /// Timeout; default 5m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::ID_CHARS_MAX), transform = brief)]
    pub within: Option<String>,
    /// The share of the present members that has to agree. Default: 51.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100), transform = brief, transform = no_description)]
    pub percent: Option<u32>,
    /// The room or meeting whose members vote. Default: everybody votes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<KnownId>", transform = no_description)]
    pub room: Option<String>,
    /// With list: only the finished votes with a lower id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(transform = brief, transform = no_description)]
    pub before: Option<u64>,
}

/// Result of `decide`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DecideOutput {
    /// The result in words.
    pub message: String,
    /// The decisions.
    pub decisions: Vec<Decision>,
    /// True if there are older ones, which `before` with the last id lists.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub more: bool,
}

/// The state of a decision.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// The members vote.
    #[default]
    Voting,
    /// Voting has timed out, and people are asked to decide.
    Escalated,
    /// The decision is made.
    Decided,
    /// Time ran out, and there is no default.
    Undecided,
}

impl State {
    /// Returns whether the decision has ended.
    #[must_use]
    pub fn is_closed(self) -> bool {
        matches!(self, Self::Decided | Self::Undecided)
    }
}

/// A decision.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Decision {
    /// Its number.
    pub id: u64,
    /// The room in which the question was asked.
    pub room: String,
    /// The question.
    pub question: String,
    /// The criterion for choosing an option.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub criterion: Option<String>,
    /// The options.
    pub options: Vec<String>,
    /// The option that applies if nobody decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default: Option<String>,
    /// The state.
    pub state: State,
    /// Its round, from 1.
    pub round: u32,
    /// The number of votes that one option needs.
    pub needed: u64,
    /// The votes of this round.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub votes: Vec<Vote>,
    /// The members who were asked and have not voted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<Participant>,
    /// The people who may vote too, but for whom nobody waits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub may_vote: Vec<Participant>,
    /// The deadline for voting or, after escalation, for people to decide.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// The chosen option.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decided: Option<String>,
    /// `quorum`, `default`, or the name of a person.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decided_by: Option<String>,
    /// One line for each reopening: its author, the previous outcome and the evidence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reopened: Vec<String>,
}

/// A vote.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Vote {
    /// The voter.
    pub by: Participant,
    /// The chosen option.
    pub option: String,
    /// The reason; may be empty.
    pub why: String,
}

/// The tool `decide`.
#[derive(Debug)]
pub struct Decide;

impl Tool for Decide {
    const NAME: &'static str = "decide";
    const TITLE: &'static str = "Decide";
    const DESCRIPTION: &'static str =
        "Opens or casts a vote. A timeout asks a person, then uses any default.";
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = DecideInput;
    type Output = DecideOutput;

    fn check(input: &DecideInput) -> Result<(), Violation> {
        match input.action {
            Action::List => Ok(()),
            Action::Open => Violation::unless(input.question.is_some(), "question"),
            Action::Reopen => Violation::unless(input.id.is_some(), "id"),
            Action::Vote | Action::Settle => {
                Violation::unless(input.id.is_some(), "id")?;
                Violation::unless(input.option.is_some(), "option")
            }
        }
    }
}
