//! The sources of a task, and the answers that machines have given about it.
//!
//! Changes, approvals and consents are ordered by their log index. So a denial or removal ends the
//! consents of any number of tasks without writing their rows.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{NodeId, TaskId};

use super::Trust;
use super::backlog::UNKNOWN;
use crate::conversation::profiles::{self, Profile};
use crate::conversation::{conversations, people, tokens};
use crate::kernel::context::Context;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::limits::consent::SOURCES_MAX;
use crate::work::tasks::tables::TASK_SOURCES;
use crate::work::tasks::{self, Stage, Workflow};

/// The group in the index of sources for the waiting tasks that a machine has declined.
pub(crate) const DECLINED: &str = "declined";

/// A machine's part in a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
struct Source {
    /// The log index of its last change.
    #[n(0)]
    index: u64,
    /// True if it gave instructions, and did not only work on the task.
    #[n(1)]
    has_instructed: bool,
    /// The log index of its last instructions, if it has worked on the task since.
    #[n(2)]
    earlier_instructions: Option<u64>,
}

impl Source {
    /// Returns the log index of its last instructions.
    fn last_instructions(&self) -> Option<u64> {
        self.has_instructed.then(|| self.earlier_instructions.unwrap_or(self.index))
    }
}

/// A machine's consent to all earlier changes.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct Given {
    #[n(0)]
    index: u64,
    /// The sources that had already been removed. A later removal ends the consent.
    #[n(1)]
    removed: BTreeSet<NodeId>,
}

impl Given {
    fn covers(&self, trust: &Trust, machine: NodeId, source: NodeId, index: u64) -> bool {
        self.index > index.max(trust.withdrawn_at(machine, source))
            && (!trust.is_removed(machine, source) || self.removed.contains(&source))
    }
}

/// The stored sources, approvals and consents of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Ledger {
    #[n(0)]
    sources: BTreeMap<NodeId, Source>,
    /// The log index and time of the last change or approval.
    #[n(1)]
    revision: (u64, u64),
    /// The machine and log index of the last approval.
    #[n(2)]
    approval: Option<(NodeId, u64)>,
    /// The log index of the last approval by a person on each machine.
    #[n(3)]
    reviews: BTreeMap<NodeId, u64>,
    /// The open agent that last claimed the task, and the log index of the claim.
    #[n(4)]
    claim: Option<(String, u64)>,
    /// The consents to run the task.
    #[n(5)]
    runs: BTreeMap<NodeId, Given>,
    /// The consents to push it.
    #[n(6)]
    pushes: BTreeMap<NodeId, Given>,
    /// The log index at which each machine last declined.
    #[n(7)]
    declines: BTreeMap<NodeId, u64>,
    /// The machine on which the task was created.
    #[n(8)]
    pub(crate) created_on: Option<NodeId>,
    /// True if the task is older than consent and has not changed since, so that it needs none.
    #[cbor(n(9), with = "crate::protocol::omitted", has_nil)]
    is_exempt: bool,
}

impl Workflow {
    /// Returns the task's ledger, unless the task is exempt from consent.
    pub(crate) fn ledger(&self) -> Option<&Ledger> {
        self.consent.as_deref().filter(|ledger| !ledger.is_exempt)
    }

    /// Returns the task's ledger for a change, which ends its exemption.
    pub(crate) fn ledger_mut(&mut self) -> &mut Ledger {
        let ledger = self.consent.get_or_insert_default();
        ledger.is_exempt = false;
        ledger
    }
}

impl Ledger {
    /// Returns the ledger of a task that needs no consent until it changes.
    pub(crate) fn exempt() -> Self {
        Self { is_exempt: true, ..Self::default() }
    }

    /// Returns the machines that have changed the task.
    pub fn sources(&self) -> impl Iterator<Item = NodeId> {
        self.sources.keys().copied()
    }

    /// Returns the machines that have given instructions to the task's agent.
    pub fn authors(&self) -> impl Iterator<Item = NodeId> {
        self.sources.iter().filter(|(_, it)| it.has_instructed).map(|(node, _)| *node)
    }

    /// Returns the ledger of a task that is made from this one. A consent to run still covers only
    /// the changes before it, and no approval or consent to push carries over.
    pub(crate) fn inherited(&self) -> Self {
        Self {
            sources: self.sources.clone(),
            revision: self.revision,
            runs: self.runs.clone(),
            created_on: self.created_on,
            ..Self::default()
        }
    }

    /// Returns the machine of the last approval.
    pub(super) fn approver(&self) -> Option<NodeId> {
        self.approval.map(|(node, _)| node)
    }

    fn add(&mut self, context: &Context<'_>, node: NodeId, has_instructed: bool) {
        let has_room = self.sources.len() < SOURCES_MAX || self.sources.contains_key(&node);
        let source = self.sources.entry(if has_room { node } else { UNKNOWN }).or_default();
        source.earlier_instructions =
            if has_instructed { None } else { source.last_instructions() };
        source.index = context.index;
        source.has_instructed |= has_instructed;
        self.revision = (context.index, context.now.at);
    }

    fn has_consent(&self, trust: &Trust, machine: NodeId, source: NodeId, index: u64) -> bool {
        let objects = trust.has_denied(machine, source)
            || self.declines.get(&machine).is_some_and(|at| *at > self.revision.0);
        // An answer also counts for the owner's machines that have joined since.
        self.runs.iter().any(|(&node, given)| {
            (node == machine || (!objects && trust.answers_for(node, machine)))
                && given.covers(trust, node, source, index)
        })
    }

    fn may_push(&self, trust: &Trust, machine: NodeId, source: NodeId, index: u64) -> bool {
        trust.trusts(machine, source)
            || self.pushes.get(&machine).is_some_and(|it| it.covers(trust, machine, source, index))
    }

    fn is_reviewed(&self, trust: &Trust, machine: NodeId, index: u64) -> bool {
        self.reviews.iter().any(|(node, at)| *at >= index && trust.trusts(machine, *node))
    }
}

/// Returns the editors of a profile that a machine has not accepted with `nexus access
/// trust-profile` and does not trust, each with the log index of its last change.
pub(super) fn untrusted_editors(
    trust: &Trust,
    profile: &Profile,
    machine: NodeId,
) -> Vec<(NodeId, u64)> {
    if profile.trusted_on.contains(&machine) {
        return Vec::new();
    }
    let untrusted = profile.authors.iter().filter(|it| !trust.trusts(machine, it.node));
    untrusted.filter_map(|it| Some((it.node, it.changed?.0))).collect()
}

/// The ledger and profiles of a task, and the ledgers of the unlanded tasks in its base.
pub(crate) struct TaskSources {
    own: Ledger,
    below: Vec<Ledger>,
    profile: Profile,
    /// The profile of the pending first review.
    reviewer: Profile,
    /// The machines that have chosen that profile. Trust in one of them is enough.
    reviewer_chosen_on: Vec<NodeId>,
}

impl TaskSources {
    pub(crate) fn load(state: &dyn Read, work: &Workflow) -> Result<Self, Fault> {
        let mut below = Vec::new();
        // A merge applies only the task's own change to the head.
        if work.ledger().is_some() && work.stage != Stage::Merging {
            let unlanded = tasks::unlanded_below(state, work)?.into_iter();
            below.extend(unlanded.filter_map(|task| Some(*task.workflow?.consent?)));
        }
        let load = |name: Option<&str>| match name {
            Some(name) => profiles::profile(state, name).map(Option::unwrap_or_default),
            None => Ok(Profile::default()),
        };
        // The approval of an exempt task stays in force.
        let has_old_approval = work.ledger().is_none() && work.stage == Stage::Merging;
        let chosen_on = work.first_reviewer.as_ref().map(|_| work.reviewer_chosen_on.clone());
        Ok(Self {
            own: work.ledger().cloned().unwrap_or_default(),
            below,
            profile: load(if has_old_approval { None } else { work.profile() })?,
            reviewer: load(work.first_reviewer.as_deref())?,
            reviewer_chosen_on: chosen_on.unwrap_or_default(),
        })
    }

    fn ledgers(&self) -> impl Iterator<Item = &Ledger> {
        self.below.iter().chain([&self.own])
    }

    /// Returns the log index and time of the last change.
    pub(super) fn revision(&self) -> (u64, u64) {
        let edits = self.profile.authors.iter().filter_map(|it| it.changed);
        self.ledgers().map(|ledger| ledger.revision).chain(edits).max().unwrap_or_default()
    }

    /// Returns the sources that keep a machine from running the task: as a worker, or else through
    /// the open agent with this id.
    pub(crate) fn missing(
        &self,
        trust: &Trust,
        machine: NodeId,
        agent: Option<&str>,
    ) -> Vec<NodeId> {
        let mut found = BTreeSet::new();
        for ledger in self.ledgers() {
            for (&node, source) in &ledger.sources {
                let change = if trust.accepts_results(machine, node) {
                    source.last_instructions()
                } else {
                    Some(source.index)
                };
                let Some(index) = change else { continue };
                let claim = self.own.claim.as_ref();
                let is_covered = claim
                    .is_some_and(|(by, at)| Some(by.as_str()) == agent && *at >= index)
                    || trust.trusts(machine, node)
                    || ledger.is_reviewed(trust, machine, index)
                    || ledger.has_consent(trust, machine, node, index)
                    || self.own.has_consent(trust, machine, node, index);
                found.extend((!is_covered).then_some(node));
            }
        }
        let mut editors = untrusted_editors(trust, &self.profile, machine);
        editors.retain(|&(node, index)| {
            !self.own.is_reviewed(trust, machine, index)
                && !self.own.has_consent(trust, machine, node, index)
        });
        // A task's request does not show the reviewer's profile, so the answer does not cover it.
        editors.extend(untrusted_editors(trust, &self.reviewer, machine));
        // Only workers apply profiles.
        if agent.is_none() {
            found.extend(editors.into_iter().map(|(node, _)| node));
            if !self.reviewer_chosen_on.iter().any(|node| trust.trusts(machine, *node)) {
                found.extend(self.reviewer_chosen_on.iter().copied());
            }
        }
        found.into_iter().collect()
    }

    /// Returns a source that keeps an open agent from claiming the task. An earlier claim does not
    /// count, because the consent behind it may have been withdrawn.
    pub(crate) fn missing_claim(
        mut self,
        trust: &Trust,
        machine: NodeId,
        agent: &str,
    ) -> Option<NodeId> {
        self.own.claim = None;
        self.missing(trust, machine, Some(agent)).first().copied()
    }

    /// Returns a source that keeps a machine from pushing the task. An agent approves on behalf of
    /// the task's authors, so a colleague cannot get consent by choosing an agent of this machine.
    pub(crate) fn missing_push(&self, trust: &Trust, machine: NodeId) -> Option<NodeId> {
        let (node, index) = self.own.approval?;
        let is_by_agent = self.own.reviews.get(&node) != Some(&index);
        let mut sources = alloc::vec![node];
        if is_by_agent {
            sources.extend(self.own.authors());
        }
        sources.into_iter().find(|it| !self.own.may_push(trust, machine, *it, index))
    }

    /// Returns the machine of the approval, if that lacks a machine's consent.
    pub(super) fn missing_approval(&self, trust: &Trust, machine: NodeId) -> Option<NodeId> {
        self.missing_push(trust, machine).filter(|node| self.own.approver() == Some(*node))
    }

    pub(crate) fn is_declined(&self, machine: NodeId) -> bool {
        self.own.declines.get(&machine).is_some_and(|index| *index > self.revision().0)
    }

    /// Returns the task's ledger with the consent of some machines.
    pub(super) fn give(
        self,
        trust: &Trust,
        machines: &[NodeId],
        index: u64,
        is_push: bool,
    ) -> Ledger {
        let all = self.ledgers().flat_map(|it| it.sources().chain(it.approver()));
        let all = all.chain(self.profile.authors.iter().map(|it| it.node));
        let given = Given { index, removed: all.filter(|it| !trust.is_member(*it)).collect() };
        let mut ledger = self.own;
        ledger.declines.retain(|machine, _| !machines.contains(machine));
        let pushes = is_push.then_some(&mut ledger.pushes);
        for consents in pushes.into_iter().chain([&mut ledger.runs]) {
            consents.retain(|machine, _| trust.is_member(*machine));
            consents.extend(machines.iter().map(|machine| (*machine, given.clone())));
        }
        ledger
    }

    /// Returns the task's ledger after some machines have declined.
    pub(super) fn decline(self, trust: &Trust, machines: &[NodeId], index: u64) -> Ledger {
        let mut ledger = self.own;
        ledger.declines.retain(|machine, _| trust.is_member(*machine));
        ledger.declines.extend(machines.iter().map(|machine| (*machine, index)));
        ledger
    }
}

/// Returns the unfinished tasks that a machine may run or push by a single consent, each with the
/// source that it covers.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn given_for_tasks(state: &dyn Read, machine: NodeId) -> Result<Vec<(TaskId, NodeId)>, Fault> {
    let trust = Trust::load(state)?;
    let mut found = BTreeSet::new();
    let keys = TASK_SOURCES.keys(state, TASK_SOURCES.all(), Direction::Forward);
    let is_foreign = |key: &Result<(String, TaskId), Fault>| {
        !key.as_ref().is_ok_and(|(sources, _)| *sources == machine.to_string())
    };
    for key in keys.filter(is_foreign) {
        let id = key?.1;
        let ledger = tasks::task(state, id)?.and_then(|task| task.workflow?.consent);
        let Some(ledger) = ledger.filter(|it| it.runs.contains_key(&machine)) else { continue };
        let changes = ledger.sources.iter().map(|(node, source)| (*node, source.index));
        for (source, index) in changes.chain(ledger.approval) {
            if source != machine && ledger.has_consent(&trust, machine, source, index) {
                found.insert((id, source));
            }
        }
    }
    Ok(found.into_iter().collect())
}

/// Returns the machine that is responsible for a caller: the creator of its token, or its home.
pub(crate) fn machine_of(state: &dyn Read, id: &str) -> Result<Option<NodeId>, Fault> {
    match tokens::token_of(id) {
        Some(name) => Ok(tokens::by_name(state, name)?.map(|token| token.node)),
        None => Ok(conversations::caller_row(state, id)?.map(|row| row.home)),
    }
}

fn sender(context: &Context<'_>) -> Result<NodeId, Fault> {
    let Some(caller) = context.caller else { return Ok(context.node) };
    Ok(machine_of(context.state, &caller.id)?.unwrap_or(UNKNOWN))
}

/// Records the machine and the first source of a new task.
pub(crate) fn record_creation(context: &Context<'_>, work: &mut Workflow) -> Result<(), Fault> {
    work.ledger_mut().created_on = Some(context.node);
    record_instructions(context, work)
}

/// Records that the command's sender has changed what a task's agent is told.
pub(crate) fn record_instructions(context: &Context<'_>, work: &mut Workflow) -> Result<(), Fault> {
    work.ledger_mut().add(context, sender(context)?, true);
    Ok(())
}

/// Records the caller `by` as an author of a task.
pub(crate) fn record_author(
    context: &Context<'_>,
    work: &mut Workflow,
    by: &str,
) -> Result<(), Fault> {
    work.ledger_mut().add(context, machine_of(context.state, by)?.unwrap_or(UNKNOWN), true);
    Ok(())
}

/// Records the machines that have changed a subtask as authors of its parent, whose last prompt
/// quotes the subtask.
pub(crate) fn record_subtask_authors(
    context: &Context<'_>,
    parent: &mut Workflow,
    subtask: &Workflow,
) {
    let ledger = parent.ledger_mut();
    let Some(other) = subtask.ledger() else { return };
    for (node, source) in other.sources.iter().filter(|(_, it)| it.has_instructed) {
        if ledger.sources.get(node).is_none_or(|known| known.index < source.index) {
            ledger.add(context, *node, true);
        }
    }
}

/// Records that a machine has produced a task's checkpoint, result or feedback.
pub(crate) fn record_work(context: &Context<'_>, work: &mut Workflow, machine: NodeId) {
    work.ledger_mut().add(context, machine, false);
}

/// Records the machine on which the caller `by` approves a task.
pub(crate) fn record_approval(context: &Context<'_>, work: &mut Workflow, by: &str) {
    let ledger = work.ledger_mut();
    ledger.approval = Some((context.node, context.index));
    ledger.revision = (context.index, context.now.at);
    if people::is_person(by) {
        if ledger.reviews.len() >= SOURCES_MAX {
            ledger.reviews.pop_first();
        }
        ledger.reviews.insert(context.node, context.index);
    }
}

/// Records that the caller `by` has chosen the task as it is now.
pub(crate) fn record_claim(context: &Context<'_>, work: &mut Workflow, by: &str) {
    work.ledger_mut().claim = Some((by.into(), context.index));
}

/// Returns a task's row in the index of sources, if the task may come to wait for consent.
pub(crate) fn index_key(id: TaskId, work: &Workflow) -> Option<Vec<u8>> {
    let is_active = work.stage != Stage::Waiting && !work.stage.status().is_finished();
    if !is_active {
        return None;
    }
    let ledger = work.ledger()?;
    if matches!(work.stage, Stage::Ready | Stage::Merging)
        && ledger.declines.values().any(|index| *index > ledger.revision.0)
    {
        return Some(TASK_SOURCES.key((DECLINED, id)));
    }
    let is_stacked = work.code.as_ref().is_some_and(|code| code.stacked_on.is_some());
    let below = (is_stacked || !work.needs.is_empty()).then_some(UNKNOWN);
    let nodes: BTreeSet<NodeId> = ledger.sources().chain(ledger.approver()).chain(below).collect();
    let numbers: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    Some(TASK_SOURCES.key((numbers.join(",").as_str(), id)))
}
