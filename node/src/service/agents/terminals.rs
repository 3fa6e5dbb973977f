//! Sessions that are open in a terminal: what their hooks are told, and how their turn ends from
//! elsewhere.
//!
//! Claude Code takes no order from outside, but each tool that it has used asks a hook whether to
//! go on. So the command that runs is ended, and then the turn.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use nexus_agents::terminals;
use nexus_contract::agents::{AgentKind, Session};
use nexus_contract::coding::Stopped;
use nexus_contract::hook::POST_TOOL_USE_FAILURE;
use nexus_domain::command::Client;
use nexus_domain::{NodeId, agents};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Agents, Asker};
use crate::service::conversations::Machines;
use crate::service::hook::{Kind, ParsedHook};

/// How long a turn is ended that was to end: longer than most answers of a model take.
const HALT: Duration = Duration::from_secs(600);
/// How long a program may take to end.
const CLOSE_LIMIT: Duration = Duration::from_secs(10);
/// How often to look whether it has.
const LOOK: Duration = Duration::from_millis(100);

/// The turns that somebody has stopped, by their sessions.
#[derive(Debug, Default)]
pub(super) struct Halts(Mutex<BTreeMap<String, Halt>>);

#[derive(Debug)]
struct Halt {
    by: String,
    until: Instant,
}

impl Halts {
    fn add(&self, session: &str, by: &str) {
        let until = Instant::now() + HALT;
        nexus_rt::lock(&self.0).insert(session.to_owned(), Halt { by: by.to_owned(), until });
    }

    /// Returns who has stopped the turn of a session; it is asked once.
    fn take(&self, session: &str) -> Option<String> {
        let mut halts = nexus_rt::lock(&self.0);
        halts.retain(|_, halt| halt.until > Instant::now());
        halts.remove(session).map(|halt| halt.by)
    }
}

impl Agents {
    /// Returns what a hook is told instead of everything else: that its session goes on on another
    /// machine, or that somebody has stopped its turn.
    pub(crate) fn gate(&self, event: &ParsedHook) -> Option<Value> {
        let agent = agent(event.client())?;
        let (is_tool, is_prompt) = match event.kind() {
            // Claude Code goes on whatever it is told then, and asks again after all tools.
            Kind::AfterTool if event.name() == POST_TOOL_USE_FAILURE => return None,
            Kind::BeforeTool | Kind::AfterTool | Kind::AfterTools => (true, false),
            Kind::Prompt => (false, true),
            Kind::Start | Kind::Stop | Kind::Interrupted | Kind::End | Kind::Other => {
                self.halts.take(event.session());
                return None;
            }
        };
        if let Some(machine) = self.elsewhere(agent, event.session()) {
            let text = format!(
                "This conversation goes on on {machine}. To bring it back: nexus move {} --to {}",
                event.session(),
                self.name()
            );
            return Some(match is_prompt {
                true => json!({"decision": "block", "reason": text}),
                false => json!({"continue": false, "stopReason": text}),
            });
        }
        let by = self.halts.take(event.session()).filter(|_| is_tool)?;
        let name = by.split_once(':').map_or(by.as_str(), |(_, name)| name);
        Some(json!({"continue": false, "stopReason": format!("{name} has stopped this turn.")}))
    }

    /// Returns the machine that the log names for a session: it has one once the session has moved.
    pub(super) fn holder(&self, agent: AgentKind, session: &str) -> Option<NodeId> {
        let read = self.cluster.read_local(|view| agents::holder(view, agent.id(), session));
        read.ok().flatten().map(|holder| holder.node)
    }

    /// Returns the machine on which a session goes on, if that is not this one.
    pub(super) fn elsewhere(&self, agent: AgentKind, session: &str) -> Option<String> {
        let own = self.cluster.node();
        let read = self.cluster.read_local(|view| {
            let holder = agents::holder(view, agent.id(), session)?;
            let other = holder.filter(|holder| holder.node != own);
            other.map(|holder| Ok(Machines::load(view)?.name(holder.node))).transpose()
        });
        // Who cannot read the state says so elsewhere.
        read.ok().flatten()
    }

    /// Notes in sessions of a machine where they go on, if they have moved away from it.
    pub(super) fn note_moves<'a>(
        &self,
        machine: NodeId,
        sessions: impl Iterator<Item = &'a mut Session>,
    ) {
        let noted = self.cluster.read_local(|view| {
            let mut machines = None;
            for session in sessions {
                let holder = agents::holder(view, session.agent.id(), &session.id)?;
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
        if let Err(error) = noted {
            tracing::warn!(%error, "where sessions go on cannot be read");
        }
    }

    /// Returns this machine's name.
    pub(super) fn name(&self) -> String {
        let own = self.cluster.node();
        let name = self.cluster.read_local(|view| Ok(Machines::load(view)?.name(own)));
        name.unwrap_or_else(|_unreadable| format!("node {own}"))
    }

    /// Ends the turn that goes on in a session, and the program that has it open if `close` is set.
    pub(super) async fn interrupt(
        &self,
        asker: Asker<'_>,
        (agent, id): (AgentKind, &str),
        close: bool,
    ) -> Stopped {
        let mut stopped = self.runs.interrupt(agent, id).await;
        let is_open = || self.sessions.open().contains(id);
        if agent == AgentKind::Claude && !stopped && is_open() {
            self.halts.add(id, asker.by);
            terminals::end_commands(&self.sessions, agent, id).await;
            stopped = true;
        }
        if close && terminals::close(&self.sessions, agent, id) {
            stopped = true;
            let until = Instant::now() + CLOSE_LIMIT;
            while is_open() && Instant::now() < until {
                tokio::time::sleep(LOOK).await;
            }
        }
        Stopped { stopped }
    }
}

/// Returns the agent that a client is.
pub(super) fn agent(client: Client) -> Option<AgentKind> {
    match client {
        Client::Claude => Some(AgentKind::Claude),
        Client::Codex => Some(AgentKind::Codex),
        Client::Other | Client::Instance => None,
    }
}
