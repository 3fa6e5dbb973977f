//! The invariants of tasks and refs. Nodes lag, so their states come in any order.

use std::collections::BTreeMap;

use nexus_domain::command::repos::Stored;
use nexus_domain::tasks::{Code, Stage};
use nexus_domain::{CommitId, Epoch, Reply, TaskId};

use super::commits::Commits;
use super::machine::{Assignment, Board};
use crate::workload::Violation;

/// The facts that earlier states have shown, and the first violation.
#[derive(Default)]
pub(super) struct Invariants {
    /// The assignments, by task and epoch.
    assignments: BTreeMap<(TaskId, Epoch), Assignment>,
    /// The newest head that any node has shown.
    newest_head: Option<CommitId>,
    violation: Option<Violation>,
}

impl Invariants {
    pub(super) fn result(&self) -> Result<(), Violation> {
        self.violation.clone().map_or(Ok(()), Err)
    }

    /// Checks a state of any node.
    pub(super) fn check_state(&mut self, commits: &Commits, board: &Board) {
        for (id, work) in &board.tasks {
            if let Some(assignment) = Assignment::of(*id, work) {
                self.check_owner(assignment);
            }
            for stored in work.code.iter().flat_map(refs) {
                self.check_copies(commits, stored);
            }
        }
        let Some(head) = board.head() else { return };
        self.check_copies(commits, head);
        let newest = self.newest_head.get_or_insert_with(|| head.commit.clone()).clone();
        if !commits.is_ancestor(&head.commit, &newest) {
            self.check_advance(commits, &newest, &head.commit);
            self.newest_head = Some(head.commit.clone());
        }
        self.check_landings(commits, board, &head.commit);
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
        if head != self.newest_head.as_ref() {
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

    /// Checks that the head has one merge of each task that is done, and none of the others.
    fn check_landings(&mut self, commits: &Commits, board: &Board, head: &CommitId) {
        let merges = commits.merges(head);
        for (id, work) in &board.tasks {
            let own = merges.iter().filter(|(task, _)| task == id);
            let found: Vec<_> = own.map(|(_, commit)| *commit).collect();
            let landed = work.code.as_ref().and_then(|code| code.landed.as_ref());
            let is_done = work.stage == Stage::Done;
            if found.len() != usize::from(is_done) || found.first().copied() != landed {
                let stage = work.stage.words();
                let detail = format!("task {id} {stage}, landed as {landed:?}, merges: {found:?}");
                self.fail("a task lands exactly once", detail);
            }
        }
    }

    fn fail(&mut self, invariant: &'static str, detail: String) {
        self.violation.get_or_insert_with(|| Violation::new(invariant, detail));
    }
}

fn refs(code: &Code) -> impl Iterator<Item = &Stored> {
    let checkpoint = code.checkpoint.iter().map(|checkpoint| &checkpoint.files);
    code.base.iter().chain(checkpoint).chain(&code.result)
}
