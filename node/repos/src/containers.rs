//! Decides whether work runs in a container, and describes that container for this machine.
//!
//! A [`ContainerPlan`] comes from the log, which any machine can change. It is limited here by the
//! [`Rules`] of this machine's owner. If a container is planned and cannot start, the work does not
//! run. `devcontainer` reads the file of that name, `images` finds the image, and `builds` builds
//! it.

mod builds;
mod devcontainer;
mod images;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use devcontainer::dockerfile_at;
use nexus_agents::containers::{self, Container, Contents, Engine, ResourceLimits, Rules, Tool};
use nexus_agents::programs::Programs;
use nexus_contract::agents::AgentKind;
use nexus_domain::RepoId;
use nexus_domain::command::repos::WorkerProblem;
use nexus_domain::repos::{self, NetworkAccess};
use nexus_node_config::{LocalTrust, Settings, search_path};
use nexus_node_core::Context;
use nexus_rt::{boxed, error_chain};
use nexus_vendors::Homes;
use tokio::sync::{Mutex, OnceCell};
use tokio::time::Instant;

use crate::error::RepoError;
use crate::log::{repository, target};
use crate::replicas::Replicas;

/// The folder for the files of containers and builds, relative to the data folder.
const FOLDER: &str = "coding/containers";
/// The number of images whose contents are remembered.
const IMAGES_MAX: usize = 64;
/// The time for which the lookup of an image is reused.
const LOOKUP_AGE_MAX: Duration = Duration::from_secs(3);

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

/// An image that was found. Each lookup starts the engine and git, so a task's steps share one.
#[derive(Debug, Clone)]
struct Lookup {
    /// The inputs that chose the image.
    key: String,
    at: Instant,
    container: Container,
    name: String,
}

/// The container engine and the images of this machine.
#[derive(Debug)]
pub struct Containers {
    context: Context,
    replicas: Arc<Replicas>,
    homes: Homes,
    /// Finds the agents that nexus brings into images.
    programs: Programs,
    folder: PathBuf,
    /// The containers of an earlier node process.
    leftovers: Vec<PathBuf>,
    /// Set once those are removed.
    cleaned: OnceCell<()>,
    /// The engine, and the setting with which it was found.
    engine: Mutex<Option<(Option<PathBuf>, Engine)>>,
    /// The contents of images, by their id, user and `PATH`, and the host's agents.
    contents: Mutex<BTreeMap<String, Contents>>,
    /// The engine's `Config` object of each dev container's image, by its id.
    configs: Mutex<BTreeMap<String, serde_json::Value>>,
    /// The last lookup of an image.
    recent: Mutex<Option<Lookup>>,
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
            programs: Programs::new(homes.clone(), Some(search_path()), &homes.user),
            leftovers: containers::leftovers(&folder),
            folder,
            cleaned: OnceCell::new(),
            engine: Mutex::default(),
            contents: Mutex::default(),
            configs: Mutex::default(),
            recent: Mutex::default(),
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
        let is_needed = row.holder(cluster.node()).is_some_and(|it| it.needs_container);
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
        let (prepared, _) = Box::pin(self.inspect(plan)).await?;
        let (mut container, rules) = prepared.limited(plan, has_network);
        container.variables.0.extend(rules.command_variables().0);
        Ok(Some(container))
    }

    /// Describes the container for an agent, which has that agent and `nexus-client`.
    ///
    /// # Errors
    /// As [`Self::for_commands`], and if the agent or the client cannot run in the image.
    #[boxed]
    pub async fn for_agent(
        &self,
        plan: &ContainerPlan,
        agent: AgentKind,
    ) -> Result<(Container, Rules), RepoError> {
        let (mut prepared, contents) = Box::pin(self.inspect(plan)).await?;
        contents.check(agent, &prepared.name).map_err(RepoError::Unavailable)?;
        let added = contents.add_agent(&mut prepared.container, agent);
        added.map_err(|error| RepoError::Unavailable(error.to_string()))?;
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
                let login = containers::check_login(&self.homes, agent, &prepared.rules);
                let why = contents.check(agent, &prepared.name).and(login).err()?;
                Some(WorkerProblem { why, agent: Some(name.to_owned()) })
            }
            Err(error) => Some(WorkerProblem { why: error.to_string(), agent: None }),
        }
    }

    /// Returns the agents that can start in a container, as far as that is known without a build.
    #[boxed]
    pub async fn agents(&self, plan: &ContainerPlan) -> Vec<AgentKind> {
        let Ok(Some((prepared, contents))) = Box::pin(self.inspect_if_built(plan)).await else {
            return Vec::new();
        };
        // An agent that is merely installed on the host would have no login.
        let is_meant = |it: &AgentKind| contents.has(*it) || prepared.rules.logins.contains(it);
        let meant = AgentKind::ALL.into_iter().filter(is_meant);
        meant.filter(|agent| contents.check(*agent, "").is_ok()).collect()
    }

    /// Returns whether an image is being prepared for its first start.
    pub(crate) fn is_preparing_image(&self) -> bool {
        self.contents.try_lock().is_err()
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

    /// Tells the owner which login an agent's containers get.
    pub(crate) fn describe_login(&self, agent: AgentKind) -> Vec<String> {
        let describe = |rules: Rules| containers::describe_login(&self.homes, agent, &rules);
        self.rules().map(describe).unwrap_or_default()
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
        let head = target(&self.context.cluster, &plan.repo).ok().map(|it| it.head.commit);
        let key = format!("{plan:?} {head:?} {engine:?} {}", rules.allows_builds);
        let recent = self.recent.lock().await.clone();
        if let Some(Lookup { container, name, .. }) =
            recent.filter(|it| it.key == key && it.at.elapsed() < LOOKUP_AGE_MAX)
        {
            return Ok(Prepared { container, rules, name });
        }
        let at = Instant::now();
        let image = self.image(plan, &rules).await?;
        let id = Box::pin(self.obtain(&engine, &image)).await?;
        let container = Box::pin(self.container_of(&engine, &image, id)).await?;
        let name = image.description;
        let lookup = Lookup { key, at, container: container.clone(), name: name.clone() };
        *self.recent.lock().await = Some(lookup);
        Ok(Prepared { container, rules, name })
    }

    /// Makes the next step ask the engine again, because the owner may have replaced an image.
    #[boxed]
    pub async fn forget_lookup(&self) {
        *self.recent.lock().await = None;
    }

    /// Adds to the error about a missing image that another engine has that image.
    async fn with_engine_advice(&self, plan: &ContainerPlan, error: RepoError) -> RepoError {
        let known = self.engine.lock().await.clone();
        if let Some(((None, engine), image)) = known.zip(plan.wanted.image.as_deref())
            && matches!(error, RepoError::Unavailable(_))
            && engine.image_id(image).await == Ok(None)
            && let Some(advice) = engine.suggest_other(image).await
        {
            return RepoError::Unavailable(format!("{error}; {advice}"));
        }
        error
    }

    /// Prepares a container with its image's user and home. Each image is inspected once.
    async fn inspect(&self, plan: &ContainerPlan) -> Result<(Prepared, Contents), RepoError> {
        let mut prepared = match Box::pin(self.prepare(plan)).await {
            Ok(prepared) => prepared,
            Err(error) => return Err(self.with_engine_advice(plan, error).await),
        };
        let Prepared { container, name, .. } = &mut prepared;
        let agents = Tool::agents(&self.programs);
        let path = container.variables.0.get("PATH");
        let key = format!("{} {:?} {path:?} {agents:?}", container.image(), container.user);
        let mut known = self.contents.lock().await;
        let contents = match known.get(&key).filter(|it| it.is_usable()).cloned() {
            Some(contents) => contents,
            None => Contents::read(container.clone(), agents).await.map_err(|why| {
                RepoError::Unavailable(format!("cannot start a shell in {name}: {why}"))
            })?,
        };
        if known.len() >= IMAGES_MAX {
            known.clear();
        }
        known.insert(key, contents.clone());
        contents.equip(container);
        Ok((prepared, contents))
    }

    /// Returns whether a plan's image has yet to be built.
    #[boxed]
    pub(crate) async fn awaits_build(&self, plan: &ContainerPlan) -> Result<bool, RepoError> {
        let rules = self.rules()?;
        let engine = self.engine(plan, &rules).await?;
        self.image(plan, &rules).await?.awaits_build(&engine).await
    }

    async fn inspect_if_built(
        &self,
        plan: &ContainerPlan,
    ) -> Result<Option<(Prepared, Contents)>, RepoError> {
        self.forget_lookup().await;
        if self.awaits_build(plan).await? {
            return Ok(None);
        }
        Box::pin(self.inspect(plan)).await.map(Some)
    }
}

/// Refuses a network from which a container could call the node as any agent, without a token. Only
/// a plain name is accepted, because options and other namespaces can lead to the host's loopback.
fn check_network(network: Option<&str>, trust: LocalTrust) -> Result<(), RepoError> {
    let Some(network) = network else { return Ok(()) };
    if trust != LocalTrust::Open {
        return Ok(());
    }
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
