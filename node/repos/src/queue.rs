//! The merge queue: lands the approved tasks of each target branch, in batches.
//!
//! The log holds each queue and names its merger. This machine stores nothing, so it may stop at
//! any step: the next merger starts again from the head.
//!
//! `job` drives one queue in rounds (`round`). A round applies the changes to the head (`chain`),
//! finds those that pass (`search`, `checking`, with other workers in `remote_checks`), and lands
//! them (`landing`, `pull_request`). `memory` carries results from one round to the next.

mod chain;
mod checking;
mod job;
mod landing;
mod memory;
mod pull_request;
mod remote_checks;
mod round;
mod search;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use job::Job;
use nexus_domain::{Event, TaskId};
use nexus_node_core::Context;
use tracing::Instrument as _;

use crate::checks::Checks;
use crate::jobs::run_due;
use crate::origins::Origins;
use crate::pull_requests::PullRequests;
use crate::replicas::Replicas;

/// Applies, checks and lands the tasks for which this machine is the merger.
#[derive(Debug)]
pub struct MergeQueue {
    context: Context,
    replicas: Arc<Replicas>,
    checks: Arc<Checks>,
    origins: Arc<Origins>,
    pull_requests: Arc<PullRequests>,
    /// For each queue, the last task whose merge this machine gave to another worker.
    passed_on: Mutex<BTreeMap<Job, TaskId>>,
}

impl MergeQueue {
    pub(crate) fn new(
        context: &Context,
        replicas: &Arc<Replicas>,
        checks: &Arc<Checks>,
        origins: &Arc<Origins>,
        pull_requests: &Arc<PullRequests>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            replicas: Arc::clone(replicas),
            checks: Arc::clone(checks),
            origins: Arc::clone(origins),
            pull_requests: Arc::clone(pull_requests),
            passed_on: Mutex::default(),
        })
    }

    /// Runs this machine's merges and its checks for other mergers, and maintains the check
    /// workspaces. Never returns.
    pub(crate) async fn run(&self) {
        tokio::join!(self.follow_queues(), self.serve_checks(), self.checks.maintain());
    }

    async fn follow_queues(&self) {
        let cluster = &self.context.cluster;
        let due = || {
            let jobs = cluster.read_local(|view| Job::all_of(view, cluster.node()));
            let mut due = Vec::new();
            for job in jobs.unwrap_or_default() {
                let span = tracing::error_span!("merge", repo = %job.repo, branch = %job.branch);
                let key = job.clone();
                due.push((key, async move { Box::pin(job.run(self)).await }.instrument(span)));
            }
            due
        };
        run_due(cluster.background_hints(), may_change_queue, due).await;
    }
}

fn may_change_queue(event: &Event) -> bool {
    matches!(event, Event::Repo { .. } | Event::Task { .. })
}
