//! The coding agents of all machines: each node serves those of its own, and asks the others.
//!
//! What agents write down, say and are told stays on their machine, and leaves it only for those
//! that its owner has let in ([`door`]). The log has who may do what, and when runs began and
//! ended.

mod answers;
pub(crate) mod approvals;
mod arrivals;
mod asked;
mod background;
mod copies;
pub(crate) mod door;
mod endpoints;
mod follow;
mod grants;
mod holders;
mod lending;
mod local;
mod log;
mod machines;
mod moving;
mod notebook;
mod orders;
mod parcels;
mod question;
mod steps;
mod stream;
mod terminals;
pub(super) mod tool;
mod usage;

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use nexus_agents::endpoints::Endpoint;
use nexus_agents::programs::Programs;
use nexus_agents::runs::Runs;
use nexus_agents::sessions::Sessions;
use nexus_contract::agents::AgentKind;
use nexus_contract::browsers::PERSON;
use nexus_contract::coding::{CodingError, Reason};
use nexus_domain::NodeId;
use nexus_raft::Cluster;
use nexus_rt::{Clock, Jobs};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::watch;

use crate::config;
use crate::presence::Presence;
use crate::service::hook::{Kind, ParsedHook};
use approvals::Approvals;
use arrivals::Arrivals;
use asked::People;
use copies::Copies;
use door::Door;
pub(crate) use follow::Follows;
use lending::Lent;
pub(super) use machines::Asked;
use machines::Known;
use notebook::Notebook;
use orders::{Begun, Sent};
use parcels::Parcels;
pub(crate) use question::{Question, Step, Wanted};
use terminals::Terminals;

/// The coding agents of this machine, and the way to those of the others.
#[derive(Debug)]
pub(crate) struct Agents {
    cluster: Cluster,
    clock: Arc<dyn Clock>,
    jobs: Jobs,
    /// The data folder.
    data: PathBuf,
    presence: Arc<Presence>,
    sessions: Arc<Sessions>,
    programs: Arc<Programs>,
    /// The models that were added, by their names.
    endpoints: Notebook<BTreeMap<String, Endpoint>>,
    runs: Runs,
    /// The latest orders, each with its run.
    begun: tokio::sync::Mutex<VecDeque<Begun>>,
    /// The latest runs that were ordered from here on other machines.
    sent: watch::Sender<VecDeque<Sent>>,
    /// Who may see and steer them.
    pub(crate) door: Door,
    /// What others may do with them for a while.
    lent: Lent,
    /// What they ask their user.
    pub(crate) approvals: Approvals,
    /// What the other machines said last.
    known: Mutex<Known>,
    /// What goes on in terminals.
    terminals: Terminals,
    /// Sessions on their way to other machines.
    pub(super) parcels: Parcels,
    /// Sessions that come from other machines.
    arrivals: Arrivals,
    /// Copies of sessions on other machines.
    copies: Copies,
    /// Held while one is sent.
    copying: tokio::sync::Mutex<()>,
}

/// Who asks for something.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Asker<'a> {
    /// Whether the owner of the machine is to be asked, if they have not allowed it yet: not for a
    /// mere list of all machines.
    insists: bool,
    /// The machine from which they ask.
    node: NodeId,
    /// Who asks there: a person, or a conversation.
    by: &'a str,
}

impl Asker<'_> {
    /// Returns whether it is a person. An agent that has another one do something must not come to
    /// more than it may do itself: that one can only read, unless people allow it more.
    fn is_person(&self) -> bool {
        self.by.starts_with(PERSON)
    }
}

impl Agents {
    /// Creates it; nothing of the agents is read before somebody asks.
    pub(crate) fn new(
        cluster: Cluster,
        clock: Arc<dyn Clock>,
        jobs: Jobs,
        presence: Arc<Presence>,
        data: &Path,
    ) -> Arc<Self> {
        let (homes, home) = (config::agent_homes(), config::home().unwrap_or_default());
        let sessions = Arc::new(Sessions::new(homes.clone()));
        let programs = Arc::new(Programs::new(homes, Some(config::search_path()), &home));
        let lent = Lent::open(data);
        let runs = Runs::open(
            data.join("coding"),
            Arc::clone(&programs),
            jobs.clone(),
            Arc::clone(&clock),
        );
        let door = Door::new(cluster.clone());
        let parcels = Parcels::new(data.join("coding/parcels"), jobs.clone());
        let agents = Arc::new(Self {
            cluster,
            clock,
            jobs,
            data: data.to_owned(),
            presence,
            sessions,
            programs,
            endpoints: Notebook::open(data.join("coding/endpoints.json")),
            runs,
            begun: tokio::sync::Mutex::default(),
            sent: watch::Sender::default(),
            door,
            lent,
            approvals: Approvals::default(),
            known: Mutex::default(),
            terminals: Terminals::default(),
            parcels,
            arrivals: Arrivals::open(&data.join("coding")),
            copies: Copies::open(data.join("coding/copies")),
            copying: tokio::sync::Mutex::default(),
        });
        agents.sessions.restore_folders(agents.arrivals.placed());
        agents.runs.answer_with(Arc::new(People(Arc::downgrade(&agents))));
        agents
    }

    /// Asks a machine about its agents; without a name, this one.
    ///
    /// # Errors
    /// If the machine refuses, or does not answer.
    pub(crate) async fn ask<T: DeserializeOwned>(
        self: &Arc<Self>,
        by: &str,
        machine: Option<&str>,
        question: Question,
    ) -> Result<T, CodingError> {
        self.put(by, machine, question, true).await
    }

    async fn put<T: DeserializeOwned>(
        self: &Arc<Self>,
        by: &str,
        machine: Option<&str>,
        question: Question,
        insists: bool,
    ) -> Result<T, CodingError> {
        let sent_to = question.run().and_then(|run| self.sent_to(run));
        let machine = machine.filter(|name| !name.is_empty()).or(sent_to.as_deref());
        let Some(member) = self.member(machine)? else {
            let asker = Asker { node: self.cluster.node(), by, insists };
            return read(Box::pin(self.answer(asker, question)).await?);
        };
        let is_order = matches!(question, Question::Send { .. });
        let answer = self.ask_member(&member, Asked::new(by, question, insists)).await?;
        if let Some(run) = answer.get("id").and_then(Value::as_str).filter(|_| is_order) {
            self.note_sent(Sent { run: run.to_owned(), machine: member.name, by: by.to_owned() });
        }
        read(answer)
    }

    /// Learns from a hook what a conversation does.
    pub(crate) fn hear(self: &Arc<Self>, event: &ParsedHook) {
        self.approvals.hear(event);
        self.terminals.hear(event);
        let Some(agent) = terminals::agent(event.client()) else { return };
        if event.kind() == Kind::Prompt {
            self.mark(agent, event.session());
        }
        if agent == AgentKind::Codex {
            self.runs.hear_terminals(agent);
        }
        if matches!(event.kind(), Kind::Stop | Kind::Interrupted | Kind::End) {
            self.renew_soon(agent, event.session());
        }
    }

    /// Stops every run: the node stops.
    pub(crate) async fn shutdown(&self) {
        self.runs.shutdown().await;
    }
}

fn read<T: DeserializeOwned>(answer: Value) -> Result<T, CodingError> {
    serde_json::from_value(answer).map_err(|error| {
        CodingError::new(Reason::NotSupported, format!("the answer cannot be read: {error}"))
    })
}
