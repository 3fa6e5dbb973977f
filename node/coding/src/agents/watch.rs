//! Waits for what an open page shows of agents to change.

use std::sync::Arc;
use std::time::Duration;

use nexus_contract::ApiError;
use nexus_contract::agents::{AgentKind, Transcript};
use nexus_contract::coding::Followed;

use super::Agents;
use crate::protocol::Question;

/// How often a list of all sessions is looked at, while somebody sees it.
const LIST: Duration = Duration::from_secs(5);
/// How long to wait after a machine did not answer.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// What a page shows.
#[derive(Debug, Clone, PartialEq)]
pub enum Follows {
    /// The sessions and runs of all machines.
    Runs,
    /// A run.
    Run {
        /// Where it is.
        machine: String,
        /// Its id.
        run: String,
        /// The last event that the page shows.
        after: u64,
    },
    /// A session in which no run of a node works.
    Session {
        /// Where it is.
        machine: String,
        /// Whose it is.
        agent: AgentKind,
        /// Its id.
        id: String,
        /// When that was written which the page shows.
        since: f64,
    },
}

impl Agents {
    /// Returns when there may be something new.
    pub async fn news(self: &Arc<Self>, by: &str, of: &Follows) {
        let asked: Result<(), ApiError> = match of {
            Follows::Runs => {
                let mut runs = self.runs.changes();
                // Nobody tells what happens elsewhere, or in a terminal.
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
