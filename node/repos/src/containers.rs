//! Decides whether work runs in a container, and describes that container for this machine.
//!
//! A [`ContainerPlan`] comes from the log, which any machine can change. It is limited here by the
//! [`Rules`] of this machine's owner. If a container is planned and cannot start, the work does not
//! run. `devcontainer` reads the file of that name, and `images` finds or builds the image.

mod devcontainer;
mod images;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use nexus_agents::containers::{self, Container, Contents, Engine, ResourceLimits, Rules};
use nexus_contract::agents::AgentKind;
use nexus_domain::RepoId;
use nexus_domain::command::repos::WorkerProblem;
use nexus_domain::repos::{self, NetworkAccess};
use nexus_node_config::{LocalTrust, Settings};
use nexus_node_core::Context;
use nexus_rt::{boxed, error_chain};
use nexus_vendors::Homes;
use tokio::sync::{Mutex, OnceCell};

use crate::error::RepoError;
use crate::log::repository;
use crate::replicas::Replicas;

/// The folder for the files of containers and builds, relative to the data folder.
const FOLDER: &str = "coding/containers";
/// The number of images whose contents are remembered.
const IMAGES_MAX: usize = 64;

/// The container that the log asks for.
#[derive(Debug, Clone)]
pub struct ContainerPlan {
    /// The repository's id; empty for a run outside any repository.
    repo: RepoId,
    wanted: repos::Container,
}

impl ContainerPlan {
    /// Returns the plan for a run outside any repository.
    pub fn of_image(image: &str) -> Self {
        let wanted =
            repos::Container { image: Some(image.to_owned()), ..repos::Container::default() };
        Self { repo: RepoId::default(), wanted }
    }
}

/// A container whose image is on this machine. It has no limits and no network yet.
struct Prepared {
    container: Container,
    rules: Rules,
    /// The image's name in messages.
    name: String,
}

impl Prepared {
    fn limited(self, plan: &ContainerPlan, has_network: bool) -> (Container, Rules) {
        let Self { mut container, rules, .. } = self;
        container.limits = limits(plan, &rules);
        if has_network {
            container.network.clone_from(&rules.network);
        }
        (container, rules)
    }
}

/// The container engine and the images of this machine.
#[derive(Debug)]
pub struct Containers {
    context: Context,
    replicas: Arc<Replicas>,
    homes: Homes,
    folder: PathBuf,
    /// The containers of an earlier node process.
    leftovers: Vec<PathBuf>,
    /// Set once those are removed.
    cleaned: OnceCell<()>,
    /// The engine, and the setting with which it was found.
    engine: Mutex<Option<(Option<PathBuf>, Engine)>>,
    /// The contents of images, by their id and `PATH`.
    contents: Mutex<BTreeMap<String, Contents>>,
    /// Serializes builds.
    building: Mutex<()>,
}

impl Containers {
    pub(crate) fn new(context: &Context, replicas: &Arc<Replicas>, homes: &Homes) -> Arc<Self> {
        let folder = context.data.join(FOLDER);
        let folder = std::path::absolute(&folder).unwrap_or(folder);
        Arc::new(Self {
            context: context.clone(),
            replicas: Arc::clone(replicas),
            homes: homes.clone(),
            leftovers: containers::leftovers(&folder),
            folder,
            cleaned: OnceCell::new(),
            engine: Mutex::default(),
            contents: Mutex::default(),
            building: Mutex::default(),
        })
    }

    /// Returns the container for work in a repository; `None` if the work runs on the host. `image`
    /// replaces the repository's.
    ///
    /// # Errors
    /// If there is no container, and this machine's owner has agreed only to containers.
    pub fn plan(
        &self,
        repo: &RepoId,
        image: Option<&str>,
    ) -> Result<Option<ContainerPlan>, RepoError> {
        let cluster = &self.context.cluster;
        let row = repository(cluster, repo)?;
        let is_needed =
            row.holder(cluster.node()).is_some_and(|it| it.needs_container == Some(true));
        if row.container.is_none() && is_needed {
            return Err(RepoError::Unavailable(format!(
                "the container of {} was removed on another machine: run `nexus repo add` here \
                 with --image IMAGE, or with --no-container to work without one",
                row.name
            )));
        }
        let mut wanted = row.container;
        if let Some(image) = image {
            wanted.get_or_insert_default().image = Some(image.to_owned());
        }
        Ok(wanted.map(|wanted| ContainerPlan { repo: repo.to_owned(), wanted }))
    }

    /// Describes the container for setup, commit hooks or a check; `None` for the host.
    ///
    /// # Errors
    /// If the engine or the image is missing, or the image cannot be built.
    #[boxed]
    pub async fn for_commands(
        &self,
        plan: Option<&ContainerPlan>,
    ) -> Result<Option<Container>, RepoError> {
        let Some(plan) = plan else { return Ok(None) };
        let has_network = plan.wanted.network == NetworkAccess::All;
        let (mut container, rules) = Box::pin(self.prepare(plan)).await?.limited(plan, has_network);
        container.variables.0.extend(rules.command_variables().0);
        Ok(Some(container))
    }

    /// Describes the container for an agent, which shows `nexus-client`.
    ///
    /// # Errors
    /// As [`Self::for_commands`], and if the agent or the client cannot run in the image.
    #[boxed]
    pub async fn for_agent(
        &self,
        plan: &ContainerPlan,
        agent: AgentKind,
    ) -> Result<(Container, Rules), RepoError> {
        let (prepared, contents) = Box::pin(self.inspect(plan)).await?;
        contents.check(agent, &prepared.name).map_err(RepoError::Unavailable)?;
        Ok(prepared.limited(plan, plan.wanted.network != NetworkAccess::None))
    }

    /// Returns the reason why an agent cannot start in a container. Builds no image. `name` is the
    /// agent's, or that of its added model.
    #[boxed]
    pub async fn problem(
        &self,
        plan: &ContainerPlan,
        (name, agent): (&str, AgentKind),
    ) -> Option<WorkerProblem> {
        match Box::pin(self.inspect_if_built(plan)).await {
            Ok(inspected) => {
                let (prepared, contents) = inspected?;
                let is_passed = prepared.rules.logins.contains(&agent);
                let login = if is_passed { self.check_login(agent) } else { Ok(()) };
                let why = contents.check(agent, &prepared.name).and(login).err()?;
                Some(WorkerProblem { why, agent: Some(name.to_owned()) })
            }
            Err(error) => Some(WorkerProblem { why: error.to_string(), agent: None }),
        }
    }

    /// Returns the agents that can start in a container, as far as that is known without a build.
    #[boxed]
    pub async fn agents(&self, plan: &ContainerPlan) -> Vec<AgentKind> {
        let Ok(Some((_, contents))) = Box::pin(self.inspect_if_built(plan)).await else {
            return Vec::new();
        };
        AgentKind::ALL.into_iter().filter(|agent| contents.check(*agent, "").is_ok()).collect()
    }

    /// Removes the containers of an earlier node process, once.
    pub(crate) async fn remove_leftovers(&self) {
        let remove = || async {
            for folder in &self.leftovers {
                containers::remove_leftover(folder).await;
            }
        };
        self.cleaned.get_or_init(remove).await;
    }

    /// Checks that an agent's login can be passed to containers.
    pub(crate) fn check_login(&self, agent: AgentKind) -> Result<(), String> {
        containers::check_login(&self.homes, agent)
    }

    /// Returns the file with the owner's rules.
    pub(crate) fn settings_file(&self) -> PathBuf {
        self.context.data.join("settings.json")
    }

    /// Reads the owner's current rules.
    pub(crate) fn rules(&self) -> Result<Rules, RepoError> {
        let settings = Settings::read(&self.settings_file());
        Ok(settings.map_err(|error| RepoError::Unavailable(error_chain(&error)))?.containers)
    }

    /// Returns the engine, if it can enforce a plan's limits.
    async fn engine(&self, plan: &ContainerPlan, rules: &Rules) -> Result<Engine, RepoError> {
        let mut known = self.engine.lock().await;
        let engine = match known.clone().filter(|(setting, _)| *setting == rules.engine) {
            Some((_, engine)) => engine,
            None => Engine::find(rules.engine.as_deref()).await.map_err(RepoError::Unavailable)?,
        };
        *known = Some((rules.engine.clone(), engine.clone()));
        engine.check_limits(limits(plan, rules)).map_err(RepoError::Unavailable)?;
        Ok(engine)
    }

    async fn prepare(&self, plan: &ContainerPlan) -> Result<Prepared, RepoError> {
        self.remove_leftovers().await;
        let rules = self.rules()?;
        check_network(rules.network.as_deref(), self.context.local_trust)?;
        let engine = self.engine(plan, &rules).await?;
        let image = self.image(plan, &rules).await?;
        let id = Box::pin(self.obtain(&engine, &image)).await?;
        let mut container = Container::new(engine, id, self.folder.clone());
        container.variables.0 = image.variables;
        Ok(Prepared { container, rules, name: image.description })
    }

    /// Prepares a container with the client, and looks into its image unless that was done before.
    async fn inspect(&self, plan: &ContainerPlan) -> Result<(Prepared, Contents), RepoError> {
        let mut prepared = self.prepare(plan).await?;
        let Prepared { container, name, .. } = &mut prepared;
        container.show_client().map_err(|error| RepoError::Unavailable(error.to_string()))?;
        let key = format!("{} {:?}", container.image(), container.variables.0.get("PATH"));
        let mut known = self.contents.lock().await;
        let contents = match known.get(&key).cloned() {
            Some(contents) => contents,
            None => Box::pin(Contents::read(container.clone())).await.map_err(|why| {
                RepoError::Unavailable(format!("cannot start a shell in {name}: {why}"))
            })?,
        };
        if known.len() >= IMAGES_MAX {
            known.clear();
        }
        known.insert(key, contents.clone());
        Ok((prepared, contents))
    }

    async fn inspect_if_built(
        &self,
        plan: &ContainerPlan,
    ) -> Result<Option<(Prepared, Contents)>, RepoError> {
        let rules = self.rules()?;
        let engine = self.engine(plan, &rules).await?;
        if self.image(plan, &rules).await?.awaits_build(&engine).await? {
            return Ok(None);
        }
        Box::pin(self.inspect(plan)).await.map(Some)
    }
}

/// Refuses a network from which a container could call the node as any agent, without a token. Only
/// a plain name is accepted, because options and other namespaces can lead to the host's loopback.
fn check_network(network: Option<&str>, trust: LocalTrust) -> Result<(), RepoError> {
    let Some(network) = network.filter(|_| trust == LocalTrust::Open) else { return Ok(()) };
    let is_name =
        network.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    if is_name && !network.eq_ignore_ascii_case("host") {
        return Ok(());
    }
    Err(RepoError::Unavailable(format!(
        "with containerNetwork {network:?} and localTrust \"open\", a container could call this \
         node without a token: remove one of them from settings.json, and restart the node"
    )))
}

fn limits(plan: &ContainerPlan, rules: &Rules) -> ResourceLimits {
    let repos::Container { millicores, memory_mib, processes, .. } = plan.wanted;
    ResourceLimits { millicores, memory_mib, processes }.within(rules.limits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_network_is_refused_if_local_calls_need_no_token() {
        for network in [
            "host",
            "name=host",
            "slirp4netns:allow_host_loopback=true",
            "pasta:--map-gw",
            "ns:/run/netns/other",
            "container:other",
        ] {
            check_network(Some(network), LocalTrust::Open).unwrap_err();
            check_network(Some(network), LocalTrust::Token).unwrap();
        }
        for network in [None, Some("none"), Some("slirp4netns"), Some("shop_net-1")] {
            check_network(network, LocalTrust::Open).unwrap();
        }
    }
}
