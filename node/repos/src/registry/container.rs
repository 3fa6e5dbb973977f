//! The part of adding a repository that concerns its container.
//!
//! `--full` is a consent to a place. A machine that was added with a container never works without
//! one, until its owner gives `--no-container` there, and that ends `--full` unless it is repeated.

use nexus_agents::containers::is_variable_name;
use nexus_contract::agents::AgentKind;
use nexus_contract::repos::{self as contract, AddRequest, Added, ContainerRequest, Problem};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::RepoId;
use nexus_domain::command::repos::ContainerChoice;
use nexus_domain::repos::{Container, NetworkAccess};
use nexus_domain::tasks::Offer;
use nexus_node_config::Settings;
use nexus_rt::error_chain;
use serde_json::{Value, json};

use super::choices::{self, Agents};
use super::{Entry, Registry};
use crate::environments::IdleAgent;

/// Checks that this machine can start an agent, and returns the other agents that it can start. The
/// flags say whether the agent has full access, and whether it comes from a container's image.
pub type AgentCheck<'a> = dyn Fn(&str, bool, bool) -> Result<Vec<String>, ApiError> + Sync + 'a;

impl Registry {
    /// Chooses this machine's agents and the container. `known` is the repository, if it exists.
    pub(super) fn choose(
        &self,
        request: &AddRequest,
        (known, offer): (Option<&Entry>, Option<&Offer>),
        idle: Option<IdleAgent>,
        check_agent: &AgentCheck<'_>,
    ) -> Result<(Agents, Option<ContainerChoice>), ApiError> {
        let holder = known.and_then(|known| known.holder_on(self.context.cluster.node()));
        let had_container = holder.is_some_and(|holder| holder.needs_container);
        let asked = request.container.clone().unwrap_or_default();
        check_names(&asked)?;
        let choice = choice(asked, known.and_then(|known| known.container.as_ref()))?;
        let has_container =
            choice.as_ref().map_or(had_container, |it| *it != ContainerChoice::Remove);
        let full = request.full.or((had_container && !has_container).then_some(false));
        let check = |agent: &str, full: bool| check_agent(agent, full, has_container);
        let wants_sandbox = request.environment.as_ref().is_some_and(|it| it.sandbox == Some(true));
        if wants_sandbox && (has_container || full == Some(true)) {
            return Err(ApiError::invalid(
                "--sandbox excludes --full and containers: choose one of them",
            ));
        }
        let full = full.or(wants_sandbox.then_some(false));
        let idle = if holder.is_some() && offer.is_none() { idle } else { None };
        let request = AddRequest { full, ..request.clone() };
        let request = choices::resumed(request, idle.as_ref(), has_container);
        let mut agents = choices::agents(&request, offer, holder.is_some(), &check)?;
        if agents.count_max == 0 {
            agents.idle = choices::kept(&request, offer, idle, [had_container, has_container]);
        }
        if has_container {
            // The worker reports them once it has looked into the image.
            agents.others = offer.map(|offer| offer.other_agents.clone()).unwrap_or_default();
        }
        Ok((agents, choice))
    }

    /// Saves in this machine's settings what its owner passes to containers.
    pub(super) fn save_rules(&self, request: &AddRequest) -> Result<(), ApiError> {
        let Some(asked) = &request.container else { return Ok(()) };
        let rules = self.containers.rules()?;
        let logins = rules.logins.iter().map(|agent| agent.id().to_owned()).collect();
        let changes = [
            ("containerLogins", asked.logins.as_deref().map(|new| extended(logins, new))),
            ("containerEnv", asked.variables.as_deref().map(|new| extended(rules.variables, new))),
            ("containerBuilds", asked.builds.map(Value::Bool)),
        ];
        let changes: Vec<_> =
            changes.into_iter().filter_map(|(key, it)| Some((key, it?))).collect();
        Settings::change(&self.containers.settings_file(), &changes)
            .map_err(|error| ApiError::internal(error_chain(&error)))
    }

    /// Adds the reason why this machine's agent cannot work in the container, and advice.
    pub(super) async fn advise_on_container(&self, added: &mut Added) {
        let Added { repository, notes, .. } = added;
        let Ok(Some(plan)) = self.containers.plan(&RepoId(repository.id.clone()), None) else {
            return;
        };
        if let Ok(rules) = self.containers.rules() {
            notes.extend(proxy_note(&rules.variables));
        }
        notes.extend(Box::pin(self.containers.devcontainer_note(&plan)).await);
        let own = repository.machines.iter().find(|machine| machine.is_local);
        // The worker reports the problems of an added model.
        let default = own.and_then(|own| own.agent.as_deref()?.parse::<AgentKind>().ok());
        if let Some(agent) = default
            && let Some(problem) = self.containers.problem(&plan, (agent.id(), agent)).await
        {
            repository.problems.retain(|logged| !logged.text.ends_with(&problem.why));
            repository.problems.push(Problem { text: problem.why, fix: None });
        }
        let passed = self.containers.rules().map(|rules| rules.logins).unwrap_or_default();
        let others = passed.into_iter().filter(|agent| Some(*agent) != default);
        for agent in default.into_iter().chain(others) {
            notes.extend(self.containers.describe_login(agent));
        }
    }
}

/// Returns the advice for a node behind a proxy. Its URL may have a password, so only the owner
/// passes it.
fn proxy_note(passed: &[String]) -> Option<String> {
    let is_set = |name: &&str| std::env::var_os(name).is_some_and(|url| !url.is_empty());
    let name = ["HTTPS_PROXY", "https_proxy"].into_iter().find(is_set)?;
    passed.iter().all(|it| !it.eq_ignore_ascii_case(name)).then(|| {
        format!("containers do not get this node's proxy: add --pass-env {name} if they need it")
    })
}

/// Merges a request with the repository's current container.
fn choice(
    asked: ContainerRequest,
    current: Option<&Container>,
) -> Result<Option<ContainerChoice>, ApiError> {
    let ContainerRequest {
        image,
        devcontainer,
        remove,
        millicores,
        memory_mib,
        processes,
        network,
        ..
    } = asked;
    let has_source = image.is_some() || devcontainer;
    let has_limits = millicores.or(memory_mib).or(processes).is_some() || network.is_some();
    if (image.is_some() && devcontainer) || (remove && (has_source || has_limits)) {
        return Err(invalid("give one of --image, --devcontainer and --no-container"));
    }
    if remove {
        return Ok(Some(ContainerChoice::Remove));
    }
    if current.is_none() && !has_source {
        let error = invalid("limits need a container: add --image IMAGE or --devcontainer");
        return if has_limits { Err(error) } else { Ok(None) };
    }
    let old = current.cloned().unwrap_or_default();
    let limit = |new: Option<u32>, old: Option<u32>| new.or(old).filter(|limit| *limit > 0);
    let new = Container {
        image: if has_source { image } else { old.image },
        millicores: limit(millicores, old.millicores),
        memory_mib: limit(memory_mib, old.memory_mib),
        processes: limit(processes, old.processes),
        network: match network {
            None => old.network,
            Some(contract::NetworkAccess::All) => NetworkAccess::All,
            Some(contract::NetworkAccess::Agent) => NetworkAccess::Agent,
            Some(contract::NetworkAccess::None) => NetworkAccess::None,
        },
    };
    Ok(Some(if current == Some(&new) { ContainerChoice::Keep } else { ContainerChoice::Set(new) }))
}

/// Refuses names with which the settings could not be read again.
fn check_names(asked: &ContainerRequest) -> Result<(), ApiError> {
    for name in asked.logins.iter().flatten() {
        name.parse::<AgentKind>().map_err(|why| invalid(&format!("--pass-login: {why}")))?;
    }
    if !asked.variables.iter().flatten().all(|name| is_variable_name(name)) {
        return Err(invalid(
            "--pass-env takes the name of one of the node's variables, not a value",
        ));
    }
    Ok(())
}

/// Returns a setting's list with further names, or null, which removes it, if there are none.
fn extended(mut names: Vec<String>, further: &[String]) -> Value {
    if further.is_empty() {
        return Value::Null;
    }
    names.extend_from_slice(further);
    names.sort();
    names.dedup();
    json!(names)
}

fn invalid(text: &str) -> ApiError {
    ApiError::of_field(ErrorCode::InvalidArguments, "container", text)
}

/// Describes a container for clients.
pub(super) fn view(container: &Container) -> contract::ContainerView {
    let Container { image, millicores, memory_mib, processes, network } = container.clone();
    let network = match network {
        NetworkAccess::All => contract::NetworkAccess::All,
        NetworkAccess::Agent => contract::NetworkAccess::Agent,
        NetworkAccess::None => contract::NetworkAccess::None,
    };
    contract::ContainerView {
        image,
        millicores,
        memory_mib,
        processes,
        network,
        ignored: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_given_parts_of_a_container_change() {
        let current =
            Container { image: Some("dev".into()), memory_mib: Some(512), ..Container::default() };
        let chosen = |asked| choice(asked, Some(&current)).unwrap().unwrap();
        assert_eq!(chosen(ContainerRequest::default()), ContainerChoice::Keep);
        let devcontainer = ContainerRequest { devcontainer: true, ..ContainerRequest::default() };
        let expected = Container { image: None, ..current.clone() };
        assert_eq!(chosen(devcontainer), ContainerChoice::Set(expected));
        let unlimited = ContainerRequest { memory_mib: Some(0), ..ContainerRequest::default() };
        let expected = Container { memory_mib: None, ..current.clone() };
        assert_eq!(chosen(unlimited), ContainerChoice::Set(expected));
    }

    #[test]
    fn contradictory_or_incomplete_requests_are_refused() {
        assert_eq!(choice(ContainerRequest::default(), None).unwrap(), None);
        let limit = ContainerRequest { processes: Some(99), ..ContainerRequest::default() };
        choice(limit.clone(), None).unwrap_err();
        choice(ContainerRequest { remove: true, ..limit }, Some(&Container::default()))
            .unwrap_err();
        let value = Some(vec!["KEY=secret".to_owned()]);
        check_names(&ContainerRequest { variables: value, ..ContainerRequest::default() })
            .unwrap_err();
    }
}
