//! The merge queue: lands accepted tasks, one at a time for each repository.
//!
//! The log holds each queue and names the machine that merges its first task. This machine keeps
//! nothing of its own, so it may stop at any step: the next merger starts again from the head.
//! `job` drives one merge, and `landing` is one attempt at it.

mod job;
mod landing;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use job::Job;
use nexus_domain::Event;
use nexus_node_core::Context;

use crate::checks::Checks;
use crate::log::wait_for_event;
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
    passed_on: Mutex<BTreeMap<String, u64>>,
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
        let mut hints = cluster.hints();
        let (mut known, mut running) = (BTreeSet::new(), FuturesUnordered::new());
        loop {
            let jobs = cluster.read_local(|view| Job::all_of(view, cluster.node()));
            for job in jobs.unwrap_or_default() {
                let key = (job.task, job.epoch);
                if known.insert(key) {
                    running.push(async move {
                        Box::pin(job.run(self)).await;
                        key
                    });
                }
            }
            let is_relevant =
                |event: &Event| matches!(event, Event::Repo { .. } | Event::Task { .. });
            tokio::select! {
                Some(key) = running.next() => drop(known.remove(&key)),
                () = wait_for_event(&mut hints, is_relevant) => {}
            }
        }
    }
}
