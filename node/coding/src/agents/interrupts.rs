//! Interrupts the current turn of a session.

use nexus_agents::terminals;
use nexus_contract::ApiError;
use nexus_contract::agents::AgentKind;
use nexus_contract::coding::Stopped;

use super::Agents;
use crate::protocol::Requester;

impl Agents {
    /// Interrupts a session's current turn, if it has one.
    pub(crate) async fn interrupt(
        &self,
        requester: Requester<'_>,
        (agent, id): (AgentKind, &str),
    ) -> Result<Stopped, ApiError> {
        let stopped = self.terminals.has_active_turn(agent, id).await?;
        if stopped && !self.runs.interrupt(agent, id).await {
            self.terminals.state.record_interrupt(id, requester.by);
            self.approvals.dialogs.wake();
            terminals::end_commands(&self.sessions, agent, id).await;
        }
        Ok(Stopped { stopped })
    }
}
