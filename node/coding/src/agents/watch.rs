//! Long polls for live updates of the agent views in the web UI.

use std::sync::Arc;
use std::time::Duration;

use nexus_contract::ApiError;
use nexus_contract::agents::{AgentKind, Transcript};
use nexus_contract::coding::Followed;

use super::Agents;
use crate::protocol::Question;

/// The refresh interval of an open session list.
const LIST: Duration = Duration::from_secs(5);
/// The delay after a failed request.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// The subject that a page watches.
#[derive(Debug, Clone, PartialEq)]
pub enum Follows {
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

impl Agents {
    /// Waits until the watched subject may have changed.
    pub async fn news(self: &Arc<Self>, by: &str, of: &Follows) {
        let asked: Result<(), ApiError> = match of {
            Follows::Runs => {
                let mut runs = self.runs.changes();
                // Other machines and terminals send no notifications, so poll as well.
                tokio::time::timeout(LIST, runs.changed()).await.ok();
                Ok(())
            }
            Follows::Run { machine, run, after } => {
                let question = Question::Run { id: run.clone(), after: Some(*after) };
                self.ask::<Followed>(by, Some(machine), question).await.map(drop)
            }
            Follows::Session { machine, agent, id, since } => {
                let (agent, id, since) = (*agent, id.clone(), Some(*since));
                let question = Question::Session { agent, id, before: None, since, limit: Some(0) };
                self.ask::<Transcript>(by, Some(machine), question).await.map(drop)
            }
        };
        if asked.is_err() {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}
