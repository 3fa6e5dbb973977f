//! The settings of a task with criteria, and the state of its assignment and review.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{Epoch, NodeId, TaskId};

use super::{Breakdown, CodeChange, Offer, OpenCount, Outcome, Stage};
use crate::protocol::command::board::{Placement, Priority};
use crate::protocol::command::landing::ChangePlan;
use crate::protocol::limits::repos::MERGE_LEASE_TICKS;
use crate::protocol::problem::Problem;
use crate::work::consent::Ledger;

/// The criteria, assignment and review of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Workflow {
    /// The current stage.
    #[n(0)]
    pub stage: Stage,
    /// The acceptance criteria.
    #[n(1)]
    pub criteria: Vec<String>,
    /// The current, past or designated owner.
    #[n(2)]
    pub owner: Option<String>,
    /// The designated approver.
    #[n(3)]
    pub approver: Option<String>,
    /// The tasks on which it depends.
    #[n(4)]
    pub needs: Vec<TaskId>,
    /// True if the task is high-risk.
    #[n(5)]
    pub is_risky: bool,
    /// True if a person wrote or confirmed the task. Only then is an agent started for it.
    #[n(6)]
    pub is_confirmed: bool,
    /// The name of the task's project folder; empty for any.
    #[n(7)]
    pub project: String,
    /// The number of assignments so far.
    #[n(8)]
    pub epoch: Epoch,
    /// The maximum time without progress from the owner.
    #[n(9)]
    pub lease_ticks: u64,
    /// The end of the lease, or of the wait for the next owner or the approver.
    #[n(10)]
    pub until_tick: Option<u64>,
    /// True if that deadline was extended because the cluster was stalled.
    #[n(11)]
    pub is_deadline_extended: bool,
    /// The start of the latest assignment.
    #[n(12)]
    pub began_tick: u64,
    /// The same time, in milliseconds since 1970.
    #[n(13)]
    pub began_at: u64,
    /// The machine and offer on which an agent was started for the task.
    #[n(14)]
    pub started: Option<Started>,
    /// The former owners that gave the task up since a person last intervened.
    #[n(15)]
    pub former: Vec<String>,
    /// The number of consecutive submissions without evidence.
    #[n(16)]
    pub refusals: u32,
    /// The number of change requests by conversations since a person last intervened.
    #[n(17)]
    pub returns: u32,
    /// The number of submissions that reached review.
    #[n(18)]
    pub submissions: u32,
    /// In review: the requested reviewer. If absent, any person may review.
    #[n(19)]
    pub reviewer: Option<String>,
    /// The reason why the task needs a person's attention.
    #[n(20)]
    pub attention_reason: Option<Problem>,
    /// The reason for accepting or cancelling the task.
    #[n(21)]
    pub reason: Option<String>,
    /// The date that was promised last.
    #[n(22)]
    pub promise: Option<Promise>,
    /// The token budget, after which a person is asked.
    #[n(23)]
    pub tokens_max: Option<u64>,
    /// The tokens used by earlier assignments, as far as the agents reported them.
    #[n(24)]
    pub earlier_tokens: Option<u64>,
    /// The tokens used by the latest assignment.
    #[n(25)]
    pub latest_tokens: Option<u64>,
    /// The duration of the agents' turns in earlier assignments.
    #[n(26)]
    pub earlier_millis: u64,
    /// The number of its newest step.
    #[n(27)]
    pub steps: u64,
    /// The repository and commits, once the task is assigned in a repository.
    #[n(29)]
    pub code: Option<CodeChange>,
    /// The agent, model and machine that have to do the work.
    #[n(30)]
    pub placement: Option<Placement>,
    /// The number of consecutive checks or commits that have failed.
    #[cbor(n(31), with = "crate::protocol::omitted", has_nil)]
    pub check_failures: u32,
    /// In review: the profile whose first review is pending.
    #[n(32)]
    pub first_reviewer: Option<String>,
    /// The machines that had chosen that profile when the review was requested.
    #[cbor(n(48), with = "crate::protocol::omitted", has_nil)]
    pub reviewer_chosen_on: Vec<NodeId>,
    /// The number of change requests by first reviewers.
    #[cbor(n(33), with = "crate::protocol::omitted", has_nil)]
    pub first_review_returns: u32,
    /// The choices about the task's change.
    #[n(34)]
    pub change: Option<ChangePlan>,
    /// The machines that have changed the task, and the consents to it.
    #[n(35)]
    pub consent: Option<Box<Ledger>>,
    /// The priority, unless it is normal.
    #[n(36)]
    pub priority: Option<Priority>,
    /// The state of the plan, if the task is a parent.
    #[n(37)]
    pub breakdown: Option<Breakdown>,
    /// The task whose plan has created this one.
    #[n(38)]
    pub parent: Option<TaskId>,
    /// True if a person has commented since the agent's latest turn was assigned.
    #[cbor(n(39), with = "crate::protocol::omitted", has_nil)]
    pub has_new_comment: bool,
    /// The waits of its started agent for answers, since the last submission.
    #[n(40)]
    pub waits: Option<Box<PeerWaits>>,
    /// The person who has started the task, directly or through an agent.
    #[n(41)]
    pub person: Option<String>,
    /// The duration of the agent's turns in the latest assignment.
    #[cbor(n(42), with = "crate::protocol::omitted", has_nil)]
    pub latest_millis: u64,
    /// The assignments whose worker has not reported its final totals, oldest first.
    #[cbor(n(43), with = "crate::protocol::omitted", has_nil)]
    pub open_counts: Vec<OpenCount>,
    /// True if the tokens of an assignment will never be known.
    #[cbor(n(44), with = "crate::protocol::omitted", has_nil)]
    pub has_unknown_tokens: bool,
    /// The number of changes to its instructions, settings, dependencies and designated owner.
    #[cbor(n(45), with = "crate::protocol::omitted", has_nil)]
    pub edits: u64,
    /// The task's `updated_at` after the last change of its metadata since its start.
    #[n(46)]
    pub metadata_at: Option<u64>,
    /// The number of runs of first reviews that were announced, and are not counted.
    #[cbor(n(47), with = "crate::protocol::omitted", has_nil)]
    pub open_reviews: u32,
}

/// The waits of a task's agent for other agents or people.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PeerWaits {
    /// The agent that has asked. After a failover, the task may have another owner.
    #[n(0)]
    pub agent: String,
    /// The number of waits.
    #[n(1)]
    pub count: u32,
    /// The agent's next prompt has the messages of its inbox after this number.
    #[n(2)]
    pub after: u64,
    /// The number of the last of these messages.
    #[n(3)]
    pub upto: u64,
}

impl Workflow {
    /// Returns the settings and sources that a subtask or an occurrence takes from this task.
    pub(crate) fn inherited(&self) -> Self {
        Self {
            criteria: self.criteria.clone(),
            approver: self.approver.clone(),
            is_confirmed: self.is_confirmed,
            project: self.project.clone(),
            lease_ticks: self.lease_ticks,
            placement: self.placement.clone(),
            change: self.change.clone(),
            consent: self.consent.as_ref().map(|ledger| Box::new(ledger.inherited())),
            priority: self.priority,
            person: self.person.clone(),
            breakdown: self.breakdown.as_ref().map(|_| Breakdown::default()),
            ..Self::default()
        }
    }

    /// Counts a change that a caller must have read before it approves or edits the task.
    pub(crate) fn count_edit(&mut self) {
        self.edits = self.edits.saturating_add(1);
    }

    /// Returns the revision, which rises with each edit and each submission. Progress, comments and
    /// automatic assignments leave it as it is.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.edits.saturating_add(self.submissions.into())
    }

    /// Returns whether a worker's response is too late: the task or the named epoch has ended.
    #[must_use]
    pub fn is_past(&self, epoch: Option<Epoch>) -> bool {
        matches!(self.stage, Stage::Done | Stage::Cancelled)
            || epoch.is_some_and(|epoch| epoch != self.epoch || self.stage.is_submitted())
    }

    /// Returns the agent that runs the task under an offer.
    #[must_use]
    pub fn agent_under<'a>(&'a self, offer: &'a Offer) -> &'a str {
        let named = self.placement.as_ref().and_then(|placement| placement.agent.as_ref());
        named.unwrap_or(&offer.agent)
    }

    /// Returns the labels that the task itself asks of its machines.
    #[must_use]
    pub fn needed_labels(&self) -> &[String] {
        self.placement.as_ref().and_then(|it| it.needs.as_deref()).unwrap_or_default()
    }

    /// Returns the name of the task's profile.
    #[must_use]
    pub fn profile(&self) -> Option<&str> {
        self.placement.as_ref()?.profile.as_deref()
    }

    /// Returns the length of a lease in the current stage, in ticks.
    pub(crate) fn lease(&self) -> u64 {
        if self.stage == Stage::Merging { MERGE_LEASE_TICKS } else { self.lease_ticks }
    }

    /// Returns the name of the machine that has to run the task.
    pub(crate) fn placed_on(&self) -> Option<&str> {
        self.placement.as_ref()?.machine.as_deref()
    }

    /// Returns whether a confirmation would change anything.
    pub(crate) fn needs_confirmation(&self) -> bool {
        self.stage == Stage::Unconfirmed || !self.is_confirmed
    }

    /// Returns the task's workers: its owner, and the machine that started the owner.
    pub(crate) fn workers(&self) -> Vec<String> {
        if self.stage != Stage::InProgress {
            return Vec::new();
        }
        let machine = self.started.as_ref().map(|started| machine(started.node));
        self.owner.clone().into_iter().chain(machine).collect()
    }

    /// Returns whether the task is in review, and its result has yet to be checked.
    pub(crate) fn awaits_check(&self) -> bool {
        let is_pending = self.code.as_ref().is_some_and(|code| code.is_check_pending);
        is_pending && self.stage == Stage::Review
    }

    /// Returns whether nexus takes the task's next step by itself: an assignment, a check, a first
    /// review or a merge.
    #[must_use]
    pub fn waits_for_nexus(&self) -> bool {
        matches!(self.stage, Stage::Ready | Stage::Merging)
            || self.awaits_check()
            || self.first_reviewer.is_some()
    }

    /// Returns whether the task has a checked result that waits for its review or its merge.
    pub(crate) fn has_checked_result(&self) -> bool {
        self.stage.is_submitted()
            && !self.awaits_check()
            && self.outcome() == Outcome::Result
            && (self.shortfall().is_none() || self.stage == Stage::Merging)
            && self.code.as_ref().is_some_and(|code| code.result.is_some())
    }

    /// Returns whether the task starts on the checked results of its dependencies.
    pub(crate) fn is_stacked(&self) -> bool {
        self.change.as_ref().is_some_and(|plan| plan.is_stacked)
    }

    pub(crate) fn stacked_on(&self) -> Option<TaskId> {
        self.code.as_ref()?.stacked_on
    }

    /// Returns whether the task counts as a failure of its schedule.
    pub(crate) fn has_failed(&self) -> bool {
        self.stage == Stage::Escalated
            || (self.stage == Stage::Review && self.outcome() == Outcome::GaveUp)
    }

    /// Returns whether the task keeps its schedule from creating another one.
    pub(crate) fn blocks_schedule(&self) -> bool {
        !self.stage.status().is_finished() && !self.has_failed()
    }
}

/// Returns a machine's worker id. Conversation ids contain no `/`.
pub(crate) fn machine(node: NodeId) -> String {
    format!("node/{node}")
}

/// The machine and offer on which an agent is started for a task.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Started {
    /// The machine.
    #[n(0)]
    pub node: NodeId,
    /// The project of the machine's offer.
    #[n(1)]
    pub project: String,
}

/// A date by which a task is to be submitted.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Promise {
    /// The id of the promiser.
    #[n(0)]
    pub by: String,
    /// The date, milliseconds since 1970.
    #[n(1)]
    pub at: u64,
    /// The promise's status.
    #[n(2)]
    pub status: PromiseStatus,
    /// The time of the next check.
    #[n(3)]
    pub alarm_at: Option<u64>,
    /// The number of reminders sent to the promiser since the promise was broken.
    #[n(4)]
    pub reminders_sent: u32,
}

/// The status of a promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum PromiseStatus {
    /// Requested, but not confirmed, so it does not count yet.
    #[n(0)]
    Asked,
    /// The promise was confirmed.
    #[n(1)]
    Confirmed,
    /// The accepted work was submitted on time.
    #[n(2)]
    Kept,
    /// The work was not submitted on time.
    #[n(3)]
    Broken,
    /// The promise was never confirmed, or the task was cancelled.
    #[n(4)]
    Void,
}

/// Returns a message if the task has exceeded its token budget.
pub(crate) fn over_limit(work: &Workflow) -> Option<String> {
    let used = work.total_tokens()?;
    let most = work.tokens_max?;
    if !work.subtask_ids().is_empty() {
        return (used >= most).then(|| crate::work::wording::plans::over_budget(used, most));
    }
    (used >= most).then(|| format!("it has used {used} tokens, and its limit is {most}"))
}
