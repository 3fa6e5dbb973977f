//! Interrupts the current turn of a session.

use std::sync::Arc;

use nexus_agents::runs::Runs;
use nexus_agents::sessions::Sessions;
use nexus_agents::terminals;
use nexus_contract::agents::AgentKind;
use nexus_contract::coding::Stopped;
use nexus_contract::rights::Access;
use nexus_contract::{ApiError, Reason};

use crate::access::control::AccessControl;
use crate::approvals::pending::Approvals;
use crate::components::Components;
use crate::protocol::Requester;
use crate::sessions::store::SessionStore;
use crate::sessions::terminals::Terminals;

/// Interrupts turns, whether a run or a terminal has started them.
#[derive(Debug)]
pub(crate) struct Interrupts {
    runs: Runs,
    sessions: Arc<Sessions>,
    control: Arc<AccessControl>,
    store: Arc<SessionStore>,
    terminals: Arc<Terminals>,
    approvals: Arc<Approvals>,
}

impl Interrupts {
    pub(crate) fn new(components: &Components) -> Arc<Self> {
        Arc::new(Self {
            runs: components.runs.clone(),
            sessions: Arc::clone(&components.sessions),
            control: Arc::clone(&components.control),
            store: Arc::clone(&components.store),
            terminals: Arc::clone(&components.terminals),
            approvals: Arc::clone(&components.approvals),
        })
    }

    /// Interrupts a session's turn for a person who may stop it, and closes the session on request.
    pub(crate) async fn stop_turn(
        &self,
        requester: Requester<'_>,
        agent: AgentKind,
        id: String,
        close: bool,
    ) -> Result<Stopped, ApiError> {
        self.store.origin_of(agent, &id).await?;
        self.control.check_session(&self.store, requester, Access::Stop, agent, &id).await?;
        if !requester.is_person() {
            let text = "only a person can stop a turn that someone else started";
            return Err(ApiError::because(Reason::NotAllowed, text));
        }
        let id = self.store.successor(agent, &id).unwrap_or(id);
        let Stopped { stopped } = self.interrupt(requester, (agent, &id), None).await?;
        let is_closed = close && self.terminals.close(agent, &id).await;
        Ok(Stopped { stopped: stopped || is_closed })
    }

    /// Interrupts a session's current turn, if it has one. The caller checks the permission.
    pub(crate) async fn interrupt(
        &self,
        requester: Requester<'_>,
        (agent, id): (AgentKind, &str),
        reason: Option<&str>,
    ) -> Result<Stopped, ApiError> {
        let stopped = self.terminals.has_active_turn(agent, id).await?;
        if stopped && !self.runs.interrupt(agent, id, reason).await {
            self.terminals.state.record_interrupt(id, requester.by);
            self.approvals.dialogs.wake();
            terminals::end_commands(&self.sessions, agent, id).await;
        }
        Ok(Stopped { stopped })
    }
}
