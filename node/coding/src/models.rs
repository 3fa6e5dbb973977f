//! Models added to this machine. Other machines can neither add one nor read its API key.

use std::collections::BTreeMap;
use std::sync::Arc;

use nexus_agents::endpoints::{Endpoint, EndpointError};
use nexus_agents::programs::Programs;
use nexus_agents::runs::{RunError, Runs};
use nexus_contract::agents::{AgentKind, Session};
use nexus_contract::endpoints::{EndpointRequest, EndpointView};
use nexus_contract::{ApiError, Reason};
use nexus_node_core::Context;

use crate::peers::{Peers, unknown_name};
use crate::persisted::Persisted;

/// Maximum number of added models; the web UI lists them all. Further ones are refused.
const ENDPOINTS_MAX: usize = 32;

/// The added models and their API keys.
#[derive(Debug)]
pub struct Models {
    runs: Runs,
    programs: Arc<Programs>,
    peers: Arc<Peers>,
    endpoints: Persisted<BTreeMap<String, Endpoint>>,
}

impl Models {
    pub(crate) fn new(
        context: &Context,
        runs: &Runs,
        programs: &Arc<Programs>,
        peers: &Arc<Peers>,
    ) -> Arc<Self> {
        Arc::new(Self {
            runs: runs.clone(),
            programs: Arc::clone(programs),
            peers: Arc::clone(peers),
            endpoints: Persisted::open(context.data.join("coding/endpoints.json")),
        })
    }

    /// Probes an endpoint and adds it, replacing any with the same name.
    ///
    /// # Errors
    /// If the host agent is not installed, the probe fails, the limit is reached, or the file
    /// cannot be written. Nothing changes in that case.
    pub async fn add_endpoint(&self, request: EndpointRequest) -> Result<EndpointView, ApiError> {
        let host = nexus_vendors::endpoint_host();
        if self.programs.cli(host.kind()).is_none() {
            let (name, install) = (host.name(), host.info().install_command);
            let text = format!(
                "added models run in {name}, which is not installed on the agent's machine: run \
                 `{install}` there (no login is needed)"
            );
            return Err(ApiError::because(Reason::NotInstalled, text));
        }
        let endpoint = Endpoint::probe(request).await.map_err(|error| match error {
            EndpointError::Invalid(_) => ApiError::invalid(error),
            EndpointError::Probe(_) => ApiError::internal(error),
        })?;
        let view = endpoint.view.clone();
        self.endpoints.try_update(|all| {
            all.insert(view.name.clone(), endpoint);
            if all.len() > ENDPOINTS_MAX {
                let text = format!(
                    "the limit of {ENDPOINTS_MAX} added models is reached: remove one first"
                );
                return Err(ApiError::busy(text));
            }
            Ok(())
        })?;
        Ok(view)
    }

    /// Removes an endpoint and its API key, and stops the runs that use it.
    ///
    /// # Errors
    /// If there is none of this name.
    pub fn remove_endpoint(&self, name: &str) -> Result<(), ApiError> {
        let name = name.to_lowercase();
        self.endpoints.try_update(|all| {
            if all.remove(&name).is_some() {
                return Ok(());
            }
            let known: Vec<&str> = all.keys().map(String::as_str).collect();
            Err(ApiError::because(Reason::UnknownAgent, unknown_name("added model", &name, &known)))
        })?;
        let reason = format!("the model {name} was removed");
        for run in self.runs.list(usize::MAX) {
            if run.endpoint.as_ref() == Some(&name) {
                self.runs.stop_with_reason(&run.id, Some(&reason));
            }
        }
        Ok(())
    }

    /// Returns the endpoints without their API keys.
    pub(crate) fn endpoint_views(&self) -> Vec<EndpointView> {
        self.endpoints.read().values().map(|endpoint| endpoint.view.clone()).collect()
    }

    /// Resolves a name to an agent, and to an endpoint if it names an added model.
    pub(crate) fn resolve(&self, name: &str) -> Result<(AgentKind, Option<String>), ApiError> {
        let (all, endpoint) = (self.endpoints.read(), name.trim().to_lowercase());
        if all.contains_key(&endpoint) {
            return Ok((nexus_vendors::endpoint_host().kind(), Some(endpoint)));
        }
        name.parse().map(|agent| (agent, None)).map_err(|_without_models: String| {
            let mut known: Vec<&str> = AgentKind::ALL.map(AgentKind::id).to_vec();
            known.extend(all.keys().map(String::as_str));
            ApiError::because(Reason::UnknownAgent, unknown_name("agent", name, &known))
        })
    }

    /// Checks that an agent of this name can be started here.
    pub(crate) fn check_installed(&self, name: &str) -> Result<(), ApiError> {
        let (agent, _) = self.resolve(name)?;
        if !nexus_vendors::can_start(agent) {
            return Err(ApiError::because(Reason::NotSupported, RunError::NoDriver(agent)));
        }
        let missing = || ApiError::because(Reason::NotInstalled, RunError::NoProgram(agent));
        self.programs.cli(agent).map(drop).ok_or_else(missing)
    }

    /// Returns the endpoint of a run. A session keeps its own: its history goes to no other model.
    pub(crate) fn endpoint_for(
        &self,
        named: Option<String>,
        session: Option<&Session>,
    ) -> Result<Option<Box<Endpoint>>, ApiError> {
        let own = session.map_or(&named, |session| &session.endpoint);
        if named.is_some() && named != *own {
            let own = own.as_deref().unwrap_or(nexus_vendors::endpoint_host().id());
            let text =
                format!("this session uses {own}: choose that agent, or start a new session");
            return Err(ApiError::invalid(text));
        }
        let Some(name) = own else { return Ok(None) };
        let found = self.endpoints.read().get(name).cloned();
        Ok(Some(Box::new(
            found.ok_or_else(|| missing_endpoint_error(name, &self.peers.own_name()))?,
        )))
    }
}

/// Returns the error for a machine that lacks a session's endpoint.
pub(crate) fn missing_endpoint_error(name: &str, machine: &str) -> ApiError {
    let text = format!(
        "this session uses the model {name}, which {machine} does not have: on {machine}, run \
         `nexus agents add {name} --url URL --model MODEL`"
    );
    ApiError::because(Reason::NotInstalled, text)
}
