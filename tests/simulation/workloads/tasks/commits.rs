//! A model of git: a commit is a parent and a set of edits, and a disk is a set of commits.

use std::collections::{BTreeMap, BTreeSet};

use nexus_domain::tasks::{CodeChange, Workflow};
use nexus_domain::{CommitId, NodeId, TaskId};

/// The first commit, which every clone has. It is also the repository's id.
pub(super) const ROOT: &str = "0000000000000000000000000000000000000000";

/// One edit of a file, which stays the same when it is squashed or rebased.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Edit {
    /// The task whose agent made it; absent for a person's.
    pub(super) task: Option<TaskId>,
    pub(super) number: usize,
}

/// The content of a commit, or a change.
pub(super) type Edits = BTreeSet<Edit>;

struct Commit {
    parent: CommitId,
    content: Edits,
}

/// The replica of one node. Each write is durable, as git's are.
struct Disk {
    machine: usize,
    /// The commits that the node has ever had. A commit always comes with its ancestors.
    commits: BTreeSet<CommitId>,
    is_lost: bool,
}

/// All commits that any machine has made, and the disks that have them.
#[derive(Default)]
pub(super) struct Commits {
    all: BTreeMap<CommitId, Commit>,
    disks: BTreeMap<NodeId, Disk>,
}

impl Commits {
    /// Gives a node a clone, unless it has a disk from an earlier boot.
    pub(super) fn add_disk(&mut self, node: NodeId, machine: usize) {
        let commits = BTreeSet::from([ROOT.into()]);
        self.disks.entry(node).or_insert(Disk { machine, commits, is_lost: false });
    }

    pub(super) fn lose_disk(&mut self, machine: usize) {
        for disk in self.disks.values_mut().filter(|disk| disk.machine == machine) {
            disk.is_lost = true;
        }
    }

    /// Returns a new edit, for the next commit.
    pub(super) fn edit(&self, task: Option<TaskId>) -> Edits {
        Edits::from([Edit { task, number: self.all.len() }])
    }

    /// Makes a commit that no node has yet, and returns its id.
    pub(super) fn create(&mut self, parent: &CommitId, content: Edits) -> CommitId {
        // The number comes first, where abbreviated ids show it.
        let id = CommitId(format!("{:07}{}", self.all.len() + 1, "0".repeat(33)));
        self.all.insert(id.clone(), Commit { parent: parent.clone(), content });
        id
    }

    /// Applies a change as one commit. Returns `onto` if that has the change already.
    pub(super) fn apply(&mut self, onto: &CommitId, change: &Edits) -> CommitId {
        let content = self.content(onto);
        if change.is_subset(&content) { onto.clone() } else { self.create(onto, &content | change) }
    }

    pub(super) fn content(&self, commit: &CommitId) -> Edits {
        self.all.get(commit).map(|commit| commit.content.clone()).unwrap_or_default()
    }

    /// Returns the edits that `result` adds to `base`.
    pub(super) fn change(&self, base: &CommitId, result: &CommitId) -> Edits {
        &self.content(result) - &self.content(base)
    }

    /// Returns the change of a task's latest result.
    pub(super) fn change_of(&self, work: &Workflow) -> Edits {
        let commits = work.code.as_ref().and_then(CodeChange::commits);
        commits.map(|it| self.change(&it.base, &it.result)).unwrap_or_default()
    }

    /// Returns a commit's parent, or for the first commit, itself.
    pub(super) fn parent(&self, commit: &CommitId) -> CommitId {
        self.history(commit).nth(1).unwrap_or(commit).clone()
    }

    /// Writes a commit and its ancestors to a node's disk.
    pub(super) fn store(&mut self, node: NodeId, commit: &CommitId) {
        let history: Vec<CommitId> = self.history(commit).cloned().collect();
        self.disks.get_mut(&node).unwrap().commits.extend(history);
    }

    /// Returns whether a node has a commit, or had it before its disk was lost.
    pub(super) fn has(&self, node: NodeId, commit: &CommitId) -> bool {
        self.disks.get(&node).is_some_and(|disk| disk.commits.contains(commit))
    }

    /// Returns whether a node has a commit on a disk that still exists.
    pub(super) fn still_has(&self, node: NodeId, commit: &CommitId) -> bool {
        self.has(node, commit) && self.disks.get(&node).is_some_and(|disk| !disk.is_lost)
    }

    /// Returns whether `commit` is `ancestor` or descends from it.
    pub(super) fn is_ancestor(&self, ancestor: &CommitId, commit: &CommitId) -> bool {
        self.history(commit).any(|id| id == ancestor)
    }

    /// Returns a commit and all of its ancestors.
    fn history<'a>(&'a self, commit: &'a CommitId) -> impl Iterator<Item = &'a CommitId> {
        std::iter::successors(Some(commit), |id| Some(&self.all.get(*id)?.parent))
    }
}
