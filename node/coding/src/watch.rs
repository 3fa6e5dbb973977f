//! Long polls for live updates of the agent views in the web UI.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use nexus_agents::runs::Runs;
use nexus_contract::ApiError;
use nexus_contract::agents::{AgentKind, Transcript};
use nexus_contract::coding::RunUpdate;
use nexus_rt::boxed;

use crate::components::Components;
use crate::protocol::AgentRequest;
use crate::router::Router;

/// The refresh interval of an open session list.
const LIST_REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// The time without events after which a run's session file is watched too. Tool results are
/// written there without an event.
const QUIET_RUN_DELAY: Duration = Duration::from_millis(200);

/// The delay after a failed request.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// The subject that a page watches.
#[derive(Debug, Clone, PartialEq)]
pub enum WatchTarget {
    /// The sessions and runs of all machines.
    Runs,
    /// A run.
    Run {
        /// The run's machine.
        machine: String,
        /// The run id.
        run: String,
        /// The last event that the page shows.
        after: u64,
        /// The agent, id and modification time of the run's session, if the page shows it.
        session: Option<(AgentKind, String, f64)>,
    },
    /// A session without an active run.
    Session {
        /// The session's machine.
        machine: String,
        /// The session's agent.
        agent: AgentKind,
        /// The session id.
        id: String,
        /// The modification time of the version that the page shows.
        since: f64,
    },
}

/// Waits for changes that a page of the web UI must show.
#[derive(Debug)]
pub struct Watcher {
    runs: Runs,
    router: Arc<Router>,
}

impl Watcher {
    pub(crate) fn new(components: &Components, router: &Arc<Router>) -> Self {
        Self { runs: components.runs.clone(), router: Arc::clone(router) }
    }

    /// Waits until the watched subject may have changed.
    #[boxed]
    pub async fn wait_for_change(&self, by: &str, target: &WatchTarget) {
        let result: Result<(), ApiError> = match target {
            WatchTarget::Runs => {
                let mut runs = self.runs.changes();
                // Other machines and terminals send no notifications, so poll as well.
                tokio::time::timeout(LIST_REFRESH_INTERVAL, runs.changed()).await.ok();
                Ok(())
            }
            WatchTarget::Run { machine, run, after, session } => {
                let request = AgentRequest::Run { id: run.clone(), after: Some(*after) };
                let event = Box::pin(self.router.ask::<RunUpdate>(by, Some(machine), request));
                let write = async {
                    let Some((agent, id, since)) = session else { return pending().await };
                    tokio::time::sleep(QUIET_RUN_DELAY).await;
                    self.wait_for_write(by, machine, (*agent, id.as_str()), *since).await
                };
                tokio::select! {
                    result = event => result.map(drop),
                    result = write => result,
                }
            }
            WatchTarget::Session { machine, agent, id, since } => {
                self.wait_for_write(by, machine, (*agent, id.as_str()), *since).await
            }
        };
        if result.is_err() {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn wait_for_write(
        &self,
        by: &str,
        machine: &str,
        (agent, id): (AgentKind, &str),
        since: f64,
    ) -> Result<(), ApiError> {
        let id = id.to_owned();
        let since = Some(since);
        let request = AgentRequest::Session { agent, id, before: None, since, limit: Some(0) };
        Box::pin(self.router.ask::<Transcript>(by, Some(machine), request)).await.map(drop)
    }
}
