//! The steps of a task's history, and their meaning.

use nexus_ids::callers::CLUSTER;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Check, Evidence, Participant};

/// One step in a task's history.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Step {
    /// The time.
    pub at: String,
    /// The actor.
    pub by: Participant,
    /// The machine from which the actor sent it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    /// The action, such as `handed in`.
    #[schemars(with = "String")]
    pub did: StepKind,
    /// The meaning of the action, if it has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<StepDetail>,
    /// The comment.
    pub text: String,
    /// Up to 500 characters of the agent's words, if it has answered, asked or given up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quote: Option<String>,
    /// The file that a comment is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The line in that file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<u64>,
    /// Only in a full history: the submission, which takes the place of the quote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<Box<Evidence>>,
    /// Only in a full history: the check that nexus ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<Box<Check>>,
}

/// The meaning of a step whose action has several.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum StepDetail {
    /// The agent has answered without changing a file.
    Answer,
    /// The agent has asked a question.
    Question,
    /// The agent cannot do the task.
    GaveUp,
    /// A person has replied to the agent's answer or question.
    Reply,
    /// Work has resumed in the task's workspace.
    FollowUp,
    /// A commit hook has rejected the files.
    HookRefusal,
    /// A plan was proposed or confirmed.
    Plan,
    /// The answers of a plan's subtasks were combined.
    CombinedAnswer,
    /// The change was merged on the forge.
    OnForge,
    /// A meaning from a newer version.
    #[serde(other)]
    Other,
}

/// The action of a step, as JSON names it. [`Step::happened`] gives its meaning.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant has the name of the state machine's")]
pub enum StepKind {
    Confirmed,
    Assigned,
    Released,
    #[serde(rename = "was refused")]
    Refused,
    #[serde(rename = "handed in")]
    Submitted,
    Returned,
    Accepted,
    Escalated,
    Cancelled,
    Reopened,
    #[serde(rename = "promise")]
    Promised,
    Edited,
    #[default]
    Commented,
    Prepared,
    #[serde(rename = "check failed")]
    CheckFailed,
    Interrupted,
    Queued,
    Conflicted,
    Landed,
    Rescued,
    Reviewed,
    Waited,
    Heard,
    Finished,
    Superseded,
    Paused,
    Resumed,
    /// An action from a newer version.
    #[serde(untagged)]
    Other(String),
}

/// The meaning of a step. A purge erases the texts of steps, and so the parts that are optional.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are sentences about the step's actor")]
pub enum Happened<'a> {
    ApprovedStart,
    /// The new owner, if the step names one.
    Assigned(Option<&'a str>),
    Released,
    Interrupted,
    PreparedWorkspace,
    Submitted,
    SubmittedWithoutEvidence,
    RefusedWork,
    FoundFailingCheck,
    Answered,
    Asked,
    GaveUp,
    ProposedPlan,
    ConfirmedPlan,
    CombinedAnswers,
    ReviewedFirst,
    Commented,
    RequestedChanges,
    Replied,
    ResumedWork,
    Approved,
    FinishedWithoutReview,
    Queued,
    CouldNotMerge,
    /// The target branch, followed by the commit.
    Merged(&'a str),
    /// The same, for a merge on the forge.
    SawMerge(&'a str),
    Published,
    RescuedWork,
    WaitedForAnswer,
    MessagedAgent,
    AnsweredBeforeComment,
    Escalated,
    Cancelled,
    Reopened,
    Edited,
    /// The due date (RFC 3339).
    Promised(&'a str),
    DeclinedDueDate,
    RecordedMissedDueDate,
    /// One of those three, before a purge.
    UpdatedDueDate,
    PausedSchedule,
    ResumedSchedule,
    /// The name of an action from a newer version.
    Other(&'a str),
}

impl Step {
    /// Decodes the step. No other code reads a step's text to learn what happened.
    #[must_use]
    pub fn happened(&self) -> Happened<'_> {
        match (&self.did, self.detail) {
            (StepKind::Assigned, _) if self.text.starts_with("to ") => self.by_kind(),
            (StepKind::Confirmed, Some(StepDetail::Plan)) => Happened::ConfirmedPlan,
            (_, Some(StepDetail::Plan)) => Happened::ProposedPlan,
            (_, Some(StepDetail::CombinedAnswer)) => Happened::CombinedAnswers,
            (_, Some(StepDetail::Answer)) => Happened::Answered,
            (_, Some(StepDetail::Question)) => Happened::Asked,
            (_, Some(StepDetail::GaveUp)) => Happened::GaveUp,
            (_, Some(StepDetail::Reply)) => Happened::Replied,
            (_, Some(StepDetail::FollowUp)) => Happened::ResumedWork,
            (_, Some(StepDetail::OnForge)) => {
                Happened::SawMerge(self.text.strip_prefix("on ").unwrap_or(&self.text))
            }
            (_, Some(StepDetail::HookRefusal | StepDetail::Other) | None) => self.by_kind(),
        }
    }

    fn by_kind(&self) -> Happened<'_> {
        match &self.did {
            StepKind::Confirmed => Happened::ApprovedStart,
            StepKind::Assigned => Happened::Assigned(self.text.strip_prefix("to ")),
            StepKind::Released => Happened::Released,
            StepKind::Refused if self.by.id == CLUSTER => Happened::RefusedWork,
            StepKind::Refused => Happened::SubmittedWithoutEvidence,
            StepKind::Submitted => Happened::Submitted,
            StepKind::Returned => Happened::RequestedChanges,
            StepKind::Accepted => Happened::Approved,
            StepKind::Finished => Happened::FinishedWithoutReview,
            StepKind::Escalated => Happened::Escalated,
            StepKind::Cancelled => Happened::Cancelled,
            StepKind::Reopened => Happened::Reopened,
            StepKind::Promised => match self.text.as_str() {
                "declined" => Happened::DeclinedDueDate,
                "broken" => Happened::RecordedMissedDueDate,
                text => {
                    text.strip_prefix("for ").map_or(Happened::UpdatedDueDate, Happened::Promised)
                }
            },
            StepKind::Edited => Happened::Edited,
            StepKind::Commented => Happened::Commented,
            StepKind::Prepared => Happened::PreparedWorkspace,
            StepKind::CheckFailed => Happened::FoundFailingCheck,
            StepKind::Interrupted => Happened::Interrupted,
            StepKind::Queued => Happened::Queued,
            StepKind::Conflicted => Happened::CouldNotMerge,
            StepKind::Landed => {
                self.text.strip_prefix("on ").map_or(Happened::Published, Happened::Merged)
            }
            StepKind::Rescued => Happened::RescuedWork,
            StepKind::Waited => Happened::WaitedForAnswer,
            StepKind::Heard => Happened::MessagedAgent,
            StepKind::Superseded => Happened::AnsweredBeforeComment,
            StepKind::Reviewed => Happened::ReviewedFirst,
            StepKind::Paused => Happened::PausedSchedule,
            StepKind::Resumed => Happened::ResumedSchedule,
            StepKind::Other(name) => Happened::Other(name),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn kinds_keep_their_names_in_json_also_if_they_are_unknown() {
        for (name, kind) in [
            ("handed in", StepKind::Submitted),
            ("landed", StepKind::Landed),
            ("danced", StepKind::Other("danced".to_owned())),
        ] {
            assert_eq!(json!(kind), name);
            assert_eq!(serde_json::from_value::<StepKind>(json!(name)).unwrap(), kind);
        }
    }
}
