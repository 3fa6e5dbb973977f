//! A model of git: commits are ids with parents, and a disk is a set of commits.

use std::collections::{BTreeMap, BTreeSet};

use nexus_domain::{CommitId, NodeId, TaskId};

/// The first commit, which every clone has. It is also the repository's id.
pub(super) const ROOT: &str = "0000000000000000000000000000000000000000";

struct Commit {
    parents: Vec<CommitId>,
    /// The task that the merge queue merged with this commit.
    merged_task: Option<TaskId>,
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

    /// Makes a commit on a node that has its parents, and returns its id.
    pub(super) fn create(
        &mut self,
        node: NodeId,
        parents: &[&CommitId],
        merged_task: Option<TaskId>,
    ) -> CommitId {
        assert!(parents.iter().all(|it| self.has(node, it)), "node {node} lacks {parents:?}");
        // The number comes first, where abbreviated ids show it.
        let id = CommitId(format!("{:07}{}", self.all.len() + 1, "0".repeat(33)));
        let parents = parents.iter().map(|parent| (*parent).to_owned()).collect();
        self.all.insert(id.clone(), Commit { parents, merged_task });
        self.store(node, &id);
        id
    }

    /// Writes a commit and its ancestors to a node's disk.
    pub(super) fn store(&mut self, node: NodeId, commit: &CommitId) {
        let history: Vec<CommitId> = self.history(commit).into_iter().cloned().collect();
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
        ancestor == commit || self.history(commit).contains(ancestor)
    }

    /// Returns the merge commits in the history of a head, each with its task.
    pub(super) fn merges<'a>(&'a self, head: &'a CommitId) -> Vec<(TaskId, &'a CommitId)> {
        let merge = |id: &'a CommitId| Some((self.all.get(id)?.merged_task?, id));
        self.history(head).into_iter().filter_map(merge).collect()
    }

    /// Returns a commit and all of its ancestors.
    fn history<'a>(&'a self, commit: &'a CommitId) -> BTreeSet<&'a CommitId> {
        let (mut found, mut next) = (BTreeSet::new(), vec![commit]);
        while let Some(id) = next.pop() {
            if found.insert(id)
                && let Some(commit) = self.all.get(id)
            {
                next.extend(commit.parents.iter());
            }
        }
        found
    }
}
