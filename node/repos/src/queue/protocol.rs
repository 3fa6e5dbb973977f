//! The reports with which a merger tells the log about a round. A round chooses them once.

use nexus_domain::CommitId;
use nexus_domain::command::landing::{Batch, Verdict};
use nexus_domain::command::repos::{RepoCommand, Report};
use nexus_raft::Cluster;

use super::chain::Entry;
use super::job::Job;
use crate::compat;
use crate::error::RepoError;
use crate::log::{lands_changes, propose};

/// The reports that every machine of the cluster understands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    /// Tasks land in batches, and a push is logged before it is made.
    Batches,
    /// Below state version 15, only the first task lands, and its push is logged afterwards.
    FirstTask,
}

impl Protocol {
    pub(super) fn of(cluster: &Cluster) -> Self {
        if lands_changes(cluster) { Self::Batches } else { Self::FirstTask }
    }

    /// Returns the report of a verdict on one task.
    pub(super) fn decided(self, entry: &Entry, onto: CommitId, verdict: Verdict) -> Report {
        match self {
            Self::Batches => Report::Decided {
                task: entry.task,
                result: entry.result.commit.clone(),
                onto,
                verdict: Box::new(verdict),
            },
            Self::FirstTask => compat::decided(onto, verdict),
        }
    }

    /// Returns the report of a batch that has passed the check.
    pub(super) fn passed(self, batch: Batch) -> Report {
        match self {
            Self::Batches => Report::Passed(Box::new(batch)),
            Self::FirstTask => compat::passed(batch),
        }
    }

    /// Proposes a report. An old one names no task, so it must not go to another task that has
    /// become first.
    pub(super) async fn send(
        self,
        cluster: &Cluster,
        job: &Job,
        entry: &Entry,
        report: Report,
    ) -> Result<(), RepoError> {
        match self {
            Self::Batches => job.report(cluster, report).await,
            Self::FirstTask => {
                let Entry { task, epoch, .. } = *entry;
                propose(cluster, RepoCommand::Report { task, epoch, tokens: None, report }).await
            }
        }
    }
}
