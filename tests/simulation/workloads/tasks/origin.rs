//! A model of origin and its forge, which remembers everything that nexus has pushed.

use std::collections::{BTreeMap, BTreeSet};

use nexus_domain::command::landing::PullRequestNews;
use nexus_domain::{CommitId, TaskId};

use super::commits::{Edits, ROOT};

/// A pull request on the forge.
#[derive(Clone)]
pub(super) struct Proposal {
    pub(super) task: TaskId,
    pub(super) base: CommitId,
    pub(super) tip: CommitId,
    /// Its merge or its closing.
    pub(super) end: Option<PullRequestNews>,
    pub(super) reviews: u32,
}

pub(super) struct Origin {
    pub(super) tip: CommitId,
    /// Every commit at which the branch has ever been.
    pub(super) tips: BTreeSet<CommitId>,
    /// The edits that nexus has pushed to any branch.
    pub(super) published: Edits,
    /// The pull requests, by number.
    pub(super) proposals: BTreeMap<u64, Proposal>,
}

impl Default for Origin {
    fn default() -> Self {
        Self {
            tip: ROOT.into(),
            tips: BTreeSet::from([ROOT.into()]),
            published: Edits::new(),
            proposals: BTreeMap::new(),
        }
    }
}

impl Origin {
    pub(super) fn move_to(&mut self, commit: &CommitId) {
        self.tip = commit.clone();
        self.tips.insert(commit.clone());
    }

    /// Returns a task's open pull request, and its number.
    pub(super) fn open_proposal(&self, task: TaskId) -> Option<(u64, Proposal)> {
        let open = self.proposals.iter().find(|(_, it)| it.task == task && it.end.is_none());
        open.map(|(number, proposal)| (*number, proposal.clone()))
    }
}
