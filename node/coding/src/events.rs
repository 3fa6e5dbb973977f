//! One event stream for local runs and for runs started from here on other machines.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use nexus_agents::runs::Runs;
use nexus_contract::Reason;
use nexus_contract::agents::{Run, RunEventKind};
use nexus_contract::coding::RunUpdate;
use nexus_rt::Jobs;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::components::Components;
use crate::protocol::AgentRequest;
use crate::router::Router;
use crate::runs::remote::{RemoteRun, RemoteRuns};

/// The number of messages buffered for a slow reader before backpressure applies.
const BUFFERED_MAX: usize = 64;
/// The number of most recent runs to follow.
const FOLLOWED_RUNS_MAX: usize = 50;
/// The delay before retrying an offline machine.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Streams the events of runs to subscribers.
#[derive(Debug)]
pub struct RunEvents {
    jobs: Jobs,
    runs: Runs,
    router: Arc<Router>,
    remote_runs: Arc<RemoteRuns>,
}

impl RunEvents {
    pub(crate) fn new(
        components: &Components,
        router: &Arc<Router>,
        remote_runs: &Arc<RemoteRuns>,
    ) -> Arc<Self> {
        Arc::new(Self {
            jobs: components.context.jobs.clone(),
            runs: components.runs.clone(),
            router: Arc::clone(router),
            remote_runs: Arc::clone(remote_runs),
        })
    }

    /// Streams run events until the receiver is dropped.
    pub fn subscribe(self: &Arc<Self>) -> mpsc::Receiver<Value> {
        let (sender, receiver) = mpsc::channel(BUFFERED_MAX);
        let this = Arc::clone(self);
        let token = self.jobs.token();
        self.jobs.spawn("coding events", async move {
            token.run_until_cancelled(this.stream_all(sender)).await;
        });
        receiver
    }

    async fn stream_all(self: Arc<Self>, sender: mpsc::Sender<Value>) {
        let mut changes = self.runs.changes();
        let mut remote = self.remote_runs.records.subscribe();
        let mut known = BTreeSet::new();
        // For runs that predate the reader, only later events are sent.
        let mut is_new = false;
        loop {
            let own = |run: Run| RemoteRun { machine: String::new(), by: run.by.clone(), run };
            let mut runs: Vec<_> = self.runs.list(FOLLOWED_RUNS_MAX).into_iter().map(own).collect();
            runs.extend(remote.borrow_and_update().iter().take(FOLLOWED_RUNS_MAX).cloned());
            known.retain(|known| runs.iter().any(|run| run.run.id == *known));
            for run in runs.into_iter().filter(|run| known.insert(run.run.id.clone())) {
                let this = Arc::clone(&self);
                let sender = sender.clone();
                let token = self.jobs.token();
                self.jobs.spawn("coding run", async move {
                    token.run_until_cancelled(this.stream_run(run, is_new, sender)).await;
                });
            }
            is_new = true;
            tokio::select! {
                changed = changes.changed() => if changed.is_err() { return },
                _ = remote.changed() => {}
                () = sender.closed() => return,
            }
        }
    }

    /// Streams one run; `None` if the stream ends before the run does.
    async fn stream_run(
        self: Arc<Self>,
        record: RemoteRun,
        is_new: bool,
        sender: mpsc::Sender<Value>,
    ) -> Option<()> {
        let run = self.poll_run(&record, None, &sender).await?.run;
        if !is_new && run.ended_at.is_some() {
            return Some(());
        }
        sender.send(message(&run, None, true)).await.ok()?;
        let mut after = if is_new { 0 } else { run.seq };
        loop {
            let RunUpdate { run, events } = self.poll_run(&record, Some(after), &sender).await?;
            if events.is_empty() && run.ended_at.is_some() {
                return sender.send(message(&run, None, true)).await.ok();
            }
            for event in events {
                after = event.seq;
                let is_boundary = !matches!(event.kind, RunEventKind::Text | RunEventKind::Tool);
                let event = serde_json::to_value(&event).unwrap_or_default();
                sender.send(message(&run, Some(event), is_boundary)).await.ok()?;
            }
        }
    }

    /// Polls a run, retrying while its machine is offline; `None` if refused or the reader is gone.
    async fn poll_run(
        &self,
        record: &RemoteRun,
        after: Option<u64>,
        sender: &mpsc::Sender<Value>,
    ) -> Option<RunUpdate> {
        while !sender.is_closed() {
            let request = AgentRequest::Run { id: record.run.id.clone(), after };
            match self
                .router
                .send_request::<RunUpdate>(&record.by, Some(&record.machine), request, false)
                .await
            {
                Ok(mut found) => {
                    found.run.device = Some(record.machine.clone()).filter(|name| !name.is_empty());
                    return Some(found);
                }
                Err(error) if error.is(Reason::DeviceOffline) => {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                Err(_refused) => break,
            }
        }
        None
    }
}

/// Builds a message in nanoMuse's format. Messages that mark a start or an end include the run.
fn message(run: &Run, event: Option<Value>, with_run: bool) -> Value {
    let event = event.unwrap_or_else(|| json!({"run": run.id, "kind": "run", "text": ""}));
    json!({
        "kind": "coding",
        "event": event,
        "agent": run.agent,
        "session_id": run.session_id,
        "device": run.device,
        "run": with_run.then_some(run),
    })
}
