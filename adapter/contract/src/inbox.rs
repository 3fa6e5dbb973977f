//! The items that wait for a person.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::approvals::ApprovalView;
use crate::board::Outcome;
use crate::consent::ConsentRequest;
use crate::decisions::Decision;
use crate::http::Body;
use crate::mail::Receipt;
use crate::meetings::Meeting;
use crate::outbox::QueuedAction;
use crate::rights::AccessRequestView;
use crate::schema;
use crate::tasks::Task;

/// `GET` with `by=person:NAME` returns the [`Pending`] items of that person. With `visit=true`,
/// the [`Summary`] of their next visit starts now. `POST` takes a [`Dismissal`].
pub const PATH_INBOX: &str = "/api/inbox";
/// `GET` a person's [`EarlierMessages`], with `?by=person:NAME`. `DELETE` returns
/// [`DeletedMessages`].
pub const PATH_MESSAGES: &str = "/api/messages";
/// The maximum number of [`EarlierMessages`], besides those that are queued.
pub const MESSAGES_LISTED_MAX: usize = 500;

/// A page of a person's direct messages, or the hits of a search in them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierMessages {
    /// The messages, oldest first.
    pub messages: Vec<EarlierMessage>,
    /// The value of `before` for the previous page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// True if a search has more hits.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub more: bool,
    /// True if hits may be missing, because the index is still being built.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub indexing: bool,
}

/// The result of deleting direct messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedMessages {
    /// The number of deleted messages.
    pub deleted: u64,
    /// True if the request has to be repeated for the rest.
    pub more: bool,
}

/// A direct message that a person has sent or received.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EarlierMessage {
    /// The id of the message.
    pub id: String,
    /// The id of the other side.
    pub with: String,
    /// The name of the other side.
    pub name: String,
    /// The time of sending (RFC 3339).
    pub at: String,
    /// The text.
    pub text: String,
    /// True if the person has received it.
    pub is_received: bool,
    /// `queued-local` or `refused`, for a message that has not left this machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<Receipt>,
}

/// A request to hide a warning or a saved change, or to deny an access request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Dismissal {
    /// The person: `person:NAME`.
    pub by: String,
    /// The item's key.
    pub key: String,
}

impl Body for Dismissal {
    const EXAMPLE: &'static str = r#"{"by": "person:ann", "key": "repository-1a2b3c4d"}"#;
    const IS_STRICT: bool = true;

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<Dismissal>);
        &SCHEMA
    }
}

/// The items that a person has to settle.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Pending {
    /// Permission requests and questions of coding agents.
    pub approvals: Vec<ApprovalView>,
    /// Requests for access to the coding agents of this machine.
    pub access_requests: Vec<AccessRequestView>,
    /// Meetings whose draft needs the person's stance.
    pub drafts: Vec<Meeting>,
    /// Tasks to review, confirm, reassign or do.
    pub tasks: Vec<Task>,
    /// True if `tasks` has reached a limit, so that further tasks may wait.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more_tasks: bool,
    /// The titles of the plans that have subtasks in `tasks`, by their parents' ids.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub plan_titles: BTreeMap<String, String>,
    /// Decisions to vote on or settle.
    pub decisions: Vec<Decision>,
    /// The ids of unread notifications that ask for a review or a person's attention. Their task is
    /// in `tasks` for as long as it waits, so an inbox hides them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub review_notifications: Vec<String>,
    /// The rows of the Inbox, worst first: the above, and the unread messages.
    #[serde(default)]
    pub items: Vec<Item>,
    /// The number on the web UI's Inbox: the `items`, and the unread messages that have none.
    #[serde(default)]
    pub waiting: usize,
    /// The workers that cannot start tasks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paused_workers: Vec<PausedWorker>,
    /// The machines that are refused, are stuck or have other data, each with the fix.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cluster_problems: Vec<String>,
    /// The changes that were queued on this machine, and no longer fitted on its return.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused_actions: Vec<QueuedAction>,
    /// The changes that an upgrade could not apply, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub saved_changes: Vec<SavedChange>,
    /// The person's approvals and replies that wait on this machine for a majority. Their tasks are
    /// still in `tasks`, but not in `items`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub queued_answers: Vec<QueuedAction>,
    /// The ids of the messages whose reply from the person waits on this machine for a majority.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub queued_replies: Vec<String>,
    /// The problems of repositories.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub repository_alerts: Vec<RepositoryAlert>,
    /// The stores that are nearly full, except those whose warning the person has dismissed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub storage_warnings: Vec<StorageWarning>,
    /// The requests for the consent of this machine's owner.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consent_requests: Vec<ConsentRequest>,
    /// The time since which all of the person's work is paused (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused_since: Option<String>,
    /// The work since the person last looked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<Summary>,
}

/// A store that has reached 90% of its limit, at which it refuses further writes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageWarning {
    /// The kind of store, such as `tasks` or `project_files`.
    pub store: String,
    /// The project or task that has this store; empty for the whole cluster.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// The number of items or bytes in the store.
    pub used: u64,
    /// The limit.
    pub limit: u64,
    /// The warning, and how to make room.
    pub text: String,
}

/// A change that was made just before an upgrade, and that the new version refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedChange {
    /// Its index in the log.
    pub index: u64,
    /// The time at which it was made (RFC 3339).
    pub at: String,
    /// The name of the person or agent who made it, or else of its machine.
    pub from: String,
    /// The name of its command, such as `chat_send`.
    pub kind: String,
    /// The texts in it, each on a line of its own.
    pub text: String,
    /// The reason why it was refused.
    pub refusal: String,
}

/// The work on all tasks since a person last looked at their Inbox.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// The start of the period (RFC 3339); `None` on the first visit.
    pub since: Option<String>,
    /// The number of tasks that were done, and still are.
    pub finished: u64,
    /// The latest of those tasks, newest first.
    pub tasks: Vec<FinishedTask>,
    /// The number of tasks that failed.
    pub failed: u64,
    /// The number of items in the Inbox now, including unread messages.
    pub waiting: usize,
    /// The uncached input tokens and the output tokens that the agents of tasks reported.
    pub tokens: u64,
    /// True if they may have used more.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tokens_incomplete: bool,
    /// The duration of their turns.
    pub duration_ms: u64,
    /// The latest moves of tasks away from absent machines, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failovers: Vec<Failover>,
    /// True if the period may have more of them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more_failovers: bool,
}

/// A task that continued on another machine, because its own was offline or asleep.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Failover {
    /// The task's id.
    pub task: String,
    /// The time at which it continued (RFC 3339).
    pub at: String,
    /// The absent machine.
    pub from: String,
    /// True if that machine had announced a sleep.
    pub was_asleep: bool,
    /// The machine that took over.
    pub to: String,
}

impl Summary {
    /// Returns whether any task has ended, moved or used tokens.
    #[must_use]
    pub fn has_news(&self) -> bool {
        self.finished > 0 || self.failed > 0 || self.tokens > 0 || !self.failovers.is_empty()
    }

    /// Returns the number of finished tasks that `tasks` leaves out.
    #[must_use]
    pub fn unlisted(&self) -> u64 {
        self.finished.saturating_sub(self.tasks.len() as u64)
    }
}

/// A task in a [`Summary`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishedTask {
    /// The task's id.
    pub id: String,
    /// The title; may be empty.
    pub title: String,
}

/// A problem of a repository that needs a person.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RepositoryAlert {
    /// The repository's name.
    pub repository: String,
    /// The id, which stays the same for as long as the problem lasts.
    pub key: String,
    /// The task that it is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<String>,
    /// True if work cannot land until the problem is fixed.
    pub is_stuck: bool,
    /// The problem, and its fix.
    pub text: String,
    /// The tasks that origin has refused for this reason. They have no items of their own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<RefusedTask>,
    /// True if the person has dismissed it. It then has no item, and `nexus status` still shows it.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub is_dismissed: bool,
}

impl RepositoryAlert {
    /// Returns whether it can be dismissed, because no task depends on its fix.
    #[must_use]
    pub fn can_be_dismissed(&self) -> bool {
        !self.is_stuck && self.refused.is_empty() && self.task.is_none()
    }
}

/// A task that another approval queues again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedTask {
    /// The task's id.
    pub id: String,
    /// The number of its assignments.
    pub epoch: u64,
    /// The revision to approve, so that no newer submission is approved unseen.
    #[serde(default)]
    pub revision: u64,
}

/// A worker that takes no tasks until a problem of its machine is fixed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PausedWorker {
    /// The machine's name.
    pub machine: String,
    /// The problem, and its fix.
    pub why: String,
}

/// The kind of an [`Item`], the most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ItemKind {
    /// An agent waits for permission to use a tool.
    Approval,
    /// An agent waits for an answer.
    Question,
    /// A task cannot continue without a person.
    Escalation,
    /// A task waits for confirmation before work begins.
    Confirmation,
    /// Another machine requests access to this machine's agents.
    AccessRequest,
    /// Code that another machine chose waits for the consent of this machine's owner.
    Consent,
    /// A submitted task waits for its review.
    Review,
    /// A vote is open, or has to be settled.
    Vote,
    /// A meeting's draft waits for an opinion.
    Draft,
    /// A direct message or a mention is unread.
    Message,
    /// A task is assigned to the person.
    Assignment,
}

/// A row of the Inbox, and the subject of a notification. It never has the command to approve.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Item {
    /// The id, which is the same on every node, and new each time that the subject needs the person
    /// again. It has at most 80 ASCII letters, digits and dashes.
    pub key: String,
    /// The kind.
    pub kind: ItemKind,
    /// True for a high-risk task, and for a command that is known and looks destructive.
    pub is_risky: bool,
    /// The subject on one line: a tool, a title, a question, or the beginning of a message.
    pub title: String,
    /// The id of the agent or person that it comes from, or a kind of agent; may be empty.
    pub from_id: String,
    /// The name to show for them; may be empty.
    pub from: String,
    /// The time since which it waits (RFC 3339); empty if unknown.
    pub at: String,
    /// The path of its page in the web UI.
    pub link: String,
    /// For a review: the outcome, if the task waits for a reply rather than an approval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
    /// For a review: true if the work is partial, or its agent did not say that it has finished.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub may_be_unfinished: bool,
    /// For an escalation: true if it is about the worker `from`, and not about a task.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub is_worker: bool,
    /// For an escalation: true if it is about the machines' data.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub is_cluster: bool,
    /// For an escalation: true if it is about a queued change that was not applied.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub is_refused_action: bool,
    /// For an escalation: true if it is about a change of `from` that an upgrade could not apply.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub is_saved_change: bool,
    /// For an escalation: true if it is about the repository `from`.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub is_repository: bool,
    /// For an escalation: true if it is about a store that is nearly full.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub is_storage: bool,
    /// For a repository or a store: true if no work depends on the fix yet.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub is_warning: bool,
    /// For a confirmation: true if it is about a proposed plan.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub is_plan: bool,
    /// For an escalation: true if it is about a schedule that is paused, or has missed a time.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub is_schedule: bool,
    /// For a schedule: true if it is paused, and false if it has missed a time.
    #[serde(default, skip_serializing_if = "crate::marks::is_false")]
    pub is_paused: bool,
    /// For the confirmation of several tasks that one agent has created: their ids.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<String>,
    /// For a subtask: its plan, whose items stay together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<PlanOfItem>,
}

/// The plan to which the task of an [`Item`] belongs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanOfItem {
    /// The parent's id.
    pub parent: String,
    /// The parent's title; may be empty.
    pub title: String,
    /// The id of the item's own task.
    pub subtask: u64,
}

/// The sentence that says what an [`Item`] wants. Its subject is the item's `from`, if it has one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are the sentences")]
pub enum Headline {
    NeedsApproval,
    HasQuestion,
    MachinesDiffer,
    ActionWasRefused,
    ChangeWasSaved,
    WorkerCannotStartTasks,
    RepositoryNeedsAttention,
    StorageIsNearlyFull,
    ScheduleIsPaused,
    ScheduleMissedTime,
    TaskNeedsPerson,
    PlanNeedsConfirmation,
    /// The number of tasks, which is at least two.
    TasksNeedApproval(usize),
    TaskNeedsApproval,
    RequestsAccess,
    ChangeNeedsConsent,
    TaskIsInReview,
    TaskMayBeUnfinished,
    HasAnswered,
    GaveUp,
    VoteIsOpen,
    DraftNeedsOpinion,
    Message,
    TaskIsAssigned,
}

impl Item {
    /// Decodes the kind and the flags that refine it.
    #[must_use]
    pub fn headline(&self) -> Headline {
        match self.kind {
            ItemKind::Approval => Headline::NeedsApproval,
            ItemKind::Question => Headline::HasQuestion,
            ItemKind::Escalation if self.is_cluster => Headline::MachinesDiffer,
            ItemKind::Escalation if self.is_refused_action => Headline::ActionWasRefused,
            ItemKind::Escalation if self.is_saved_change => Headline::ChangeWasSaved,
            ItemKind::Escalation if self.is_worker => Headline::WorkerCannotStartTasks,
            ItemKind::Escalation if self.is_repository => Headline::RepositoryNeedsAttention,
            ItemKind::Escalation if self.is_storage => Headline::StorageIsNearlyFull,
            ItemKind::Escalation if self.is_paused => Headline::ScheduleIsPaused,
            ItemKind::Escalation if self.is_schedule => Headline::ScheduleMissedTime,
            ItemKind::Escalation => Headline::TaskNeedsPerson,
            ItemKind::Confirmation if self.is_plan => Headline::PlanNeedsConfirmation,
            ItemKind::Confirmation if self.tasks.is_empty() => Headline::TaskNeedsApproval,
            ItemKind::Confirmation => Headline::TasksNeedApproval(self.tasks.len()),
            ItemKind::AccessRequest => Headline::RequestsAccess,
            ItemKind::Consent => Headline::ChangeNeedsConsent,
            ItemKind::Review if self.may_be_unfinished => Headline::TaskMayBeUnfinished,
            ItemKind::Review => match self.outcome {
                None => Headline::TaskIsInReview,
                Some(Outcome::Answer) => Headline::HasAnswered,
                Some(Outcome::Question) => Headline::HasQuestion,
                Some(Outcome::GaveUp) => Headline::GaveUp,
            },
            ItemKind::Vote => Headline::VoteIsOpen,
            ItemKind::Draft => Headline::DraftNeedsOpinion,
            ItemKind::Message => Headline::Message,
            ItemKind::Assignment => Headline::TaskIsAssigned,
        }
    }
}
