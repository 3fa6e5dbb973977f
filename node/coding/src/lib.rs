//! Remote control of coding agents: each node serves its own agents and queries the others.
//!
//! Prompts and transcripts stay on their machine, unless its owner grants access. The log holds the
//! grants, and when runs started and ended. Each machine keeps its own audit log.

pub mod access;
pub mod approvals;
mod json_file;
mod models;
mod queries;
mod runs;
pub mod tool;
pub mod transfer;
mod usage;
pub mod worker;

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use access::audit::{self, Audit};
use access::confirmation::Consents;
use access::control::Door;
use access::remote_approval::Admissions;
use access::{revocation, task_authors};
use approvals::pending::Approvals;
use approvals::prompts::People;
use json_file::Persisted;
use nexus_agents::endpoints::Endpoint;
use nexus_agents::programs::Programs;
use nexus_agents::runs::Runs;
use nexus_agents::sessions::Sessions;
use nexus_contract::audit::AuditEntry;
use nexus_contract::browsers::PERSON;
use nexus_contract::{ApiError, Reason};
use nexus_domain::NodeId;
use nexus_node_config::AgentRules;
use nexus_node_core::Context;
use nexus_node_core::hook::{Kind, ParsedHook};
use nexus_node_core::presence::Presence;
use nexus_raft::Cluster;
use nexus_rt::{Clock, Jobs};
pub use queries::local::RUNS;
pub use queries::question::Question;
pub use queries::question::Step;
pub use queries::question::Wanted;
pub use queries::remote::PeerRequest;
use queries::remote::{Asked, Known};
use runs::remote::Sent;
use runs::shared_home::Claim;
use runs::submit::Begun;
use runs::terminals::Terminals;
pub use runs::watch::Follows;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::watch;
use transfer::archives::{self, Parcels};
use transfer::arrivals::Arrivals;
use transfer::copies::Copies;

/// The coding agents of this machine, and the way to those of the others.
#[derive(Debug)]
pub struct Agents {
    cluster: Cluster,
    clock: Arc<dyn Clock>,
    jobs: Jobs,
    /// The data folder.
    data: PathBuf,
    presence: Arc<Presence>,
    sessions: Arc<Sessions>,
    programs: Arc<Programs>,
    /// The models that were added, by their names.
    endpoints: Persisted<BTreeMap<String, Endpoint>>,
    runs: Runs,
    /// The latest orders, each with its run.
    begun: tokio::sync::Mutex<VecDeque<Begun>>,
    /// The latest runs that were ordered from here on other machines.
    sent: watch::Sender<VecDeque<Sent>>,
    /// Who may see and steer them.
    pub door: Door,
    /// What others have decided about that.
    admissions: Admissions,
    /// Who has asked what.
    audit: Audit,
    /// What people have allowed conversations, if the settings want them asked.
    consents: Option<Consents>,
    /// The session in which a run is about to begin.
    claim: Claim,
    /// What they ask their user.
    pub approvals: Approvals,
    /// What the other machines said last.
    known: Mutex<Known>,
    /// What goes on in terminals.
    terminals: Terminals,
    /// Sessions on their way to other machines.
    pub(crate) parcels: Parcels,
    /// The tickets of the latest session archives, each with the caller it was packed for.
    archives: Mutex<VecDeque<(String, revocation::Sender)>>,
    /// Sessions that come from other machines.
    arrivals: Arrivals,
    /// Copies of sessions on other machines.
    copies: Copies,
    /// The authors of the tasks for which runs were started.
    pub(crate) task_authors: task_authors::TaskAuthors,
    /// Held while one is sent.
    copying: tokio::sync::Mutex<()>,
}

/// Who asks for something.
#[derive(Debug, Clone, Copy)]
pub struct Asker<'a> {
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
    pub fn new(context: &Context, rules: &AgentRules) -> Arc<Self> {
        let Context { cluster, clock, jobs, presence, data, .. } = context.clone();
        let data = &*data;
        let (homes, home) =
            (nexus_node_config::agent_homes(), nexus_node_config::home().unwrap_or_default());
        let sessions = Arc::new(Sessions::new(homes.clone()));
        let programs =
            Arc::new(Programs::new(homes, Some(nexus_node_config::search_path()), &home));
        let runs = Runs::with_limits(
            data.join("coding"),
            Arc::clone(&programs),
            jobs.clone(),
            Arc::clone(&clock),
            rules.limits(),
        );
        let door = Door::new(cluster.clone(), Arc::clone(&clock), data, rules.rights.clone());
        let parcels = Parcels::new(data.join("coding/parcels"), jobs.clone());
        let agents = Arc::new(Self {
            cluster,
            clock,
            jobs,
            data: data.to_owned(),
            presence,
            sessions,
            programs,
            endpoints: Persisted::open(data.join("coding/endpoints.json")),
            runs,
            begun: tokio::sync::Mutex::default(),
            sent: watch::Sender::default(),
            door,
            admissions: Admissions::default(),
            audit: Audit::new(&data.join("coding")),
            consents: rules.confirms_orders.then(Consents::default),
            claim: Claim::default(),
            approvals: Approvals::default(),
            known: Mutex::default(),
            terminals: Terminals::default(),
            parcels,
            archives: Mutex::default(),
            arrivals: Arrivals::open(&data.join("coding")),
            copies: Copies::open(data.join("coding/copies")),
            task_authors: task_authors::TaskAuthors::default(),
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
    pub async fn ask<T: DeserializeOwned>(
        self: &Arc<Self>,
        by: &str,
        machine: Option<&str>,
        question: Question,
    ) -> Result<T, ApiError> {
        self.put(by, machine, question, true).await
    }

    async fn put<T: DeserializeOwned>(
        self: &Arc<Self>,
        by: &str,
        machine: Option<&str>,
        question: Question,
        insists: bool,
    ) -> Result<T, ApiError> {
        let sent_to = question.run().and_then(|run| self.sent_to(run));
        let machine = machine.filter(|name| !name.is_empty()).or(sent_to.as_deref());
        let member = self.member(machine)?;
        let is_send = matches!(question, Question::Send { .. });
        // What a machine's own people look at is nobody's concern.
        let entry = audit::of_question(&question);
        let entry = entry.filter(|entry| member.is_some() || audit::is_order(entry));
        let answer = match &member {
            Some(member) => self.ask_member(member, Asked::new(by, question, insists)).await,
            None => {
                let asker = Asker { node: self.cluster.node(), by, insists };
                Box::pin(self.answer(asker, question)).await
            }
        };
        let machine = member.map(|member| member.name);
        if let Some(entry) = entry {
            let entry = AuditEntry { by: by.to_owned(), ..audit::answered(entry, &answer) };
            self.note(entry, self.name(), machine.clone().unwrap_or_else(|| self.name()));
        }
        let answer = answer?;
        if let Some(machine) = machine.filter(|_| is_send) {
            self.note_sent(Sent { machine, by: by.to_owned(), run: read(answer.clone())? });
        }
        read(answer)
    }

    /// Returns the last notes of who has asked what, the newest first.
    ///
    /// # Errors
    /// If the node stops.
    pub async fn audit(self: &Arc<Self>, limit: usize) -> Result<Vec<AuditEntry>, ApiError> {
        let agents = Arc::clone(self);
        let read = self.jobs.blocking("read audit", move || agents.audit.last(limit));
        read.await.map_err(archives::failed)
    }

    fn note(&self, entry: AuditEntry, from: String, on: String) {
        let entry = if from == on { self.task_authors.attribute(entry) } else { entry };
        self.audit.note(AuditEntry { from, on, ..entry }, self.clock.wall_millis());
    }

    /// Learns from a hook what a conversation does.
    pub fn hear(self: &Arc<Self>, event: &ParsedHook) {
        self.approvals.hear(event);
        self.terminals.hear(event);
        let agent = event.agent();
        if event.kind() == Kind::Prompt {
            self.mark(agent, event.session());
        }
        self.runs.watch_approvals(agent);
        if matches!(event.kind(), Kind::Stop | Kind::Interrupted | Kind::End) {
            self.renew_soon(agent, event.session());
        }
    }

    /// Stops every run: the node stops.
    pub async fn shutdown(&self) {
        self.runs.shutdown().await;
    }
}

fn read<T: DeserializeOwned>(answer: Value) -> Result<T, ApiError> {
    serde_json::from_value(answer).map_err(|error| {
        ApiError::because(Reason::NotSupported, format!("the answer cannot be read: {error}"))
    })
}
