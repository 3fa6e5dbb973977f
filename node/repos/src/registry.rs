//! Adds, lists and removes repositories, and serves plain git: fetches, pushes and clones.
//!
//! `add`, `list`, `origin`, `remove` and `push` each have one operation, and `choices` merges a
//! request with the current settings, as `container` does for its container. Every operation can be
//! repeated after it was interrupted.

mod add;
mod approvers;
mod choices;
mod container;
mod environment;
mod list;
mod needed;
mod origin;
mod proposal;
mod publishing;
mod push;
mod remove;
mod renaming;
mod reviewer;
mod token_access;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};

pub use container::AgentCheck;
use nexus_agents::GitError;
use nexus_agents::repos::Replica;
use nexus_agents::repos::remote::Remote;
use nexus_contract::repos::{CloneSource, Progress};
use nexus_contract::{ApiError, ErrorCode, Hint};
use nexus_domain::command::repos::RepoCommand;
use nexus_domain::repos::{self, Holder, Target};
use nexus_domain::{Command, Fault, NodeId, Read, RepoId, people};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::{Call, Context, names};
use nexus_rt::boxed;

use crate::checks::Checks;
use crate::containers::Containers;
use crate::environments::Environments;
use crate::error::{RepoError, blocking};
use crate::origins::Origins;
use crate::replicas::Replicas;

/// The command's name in errors.
const COMMAND: &str = "nexus repo";

/// The cluster's repositories, as people and plain git use them on this machine.
#[derive(Debug)]
pub struct Registry {
    context: Context,
    replicas: Arc<Replicas>,
    checks: Arc<Checks>,
    containers: Arc<Containers>,
    environments: Arc<Environments>,
    origins: Arc<Origins>,
    /// This process's binary, found at the start: Linux reports a replaced one as deleted.
    program: PathBuf,
    /// Serializes adding, cloning and removing.
    changes: tokio::sync::Mutex<()>,
    /// The transfer of the running change, for progress reports.
    transfer: Mutex<Weak<Transfer>>,
    /// Serializes writes of the launcher and the hooks.
    installation: Arc<Mutex<()>>,
}

/// A replica that is being filled.
#[derive(Debug)]
struct Transfer {
    name: String,
    replica: Replica,
}

/// A repository that a person has added, and that therefore has a target branch.
#[derive(Debug, Clone)]
struct Entry {
    id: RepoId,
    name: String,
    target: Target,
    /// All target branches, including its own.
    targets: Vec<Target>,
    container: Option<repos::Container>,
    /// The holders on which a person has added it.
    holders: Vec<Holder>,
}

impl Entry {
    /// Returns all added repositories, by name.
    fn all(state: &dyn Read) -> Result<Vec<Self>, Fault> {
        let entry = |mut repo: repos::Repository| {
            repo.holders.retain(|holder| holder.is_added);
            let targets = repo.targets();
            let repos::Repository { id, name, target, holders, container, .. } = repo;
            Some(Self { id, name, target: target?, targets, container, holders })
        };
        let mut all: Vec<Self> = repos::all(state)?.into_iter().filter_map(entry).collect();
        all.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(all)
    }

    fn holder_on(&self, node: NodeId) -> Option<&Holder> {
        self.holders.iter().find(|holder| holder.node == node)
    }

    fn is_named(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(&names::composed(name.trim()))
    }
}

impl Registry {
    pub(crate) fn new(
        context: &Context,
        replicas: &Arc<Replicas>,
        checks: &Arc<Checks>,
        containers: &Arc<Containers>,
        environments: &Arc<Environments>,
        origins: &Arc<Origins>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: context.clone(),
            replicas: Arc::clone(replicas),
            checks: Arc::clone(checks),
            containers: Arc::clone(containers),
            environments: Arc::clone(environments),
            origins: Arc::clone(origins),
            // Without a path, the launcher searches the `PATH`.
            program: nexus_rt::platform::installed_executable().map(Into::into).unwrap_or_default(),
            changes: tokio::sync::Mutex::default(),
            transfer: Mutex::default(),
            installation: Arc::default(),
        })
    }

    /// Points the remote `nexus` of all clones to the running binary, which may have moved.
    ///
    /// After a restore or a rejoin, this machine is no holder, but its clones have the remote.
    pub(crate) async fn update_launcher(&self) {
        let all = self.context.cluster.read_local(|view| Entry::all(view)).unwrap_or_default();
        let node = self.context.cluster.node();
        for entry in &all {
            let Ok(folder) = self.replicas.folder(&entry.id) else { continue };
            let has_replica = Replica::existing(&folder).is_some();
            let installed = if has_replica || entry.holder_on(node).is_some() {
                self.install_remote(&entry.id).await.map(drop)
            } else {
                self.install(move |program, data| Remote::install_launcher(&folder, program, data))
                    .await
            };
            if let Err(error) = installed {
                tracing::warn!(repository = entry.name, %error, "cannot prepare the git remote");
            }
        }
    }

    /// Brings this machine's replica up to date with the cluster.
    ///
    /// # Errors
    /// If the repository is unknown, no quorum answers, or no machine can supply the head.
    #[boxed]
    pub async fn sync(&self, name: &str) -> Result<(), ApiError> {
        let entry = self.current_entry(name).await?;
        Ok(self.replicas.catch_up(&entry.id).await?)
    }

    /// Fetches a repository, so that git can clone the replica. This makes the machine no holder.
    ///
    /// # Errors
    /// As [`Self::sync`].
    #[boxed]
    pub async fn prepare_clone(&self, name: &str) -> Result<CloneSource, ApiError> {
        let _change = self.changes.lock().await;
        let entry = self.current_entry(name).await?;
        // A replica from before a removal or a recovery may have sessions.
        let is_new = Replica::existing(&self.replicas.folder(&entry.id)?).is_none();
        let _transfer = self.begin_transfer(&entry.id, &entry.name).await?;
        self.replicas.sync(&entry.id).await?;
        let remote = self.install_remote(&entry.id).await?;
        let node = self.context.cluster.node();
        let row = crate::log::repository(&self.context.cluster, &entry.id)?;
        let is_idle = is_new && row.holder(node).is_none();
        let has_clone =
            entry.holder_on(node).is_some() && self.replicas.owner_clone(&entry.id).await.is_ok();
        Ok(CloneSource {
            repository: self.view(entry).await?,
            replica: remote.folder().display().to_string(),
            is_idle,
            has_clone,
        })
    }

    /// Returns the progress of the running add or clone.
    #[boxed]
    pub async fn progress(&self) -> Progress {
        let transfer = nexus_rt::lock(&self.transfer).upgrade();
        let all = self.context.cluster.read_local(|view| repos::all(view)).unwrap_or_default();
        let steps =
            all.into_iter().filter_map(|it| Some((it.name, self.checks.trial_step(&it.id)?)));
        let trials = steps.collect();
        let Some(transfer) = transfer else { return Progress { trials, ..Progress::default() } };
        let repository = Some(transfer.name.clone());
        let replica = transfer.replica.clone();
        let bytes = blocking(&self.context.jobs, move || Ok(replica.disk_bytes())).await;
        let is_preparing_image = self.containers.is_preparing_image();
        Progress { repository, bytes: bytes.unwrap_or_default(), is_preparing_image, trials }
    }

    /// Opens a replica, and reports its growth as progress until the result is dropped.
    async fn begin_transfer(&self, repo: &RepoId, name: &str) -> Result<Arc<Transfer>, RepoError> {
        let replica = self.replicas.open(repo).await?;
        let transfer = Arc::new(Transfer { name: name.to_owned(), replica });
        *nexus_rt::lock(&self.transfer) = Arc::downgrade(&transfer);
        Ok(transfer)
    }

    /// Makes a replica usable as a git remote.
    async fn install_remote(&self, repo: &RepoId) -> Result<Remote, RepoError> {
        let replica = self.replicas.open(repo).await?;
        self.install(move |program, data| Remote::install(&replica, program, data)).await
    }

    /// Runs a function that writes scripts, with the binary and the data folder that they name.
    async fn install<T: Send + 'static>(
        &self,
        write: impl FnOnce(&Path, &Path) -> Result<T, GitError> + Send + 'static,
    ) -> Result<T, RepoError> {
        let program = self.program.clone();
        let data = Arc::clone(&self.context.data);
        let installation = Arc::clone(&self.installation);
        blocking(&self.context.jobs, move || {
            let _installation = nexus_rt::lock(&installation);
            write(&program, &data)
        })
        .await
    }

    /// Returns the added repositories, as confirmed by a quorum.
    async fn current_entries(&self) -> Result<Vec<Entry>, ApiError> {
        let fresh = self.context.read(|view| Entry::all(view)).await?;
        if fresh.stale.is_some() && self.context.cluster.catching_up().is_some() {
            let cause = nexus_node_core::problems::stale_cause(&self.context.cluster);
            return Err(ApiError::new(ErrorCode::NoQuorum, cause).with_retry_after(1));
        }
        if fresh.stale.is_some() {
            let text = "no majority of the machines is reachable, so this machine cannot confirm \
                        the current state of repositories";
            let fix = "wake the other machines or check the network, then try again; `nexus \
                       status` shows which are offline";
            return Err(ApiError::new(ErrorCode::NoQuorum, text).with_hint(Hint::text(fix)));
        }
        Ok(fresh.value)
    }

    /// Returns the repository with a name or id, as confirmed by a quorum.
    async fn current_entry(&self, name: &str) -> Result<Entry, ApiError> {
        let all = self.current_entries().await?;
        let found = all.iter().find(|entry| entry.id.as_str() == name);
        let found = found.or_else(|| all.iter().find(|entry| entry.is_named(name)));
        found.cloned().ok_or_else(|| {
            ApiError::new(ErrorCode::NotFound, format!("the cluster has no repository {name:.64}"))
                .with_suggestions(name, all.iter().map(|entry| entry.name.as_str()))
                .with_hint(Hint::text("`nexus repo list` shows the repositories"))
        })
    }

    async fn propose_as(&self, person: &str, command: RepoCommand) -> Result<(), ApiError> {
        let call = Call::new(COMMAND, CallerState::Known(person_caller(person)));
        self.context.propose(&call, Command::Repo(command)).await?;
        Ok(())
    }
}

/// Refuses a requester that is not a person, before any work is done.
pub(crate) fn check_person(by: &str) -> Result<(), ApiError> {
    if people::is_person(by) {
        return Ok(());
    }
    Err(ApiError::of_field(ErrorCode::InvalidArguments, "by", "must be a person: use person:NAME"))
}
