//! Routes each request about coding agents to the machine that answers it.

pub(crate) mod dispatch;

use std::sync::Arc;

use bytes::Bytes;
use dispatch::{Audited, Dispatcher};
use nexus_contract::ApiError;
use nexus_contract::agents::{Purpose, Run};
use nexus_contract::coding::SendRequest;
use nexus_contract::error::coding::PeerError;
use nexus_domain::{NodeId, tokens};
use nexus_node_core::owner;
use nexus_raft::Cluster;
use nexus_rt::boxed;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::authors::Author;
use crate::components::Components;
use crate::peers::Peers;
use crate::protocol::{AgentRequest, RequestEnvelope, Requester, decode};
use crate::remote_agents::RemoteAgents;
use crate::runs::remote::{RemoteRun, RemoteRuns};

/// Maximum length of a caller id. Valid ids are shorter.
const CALLER_CHARS_MAX: usize = 200;

/// The entry point for requests from local callers and from other machines.
#[derive(Debug)]
pub struct Router {
    cluster: Cluster,
    peers: Arc<Peers>,
    remote: Arc<RemoteAgents>,
    remote_runs: Arc<RemoteRuns>,
    dispatcher: Dispatcher,
}

impl Router {
    pub(crate) fn new(
        components: &Components,
        remote_runs: &Arc<RemoteRuns>,
        dispatcher: Dispatcher,
    ) -> Arc<Self> {
        Arc::new(Self {
            cluster: components.context.cluster.clone(),
            peers: Arc::clone(&components.peers),
            remote: Arc::clone(&components.remote),
            remote_runs: Arc::clone(remote_runs),
            dispatcher,
        })
    }

    /// Sends a request to the named machine, or to this one if none is named.
    ///
    /// # Errors
    /// If the machine refuses, or does not answer.
    pub async fn ask<T: DeserializeOwned>(
        &self,
        by: &str,
        machine: Option<&str>,
        request: AgentRequest,
    ) -> Result<T, ApiError> {
        self.send_request(by, machine, request, true).await
    }

    /// Sends a request like [`Self::ask`]. If permission is missing, the machine raises an access
    /// request only if `requests_access` is set.
    ///
    /// # Errors
    /// As for [`Self::ask`].
    pub async fn send_request<T: DeserializeOwned>(
        &self,
        by: &str,
        machine: Option<&str>,
        request: AgentRequest,
        requests_access: bool,
    ) -> Result<T, ApiError> {
        decode(self.route(by, machine, request, requests_access).await?)
    }

    #[boxed]
    async fn route(
        &self,
        by: &str,
        machine: Option<&str>,
        request: AgentRequest,
        requests_access: bool,
    ) -> Result<Value, ApiError> {
        let machine_of = request.run_id().and_then(|run| self.remote_runs.machine_of(run));
        let machine = machine.filter(|name| !name.is_empty()).or(machine_of.as_deref());
        let member = self.peers.find_remote(machine)?;
        // A run is recorded under `by`. A token may call anywhere.
        if (member.is_some() || request.starts_run()) && tokens::token_of(by).is_none() {
            owner::check_caller(&self.cluster, by)?;
        }
        let Some(member) = member else {
            let requester =
                Requester { requests_access, ..Requester::new(self.cluster.node(), by) };
            return self.dispatcher.answer(requester, request, Audited::Commands).await;
        };
        let is_send = request.starts_run();
        let envelope = RequestEnvelope::new(by, request, requests_access);
        let answer = self.remote.send(&member, envelope).await?;
        if is_send {
            let run = decode(answer.clone())?;
            self.remote_runs.follow(RemoteRun { machine: member.name, by: by.to_owned(), run });
        }
        Ok(answer)
    }

    /// Starts the run of a task on this machine, with the permissions of `by`.
    pub(crate) async fn start_for_task(
        &self,
        by: &str,
        purpose: &Purpose,
        author: &Author,
        prompt: SendRequest,
    ) -> Result<Run, ApiError> {
        let requester = Requester {
            requests_access: true,
            purpose,
            author: Some(author),
            ..Requester::new(self.cluster.node(), by)
        };
        let request = AgentRequest::send(None, prompt);
        decode(self.dispatcher.answer(requester, request, Audited::Commands).await?)
    }

    /// Answers and audits a request that has reached this machine through the log.
    pub(crate) async fn answer_for<T: DeserializeOwned>(
        &self,
        requester: Requester<'_>,
        request: AgentRequest,
    ) -> Result<T, ApiError> {
        decode(self.dispatcher.answer(requester, request, Audited::All).await?)
    }

    /// Answers and audits a request from another machine.
    ///
    /// # Errors
    /// If the answer cannot be encoded.
    #[boxed]
    pub async fn answer_peer(
        &self,
        from: NodeId,
        envelope: RequestEnvelope,
    ) -> Result<Bytes, String> {
        let RequestEnvelope { by, request, requests_access } = envelope;
        // Limit the caller id, because it is stored and displayed.
        let by: String = by.chars().take(CALLER_CHARS_MAX).collect();
        let requester = Requester { requests_access, ..Requester::new(from, &by) };
        let answer = match self.check_sender(from, &by).await {
            Ok(()) => self.dispatcher.answer(requester, request, Audited::All).await,
            Err(refusal) => Err(refusal),
        };
        serde_json::to_vec(&answer.map_err(PeerError::from))
            .map(Bytes::from)
            .map_err(|error| error.to_string())
    }

    /// Checks that a caller belongs to the owner of the machine that names it.
    async fn check_sender(&self, from: NodeId, by: &str) -> Result<(), ApiError> {
        if owner::check_caller_on(&self.cluster, from, by).is_ok() {
            return Ok(());
        }
        // The sender may have got its owner, or the session, a moment ago.
        self.peers.catch_up().await?;
        owner::check_caller_on(&self.cluster, from, by)
    }
}
