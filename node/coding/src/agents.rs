//! Routes requests about coding agents, and executes those for this machine.
//!
//! The submodules implement the requests, using state that the lower layers own.

mod confirmation;
mod events;
mod interrupts;
mod lists;
mod paging;
mod queries;
pub(crate) mod remote_approval;
mod revocation;
mod submit;
pub mod tool;
pub(crate) mod transfer;
mod usage;
pub(crate) mod watch;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use confirmation::Confirmations;
use lists::ListCache;
use nexus_agents::programs::Programs;
use nexus_agents::runs::Runs;
use nexus_agents::sessions::Sessions;
use nexus_contract::ApiError;
use nexus_contract::audit::AuditEntry;
use nexus_node_config::AgentRules;
use nexus_node_core::Context;
use nexus_node_core::hook::{Kind, ParsedHook};
use nexus_node_core::presence::Presence;
use nexus_raft::Cluster;
use nexus_rt::{Clock, Jobs};
use remote_approval::AccessDecisions;
use serde::de::DeserializeOwned;
use submit::Submission;
use transfer::archives::ArchiveStore;
use transfer::copies::Copies;

use crate::access::audit::{self, AuditLog};
use crate::access::control::AccessControl;
use crate::approvals::pending::Approvals;
use crate::approvals::prompts::PromptForwarder;
use crate::models::Models;
use crate::peers::Peers;
use crate::protocol::{AgentRequest, RequestEnvelope, Requester, Sender, decode};
use crate::runs::remote::{RemoteRun, RemoteRuns};
use crate::runs::shared_home::Claims;
use crate::sessions::arrivals::Arrivals;
use crate::sessions::owners::SessionOwners;
use crate::sessions::store::SessionStore;
use crate::sessions::terminals::Terminals;
use crate::usage::Usage;

/// Routes requests about coding agents to their machine, and executes those for this one.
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
    runs: Runs,
    store: Arc<SessionStore>,
    arrivals: Arc<Arrivals>,
    claims: Arc<Claims>,
    /// The cluster's machines.
    pub peers: Arc<Peers>,
    /// The permissions for this machine's agents.
    pub control: AccessControl,
    /// The audit log.
    pub audit: Arc<AuditLog>,
    /// The open permission prompts.
    pub approvals: Arc<Approvals>,
    /// The sessions that are open in terminals.
    pub terminals: Arc<Terminals>,
    /// The added models.
    pub models: Arc<Models>,
    /// The runs that were started from here on other machines.
    pub remote_runs: Arc<RemoteRuns>,
    pub(crate) owners: Arc<SessionOwners>,
    /// The tokens and time that were used.
    pub usage: Arc<Usage>,
    /// The latest requests for runs, each with its run.
    submissions: tokio::sync::Mutex<VecDeque<Submission>>,
    /// Decisions on access requests that approvers on other machines have made.
    pub(crate) access_decisions: AccessDecisions,
    /// People's confirmations of agents' requests, if `confirmOrders` is set.
    confirmations: Option<Confirmations>,
    /// The last session list of each other machine.
    known: Mutex<ListCache>,
    /// Session archives that wait to be fetched.
    archive_store: ArchiveStore,
    /// The tickets of the latest session archives, each with the caller it was packed for.
    archives: Mutex<VecDeque<(String, Sender)>>,
    /// Copies of sessions on other machines.
    copies: Copies,
    /// Held while a copy is sent.
    copying: tokio::sync::Mutex<()>,
}

impl Agents {
    /// Builds the components. Agents' files are not read until a request needs them.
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
        let peers = Peers::new(context);
        let control = AccessControl::new(context, &peers, rules.rights.clone());
        let archive_store = ArchiveStore::new(data.join("coding/parcels"), jobs.clone());
        let arrivals = Arc::new(Arrivals::open(&data.join("coding")));
        sessions.restore_folders(arrivals.folders());
        let store = SessionStore::new(context, &sessions);
        let owners = SessionOwners::new(context, &arrivals, &peers, &store);
        let terminals = Terminals::new(context, &sessions, &runs, &store, &owners);
        let approvals = Approvals::new(context, &sessions, &runs, &terminals);
        let models = Models::new(context, &runs, &programs, &peers);
        let usage = Usage::new(context, &arrivals, &peers, &store);
        let audit = AuditLog::new(context);
        let remote_runs = RemoteRuns::new(context, &peers, &audit);
        let claims = Claims::new(context, &runs, &peers, &owners);
        runs.answer_with(Arc::new(PromptForwarder(Arc::downgrade(&approvals))));
        Arc::new(Self {
            cluster,
            clock,
            jobs,
            data: data.to_owned(),
            presence,
            sessions,
            programs,
            runs,
            store,
            arrivals,
            claims,
            peers,
            control,
            audit,
            approvals,
            terminals,
            models,
            remote_runs,
            owners,
            usage,
            submissions: tokio::sync::Mutex::default(),
            access_decisions: AccessDecisions::default(),
            confirmations: rules.confirms_orders.then(Confirmations::default),
            known: Mutex::default(),
            archive_store,
            archives: Mutex::default(),
            copies: Copies::open(data.join("coding/copies")),
            copying: tokio::sync::Mutex::default(),
        })
    }

    /// Sends a request to the named machine, or to this one if none is named.
    ///
    /// # Errors
    /// If the machine refuses, or does not answer.
    pub async fn ask<T: DeserializeOwned>(
        self: &Arc<Self>,
        by: &str,
        machine: Option<&str>,
        request: AgentRequest,
    ) -> Result<T, ApiError> {
        self.send_request(by, machine, request, true).await
    }

    async fn send_request<T: DeserializeOwned>(
        self: &Arc<Self>,
        by: &str,
        machine: Option<&str>,
        request: AgentRequest,
        requests_access: bool,
    ) -> Result<T, ApiError> {
        let machine_of = request.run_id().and_then(|run| self.remote_runs.machine_of(run));
        let machine = machine.filter(|name| !name.is_empty()).or(machine_of.as_deref());
        let member = self.peers.find_remote(machine)?;
        let is_send = matches!(request, AgentRequest::Send { .. });
        // Local reads are not audited.
        let entry = audit::request_entry(&request);
        let entry = entry.filter(|entry| member.is_some() || audit::is_command(entry));
        let answer = match &member {
            Some(member) => {
                self.peers.send(member, RequestEnvelope::new(by, request, requests_access)).await
            }
            None => {
                let requester = Requester { node: self.cluster.node(), by, requests_access };
                Box::pin(self.answer(requester, request)).await
            }
        };
        let machine = member.map(|member| member.name);
        if let Some(entry) = entry {
            let entry = AuditEntry { by: by.to_owned(), ..audit::with_outcome(entry, &answer) };
            self.audit.record(
                entry,
                self.peers.own_name(),
                machine.clone().unwrap_or_else(|| self.peers.own_name()),
            );
        }
        let answer = answer?;
        if let Some(machine) = machine.filter(|_| is_send) {
            self.remote_runs.follow(RemoteRun {
                machine,
                by: by.to_owned(),
                run: decode(answer.clone())?,
            });
        }
        decode(answer)
    }

    /// Updates prompts, terminal state and session copies from a hook event.
    pub fn on_hook(self: &Arc<Self>, event: &ParsedHook) {
        self.approvals.dialogs.on_hook(event);
        self.terminals.state.on_hook(event);
        let agent = event.agent();
        if event.kind() == Kind::Prompt {
            self.owners.update_closed_marker(agent, event.session());
        }
        self.runs.watch_approvals(agent);
        if matches!(event.kind(), Kind::Stop | Kind::Interrupted | Kind::End) {
            self.refresh_in_background(agent, event.session());
        }
    }

    /// Stops every run when the node shuts down.
    pub async fn shutdown(&self) {
        self.runs.shutdown().await;
    }
}
