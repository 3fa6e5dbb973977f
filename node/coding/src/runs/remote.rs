//! Local records of the runs that were started from here on other machines.
//!
//! A run has the same id on both machines. The local record mirrors the remote one, and survives a
//! lost connection.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use nexus_contract::agents::{Run, RunStatus};
use nexus_contract::coding::RunUpdate;
use nexus_contract::error::coding::CodingCode;
use nexus_contract::{ApiError, Reason};
use nexus_node_core::Context;
use nexus_rt::boxed;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::access::audit::{self, AuditLog};
use crate::peers::Peers;
use crate::protocol::{AgentRequest, RequestEnvelope, decode, push_recent, with_short_output};

/// The timeout for each machine when listing runs.
const LIST_TIMEOUT: Duration = Duration::from_secs(3);
/// The delay before retrying an offline machine.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// The timeout for following a run: the longest duration that the settings allow.
const FOLLOW_TIMEOUT: Duration = Duration::from_secs(7 * 86_400);

/// A run that was started from here on another machine.
#[derive(Debug, Clone)]
pub(crate) struct RemoteRun {
    pub(crate) machine: String,
    pub(crate) by: String,
    /// The last known state.
    pub(crate) run: Run,
}

/// Follows the runs that were started from here on other machines.
#[derive(Debug)]
pub struct RemoteRuns {
    context: Context,
    peers: Arc<Peers>,
    audit: Arc<AuditLog>,
    pub(crate) records: watch::Sender<VecDeque<RemoteRun>>,
}

impl RemoteRuns {
    pub(crate) fn new(context: &Context, peers: &Arc<Peers>, audit: &Arc<AuditLog>) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            peers: Arc::clone(peers),
            audit: Arc::clone(audit),
            records: watch::Sender::default(),
        })
    }

    /// Records and follows a remote run, so that later requests need only its id.
    pub(crate) fn follow(self: &Arc<Self>, record: RemoteRun) {
        let id = record.run.id.clone();
        // A retried request returns the same run.
        if self.machine_of(&id).is_some() {
            return;
        }
        self.records.send_modify(|all| push_recent(all, record));
        let this = Arc::clone(self);
        let token = self.context.jobs.token();
        self.context.jobs.spawn("coding run elsewhere", async move {
            token.run_until_cancelled(timeout(FOLLOW_TIMEOUT, this.follow_to_end(&id))).await;
        });
    }

    /// Returns the machine of a run that was started from here.
    pub(crate) fn machine_of(&self, run: &str) -> Option<String> {
        self.find(run).map(|record| record.machine)
    }

    /// Returns a caller's latest remote runs, each with its machine.
    #[boxed]
    pub async fn started_by(&self, by: &str, limit: usize) -> Vec<Run> {
        let own = || {
            let all = self.records.borrow();
            all.iter().filter(|record| record.by == by).take(limit).cloned().collect::<Vec<_>>()
        };
        let live = own().into_iter().filter(|record| record.run.ended_at.is_none());
        join_all(live.map(|record| timeout(LIST_TIMEOUT, self.refresh(record, None)))).await;
        own().into_iter().map(|record| Run { device: Some(record.machine), ..record.run }).collect()
    }

    fn find(&self, run: &str) -> Option<RemoteRun> {
        self.records.borrow().iter().find(|record| record.run.id == run).cloned()
    }

    async fn follow_to_end(&self, id: &str) {
        while let Some(record) = self.find(id) {
            if record.run.ended_at.is_some() {
                return self.audit.record(
                    audit::run_end_entry(&record.run),
                    self.peers.own_name(),
                    record.machine,
                );
            }
            // No event follows `u64::MAX`, so the poll returns when the run ends or on a timeout.
            if !self.refresh(record, Some(u64::MAX)).await {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Updates the record of a run from its machine. Returns false if the machine is offline.
    async fn refresh(&self, record: RemoteRun, after: Option<u64>) -> bool {
        let RemoteRun { machine, by, run } = record;
        let envelope =
            RequestEnvelope::new(&by, AgentRequest::Run { id: run.id.clone(), after }, false);
        let answer = async {
            let member = self.peers.find_remote(Some(&machine))?;
            let member = member.ok_or_else(|| {
                ApiError::because(Reason::NoDevice, "the run's machine was not found")
            })?;
            decode::<RunUpdate>(self.peers.send(&member, envelope).await?)
        };
        let answer = answer.await.map(|found| found.run);
        let is_offline = answer.as_ref().is_err_and(|error| error.is(Reason::DeviceOffline));
        let now = Duration::from_millis(self.context.clock.wall_millis()).as_secs_f64();
        self.records.send_if_modified(|all| {
            if let Some(record) = all.iter_mut().find(|record| record.run.id == run.id) {
                apply_response(&mut record.run, answer, now);
            }
            // Notify subscribers of new runs only.
            false
        });
        !is_offline
    }
}

/// Applies a response to the local record of a run.
fn apply_response(known: &mut Run, answer: Result<Run, ApiError>, now: f64) {
    match answer {
        // Responses may arrive out of order.
        _ if known.ended_at.is_some() => {}
        Ok(run) => *known = with_short_output(run),
        Err(error) => {
            known.error = format!("{error} ({})", CodingCode::of(&error));
            // A lost connection does not end the run.
            if !error.is(Reason::DeviceOffline) {
                known.status = RunStatus::Failed;
                known.ended_at = Some(now);
            }
        }
    }
}
