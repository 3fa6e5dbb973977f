//! The invariants of tasks and refs. Nodes lag, so their states come in any order.

use std::collections::BTreeMap;

use nexus_domain::command::repos::Stored;
use nexus_domain::tasks::{CodeChange, Stage, Workflow};
use nexus_domain::{CommitId, Epoch, Reply, TaskId};

use super::commits::{Commits, Edits};
use super::machine::{Assignment, Board};
use super::origin::Origin;
use super::person::CRITERION;
use crate::workload::Violation;

/// The tasks that have landed or were purged, each with the invariant that a push would violate.
pub(super) type Ended = BTreeMap<TaskId, &'static str>;

/// The facts that earlier states have shown, and the first violation.
#[derive(Default)]
pub(super) struct Invariants {
    /// The assignments, by task and epoch.
    assignments: BTreeMap<(TaskId, Epoch), Assignment>,
    /// The newest head that any node has shown.
    newest_head: Option<CommitId>,
    /// The edits that a person has seen and approved.
    pub(super) reviewed: Edits,
    /// The tasks that any node has shown as landed or purged.
    pub(super) ended: Ended,
    /// The edits that each follow-up task has taken over, which its landed task had not published.
    taken_over: BTreeMap<TaskId, Edits>,
    violation: Option<Violation>,
}

impl Invariants {
    pub(super) fn result(&self) -> Result<(), Violation> {
        self.violation.clone().map_or(Ok(()), Err)
    }

    pub(super) fn taken_over_by(&self, task: TaskId) -> Edits {
        self.taken_over.get(&task).cloned().unwrap_or_default()
    }

    /// Checks a state of any node. `origin` is given if it is the authority.
    pub(super) fn check_state(
        &mut self,
        commits: &Commits,
        origin: Option<&Origin>,
        board: &Board,
    ) {
        for (id, work) in &board.tasks {
            if let Some(origin) = origin {
                self.check_on_origin(commits, origin, *id, work);
                if work.stage == Stage::Cancelled && !board.warned.contains(id) {
                    self.check_followed(origin, *id, work);
                }
            }
            if let Some(assignment) = Assignment::of(*id, work) {
                self.check_owner(assignment);
            }
            for stored in work.code.iter().flat_map(refs) {
                self.check_copies(commits, stored);
            }
        }
        let Some(head) = board.head() else { return };
        self.check_copies(commits, head);
        if let Some(origin) = origin {
            if !origin.tips.contains(&head.commit) {
                self.fail("the head follows origin", format!("it is at {:.7}", head.commit));
            }
            return;
        }
        let newest = self.newest_head.get_or_insert_with(|| head.commit.clone()).clone();
        if !commits.is_ancestor(&head.commit, &newest) {
            self.check_advance(commits, &newest, &head.commit);
            self.newest_head = Some(head.commit.clone());
        }
        self.check_landings(commits, board, &head.commit);
    }

    /// Checks the edits that nexus adds to a branch of origin. `ended` is from before the merger
    /// asked the log, which cannot stop a push that it has allowed.
    pub(super) fn check_published(&mut self, edits: &Edits, ended: &Ended) {
        self.check_reviewed(edits);
        let is_taken_over = |edit| self.taken_over.values().any(|taken| taken.contains(edit));
        let mut own = edits.iter().filter(|edit| !is_taken_over(*edit));
        if let Some(invariant) = own.find_map(|edit| ended.get(&edit.task?).copied()) {
            self.fail(invariant, format!("{edits:?}"));
        }
    }

    fn check_reviewed(&mut self, edits: &Edits) {
        if !edits.is_subset(&self.reviewed) {
            self.fail("nothing unreviewed is published", format!("{:?}", edits - &self.reviewed));
        }
    }

    fn check_on_origin(
        &mut self,
        commits: &Commits,
        origin: &Origin,
        task: TaskId,
        work: &Workflow,
    ) {
        let Some(code) = &work.code else { return };
        if code.purged_at.is_some() {
            self.ended.insert(task, "nothing purged is published");
        }
        let change = commits.change_of(work);
        if work.criteria != [CRITERION] {
            let mut edits = change.clone();
            if work.stage == Stage::Unconfirmed
                && let Some((base, draft)) = code.base.as_ref().zip(code.checkpoint.as_ref())
            {
                edits.extend(commits.change(&base.commit, &draft.files.commit));
            }
            edits.retain(|edit| edit.task != Some(task));
            self.taken_over.entry(task).or_default().extend(edits);
        }
        if work.stage != Stage::Done {
            return;
        }
        // A colleague may remove the edits that a pull request's base already had.
        let proposal = code.pull.as_ref().map(|pull| &origin.proposals[&pull.number]);
        let earlier = proposal.map(|it| commits.content(&it.base)).unwrap_or_default();
        let is_accepted = code.landed.as_ref().map_or_else(
            || code.pull.is_some() && change.is_subset(&origin.published),
            |landed| {
                origin.tips.iter().any(|tip| commits.is_ancestor(landed, tip))
                    && (&change - &earlier).is_subset(&commits.content(landed))
            },
        );
        if !is_accepted {
            self.fail("landed means that origin accepted it", format!("task {task}: {code:?}"));
        }
        if code.landed.is_some() {
            self.ended.insert(task, "nothing lands twice");
        }
    }

    /// Checks that the log knows a task's open pull request.
    fn check_followed(&mut self, origin: &Origin, task: TaskId, work: &Workflow) {
        let Some((number, _)) = origin.open_proposal(task) else { return };
        let pull = work.code.as_ref().and_then(|code| code.pull.as_ref());
        if pull.is_none_or(|pull| pull.number != number) {
            let detail = format!("task {task} has left pull request {number}");
            self.fail("a pull request is followed, or people are told", detail);
        }
    }

    /// Checks that a head descends from an earlier one.
    pub(super) fn check_advance(&mut self, commits: &Commits, from: &CommitId, to: &CommitId) {
        if !commits.is_ancestor(from, to) {
            self.fail("a branch head only advances", format!("it moved from {from:.7} to {to:.7}"));
        }
    }

    /// Checks that a healed node has the newest head.
    pub(super) fn check_final_head(&mut self, board: &Board) {
        let head = board.head().map(|head| &head.commit);
        if self.newest_head.is_some() && head != self.newest_head.as_ref() {
            let detail = format!("it ends at {head:?}, but was at {:?}", self.newest_head);
            self.fail("a branch head only advances", detail);
        }
    }

    /// Checks that the log accepted a report only in the epoch of its assignment.
    pub(super) fn check_accepted(
        &mut self,
        assignment: Assignment,
        reply: &Reply,
        may_reassign: bool,
    ) {
        let allowed = assignment.epoch..=Epoch(assignment.epoch.0 + u64::from(may_reassign));
        if !matches!(reply, Reply::Moved { epoch, .. } if allowed.contains(epoch)) {
            let detail = format!("a report for {assignment:?} got {reply:?}");
            self.fail("an old epoch has no effect", detail);
        }
    }

    fn check_owner(&mut self, assignment: Assignment) {
        let key = (assignment.task, assignment.epoch);
        let first = *self.assignments.entry(key).or_insert(assignment);
        if first != assignment {
            self.fail("one owner per task epoch", format!("{first:?} and {assignment:?}"));
        }
    }

    /// Checks that the copies of a ref exist. The log itself refuses a single copy while another
    /// holder is up, but has to believe the list.
    fn check_copies(&mut self, commits: &Commits, stored: &Stored) {
        let Stored { commit, copies } = stored;
        if let Some(node) = copies.iter().find(|node| !commits.has(**node, commit)) {
            let detail = format!("{commit:.7} is recorded on {copies:?}, but node {node} lacks it");
            self.fail("a moved ref has its copies", detail);
        }
    }

    /// Checks that the head has one commit of each task that is done, and nothing of the others.
    fn check_landings(&mut self, commits: &Commits, board: &Board, head: &CommitId) {
        let content = commits.content(head);
        for (id, work) in &board.tasks {
            let found: Edits = content.iter().filter(|it| it.task == Some(*id)).copied().collect();
            self.check_reviewed(&found);
            let landed = work.code.as_ref().and_then(|code| code.landed.as_ref());
            let added = landed.map(|commit| commits.change(&commits.parent(commit), commit));
            let expected = (work.stage == Stage::Done).then(|| commits.change_of(work));
            if added != expected || found != expected.unwrap_or_default() {
                let stage = work.stage.words();
                let detail = format!("task {id} {stage}, landed as {landed:?}, edits: {found:?}");
                self.fail("a task lands exactly once", detail);
            }
        }
    }

    fn fail(&mut self, invariant: &'static str, detail: String) {
        self.violation.get_or_insert_with(|| Violation::new(invariant, detail));
    }
}

fn refs(code: &CodeChange) -> impl Iterator<Item = &Stored> {
    let checkpoint = code.checkpoint.iter().map(|checkpoint| &checkpoint.files);
    code.base.iter().chain(checkpoint).chain(&code.result)
}
