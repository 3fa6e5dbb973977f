//! The merge queue: lands accepted tasks, one at a time for each repository.
//!
//! The log holds each queue and names the machine that merges its first task. This machine keeps
//! nothing of its own, so it may stop at any step: the next merger starts again from the head.
//! `job` drives one merge, and `landing` is one attempt at it.

mod job;
mod landing;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use job::Job;
use nexus_domain::{Event, RepoId, TaskId};
use nexus_node_core::Context;
use tracing::Instrument as _;

use crate::checks::Checks;
use crate::jobs::run_due;
use crate::origins::Origins;
use crate::replicas::Replicas;

/// Merges, checks and lands the tasks for which this machine is the merger.
#[derive(Debug)]
pub struct MergeQueue {
    context: Context,
    replicas: Arc<Replicas>,
    checks: Arc<Checks>,
    origins: Arc<Origins>,
    /// For each repository, the last task whose merge this machine gave to another worker.
    passed_on: Mutex<BTreeMap<RepoId, TaskId>>,
}

impl MergeQueue {
    pub(crate) fn new(
        context: &Context,
        replicas: &Arc<Replicas>,
        checks: &Arc<Checks>,
        origins: &Arc<Origins>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            replicas: Arc::clone(replicas),
            checks: Arc::clone(checks),
            origins: Arc::clone(origins),
            passed_on: Mutex::default(),
        })
    }

    /// Runs this machine's merges, and maintains the check workspaces. Never returns.
    pub(crate) async fn run(&self) {
        tokio::join!(self.follow_queues(), self.checks.maintain());
    }

    async fn follow_queues(&self) {
        let cluster = &self.context.cluster;
        let due = || {
            let jobs = cluster.read_local(|view| Job::all_of(view, cluster.node()));
            let mut due = Vec::new();
            for job in jobs.unwrap_or_default() {
                let span = tracing::error_span!("merge", task = job.task.0, epoch = job.epoch.0);
                let key = (job.task, job.epoch);
                due.push((key, async move { Box::pin(job.run(self)).await }.instrument(span)));
            }
            due
        };
        let is_relevant = |event: &Event| matches!(event, Event::Repo { .. } | Event::Task { .. });
        run_due(cluster.background_hints(), is_relevant, due).await;
    }
}
