//! Ownership of sessions that have moved: only the owner may write (decision 133).
//!
//! # Rationale (decision 133)
//!
//! After a move, two machines have the session's files, and both agents could continue it. The
//! owner changes by compare-and-set before anything is packed, so only one of two moves wins, and
//! it changes back if the archive does not arrive. Other machines block prompts to that session
//! through a hook, and start no run in it. A disconnected machine, or a client without the hooks,
//! is not blocked.

use std::sync::Arc;

use nexus_adapter::hook::closed;
use nexus_contract::agents::{AgentKind, Session};
use nexus_domain::{NodeId, agents};
use nexus_node_config::folder::replace_file;
use nexus_node_core::Context;
use nexus_node_core::machines::Machines;

use super::arrivals::Arrivals;
use crate::peers::Peers;

/// Tracks which machine may write to a session that has moved.
#[derive(Debug)]
pub(crate) struct SessionOwners {
    context: Context,
    arrivals: Arc<Arrivals>,
    peers: Arc<Peers>,
}

impl SessionOwners {
    pub(crate) fn new(
        context: &Context,
        arrivals: &Arc<Arrivals>,
        peers: &Arc<Peers>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            arrivals: Arc::clone(arrivals),
            peers: Arc::clone(peers),
        })
    }

    /// Returns the reason and the fix if a session is closed to writes on this machine.
    pub(crate) fn closed_reason(&self, agent: AgentKind, session: &str) -> Option<String> {
        self.closed_by_move(agent, session).or_else(|| {
            let is_history = self.arrivals.0.read().history_only.contains(session);
            let own = is_history.then(|| self.peers.own_name())?;
            Some(format!(
                "this session is on another machine, and {own} has its files only as the history \
                 of a fork. To continue it on {own}: nexus move {session} --to {own}"
            ))
        })
    }

    /// Returns the reason and the fix if a session has moved away, or has not arrived yet.
    pub(crate) fn closed_by_move(&self, agent: AgentKind, session: &str) -> Option<String> {
        let own = self.peers.own_name();
        let why = match self.remote_owner_name(agent, session) {
            // The log names the new owner from the start of a move, and does not record its end.
            Some(machine) => format!(
                "this session is moving or has moved to {machine}. If the move fails, the session \
                 reopens on {own}. To move it back"
            ),
            None => {
                self.owner(agent, session)
                    .and_then(|_| self.arrivals.expected_from(agent, session))?;
                format!("this session is on its way to {own}. If it does not arrive")
            }
        };
        Some(format!("{why}: nexus move {session} --to {own}"))
    }

    /// Writes or removes a session's closed marker, which hooks read when the node is down.
    pub(crate) fn update_closed_marker(&self, agent: AgentKind, session: &str) {
        let file = closed::file(&self.context.data, session);
        let Some(why) = self.closed_reason(agent, session) else {
            // Most sessions have no marker.
            std::fs::remove_file(file).ok();
            return;
        };
        // If this fails, the write below reports the error.
        std::fs::create_dir_all(self.context.data.join(closed::FOLDER)).ok();
        if let Err(error) = replace_file(&file, why.as_bytes(), 0o600) {
            tracing::warn!(%error, session, "a moved session is closed only while this node runs");
        }
    }

    /// Returns a session's owner in the log. Only sessions that have moved have one.
    pub(crate) fn owner(&self, agent: AgentKind, session: &str) -> Option<NodeId> {
        let read = self
            .context
            .cluster
            .read_local(|view| agents::session_owner(view, agent.id(), session));
        read.ok().flatten().map(|holder| holder.node)
    }

    /// Returns the name of a session's owner, if that is another machine.
    pub(crate) fn remote_owner_name(&self, agent: AgentKind, session: &str) -> Option<String> {
        let own = self.context.cluster.node();
        let read = self.context.cluster.read_local(|view| {
            let holder = agents::session_owner(view, agent.id(), session)?;
            let other = holder.filter(|holder| holder.node != own);
            other.map(|holder| Ok(Machines::load(view)?.name(holder.node))).transpose()
        });
        // Other reads report an unreadable state.
        read.ok().flatten()
    }

    /// Sets `moved_to` in the sessions that have moved away from `machine`.
    pub(crate) fn fill_moved_to<'a>(
        &self,
        machine: NodeId,
        sessions: impl Iterator<Item = &'a mut Session>,
    ) {
        let result = self.context.cluster.read_local(|view| {
            let mut machines = None;
            for session in sessions {
                let holder = agents::session_owner(view, session.agent.id(), &session.id)?;
                session.moved_to = match holder.filter(|holder| holder.node != machine) {
                    None => None,
                    Some(holder) => {
                        let known = machines.take().map_or_else(|| Machines::load(view), Ok)?;
                        Some(machines.insert(known).name(holder.node))
                    }
                };
            }
            Ok(())
        });
        if let Err(error) = result {
            tracing::warn!(%error, "where sessions go on cannot be read");
        }
    }
}
