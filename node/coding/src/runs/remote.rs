//! Local records of the runs that were started from here on other machines.
//!
//! A run has the same id on both machines. The local record mirrors the remote one, and survives a
//! lost connection.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use nexus_contract::agents::{Run, RunStatus};
use nexus_contract::coding::Followed;
use nexus_contract::error::coding::CodingCode;
use nexus_contract::{ApiError, Reason};
use nexus_node_core::Context;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::access::audit::{self, AuditLog};
use crate::peers::Peers;
use crate::protocol::{Asked, Question, read, remember, shortened};

/// The timeout for each machine when listing runs.
const LIST_LIMIT: Duration = Duration::from_secs(3);
/// The delay before retrying an offline machine.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// The timeout for following a run: the longest duration that the settings allow.
const FOLLOW_LIMIT: Duration = Duration::from_secs(7 * 86_400);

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
    pub(crate) sent: watch::Sender<VecDeque<RemoteRun>>,
}

impl RemoteRuns {
    pub(crate) fn new(context: &Context, peers: &Arc<Peers>, audit: &Arc<AuditLog>) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            peers: Arc::clone(peers),
            audit: Arc::clone(audit),
            sent: watch::Sender::default(),
        })
    }

    /// Records and follows a remote run, so that later requests need only its id.
    pub(crate) fn follow(self: &Arc<Self>, sent: RemoteRun) {
        let id = sent.run.id.clone();
        // A retried request returns the same run.
        if self.machine_of(&id).is_some() {
            return;
        }
        self.sent.send_modify(|all| remember(all, sent));
        let (this, token) = (Arc::clone(self), self.context.jobs.token());
        self.context.jobs.spawn("coding run elsewhere", async move {
            token.run_until_cancelled(timeout(FOLLOW_LIMIT, this.follow_to_end(&id))).await;
        });
    }

    /// Returns the machine of a run that was started from here.
    pub(crate) fn machine_of(&self, run: &str) -> Option<String> {
        self.find(run).map(|sent| sent.machine)
    }

    /// Returns a caller's latest remote runs, each with its machine.
    pub async fn started_by(&self, by: &str, limit: usize) -> Vec<Run> {
        let own = || {
            let all = self.sent.borrow();
            all.iter().filter(|sent| sent.by == by).take(limit).cloned().collect::<Vec<_>>()
        };
        let live = own().into_iter().filter(|sent| sent.run.ended_at.is_none());
        join_all(live.map(|sent| timeout(LIST_LIMIT, self.refresh(sent, None)))).await;
        own().into_iter().map(|sent| Run { device: Some(sent.machine), ..sent.run }).collect()
    }

    fn find(&self, run: &str) -> Option<RemoteRun> {
        self.sent.borrow().iter().find(|sent| sent.run.id == run).cloned()
    }

    async fn follow_to_end(&self, id: &str) {
        while let Some(sent) = self.find(id) {
            if sent.run.ended_at.is_some() {
                return self.audit.note(audit::of_end(&sent.run), self.peers.name(), sent.machine);
            }
            // No event follows `u64::MAX`, so the poll returns when the run ends or on a timeout.
            if !self.refresh(sent, Some(u64::MAX)).await {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Updates the record of a run from its machine. Returns false if that is offline.
    async fn refresh(&self, sent: RemoteRun, after: Option<u64>) -> bool {
        let RemoteRun { machine, by, run } = sent;
        let asked = Asked::new(&by, Question::Run { id: run.id.clone(), after }, false);
        let answer = async {
            let member = self.peers.member(Some(&machine))?;
            let member = member.ok_or_else(|| ApiError::because(Reason::NoDevice, "it is gone"))?;
            read::<Followed>(self.peers.ask_member(&member, asked).await?)
        };
        let answer = answer.await.map(|found| found.run);
        let is_away = answer.as_ref().is_err_and(|error| error.is(Reason::DeviceOffline));
        let now = Duration::from_millis(self.context.clock.wall_millis()).as_secs_f64();
        self.sent.send_if_modified(|all| {
            if let Some(sent) = all.iter_mut().find(|sent| sent.run.id == run.id) {
                take_in(&mut sent.run, answer, now);
            }
            // Notify subscribers of new runs only.
            false
        });
        !is_away
    }
}

/// Applies a response to the local record of a run.
fn take_in(known: &mut Run, answer: Result<Run, ApiError>, now: f64) {
    match answer {
        // Responses may arrive out of order.
        _ if known.ended_at.is_some() => {}
        Ok(run) => *known = shortened(run),
        Err(error) => {
            known.error = format!("{error} ({})", CodingCode::of(&error));
            // A lost connection does not end the run.
            if !error.is(Reason::DeviceOffline) {
                (known.status, known.ended_at) = (RunStatus::Failed, Some(now));
            }
        }
    }
}
