//! The steps of a move on the machine that a session leaves.

use std::sync::Arc;
use std::time::Duration;

use nexus_agents::runs::Runs;
use nexus_agents::sessions::Sessions;
use nexus_agents::terminals;
use nexus_contract::ApiError;
use nexus_contract::agents::{AgentKind, PermissionMode, RunStatus};
use tokio::time::Instant;

use crate::archives::SessionArchives;
use crate::components::Components;
use crate::peers::Peers;
use crate::protocol::{InterruptedWork, Requester, SuspendedSession, with_short_output};
use crate::runs::control::RunControl;
use crate::runs::interrupts::Interrupts;
use crate::sessions::owners::SessionOwners;
use crate::sessions::store::SessionStore;
use crate::sessions::terminals::Terminals;

/// The timeout for a turn to end before a move. The model may still be generating.
const IDLE_TIMEOUT: Duration = Duration::from_secs(180);
/// The interval for checking whether the turn has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Suspends a session for a move, and reopens it if the move fails.
#[derive(Debug)]
pub(crate) struct MoveSource {
    runs: Runs,
    sessions: Arc<Sessions>,
    peers: Arc<Peers>,
    owners: Arc<SessionOwners>,
    store: Arc<SessionStore>,
    terminals: Arc<Terminals>,
    run_control: Arc<RunControl>,
    interrupts: Arc<Interrupts>,
    archives: Arc<SessionArchives>,
}

impl MoveSource {
    pub(crate) fn new(
        components: &Components,
        run_control: &Arc<RunControl>,
        interrupts: &Arc<Interrupts>,
        archives: &Arc<SessionArchives>,
    ) -> Self {
        Self {
            runs: components.runs.clone(),
            sessions: Arc::clone(&components.sessions),
            peers: Arc::clone(&components.peers),
            owners: Arc::clone(&components.owners),
            store: Arc::clone(&components.store),
            terminals: Arc::clone(&components.terminals),
            run_control: Arc::clone(run_control),
            interrupts: Arc::clone(interrupts),
            archives: Arc::clone(archives),
        }
    }

    /// Interrupts a session's turn, cancels its queued runs, and waits until it is idle.
    pub(crate) async fn suspend(
        &self,
        requester: Requester<'_>,
        agent: AgentKind,
        id: &str,
    ) -> Result<SuspendedSession, ApiError> {
        self.peers.catch_up().await?;
        self.owners.update_closed_marker(agent, id);
        self.terminals.reclaim_from_successor(agent, id).await?;
        let mut queued = self.run_control.list_after_submissions().await;
        // By now, each listed run has recorded its container.
        self.store.check_movable(agent, id).await?;
        queued.retain(|run| run.agent == agent && run.session_id == id);
        // The target would refuse to continue the turn.
        if queued.iter().any(|run| run.paused) {
            let text = "this session has a paused run: run `nexus resume`, or stop that run";
            return Err(ApiError::busy(text));
        }
        let running = queued.iter().find(|run| run.status == RunStatus::Running);
        let permission_mode = running.map_or(PermissionMode::Edit, |run| run.permission_mode);
        let interrupted_run = running.cloned().map(with_short_output);
        let target = self.owners.remote_owner_name(agent, id);
        let target = target.as_deref().unwrap_or("another machine");
        let reason = format!("the session was being moved to {target}");
        queued.retain(|run| {
            run.status == RunStatus::Queued && self.runs.stop_with_reason(&run.id, Some(&reason))
        });
        queued.reverse();
        let interrupted = self.interrupts.interrupt(requester, (agent, id), Some(&reason)).await?;
        let turn_mode = interrupted.stopped.then_some(permission_mode);
        if turn_mode.is_some() {
            // Otherwise commands would finish here while the agent repeats them on the target.
            self.runs.end_commands(agent, id).await;
        }
        self.wait_until_idle(agent, id).await?;
        Ok(SuspendedSession {
            work: InterruptedWork { turn_mode, interrupted_run, queued },
            offer: self.archives.describe_folder(agent, id).await?,
        })
    }

    /// Reopens a session whose ownership has returned to this machine.
    pub(crate) async fn reopen(&self, agent: AgentKind, id: &str) -> Result<(), ApiError> {
        self.peers.catch_up().await?;
        self.owners.update_closed_marker(agent, id);
        Ok(())
    }

    /// Waits until a session is idle and its file has stopped changing.
    async fn wait_until_idle(&self, agent: AgentKind, id: &str) -> Result<(), ApiError> {
        let until = Instant::now() + IDLE_TIMEOUT;
        let mut written = None;
        while Instant::now() < until {
            if self.terminals.has_active_turn(agent, id).await? {
                // The model may have started another command meanwhile.
                terminals::end_commands(&self.sessions, agent, id).await;
                written = None;
            } else {
                let now = self.sessions.changed(agent, id);
                if written.replace(now) == Some(now) {
                    return Ok(());
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        // The move fails, so the turn has no reason to end at its next tool call.
        self.terminals.state.withdraw_interrupt(id);
        let text = "the agent's turn did not stop in time: stop it in its terminal, then try again";
        Err(ApiError::busy(text))
    }
}
