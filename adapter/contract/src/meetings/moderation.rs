//! Moderated meetings: invitations, turns and limits.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Meeting, MeetingStatus};
use crate::chat::Message;
use crate::limits;
use crate::schema::{KnownId, brief, no_description};
use crate::tool::{Hints, Tool};
use crate::validate::Violation;

/// The question and the limits of a moderated meeting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Agenda {
    /// The question; empty if the topic says it.
    pub question: String,
    /// The time limit (RFC 3339, UTC, milliseconds). An outage of the cluster postpones it.
    pub deadline: String,
    /// True while its initiator's work is paused. The time limit then stands still.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
    /// The limit that ended the meeting. Its `endReason` is then `manual`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<Limit>,
}

/// A limit that ends a meeting without a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Limit {
    /// The time is up.
    Time,
    /// Agents have posted too often.
    Turns,
    /// Too many drafts were rejected.
    Drafts,
}

/// A member that a meeting waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Waiting {
    /// The member's id.
    pub id: String,
    /// Its name.
    pub name: String,
    /// The contribution that is missing.
    pub owes: Contribution,
    /// The reason why it is still missing.
    pub why: Delay,
    /// The cause of a failure, and its fix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// True if its model's provider has failed, and nexus retries the turn.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub retrying: bool,
}

/// A contribution that a meeting needs from a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Contribution {
    /// A first answer to the question.
    Position,
    /// A draft of the decision.
    Draft,
    /// An endorsement of the draft, or an objection.
    Stance,
}

/// The reason why a member has not taken its turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Delay {
    /// The agent is working, or about to be woken or started.
    Thinking,
    /// The agent waits for a person's approval.
    Approval,
    /// The member was asked, and has not answered.
    NoAnswer,
    /// The agent cannot be woken, and sees the request at its next prompt.
    NextPrompt,
    /// Its machine is asleep.
    Asleep,
    /// Its machine is offline.
    Offline,
    /// The agent has ended.
    Ended,
    /// The agent could not be started, or has failed.
    Failed,
}

/// Everything that a member needs to take part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Briefing {
    /// The topic.
    pub topic: String,
    /// The question to decide.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub question: Option<String>,
    /// The names of the members.
    pub members: Vec<String>,
    /// The latest messages, oldest first. `read_messages` with `afterId` returns earlier ones.
    pub recent: Vec<Message>,
    /// The open draft.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub draft: Option<Message>,
    /// The caller's next step.
    pub next_step: String,
}

/// Arguments of `invite_to_meeting`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InviteInput {
    /// The meeting.
    #[schemars(transform = no_description, with = "KnownId")]
    pub meeting_id: String,
    /// The agents, people, tasks and profiles to invite.
    #[schemars(length(max = limits::INVITEES_MAX), inner(length(max = limits::ID_CHARS_MAX)))]
    #[schemars(transform = brief, transform = no_description)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub with: Vec<String>,
    /// The members to remove.
    #[schemars(length(max = limits::INVITEES_MAX), inner(length(max = limits::ID_CHARS_MAX)))]
    #[schemars(transform = brief, transform = no_description)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remove: Vec<String>,
}

/// Result of `invite_to_meeting`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InviteOutput {
    /// Always true. A refusal is an error, not a result.
    pub ok: bool,
    /// The meeting.
    pub meeting_id: String,
    /// Its state. It is closed if the removal has decided the draft.
    pub status: MeetingStatus,
    /// The members that it waits for.
    pub waiting_for: Vec<Waiting>,
}

impl From<Meeting> for InviteOutput {
    fn from(Meeting { id, status, waiting_for, .. }: Meeting) -> Self {
        Self { ok: true, meeting_id: id, status, waiting_for }
    }
}

/// The tool `invite_to_meeting`.
#[derive(Debug)]
pub struct Invite;

impl Tool for Invite {
    const NAME: &'static str = "invite_to_meeting";
    const TITLE: &'static str = "Invite";
    const DESCRIPTION: &'static str = "Adds or removes members.";
    // An agent can remove only its own invitees, whose messages stay.
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = InviteInput;
    type Output = InviteOutput;

    fn check(input: &InviteInput) -> Result<(), Violation> {
        if input.with.is_empty() && input.remove.is_empty() {
            return Err(Violation::new(
                "with",
                "is empty; give a name to invite, or one to remove",
            ));
        }
        Ok(())
    }
}
