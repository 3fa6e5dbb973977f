//! Runs a repository's setup and check commands, and merges, in workspaces where no agent works.
//!
//! The commands come from the settings or from the head, never from the commit under test, though
//! a task can change the scripts that they run. `commands` resolves them, `baseline` tries them on
//! the head, `broken_setups` pauses a worker that cannot set up, `pool` bounds the workspaces, and
//! `workspace` works in one of them.

mod baseline;
mod broken_setups;
mod commands;
mod pool;
mod workspace;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use broken_setups::BrokenSetup;
pub use commands::Commands;
use futures::FutureExt as _;
use nexus_agents::repos::{Merged, Workspace};
use nexus_agents::runs::Fence;
use nexus_agents::sandbox::{NetworkLog, remove_folder};
use nexus_domain::command::repos::Check;
use nexus_domain::limits::repos::NOTES_MAX;
use nexus_domain::repos::{self, Target};
use nexus_domain::{CommitId, Event, Fault, NodeId, Read, RepoId};
use nexus_node_core::Context;
use nexus_node_format::tasks::check_view;
use nexus_rt::{boxed, lock};
use pool::Pool;
pub(crate) use pool::Slot;
use workspace::CheckWorkspace;

use crate::containers::Containers;
use crate::environments::Environments;
use crate::error::{RepoError, blocking};
use crate::log::{mergers, repository, target, wait_for_event};
use crate::replicas::Replicas;
use crate::workspace_folders::WorkspaceFolders;

/// The outcome of merging a commit onto the head and checking the result.
#[derive(Debug, Clone)]
pub(crate) enum Trial {
    /// This commit may become the head.
    Passed { commit: CommitId, check: Option<Check> },
    /// These files conflict.
    Conflict(Vec<String>),
    /// The check of the merged commit failed.
    Failed(Check),
}

/// Runs checks and merges in a bounded pool of reused workspaces.
#[derive(Debug)]
pub struct Checks {
    context: Context,
    replicas: Arc<Replicas>,
    containers: Arc<Containers>,
    environments: Arc<Environments>,
    /// The parent of all check workspaces.
    folder: PathBuf,
    pools: Mutex<BTreeMap<RepoId, Arc<Pool>>>,
    broken_setups: Mutex<BTreeMap<RepoId, BrokenSetup>>,
}

impl Checks {
    pub(crate) fn new(
        context: &Context,
        replicas: &Arc<Replicas>,
        containers: &Arc<Containers>,
        environments: &Arc<Environments>,
        folders: &WorkspaceFolders,
    ) -> Arc<Self> {
        let (context, replicas) = (context.clone(), Arc::clone(replicas));
        Arc::new(Self {
            context,
            replicas,
            containers: Arc::clone(containers),
            environments: Arc::clone(environments),
            folder: folders.checks.clone(),
            pools: Mutex::default(),
            broken_setups: Mutex::default(),
        })
    }

    /// Returns a repository's commands: from its settings, or else from `.nexus.toml` at the head.
    /// A repository without a target branch has none.
    ///
    /// # Errors
    /// [`RepoError::Invalid`] if that file is invalid. The text says how to fix it.
    #[boxed]
    pub async fn commands(&self, repo: &RepoId) -> Result<Commands, RepoError> {
        match repository(&self.context.cluster, repo)?.target {
            Some(target) => self.commands_at(repo, &target).await,
            None => Ok(Commands::default()),
        }
    }

    /// Runs setup and then the check on a commit of the replica; `None` if there is no check.
    ///
    /// A failed setup is a failed check, and so is a commit that breaks `.nexus.toml`.
    ///
    /// # Errors
    /// If the commands are unknown, or the workspace cannot be prepared.
    #[boxed]
    pub async fn run(
        &self,
        repo: &RepoId,
        commit: &CommitId,
        fence: &Fence,
    ) -> Result<Option<Check>, RepoError> {
        let Some(target) = repository(&self.context.cluster, repo)?.target else { return Ok(None) };
        let commands = self.commands_at(repo, &target).await?;
        let slot = async { self.pool(repo).for_task().await };
        self.check(repo, [&target.head.commit, commit], &commands, slot, Some(fence)).await
    }

    /// Merges two commits of the replica. The merge commit is stored there too.
    ///
    /// # Errors
    /// If git fails. A conflict is not an error.
    #[boxed]
    pub async fn merge(
        &self,
        repo: &RepoId,
        onto: &CommitId,
        commit: &CommitId,
        message: &str,
    ) -> Result<Merged, RepoError> {
        let slot = self.pool(repo).for_task().await;
        self.workspace(repo, slot).await?.merge(onto, commit, message).await
    }

    /// Waits for the queue's workspace. The caller keeps it until it has moved the head, so that
    /// the merges of this machine do not invalidate each other's checks.
    pub(crate) async fn queue_slot(&self, repo: &RepoId) -> Slot {
        self.pool(repo).for_queue().await
    }

    /// Like [`Self::commands`], for this state of the target branch, whose head it fetches.
    pub(crate) async fn commands_at(
        &self,
        repo: &RepoId,
        target: &Target,
    ) -> Result<Commands, RepoError> {
        self.replicas.fetch_stored(repo, &target.head).await?;
        let (replica, own) = (self.replicas.open(repo).await?, target.clone());
        let read = move || Commands::read(&replica, &own);
        let mut commands = blocking(&self.context.jobs, read).await?.map_err(RepoError::Invalid)?;
        if repository(&self.context.cluster, repo)?.container.is_some_and(|it| it.image.is_none()) {
            let file = Box::pin(self.containers.devcontainer(repo, target)).await?;
            commands.setup = file.before(commands.setup);
        }
        Ok(commands)
    }

    /// Fast-forwards `head` to `commit` or merges the two, and checks the result. Moves no ref.
    pub(crate) async fn try_merge(
        &self,
        repo: &RepoId,
        slot: &Slot,
        [head, commit]: [&CommitId; 2],
        message: &str,
        (commands, fence): (&Commands, Option<&Fence>),
    ) -> Result<Trial, RepoError> {
        let commit = if self.is_ancestor(repo, head, commit).await? {
            commit.to_owned()
        } else {
            match self.workspace(repo, slot.clone()).await?.merge(head, commit, message).await? {
                Merged::Commit(merged) => merged,
                Merged::Conflict(files) => return Ok(Trial::Conflict(files)),
            }
        };
        let slot = std::future::ready(slot.clone());
        Ok(match self.check(repo, [head, &commit], commands, slot, fence).await? {
            Some(check) if !check.passed() => Trial::Failed(check),
            check => Trial::Passed { commit, check },
        })
    }

    /// Returns whether a commit of the replica is `of` or one of its ancestors.
    pub(crate) async fn is_ancestor(
        &self,
        repo: &RepoId,
        ancestor: &CommitId,
        of: &CommitId,
    ) -> Result<bool, RepoError> {
        let replica = self.replicas.open(repo).await?;
        let (ancestor, of) = (ancestor.to_owned(), of.to_owned());
        blocking(&self.context.jobs, move || replica.is_ancestor(&ancestor, &of)).await
    }

    /// Checks a commit. Waits for `slot` only if there is a command to run.
    async fn check(
        &self,
        repo: &RepoId,
        [head, commit]: [&CommitId; 2],
        commands: &Commands,
        slot: impl Future<Output = Slot>,
        fence: Option<&Fence>,
    ) -> Result<Option<Check>, RepoError> {
        let replica = self.replicas.open(repo).await?;
        let commits = (head.to_owned(), commit.to_owned());
        let validate = move || commands::validate_file(&replica, &commits.0, &commits.1);
        if let Some(failed) = blocking(&self.context.jobs, validate).await? {
            return Ok(Some(failed));
        }
        let Some(check) = &commands.check else { return Ok(None) };
        let workspace = self.workspace(repo, slot.await).await?;
        let run = |commit| {
            let (workspace, setup) = (workspace.clone(), commands.setup.as_deref());
            async move {
                let executor = self.executor(repo, None, true).await?;
                let workspace = workspace.with_executor(executor);
                let ran = workspace.check(commit, setup, check, commands.timeout, fence).await?;
                self.explain(repo, &workspace, ran)
            }
            .boxed()
        };
        let ran = run(commit).await?;
        let check_head = async { Ok(run(head).await?.passed()) };
        if !ran.passed() && self.repair(repo, &check_view(ran.clone()), check_head).boxed().await? {
            return run(commit).await.map(Some);
        }
        Ok(Some(ran))
    }

    /// Names refused hosts in a failed check, or returns an error if the network has caused it.
    fn explain(
        &self,
        repo: &RepoId,
        workspace: &CheckWorkspace,
        mut ran: Check,
    ) -> Result<Check, RepoError> {
        if !ran.passed() {
            let log = workspace.network_log();
            self.environments.check_network(repo, &log, &ran.output)?;
            ran.output.insert_str(0, &refused_hosts_note(&log).unwrap_or_default());
        }
        Ok(ran)
    }

    fn pool(&self, repo: &RepoId) -> Arc<Pool> {
        let mut pools = lock(&self.pools);
        let new = || Arc::new(Pool::new(self.folder.join(repo.as_str())));
        Arc::clone(pools.entry(repo.to_owned()).or_insert_with(new))
    }

    async fn workspace(&self, repo: &RepoId, slot: Slot) -> Result<CheckWorkspace, RepoError> {
        let replica = self.replicas.open(repo).await?;
        let owner = self.replicas.owner_clone(repo).await?;
        let isolation = self.environments.isolation(repo, None)?;
        let workspace =
            Workspace::new(slot.folder().to_owned(), replica, owner).with_isolation(isolation);
        Ok(CheckWorkspace::new(workspace, slot, self.context.jobs.clone()))
    }

    /// Creates the queue's workspace once a repository has a task, so that the first merge need not
    /// wait for a full checkout. Deletes the workspaces of other repositories. Never returns.
    pub(crate) async fn maintain(&self) {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        let (mut kept, mut warm) = (None, BTreeSet::<RepoId>::new());
        loop {
            if let Ok(held) = cluster.read_local(|view| held(view, cluster.node())) {
                let ids: BTreeSet<_> = held.keys().cloned().collect();
                if kept.as_ref() != Some(&ids) {
                    self.delete_all_but(&ids).await;
                    warm.retain(|repo| ids.contains(repo));
                    kept = Some(ids);
                }
                for (repo, may_merge) in held {
                    if may_merge
                        && warm.insert(repo.clone())
                        && let Err(error) = Box::pin(self.warm(&repo)).await
                    {
                        tracing::debug!(%repo, %error, "cannot prepare the queue's workspace");
                    }
                }
            }
            let is_relevant =
                |event: &Event| matches!(event, Event::Repo { .. } | Event::Task { .. });
            wait_for_event(&mut hints, is_relevant).await;
        }
    }

    async fn warm(&self, repo: &RepoId) -> Result<(), RepoError> {
        let slot = self.queue_slot(repo).await;
        if slot.folder().exists() {
            return Ok(());
        }
        let head = target(&self.context.cluster, repo)?.head;
        self.replicas.fetch_stored(repo, &head).await?;
        self.workspace(repo, slot).await?.reset(&head.commit).await.map(drop)
    }

    async fn delete_all_but(&self, kept: &BTreeSet<RepoId>) {
        let entries = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        let mut unused: Vec<_> =
            entries.flat_map(|it| it.file_name().into_string()).map(RepoId).collect();
        unused.retain(|repo| !kept.contains(repo));
        for repo in unused {
            let (slots, folder) = (self.pool(&repo).all().await, self.folder.join(repo.as_str()));
            let caches =
                ["caches", "caches.old"].map(|it| self.environments.folder(&repo).join(it));
            let delete = move || {
                let _slots = slots;
                if let Err(error) =
                    caches.iter().chain([&folder]).try_for_each(|it| remove_folder(it))
                {
                    tracing::warn!(%error, "cannot delete {}", folder.display());
                }
            };
            self.context.jobs.blocking("delete check workspaces", delete).await.ok();
        }
    }
}

/// Returns a line that names the hosts which a sandbox has refused, if there are any.
pub fn refused_hosts_note(log: &NetworkLog) -> Option<String> {
    let hosts: Vec<_> = log.refused.iter().take(NOTES_MAX).map(String::as_str).collect();
    (!hosts.is_empty()).then(|| {
        format!(
            "The sandbox refused {}. To allow that, run `nexus repo add --allow-host {}` in the \
             worker's clone.\n",
            hosts.join(", "),
            hosts.join(" --allow-host ")
        )
    })
}

/// Returns the repositories that a node holds, and for each whether it has a task that the node may
/// have to merge.
fn held(state: &dyn Read, node: NodeId) -> Result<BTreeMap<RepoId, bool>, Fault> {
    let mut held = BTreeMap::new();
    for repo in repos::all(state)? {
        if repo.holder(node).is_some() {
            let may_merge = repo.target.is_some()
                && mergers(state, &repo.id)?.contains(&node)
                && repos::tasks_of(state, &repo.id).next().is_some();
            held.insert(repo.id, may_merge);
        }
    }
    Ok(held)
}
