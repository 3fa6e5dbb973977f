//! Passes the events of agents' hooks to the components that depend on them.

use std::sync::Arc;

use nexus_agents::runs::Runs;
use nexus_node_core::hook::{Kind, ParsedHook};

use crate::approvals::pending::Approvals;
use crate::components::Components;
use crate::copies::sender::CopySender;
use crate::sessions::owners::SessionOwners;
use crate::sessions::terminals::Terminals;

/// Observes the hook events of this machine's agents.
#[derive(Debug)]
pub struct HookObserver {
    runs: Runs,
    owners: Arc<SessionOwners>,
    terminals: Arc<Terminals>,
    approvals: Arc<Approvals>,
    copy_sender: Arc<CopySender>,
}

impl HookObserver {
    pub(crate) fn new(components: &Components, copy_sender: &Arc<CopySender>) -> Self {
        Self {
            runs: components.runs.clone(),
            owners: Arc::clone(&components.owners),
            terminals: Arc::clone(&components.terminals),
            approvals: Arc::clone(&components.approvals),
            copy_sender: Arc::clone(copy_sender),
        }
    }

    /// Updates prompts, terminal state and session copies from a hook event.
    pub fn on_hook(&self, event: &ParsedHook) {
        self.approvals.dialogs.on_hook(event);
        self.terminals.state.on_hook(event);
        let agent = event.agent();
        if event.kind() == Kind::Prompt {
            self.owners.update_closed_marker(agent, event.session());
        }
        self.runs.watch_approvals(agent);
        if matches!(event.kind(), Kind::Stop | Kind::Interrupted | Kind::End) {
            self.copy_sender.refresh_in_background(agent, event.session());
        }
    }
}
