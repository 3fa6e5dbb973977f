//! A task's link to a repository, and the refs that others can fetch.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{CommitId, NodeId, RepoId, TaskId};

use super::{Approved, Commits, Hold, LandingNotes, PullRequest, Remarks, Stage, Workflow};
use crate::protocol::command::landing::Change;
use crate::protocol::command::repos::{Checkpoint, Stored};
use crate::protocol::limits::repos::RESCUED_MAX;

/// The repository and commits of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct CodeChange {
    /// The repository's id.
    #[n(0)]
    pub repo: RepoId,
    /// True if the task ran under `task offer` of release 0.28 or earlier. Its commits never land.
    #[n(1)]
    pub is_offered: bool,
    /// The commit from which the work started, or which was last merged into it.
    #[n(2)]
    pub base: Option<Stored>,
    /// The latest checkpoint.
    #[n(3)]
    pub checkpoint: Option<Checkpoint>,
    /// The time of that checkpoint, in milliseconds since 1970.
    #[n(4)]
    pub checkpoint_at: Option<u64>,
    /// The latest result. A review is of the changes from the base to this commit.
    #[n(5)]
    pub result: Option<Stored>,
    /// The head that landing the task produced.
    #[n(6)]
    pub landed: Option<CommitId>,
    /// The address of the task's pull request.
    #[n(7)]
    pub pull_request: Option<String>,
    /// The machine that merges the task, if it is first in the queue. Each gets a new epoch.
    #[n(8)]
    pub merger: Option<NodeId>,
    /// True if the worker has to merge the head into the workspace before the agent starts.
    #[n(9)]
    pub must_merge_head: bool,
    /// The reason why an assignment was last cut off, until the next submission.
    #[n(10)]
    pub interruption: Option<String>,
    /// The error after which the worker, checker or merger is retrying.
    #[n(11)]
    pub blocked: Option<String>,
    /// The branches with work that no checkpoint has.
    #[n(12)]
    pub rescued: Vec<(String, Stored)>,
    /// True while the task waits because its own machine gave it up. Another one is then preferred.
    #[n(13)]
    pub is_handed_over: bool,
    /// In the merge queue: the approval, which becomes the task's reason once it has landed.
    #[n(14)]
    pub approval_reason: Option<String>,
    /// The number of returns from the merge queue since a person was last asked.
    #[n(15)]
    pub queue_returns: u32,
    /// The number of mergers whose lease has ended since the task entered the queue.
    #[n(16)]
    pub merge_timeouts: u32,
    /// True if the checkpoint's files have changed since the latest result.
    #[n(17)]
    pub is_checkpoint_newer: bool,
    /// In review: true until a pushed result has been checked.
    #[cbor(n(18), with = "crate::protocol::omitted", has_nil)]
    pub is_check_pending: bool,
    /// The machine from which the result was pushed.
    #[n(19)]
    pub pushed_from: Option<NodeId>,
    /// The worker's remarks on the latest result.
    #[n(20)]
    pub remarks: Option<Remarks>,
    /// In progress: true if a person directs the work, so that the worker only waits for its end
    /// and submits it.
    #[cbor(n(21), with = "crate::protocol::omitted", has_nil)]
    pub is_follow_up: bool,
    /// The change that a worker submitted last.
    #[n(22)]
    pub change: Option<Change>,
    /// The last approval, until a reviewer withdraws it or the task lands.
    #[n(23)]
    pub approved: Option<Approved>,
    /// The reason why the task waits.
    #[n(24)]
    pub hold: Option<Hold>,
    /// The task on whose result this one resolves its conflicts.
    #[n(25)]
    pub stacked_on: Option<TaskId>,
    /// In progress: true if the agent is needed only for conflicts.
    #[cbor(n(26), with = "crate::protocol::omitted", has_nil)]
    pub is_recheck: bool,
    /// The state of the pull request.
    #[n(27)]
    pub pull: Option<PullRequest>,
    /// The time at which its commits were erased.
    #[n(28)]
    pub purged_at: Option<u64>,
    /// The state machine's own notes.
    #[n(29)]
    pub landing_notes: Option<Box<LandingNotes>>,
    /// The branch that a merger may have pushed, until its pull request is recorded.
    #[n(30)]
    pub unrecorded_branch: Option<String>,
    /// True if the task was finished long ago. Its closed pull request is then no longer polled,
    /// and a change that has landed has no branch, so that neither piles up. All commits stay.
    #[cbor(n(31), with = "crate::protocol::omitted", has_nil)]
    pub is_dormant: bool,
}

impl CodeChange {
    /// Returns whether the result differs from the base.
    #[must_use]
    pub fn has_changes(&self) -> bool {
        let base = self.base.as_ref().map(|base| &base.commit);
        self.result.as_ref().is_some_and(|result| Some(&result.commit) != base)
    }

    /// Returns the base and the result, if they differ.
    #[must_use]
    pub fn commits(&self) -> Option<Commits> {
        let base = &self.base.as_ref()?.commit;
        let result = &self.result.as_ref()?.commit;
        (base != result).then(|| Commits { base: base.clone(), result: result.clone() })
    }

    /// Records a result and its base, which is an ancestor and so has the same copies.
    pub(crate) fn set_result(&mut self, base: &CommitId, result: &Stored) {
        self.base = Some(Stored { commit: base.clone(), copies: result.copies.clone() });
        self.result = Some(result.clone());
        self.is_checkpoint_newer = false;
        self.must_merge_head = false;
        self.interruption = None;
        self.pushed_from = None;
        self.remarks = None;
        self.is_recheck = false;
    }

    /// Ends the checkpoint, from which a worker would otherwise resume instead of the result. The
    /// result need not contain its changes, so they stay under a rescued branch. Returns false, and
    /// changes nothing, if the task has no room for that branch.
    #[must_use]
    pub(crate) fn retire_checkpoint(&mut self, task: TaskId) -> bool {
        let Some(Checkpoint { files, changed, .. }) = &self.checkpoint else {
            self.checkpoint_at = None;
            return true;
        };
        let branch = format!("rescued/{task}-checkpoint-{:.7}", files.commit);
        let is_kept = self.result.as_ref().is_some_and(|result| result.commit == files.commit)
            || self.rescued.iter().any(|(known, _)| *known == branch);
        if !is_kept && !changed.is_empty() {
            if self.rescued.len() >= RESCUED_MAX {
                return false;
            }
            self.rescued.push((branch, files.clone()));
        }
        self.checkpoint = None;
        self.checkpoint_at = None;
        true
    }
}

impl Workflow {
    /// Returns the id of the added repository in which the task was assigned. Only such a task gets
    /// a workspace, fails over and lands.
    #[must_use]
    pub fn repo(&self) -> Option<&RepoId> {
        self.code.as_ref().filter(|code| !code.is_offered).map(|code| &code.repo)
    }

    /// Returns the commit of the task's branch: its newest work, but from review on its result.
    #[must_use]
    pub fn branch_tip(&self) -> Option<&Stored> {
        let code = self.code.as_ref()?;
        let checkpoint = code.checkpoint.as_ref().map(|checkpoint| &checkpoint.files);
        let is_submitted = matches!(self.stage, Stage::Review | Stage::Merging | Stage::Done);
        let newer = if code.is_checkpoint_newer && !is_submitted { checkpoint } else { None };
        newer.or(code.result.as_ref()).or(checkpoint)
    }

    /// Makes the task one of an added repository, unless it already is.
    pub(crate) fn bind(&mut self, repo: &RepoId, name: &str) {
        if self.repo().is_none() {
            self.code = Some(CodeChange { repo: repo.clone(), ..CodeChange::default() });
            self.project = name.into();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn branch_shows_a_newer_checkpoint_until_review() {
        let stored = |commit: &CommitId| Stored { commit: commit.clone(), copies: Vec::new() };
        let tip = |code: &CodeChange, stage| {
            let work = Workflow { stage, code: Some(code.clone()), ..Workflow::default() };
            work.branch_tip().unwrap().commit.clone()
        };
        let checkpoint =
            Checkpoint { files: stored(&"files".into()), session: None, changed: Vec::new() };
        let mut code = CodeChange { checkpoint: Some(checkpoint), ..CodeChange::default() };
        assert_eq!(tip(&code, Stage::InProgress).0, "files");
        code.set_result(&"base".into(), &stored(&"first".into()));
        assert_eq!(tip(&code, Stage::InProgress).0, "first");
        code.is_checkpoint_newer = true;
        assert_eq!(tip(&code, Stage::InProgress).0, "files");
        for stage in [Stage::Review, Stage::Merging, Stage::Done] {
            assert_eq!(tip(&code, stage).0, "first");
        }
        code.set_result(&"base".into(), &stored(&"second".into()));
        assert_eq!(tip(&code, Stage::InProgress).0, "second");
    }
}
