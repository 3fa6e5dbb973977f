//! Decides which machines get the session of a task.
//!
//! A session has everything that its agent has read, and any machine can declare itself a worker.
//! So it goes only to workers with permission to read the sessions of its *source*, the machine
//! that made the checkpoint, and only while its task is unfinished. Other workers resume from the
//! files and a summary.

use std::collections::BTreeSet;

use nexus_domain::command::repos::Checkpoint;
use nexus_domain::tasks::Task;
use nexus_domain::{Fault, NodeId, Read, RepoId, agents, cluster, repos};

/// A machine's relation to the session in a checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Share {
    /// The machine must not have it.
    Denied,
    /// The machine may keep its copy, but no other machine sends it one.
    Kept,
    /// The machine may fetch it.
    Served,
}

/// The sessions that one machine may read in a repository.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Reader {
    node: NodeId,
    is_worker: bool,
    members: BTreeSet<NodeId>,
    /// The machines whose sessions it may read, including itself.
    sources: BTreeSet<NodeId>,
}

impl Reader {
    /// Reads a machine's permissions. `now` is the wall clock, which ends temporary grants.
    pub(super) fn load(
        state: &dyn Read,
        repo: &RepoId,
        node: NodeId,
        now: u64,
    ) -> Result<Self, Fault> {
        let is_worker = repos::workers(state, repo)?.contains(&node);
        let members: BTreeSet<NodeId> = cluster::members(state)?.iter().map(|it| it.id).collect();
        let mut sources = BTreeSet::new();
        for &member in &members {
            // Grants to a person, and those for some folders or agents, do not cover a machine.
            if agents::level_at(state, member, node, None, now)?.is_some() {
                sources.insert(member);
            }
        }
        Ok(Self { node, is_worker, members, sources })
    }

    /// Returns whether the machine may get the sessions that `source` writes for unfinished tasks.
    pub(super) fn reads(&self, source: NodeId) -> bool {
        self.is_worker && self.sources.contains(&source)
    }

    /// Returns the machine's relation to a task's session.
    pub(super) fn share_of(&self, task: &Task) -> Share {
        let checkpoint =
            task.workflow.as_ref().and_then(|it| it.code.as_ref()?.checkpoint.as_ref());
        checkpoint.map_or(Share::Denied, |it| self.share(it, task.status.is_finished()))
    }

    /// Returns the machine's relation to the session in a checkpoint.
    pub(super) fn share(&self, checkpoint: &Checkpoint, is_finished: bool) -> Share {
        // The machine that publishes a commit lists its own copy first.
        let Some(&source) = checkpoint.files.copies.first() else { return Share::Denied };
        if !is_finished && source != self.node && self.reads(source) {
            return Share::Served;
        }

        // The source keeps the session in case its task is reopened. The grants of a removed source
        // are deleted, but the copies that they allowed are needed to resume.
        let is_orphan = !is_finished && self.is_worker && !self.members.contains(&source);
        if source == self.node || is_orphan { Share::Kept } else { Share::Denied }
    }
}

#[cfg(test)]
mod tests {
    use nexus_domain::command::repos::Stored;

    use super::*;

    #[test]
    fn session_is_served_to_permitted_workers_until_its_task_is_finished() {
        let ids = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        let worker = Reader {
            node: NodeId(1),
            is_worker: true,
            members: ids(&[1, 2, 3]),
            sources: ids(&[1, 2]),
        };
        let holder = Reader { is_worker: false, ..worker.clone() };
        for (reader, source, unfinished, finished) in [
            (&worker, 1, Share::Kept, Share::Kept),
            (&worker, 2, Share::Served, Share::Denied),
            (&worker, 3, Share::Denied, Share::Denied),
            (&worker, 4, Share::Kept, Share::Denied),
            (&holder, 1, Share::Kept, Share::Kept),
            (&holder, 2, Share::Denied, Share::Denied),
            (&holder, 4, Share::Denied, Share::Denied),
        ] {
            // The second copy of the files gives no right to the session.
            let files = Stored { commit: "c".into(), copies: vec![NodeId(source), NodeId(1)] };
            let checkpoint = Checkpoint { files, session: Some("s".into()), changed: Vec::new() };
            let shares = [false, true].map(|is_finished| reader.share(&checkpoint, is_finished));
            assert_eq!(shares, [unfinished, finished], "{reader:?}, from {source}");
        }
    }
}
