//! Models and ACP agents added to this machine. Other machines can neither add one, nor read its
//! API key or its command.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;

use nexus_agents::endpoints::{Endpoint, EndpointError, check_name};
use nexus_agents::programs::Programs;
use nexus_agents::runs::{RunError, Runs};
use nexus_contract::acp_agents::AcpAgent;
use nexus_contract::agents::{AgentKind, Session};
use nexus_contract::endpoints::{EndpointRequest, EndpointView};
use nexus_contract::{ApiError, Reason};
use nexus_node_core::Context;
use nexus_rt::boxed;

use crate::peers::{Peers, unknown_name};
use crate::persisted::Persisted;

/// Maximum number of added models; the web UI lists them all. Further ones are refused.
const ENDPOINTS_MAX: usize = 32;
/// Maximum number of added ACP agents.
const ACP_AGENTS_MAX: usize = 16;

/// The added model or ACP agent of a run, if it has one.
#[derive(Debug, Default)]
pub(crate) struct Added {
    pub(crate) endpoint: Option<Box<Endpoint>>,
    pub(crate) acp_agent: Option<Box<AcpAgent>>,
}

/// The added models with their API keys, and the added ACP agents. No name belongs to both.
#[derive(Debug)]
pub struct Models {
    runs: Runs,
    programs: Arc<Programs>,
    peers: Arc<Peers>,
    endpoints: Persisted<BTreeMap<String, Endpoint>>,
    acp_agents: Persisted<BTreeMap<String, AcpAgent>>,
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
            acp_agents: Persisted::open(context.data.join("coding/acp-agents.json")),
        })
    }

    /// Probes an endpoint and adds it, replacing any with the same name.
    ///
    /// # Errors
    /// If the host agent is not installed, the probe fails, the limit is reached, or the file
    /// cannot be written. Nothing changes in that case.
    #[boxed]
    pub async fn add_endpoint(&self, request: EndpointRequest) -> Result<EndpointView, ApiError> {
        let host = nexus_vendors::endpoint_host();
        if self.programs.cli(host.kind()).is_none() {
            let name = host.name();
            let install = host.info().install_command;
            let text = format!(
                "added models run in {name}, which is not installed on the agent's machine: run \
                 `{install}` there (no login is needed)"
            );
            return Err(ApiError::because(Reason::NotInstalled, text));
        }
        if self.acp_agents.read().contains_key(&request.name.to_lowercase()) {
            return Err(name_taken_error(&request.name, "agent"));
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

    /// Adds an ACP agent, replacing any with the same name.
    ///
    /// # Errors
    /// If the name or the program is invalid, the limit is reached, or the file cannot be written.
    pub fn add_acp_agent(&self, agent: AcpAgent) -> Result<AcpAgent, ApiError> {
        let reserved = [AgentKind::ALL.as_slice(), &[AgentKind::Acp]].concat();
        check_name(&agent.name, &reserved).map_err(ApiError::invalid)?;
        let agent = AcpAgent { name: agent.name.to_lowercase(), ..agent };
        if self.endpoints.read().contains_key(&agent.name) {
            return Err(name_taken_error(&agent.name, "model"));
        }
        check_command(&agent).map_err(ApiError::invalid)?;
        self.acp_agents.try_update(|all| {
            all.insert(agent.name.clone(), agent.clone());
            if all.len() > ACP_AGENTS_MAX {
                let text = format!(
                    "the limit of {ACP_AGENTS_MAX} added agents is reached: remove one first"
                );
                return Err(ApiError::busy(text));
            }
            Ok(())
        })?;
        Ok(agent)
    }

    /// Removes an added agent, or a model and its API key, and stops the runs that use it.
    ///
    /// # Errors
    /// If there is none of this name.
    pub fn remove(&self, name: &str) -> Result<(), ApiError> {
        let name = name.to_lowercase();
        let known = self.added_names();
        if !known.contains(&name) {
            let known: Vec<&str> = known.iter().map(String::as_str).collect();
            let text = unknown_name("added model", &name, &known);
            return Err(ApiError::because(Reason::UnknownAgent, text));
        }
        let is_agent = self.acp_agents.read().contains_key(&name);
        let kind = if is_agent {
            self.acp_agents.try_update(|all| {
                all.remove(&name);
                Ok(())
            })?;
            "agent"
        } else {
            self.endpoints.try_update(|all| {
                all.remove(&name);
                Ok(())
            })?;
            "model"
        };
        let reason = format!("the {kind} {name} was removed");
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

    /// Returns the names of the added ACP agents.
    pub(crate) fn acp_names(&self) -> Vec<String> {
        self.acp_agents.read().keys().cloned().collect()
    }

    /// Returns the names of the added models and agents.
    pub(crate) fn added_names(&self) -> Vec<String> {
        let models: Vec<String> = self.endpoints.read().keys().cloned().collect();
        [models, self.acp_names()].concat()
    }

    /// Resolves a name to an agent, and to itself if it names an added model or agent.
    pub(crate) fn resolve(&self, name: &str) -> Result<(AgentKind, Option<String>), ApiError> {
        let added = name.trim().to_lowercase();
        if self.endpoints.read().contains_key(&added) {
            return Ok((nexus_vendors::endpoint_host().kind(), Some(added)));
        }
        if self.acp_agents.read().contains_key(&added) {
            return Ok((AgentKind::Acp, Some(added)));
        }
        name.parse().map(|agent| (agent, None)).map_err(|_without_models: String| {
            let added = self.added_names();
            let startable = AgentKind::ALL.into_iter().filter(|it| nexus_vendors::can_start(*it));
            let mut known: Vec<&str> = startable.map(AgentKind::id).collect();
            known.extend(added.iter().map(String::as_str));
            ApiError::because(Reason::UnknownAgent, unknown_name("agent", name, &known))
        })
    }

    /// Checks that an agent of this name can be started here.
    pub(crate) fn check_installed(&self, name: &str) -> Result<(), ApiError> {
        let (agent, added) = self.resolve(name)?;
        if agent == AgentKind::Acp {
            return self.added_for(agent, added, None).map(drop);
        }
        if !nexus_vendors::can_start(agent) {
            return Err(ApiError::because(Reason::NotSupported, RunError::NoDriver(agent)));
        }
        let missing = || ApiError::because(Reason::NotInstalled, RunError::NoProgram(agent));
        self.programs.cli(agent).map(drop).ok_or_else(missing)
    }

    /// Returns the added model or agent of a run. A session keeps its own: its history goes to no
    /// other model.
    pub(crate) fn added_for(
        &self,
        agent: AgentKind,
        named: Option<String>,
        session: Option<&Session>,
    ) -> Result<Added, ApiError> {
        let own = session.map_or(&named, |session| &session.endpoint);
        if named.is_some() && named != *own {
            let own = own.as_deref().unwrap_or(agent.id());
            let text =
                format!("this session uses {own}: choose that agent, or start a new session");
            return Err(ApiError::invalid(text));
        }
        if agent == AgentKind::Acp {
            let acp_agent = Some(Box::new(self.acp_agent(own.as_deref())?));
            return Ok(Added { acp_agent, endpoint: None });
        }
        let Some(name) = own else { return Ok(Added::default()) };
        let found = self.endpoints.read().get(name).cloned();
        let found = found.ok_or_else(|| missing_endpoint_error(name, &self.peers.own_name()))?;
        Ok(Added { endpoint: Some(Box::new(found)), acp_agent: None })
    }

    fn acp_agent(&self, name: Option<&str>) -> Result<AcpAgent, ApiError> {
        let Some(name) = name else {
            let text = "acp stands for all added agents: use the name of one, which `nexus agents` \
                        lists";
            return Err(ApiError::because(Reason::UnknownAgent, text));
        };
        let found = self.acp_agents.read().get(name).cloned();
        found.ok_or_else(|| {
            let machine = self.peers.own_name();
            let text = format!(
                "this session uses the agent {name}, which {machine} does not have: on {machine}, \
                 run `nexus agents add {name} --acp COMMAND`"
            );
            ApiError::because(Reason::NotInstalled, text)
        })
    }
}

/// Checks that an agent's command can be started.
fn check_command(agent: &AcpAgent) -> Result<(), String> {
    let program = Path::new(&agent.program);
    let mode = program.metadata().ok().filter(|it| it.is_file()).map(|it| it.permissions().mode());
    if !program.is_absolute() || mode.is_none_or(|mode| mode & 0o111 == 0) {
        return Err(format!(
            "invalid program {:?}: use the absolute path of an executable file",
            agent.program
        ));
    }
    if agent.arguments.iter().any(|argument| argument.contains('\0')) {
        return Err("an argument has a null character: remove it".to_owned());
    }
    let is_name = |name: &String| {
        !name.is_empty() && name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_')
    };
    if !agent.variables.iter().all(is_name) {
        // The text may be a key.
        return Err("invalid variable: give only its name, such as OPENAI_API_KEY".to_owned());
    }
    Ok(())
}

fn name_taken_error(name: &str, kind: &str) -> ApiError {
    ApiError::invalid(format!(
        "the name {name} belongs to an added {kind}: choose another, or run `nexus agents remove \
         {name}` first"
    ))
}

/// Returns the error for a machine that lacks a session's endpoint.
pub(crate) fn missing_endpoint_error(name: &str, machine: &str) -> ApiError {
    let text = format!(
        "this session uses the model {name}, which {machine} does not have: on {machine}, run \
         `nexus agents add {name} --url URL --model MODEL`"
    );
    ApiError::because(Reason::NotInstalled, text)
}
