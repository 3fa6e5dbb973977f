//! Runs a repository's setup and check commands, and applies changes, where no agent works.
//!
//! The commands come from the settings or from the head, never from the commit under test, though
//! a task can change the scripts that they run. The one exception is in `new_commands`.
//!
//! - `commands` resolves them, and `baseline` tries them on the head, in a `trial` that a
//!   `running_trial` tracks. Its `explanation` names what is `hidden`.
//! - `runner` finds the cause of a failure, with `faults`, `other_workers` and its `memory`, and
//!   `pauses` keeps work away from a machine that is the cause.
//! - `pool` bounds the workspaces, `workspace` works in one of them, and `leftovers` deletes them.
//! - `red_bases` resumes tasks once a failing head passes again. `project_facts` tells the log
//!   which workers may run the commands at all. `preview` starts a result's server.

mod baseline;
mod commands;
mod explanation;
mod faults;
mod file_values;
mod hidden;
mod leftovers;
mod memory;
mod new_commands;
mod other_workers;
mod pauses;
mod pool;
mod preview;
mod project_facts;
mod red_bases;
mod runner;
mod running_trial;
mod trial;
mod workspace;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

pub use commands::Commands;
pub(crate) use commands::read_project_file;
pub(crate) use file_values::file_values;
use futures::FutureExt as _;
use memory::Memory;
use nexus_agents::repos::{Merged, Workspace};
use nexus_agents::runs::Fence;
use nexus_agents::sandbox::{Downloads, NetworkLog, remove_folder};
use nexus_domain::command::repos::Check;
use nexus_domain::limits::repos::NOTES_MAX;
use nexus_domain::repos::{self, Target};
use nexus_domain::tasks::Commits;
use nexus_domain::{CommitId, Event, Fault, NodeId, Read, RepoId, TaskId};
use nexus_node_core::Context;
use nexus_rt::{boxed, lock};
use pauses::Pause;
use pool::Pool;
pub(crate) use pool::Slot;
pub(crate) use preview::{PreviewJob, PreviewStep};
use runner::{Mode, Runner};
use tokio::sync::{Notify, OwnedSemaphorePermit};
use workspace::CheckWorkspace;

use crate::configuring::any_is_configuring;
use crate::consent::has_colleagues_work;
use crate::consent_gate::ConsentGate;
use crate::containers::Containers;
use crate::environments::{Environments, file_error};
use crate::error::{RepoError, blocking};
use crate::log::{mergers, repository, target, target_of, wait_for_event};
use crate::replicas::Replicas;
use crate::workspace_folders::WorkspaceFolders;

/// Runs checks and merges in a bounded pool of reused workspaces.
#[derive(Debug)]
pub struct Checks {
    context: Context,
    replicas: Arc<Replicas>,
    containers: Arc<Containers>,
    environments: Arc<Environments>,
    pub(crate) gate: Arc<ConsentGate>,
    /// The parent of all check workspaces.
    folder: PathBuf,
    pools: Mutex<BTreeMap<RepoId, Arc<Pool>>>,
    memories: Mutex<BTreeMap<RepoId, Memory>>,
    pauses: Mutex<BTreeMap<RepoId, Pause>>,
    /// Wakes [`Self::end_pauses`].
    paused: Notify,
}

impl Checks {
    pub(crate) fn new(
        context: &Context,
        replicas: &Arc<Replicas>,
        containers: &Arc<Containers>,
        environments: &Arc<Environments>,
        gate: &Arc<ConsentGate>,
        folders: &WorkspaceFolders,
    ) -> Arc<Self> {
        let context = context.clone();
        let replicas = Arc::clone(replicas);
        Arc::new(Self {
            context,
            replicas,
            containers: Arc::clone(containers),
            environments: Arc::clone(environments),
            gate: Arc::clone(gate),
            folder: folders.checks.clone(),
            pools: Mutex::default(),
            memories: Mutex::default(),
            pauses: Mutex::default(),
            paused: Notify::new(),
        })
    }

    /// Returns a repository's commands: from its settings, or else from `.nexus.toml` at the head.
    /// A repository without a target branch has none.
    ///
    /// # Errors
    /// [`RepoError::Invalid`] if that file is invalid. The text says how to fix it.
    #[boxed]
    pub async fn commands(
        &self,
        repo: &RepoId,
        branch: Option<&str>,
    ) -> Result<Commands, RepoError> {
        if repository(&self.context.cluster, repo)?.target.is_none() {
            return Ok(Commands::default());
        }
        self.commands_at(repo, &target_of(&self.context.cluster, repo, branch)?).await
    }

    /// Checks a task's result, and finds the cause of a failure; `None` if there is no check.
    /// `commits` are the base and the result, which the replica must have.
    ///
    /// A failed setup is a failed check, and so is a commit that breaks `.nexus.toml`.
    ///
    /// # Errors
    /// If the commands are unknown, or the workspace cannot be prepared.
    /// [`RepoError::Unavailable`] if this machine has caused the failure.
    #[boxed]
    pub async fn run(
        &self,
        repo: &RepoId,
        branch: Option<&str>,
        task: TaskId,
        commits: [&CommitId; 2],
        fence: &Fence,
    ) -> Result<Option<Check>, RepoError> {
        if repository(&self.context.cluster, repo)?.target.is_none() {
            return Ok(None);
        }
        let [base, commit] = commits;
        let fence = Some(fence);
        if any_is_configuring(&self.context.cluster, &[task])? {
            let target = target_of(&self.context.cluster, repo, branch)?;
            return self.try_new_commands(repo, &target, task, commits).boxed().await.map(Some);
        }

        let slot = self.pool(repo).for_task().await.with_tasks(vec![task]);
        let target = target_of(&self.context.cluster, repo, branch)?;
        match self.once(repo, &target, &slot, commit, fence).boxed().await? {
            Some(failed) if !failed.passed() => {
                self.confirm(repo, &target, &slot, base, failed, fence).boxed().await.map(Some)
            }
            passed => Ok(passed),
        }
    }

    /// Returns whether the setup passes on the head, after it has failed in a task's workspace.
    /// Replaces damaged caches.
    ///
    /// # Errors
    /// As [`Self::run`].
    #[boxed]
    pub async fn setup_passes_on_head(
        &self,
        repo: &RepoId,
        branch: Option<&str>,
        fence: &Fence,
    ) -> Result<bool, RepoError> {
        let slot = self.pool(repo).for_task().await;
        let target = target_of(&self.context.cluster, repo, branch)?;
        let mut runner = self.runner(repo, &target, &slot, Some(fence)).await?;
        runner.commands.check = None;
        runner.passes_on_head().boxed().await
    }

    /// Returns the hosts and ports that were refused to this machine's check of a commit.
    pub fn refused_in_check(&self, repo: &RepoId, commit: &CommitId) -> BTreeSet<String> {
        self.memory(repo, |it| it.refused(commit))
    }

    /// Runs the check once, unless the same files have passed it in the same environment.
    pub(crate) async fn once(
        &self,
        repo: &RepoId,
        target: &Target,
        slot: &Slot,
        commit: &CommitId,
        fence: Option<&Fence>,
    ) -> Result<Option<Check>, RepoError> {
        let runner = self.runner_for(commit, repo, target, slot, fence).await?;
        let replica = self.replicas.open(repo).await?;
        let commits = (target.head.commit.clone(), commit.to_owned());
        let validate = move || commands::validate_file(&replica, &commits.0, &commits.1);
        let invalid = blocking(&self.context.jobs, validate).await?;
        if invalid.is_some() || runner.commands.check.is_none() {
            return Ok(invalid);
        }
        runner.run(commit, Mode::Reuse).boxed().await.map(Some)
    }

    /// Finds the cause of a failure of [`Self::once`]. The result has passed if that was a flake.
    pub(crate) async fn confirm(
        &self,
        repo: &RepoId,
        target: &Target,
        slot: &Slot,
        base: &CommitId,
        failed: Check,
        fence: Option<&Fence>,
    ) -> Result<Check, RepoError> {
        let runner = self.runner_for(&failed.commit, repo, target, slot, fence).await?;
        if failed.command == commands::BUILT_IN_CHECK || runner.commands.check.is_none() {
            return Ok(failed);
        }
        runner.confirm(base, &failed).boxed().await
    }

    /// Runs the clone's `pre-push` hook for a push to a branch of origin that is at `old`, and
    /// returns its failure.
    #[expect(clippy::too_many_arguments, reason = "those of `once`, and the branch")]
    pub(crate) async fn pre_push(
        &self,
        repo: &RepoId,
        target: &Target,
        slot: &Slot,
        remote_branch: &str,
        old: Option<&CommitId>,
        commit: &CommitId,
        fence: Option<&Fence>,
    ) -> Result<Option<Check>, RepoError> {
        let runner = self.runner_for(commit, repo, target, slot, fence).await?;
        runner.pre_push((remote_branch, old), commit).boxed().await
    }

    /// Applies a change to a commit of the replica. The new commit is stored there too.
    ///
    /// # Errors
    /// If git fails. A conflict is not an error.
    #[boxed]
    pub async fn stack(
        &self,
        repo: &RepoId,
        onto: &CommitId,
        change: &Commits,
    ) -> Result<Merged, RepoError> {
        self.apply(repo, None, onto, change, None).await
    }

    /// Like [`Self::stack`], in this slot or else in a task's, and with this message.
    pub(crate) async fn apply(
        &self,
        repo: &RepoId,
        slot: Option<&Slot>,
        onto: &CommitId,
        change: &Commits,
        message: Option<&str>,
    ) -> Result<Merged, RepoError> {
        let slot = match slot {
            Some(slot) => slot.clone(),
            None => self.pool(repo).for_task().await,
        };
        self.workspace(repo, slot).await?.apply(onto, change, message).boxed().await
    }

    /// Like [`Self::apply`], in the queue's workspace, and as a merge of `merged`.
    pub(crate) async fn merge(
        &self,
        repo: &RepoId,
        onto: &CommitId,
        change: &Commits,
        merged: Option<&CommitId>,
        message: &str,
    ) -> Result<Merged, RepoError> {
        let workspace = self.workspace(repo, self.queue_slot(repo).await).await?;
        workspace.merge(onto, change, merged.cloned(), Some(message)).boxed().await
    }

    /// Waits for the queue's workspace. All target branches share it.
    pub(crate) async fn queue_slot(&self, repo: &RepoId) -> Slot {
        self.pool(repo).for_queue().await
    }

    /// Like [`Self::commands`], for this state of the target branch, whose head it fetches.
    ///
    /// # Errors
    /// As [`Self::commands`].
    #[boxed]
    pub async fn commands_at(&self, repo: &RepoId, target: &Target) -> Result<Commands, RepoError> {
        self.replicas.fetch_stored(repo, &target.head).await?;
        let replica = self.replicas.open(repo).await?;
        let own = target.clone();
        let read = move || Commands::read(&replica, &own);
        let mut commands = blocking(&self.context.jobs, read).await?.map_err(RepoError::Invalid)?;
        if repository(&self.context.cluster, repo)?.container.is_some_and(|it| it.image.is_none()) {
            let file = Box::pin(self.containers.devcontainer(repo, target)).await?;
            commands.setup = file.before(commands.setup);
        }
        Ok(commands)
    }

    /// Returns whether a commit of the replica is `of` or one of its ancestors.
    pub(crate) async fn is_ancestor(
        &self,
        repo: &RepoId,
        ancestor: &CommitId,
        of: &CommitId,
    ) -> Result<bool, RepoError> {
        let replica = self.replicas.open(repo).await?;
        let ancestor = ancestor.to_owned();
        let of = of.to_owned();
        blocking(&self.context.jobs, move || replica.is_ancestor(&ancestor, &of)).await
    }

    async fn runner<'a>(
        &'a self,
        repo: &'a RepoId,
        target: &'a Target,
        slot: &Slot,
        fence: Option<&'a Fence>,
    ) -> Result<Runner<'a>, RepoError> {
        let admission = self.gate.admit(repo, target)?;
        let tasks = slot.tasks.clone();
        let commands = self.commands_at(repo, target).boxed().await?;
        let mut slot = slot.clone();
        if has_colleagues_work(&self.context.cluster, &tasks)? {
            slot = slot.for_colleagues();
        }
        let workspace = self.workspace(repo, slot).await?;
        Ok(Runner { checks: self, repo, target, admission, tasks, commands, workspace, fence })
    }

    /// Returns the runner for a commit in the queue. Approved new commands replace those of the
    /// head, which may be the ones that fail.
    async fn runner_for<'a>(
        &'a self,
        commit: &CommitId,
        repo: &'a RepoId,
        target: &'a Target,
        slot: &Slot,
        fence: Option<&'a Fence>,
    ) -> Result<Runner<'a>, RepoError> {
        let mut runner = self.runner(repo, target, slot, fence).await?;
        if any_is_configuring(&self.context.cluster, &slot.tasks)?
            && let Ok(commands) = self.commands_in_file(repo, commit).await?
        {
            // The trial has passed them. Another merger may lack the hosts that they need.
            let check = runner.commands.check.take().and(commands.check.clone());
            runner.commands = Commands { check, ..commands };
        }
        Ok(runner)
    }

    /// Waits until commands may run. The commands of a project that installs its artifacts among
    /// the downloads run alone, and find none of an earlier commit. So do those that use Compose,
    /// whose ports are the host's.
    async fn turn(&self, repo: &RepoId, is_alone: bool) -> Result<OwnedSemaphorePermit, RepoError> {
        let pool = self.pool(repo);
        let downloads = self.environments.downloads(repo).of_checks();
        let sets = [downloads.of_colleagues(), downloads];
        let find = move || Vec::from_iter(sets.iter().flat_map(Downloads::find_installed));
        let jobs = &self.context.jobs;
        let own = find.clone();
        let has_installed = blocking(jobs, move || Ok(!own().is_empty())).await?;
        if !pool.installs_artifacts(has_installed) {
            return Ok(pool.turn(is_alone || pool.uses_compose()).await);
        }
        let turn = pool.turn(true).await;
        let delete = move || {
            let mut folders = find().into_iter();
            folders.try_for_each(|it| remove_folder(&it).map_err(file_error(&it)))
        };
        blocking(jobs, delete).await.map(|()| turn)
    }

    fn memory<T>(&self, repo: &RepoId, access: impl FnOnce(&mut Memory) -> T) -> T {
        access(lock(&self.memories).entry(repo.to_owned()).or_default())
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
        let uses_compose = Arc::clone(&self.pool(repo).uses_compose);
        Ok(CheckWorkspace::new(workspace, slot, self.context.jobs.clone()).reporting(uses_compose))
    }

    /// Creates the queue's workspace once a repository has a task, so that the first merge need not
    /// wait for a full checkout. Deletes the workspaces of other repositories. Never returns.
    pub(crate) async fn maintain(&self) {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        let mut kept = None;
        let mut warm = BTreeSet::<RepoId>::new();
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
        self.gate.require_target(repo, None)?;
        self.replicas.fetch_stored(repo, &head).await?;
        self.workspace(repo, slot).await?.reset(&head.commit).await
    }

    async fn delete_all_but(&self, kept: &BTreeSet<RepoId>) {
        let entries = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        let mut unused: Vec<_> =
            entries.flat_map(|it| it.file_name().into_string()).map(RepoId).collect();
        unused.retain(|repo| !kept.contains(repo));
        for repo in unused {
            self.forget_results(&repo);
            let slots = self.pool(&repo).all().await;
            let folder = self.folder.join(repo.as_str());
            let downloads = self.environments.downloads(&repo);
            let delete = move || {
                let _slots = slots;
                let delete_both = |set: &Downloads| set.delete().and(set.of_colleagues().delete());
                let deleted = delete_both(&downloads).and(delete_both(&downloads.of_checks()));
                if let Err(error) = deleted.and(remove_folder(&folder)) {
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
