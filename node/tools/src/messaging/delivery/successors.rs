//! Finds the session that a new one replaces in its terminal, and passes its address on through the
//! log.
//!
//! Three things show that: a process that runs one session at a time starts another, an agent is
//! restarted in its folder, or a folder has more open sessions than terminals. If it is unclear,
//! the sessions stay apart.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nexus_adapter::process;
use nexus_contract::CallerId as _;
use nexus_domain::command::{ConversationCommand, Status};
use nexus_domain::conversations::{CallerRow, caller_row, workspace_task};
use nexus_domain::{Actor, Command};
use nexus_node_coding::open_terminals;
use nexus_node_core::hook::ParsedHook;
use nexus_node_core::presence::Presence;
use nexus_raft::{Cluster, Request};
use nexus_rt::process_table;

use super::Delivery;
use super::state::DeliveryState;

/// The time after an agent's exit in which a new one in its folder counts as its restart.
const RESTART_MILLIS: u64 = 10 * 60 * 1_000;
/// The number of exits that are remembered.
const EXITS_MAX: usize = 64;
/// The timeout for the log to have the new session.
const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between checks for that.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Delivery {
    /// Records the current conversation of a client process. Returns the session that it replaces,
    /// if its address is being passed on.
    pub(super) fn note_process(&self, event: &ParsedHook) -> Option<CallerRow> {
        let before = self.presence.note_process(event.process()?, &event.id);
        let left = if event.replaces_previous_session() { before.as_deref() } else { None };
        let previous = self.predecessor(event, left);
        match (&previous, left) {
            (Some(previous), _) => self.replace(&previous.id, &event.id),
            (None, Some(left)) => {
                self.mark_ended(left);
                self.presence.record_gone(left);
            }
            (None, None) => {}
        }

        // The previous conversation's monitor now serves this one.
        if let Some(before) = before {
            self.wake(&before);
        }
        previous
    }

    /// Remembers that the client of a conversation has exited, in case it is started again.
    pub(super) fn note_exit(&self, id: &str) {
        if self.presence.is_attended(id) == Some(false) {
            return;
        }
        let now = self.clock.boot_millis();
        let mut inner = self.lock();
        if inner.exits.iter().all(|(known, _)| known != id) {
            inner.exits.push_front((id.to_owned(), now));
            inner.exits.truncate(EXITS_MAX);
        }
    }

    /// Returns the session that the event's session replaces. `left` is the one that its process
    /// has run until now.
    fn predecessor(&self, event: &ParsedHook, left: Option<&str>) -> Option<CallerRow> {
        self.lock().exits.retain(|(id, _)| *id != event.id);
        if event.is_unattended() {
            return None;
        }
        match left {
            Some(left) => self.session_in_terminal(left),
            None if event.starts_run() => self.restarted(event).or_else(|| self.hidden(event)),
            None => None,
        }
    }

    /// Returns the newest session of the same agent and folder whose client has exited.
    fn restarted(&self, event: &ParsedHook) -> Option<CallerRow> {
        // The periodic check may not have noticed the exit yet.
        for (id, client) in self.client_processes() {
            let is_open = id != event.id && self.presence.is_watched(&id);
            if is_open && process::is_running(&client) == Some(false) {
                self.note_exit(&id);
            }
        }

        let now = self.clock.boot_millis();
        let exits = self.lock().exits.clone();
        let recent = exits.iter().filter(|(_, at)| now.saturating_sub(*at) < RESTART_MILLIS);
        let rows = recent.filter_map(|(id, _)| self.session_in_terminal(id));
        rows.into_iter().find(|row| is_namesake(row, event))
    }

    /// Returns the session that the terminal has left for the event's, for an agent that keeps the
    /// old session open and reports no end. This is certain only if the folder has one terminal.
    fn hidden(&self, event: &ParsedHook) -> Option<CallerRow> {
        nexus_vendors::hooks_of(event.agent()).filter(|hooks| hooks.keeps_left_session_open())?;
        let own = event.process()?.parse().ok()?;
        let mut open = self.client_processes();
        open.retain(|(id, client)| *client == own && self.presence.is_attended(id) != Some(false));
        let rows = open.iter().filter_map(|(id, _)| self.session_in_terminal(id));
        let namesakes = rows.filter(|row| row.status != Status::Offline && is_namesake(row, event));
        let previous = namesakes.max_by_key(|row| (row.last_active_tick, row.registered_at))?;
        has_one_terminal(event).then_some(previous)
    }

    /// Returns the row of a session that runs, or last ran, in a terminal of this machine.
    fn session_in_terminal(&self, id: &str) -> Option<CallerRow> {
        let row = self.cluster.read_local(|view| caller_row(view, id)).ok()??;
        (row.home == self.cluster.node() && workspace_task(&row).is_none()).then_some(row)
    }

    /// Ends a session on this node, and starts the job that passes its address on.
    fn replace(&self, previous: &str, successor: &str) {
        self.with_state(previous, DeliveryState::dismiss);
        self.mark_ended(previous);
        self.presence.stop_watching(previous);
        let mut inner = self.lock();
        inner.exits.retain(|(id, _)| id != previous);
        if let Some(conversation) = inner.conversations.get_mut(previous) {
            conversation.client = super::clients::Client::default();
        }
        drop(inner);

        let succession = Succession {
            cluster: self.cluster.clone(),
            presence: Arc::clone(&self.presence),
            previous: previous.to_owned(),
            successor: successor.to_owned(),
        };
        let token = self.jobs.token();
        self.jobs.spawn("pass an address on", async move {
            token.run_until_cancelled(Box::pin(succession.write())).await;
        });
    }
}

/// Returns whether a row is that of another session of the event's agent, in the same folder.
fn is_namesake(row: &CallerRow, event: &ParsedHook) -> bool {
    row.id != event.id
        && row.id.caller_kind().program() == Some(event.agent().id())
        && event.cwd() == Some(&row.cwd)
}

/// Returns whether exactly one terminal of the event's agent works in its folder.
fn has_one_terminal(event: &ParsedHook) -> bool {
    let (Some(vendor), Some(cwd)) = (nexus_vendors::of(event.agent()), event.cwd()) else {
        return false;
    };
    let Ok(own) = Path::new(cwd).canonicalize() else { return false };

    // A terminal whose folder is unknown may be a second one.
    let mut folders = open_terminals::folders(vendor, &process_table::own_processes_blocking(None));
    folders.retain(|folder| folder.as_ref().is_none_or(|folder| *folder == own));
    folders == [Some(own)]
}

/// The log's part of a replacement.
struct Succession {
    cluster: Cluster,
    presence: Arc<Presence>,
    previous: String,
    successor: String,
}

impl Succession {
    async fn write(self) {
        // After a timeout, propose anyway: the log refuses the command if it lacks the successor.
        tokio::time::timeout(REGISTRATION_TIMEOUT, self.wait_for_successor()).await.ok();
        let previous = self.previous.clone();
        let replace = ConversationCommand::Replace { previous, successor: self.successor };
        let command = Command::Conversation(replace);
        if let Err(error) =
            self.cluster.propose(Request { actor: Actor::Node, id: None, command }).await
        {
            tracing::debug!(%error, "a session ends without passing its address on");
        }

        // An earlier report of its status may have been written after the command.
        if !self.presence.is_watched(&self.previous) {
            self.presence.record_end(&self.previous);
        }
    }

    async fn wait_for_successor(&self) {
        loop {
            let row = self.cluster.read_local(|view| caller_row(view, &self.successor));
            let is_here =
                |row: CallerRow| row.home == self.cluster.node() && row.status != Status::Offline;
            if row.ok().flatten().is_some_and(is_here) {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
