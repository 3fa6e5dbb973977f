//! Decides where a repository's commands run on this machine.
//!
//! A container comes from the log. Everything else is the choice of this machine's owner, and so is
//! kept in a local file that no other machine can change. `rules` validates those choices.

mod confinement;
pub(crate) mod rules;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_agents::repos::{Access, Isolation, Workspace};
use nexus_agents::sandbox::Downloads;
use nexus_agents::sandbox::built_in::{self, BuiltInSandbox};
use nexus_agents::sandbox::{self, NetworkLog, Sandbox};
use nexus_agents::{Executor, GitError};
use nexus_contract::board::Check;
use nexus_contract::repos::{Baseline, EnvironmentRequest, WorkerRules};
use nexus_domain::{RepoId, tasks};
use nexus_node_core::Context;
use nexus_rt::{boxed, lock};
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::configuring::is_being_configured;
use crate::containers::Containers;
use crate::error::{RepoError, blocking};
use crate::log::repository;

/// The parent of each repository's settings and caches, relative to the data folder.
const FOLDER: &str = "coding/environments";
/// The timeout for finding out that a registry is still unreachable.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The time after which tasks are tried again, because they may no longer need that registry.
const HOST_WAIT_MAX: Duration = Duration::from_secs(30 * 60);

/// This machine's settings for one repository. One that an earlier release has added has none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Local {
    pub(crate) sandbox: bool,
    /// Present if the repository would have the sandbox, but this machine cannot provide it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) fallback: Option<Fallback>,
    /// The owner's choice of `--host-checks`. Files from before that flag lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) host_checks: Option<bool>,
    /// The `PATH` of the shell in which the owner last ran `nexus repo add`.
    pub(crate) path: Option<String>,
    pub(crate) allow: WorkerRules,
    /// The setup and check commands that were last tried with these settings, and their result.
    pub(crate) baseline: Option<([Option<String>; 2], Baseline)>,
    /// The description of that trial's variables and services. Earlier releases tried less, and
    /// wrote none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) trial_additions: Option<String>,
    /// The description of that trial's container, if it had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) container: Option<String>,
    /// The agent that this machine ran until `--max-agents 0`. The log has it only for workers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) idle_agent: Option<IdleAgent>,
}

/// The choices of `--agent` and `--full` on a machine that starts no agents for now.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct IdleAgent {
    pub(crate) agent: String,
    pub(crate) full: bool,
    /// True if `full` was chosen for containers, where it gives no access to this machine.
    pub(crate) in_container: bool,
}

impl Local {
    /// Parses the file. Without a recorded choice, a repository that checks on the host keeps that.
    fn parse(bytes: &[u8]) -> serde_json::Result<Self> {
        let mut local: Self = serde_json::from_slice(bytes)?;
        let has_moved = local.baseline.iter().any(|(_, it)| it.failed_in_sandbox.is_some());
        local.host_checks.get_or_insert(has_moved || local.fallback.is_some());
        Ok(local)
    }

    /// Returns whether setup and check may run on the host in place of the sandbox.
    pub(crate) fn allows_host(&self) -> bool {
        self.host_checks == Some(true)
    }
}

/// The replacement for the sandbox of agents. Setup and check then need the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Fallback {
    /// The sandboxes that Claude Code and Codex have themselves.
    BuiltIn,
    Approvals,
}

/// The environments of this machine's repositories.
#[derive(Debug)]
pub struct Environments {
    context: Context,
    containers: Arc<Containers>,
    home: PathBuf,
    /// Serializes changes of the files.
    writing: Mutex<()>,
    /// For each repository, the host that a command could not reach, the address to try, and the
    /// time of the failure.
    unreachable: Mutex<BTreeMap<RepoId, (String, String, Instant)>>,
    /// Wakes the worker when the result of [`Self::check_usable`] may have changed.
    pub changed: Notify,
}

impl Environments {
    pub(crate) fn new(context: &Context, containers: &Arc<Containers>, home: &Path) -> Arc<Self> {
        // A restricted run is kept only from the folders that exist when it starts. A failure
        // shows in `nexus secret set`.
        nexus_rt::secrets::Store::of(&context.data).create().ok();
        Arc::new(Self {
            context: context.clone(),
            containers: Arc::clone(containers),
            home: home.to_owned(),
            writing: Mutex::default(),
            unreachable: Mutex::default(),
            changed: Notify::new(),
        })
    }

    /// Returns the kind of place for a repository's work. `image` is that of a profile.
    ///
    /// # Errors
    /// If the settings cannot be read, or the owner's container is gone.
    pub fn isolation(&self, repo: &RepoId, image: Option<&str>) -> Result<Isolation, RepoError> {
        if self.containers.plan(repo, image)?.is_some() {
            return Ok(Isolation::Container { image: image.map(str::to_owned) });
        }
        let is_sandboxed = !self.is_full(repo)? && self.read(repo)?.sandbox;
        Ok(if is_sandboxed { Isolation::Sandbox } else { Isolation::Host })
    }

    fn is_full(&self, repo: &RepoId) -> Result<bool, RepoError> {
        let cluster = &self.context.cluster;
        let configs = cluster.read_local(|view| tasks::worker_configs(view))?;
        let offer = configs.get(&cluster.node()).and_then(|config| config.offer_in(repo));
        Ok(offer.is_some_and(|offer| offer.skips_approvals))
    }

    /// Returns the replacement for the sandbox, if one is in use.
    pub(crate) fn fallback(&self, repo: &RepoId) -> Result<Option<Fallback>, RepoError> {
        let applies = self.isolation(repo, None)? == Isolation::Host && !self.is_full(repo)?;
        Ok(if applies { self.read(repo)?.fallback } else { None })
    }

    /// Returns whether setup and check have no sandbox, and the owner has not allowed the host.
    pub(crate) fn needs_host_checks(&self, repo: &RepoId) -> Result<bool, RepoError> {
        Ok(self.fallback(repo)?.is_some() && !self.read(repo)?.allows_host())
    }

    /// Refuses to run setup or check while [`Self::needs_host_checks`].
    pub(crate) fn require_place_for_checks(&self, repo: &RepoId) -> Result<(), RepoError> {
        if !self.needs_host_checks(repo)? {
            return Ok(());
        }
        Err(RepoError::Unavailable(format!(
            "this machine has no sandbox for setup and check: see `nexus repo list`, or let them \
             run the code of agents as you with `nexus repo add {}`",
            self.with_clone(repo, "--host-checks")?
        )))
    }

    /// Returns the owner's clone on this machine.
    fn clone_folder(&self, repo: &RepoId) -> Result<Option<String>, RepoError> {
        let cluster = &self.context.cluster;
        let row = repository(cluster, repo)?;
        let folder = row.holder(cluster.node()).map(|holder| holder.folder.clone());
        Ok(folder.filter(|folder| !folder.is_empty()))
    }

    /// Puts the clone before flags of `nexus repo add`, which may be pasted in another repository.
    fn with_clone(&self, repo: &RepoId, flags: &str) -> Result<String, RepoError> {
        Ok(match self.clone_folder(repo)? {
            Some(folder) => format!("{} {flags}", nexus_vendors::install::quoted(&folder)),
            None => flags.to_owned(),
        })
    }

    /// Returns whether this machine tries setup and check in the background. It does unless its
    /// owner has chosen the host, or a container, whose trial may have to wait for a build.
    ///
    /// # Errors
    /// As [`Self::isolation`].
    pub fn has_trial(&self, repo: &RepoId) -> Result<bool, RepoError> {
        Ok(self.isolation(repo, None)? == Isolation::Sandbox || self.fallback(repo)?.is_some())
    }

    /// Returns the rules for the agents' own sandboxes, if the repository uses those.
    ///
    /// # Errors
    /// If the settings cannot be read, or such a sandbox would not confine commands.
    #[boxed]
    pub async fn built_in_sandbox(
        &self,
        repo: &RepoId,
    ) -> Result<Option<BuiltInSandbox>, RepoError> {
        if self.fallback(repo)? != Some(Fallback::BuiltIn) {
            return Ok(None);
        }
        let sandbox = self.sandbox(repo)?;
        let prepare = move || Ok(built_in::probe().map(|()| built_in::rules(&sandbox)));
        blocking(&self.context.jobs, prepare).await?.map(Some).map_err(|why| no_sandbox(&why))
    }

    /// Describes the place for setup, commit hooks and checks.
    ///
    /// # Errors
    /// As [`Self::isolation`], and if a container's image is missing.
    #[boxed]
    pub async fn executor(
        &self,
        repo: &RepoId,
        image: Option<&str>,
    ) -> Result<Executor, RepoError> {
        let plan = self.containers.plan(repo, image)?;
        if let Some(container) = self.containers.for_commands(plan.as_ref()).await? {
            return Ok(Executor::Container(Box::new(container)));
        }
        if self.isolation(repo, image)? == Isolation::Host {
            return self.host(repo);
        }
        Ok(Executor::Sandbox(Box::new(self.sandbox(repo)?)))
    }

    pub(crate) fn host(&self, repo: &RepoId) -> Result<Executor, RepoError> {
        Ok(Executor::Host {
            path: Some(self.path(repo)?),
            variables: self.rules(repo)?.variables,
            compose_project: None,
        })
    }

    /// Describes a repository's sandbox.
    ///
    /// # Errors
    /// If the settings cannot be read.
    pub fn sandbox(&self, repo: &RepoId) -> Result<Sandbox, RepoError> {
        let data = &self.context.data;
        Ok(Sandbox {
            rules: self.rules(repo)?,
            path: self.path(repo)?,
            home: self.home.clone(),
            data: data.canonicalize().map_err(file_error(data))?,
            downloads: self.downloads(repo),
            ..Sandbox::default()
        })
    }

    /// Returns the downloads that the owner's tasks in a repository share.
    pub fn downloads(&self, repo: &RepoId) -> Downloads {
        Downloads(self.folder(repo).join("caches"))
    }

    /// Returns the owner's rules.
    ///
    /// # Errors
    /// If the settings cannot be read.
    pub fn rules(&self, repo: &RepoId) -> Result<WorkerRules, RepoError> {
        Ok(self.read(repo)?.allow)
    }

    pub(crate) fn warnings(&self, allow: &WorkerRules) -> Vec<String> {
        rules::warnings(allow, &self.home)
    }

    /// Returns the hosts and paths that a workspace's `.nexus.toml` asks for, and the rules lack.
    ///
    /// # Errors
    /// [`RepoError::Invalid`] for a request that nexus does not put to the owner.
    pub fn requested_access(
        &self,
        repo: &RepoId,
        workspace: &Workspace,
    ) -> Result<Access, RepoError> {
        let clone = workspace.clone_folder();
        let access = Access::read(workspace.folder(), clone, &self.home);
        let access = access.map_err(RepoError::Invalid)?.beyond(&self.rules(repo)?);
        match rules::find_excessive(&access, clone, &self.home, &self.context.data) {
            None => Ok(access),
            Some(request) => Err(RepoError::Invalid(format!(
                ".nexus.toml asks for {request}, which would expose the owner's keys or too much \
                 else: remove that line, and ask only for what the tests need"
            ))),
        }
    }

    /// Adds to the owner's rules.
    ///
    /// # Errors
    /// If a rule is invalid, or the settings cannot be saved.
    pub fn allow(&self, repo: &RepoId, allow: WorkerRules) -> Result<(), RepoError> {
        let request = EnvironmentRequest { allow, ..EnvironmentRequest::default() };
        self.update(repo, |local| self.apply(local?, &request))
    }

    /// Returns the `PATH` of a repository's commands.
    ///
    /// # Errors
    /// If the settings cannot be read.
    pub fn path(&self, repo: &RepoId) -> Result<OsString, RepoError> {
        let folder = self.clone_folder(repo)?;
        let clone = folder.as_deref().map(Path::new);
        let given = self.read(repo)?.path.unwrap_or_default();
        Ok(rules::search_path([given.into(), nexus_node_config::search_path()], clone))
    }

    /// Returns the settings with the changes of a request.
    pub(crate) fn apply(
        &self,
        old: Local,
        request: &EnvironmentRequest,
    ) -> Result<Local, RepoError> {
        let allow = rules::extended(old.allow.clone(), &request.allow, &self.context.data);
        // A command over ssh or from cron lacks the folders that version managers add.
        let is_poorer =
            |new: &str| old.path.as_ref().is_some_and(|old| rules::is_part_of(new, old));
        let path = request.path.clone().filter(|new| request.sandbox.is_some() || !is_poorer(new));
        let new = Local {
            sandbox: request.sandbox.unwrap_or(old.sandbox),
            fallback: old.fallback,
            host_checks: Some(request.host_checks.unwrap_or(old.allows_host())),
            path: path.or_else(|| old.path.clone()),
            allow: allow.map_err(RepoError::Invalid)?,
            baseline: old.baseline.clone(),
            trial_additions: old.trial_additions.clone(),
            container: old.container.clone(),
            idle_agent: old.idle_agent.clone(),
        };
        Ok(if new == old { new } else { Local { baseline: None, ..new } })
    }

    /// Reads the settings. A damaged file must not turn the sandbox off, so it is an error.
    pub(crate) fn read(&self, repo: &RepoId) -> Result<Local, RepoError> {
        let file = self.folder(repo).join("settings.json");
        match fs::read(&file).and_then(|bytes| Ok(Local::parse(&bytes)?)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Local::default()),
            read => read.map_err(|error| {
                RepoError::Unavailable(format!(
                    "cannot read {} ({error}): run `nexus repo add` again, with its --allow flags",
                    file.display()
                ))
            }),
        }
    }

    /// As [`Self::save`], and has the worker inspect the result.
    pub(crate) fn update(
        &self,
        repo: &RepoId,
        change: impl FnOnce(Result<Local, RepoError>) -> Result<Local, RepoError>,
    ) -> Result<(), RepoError> {
        self.save(repo, change).map(|()| self.changed.notify_one())
    }

    /// Replaces the settings with a function of the current ones.
    pub(crate) fn save(
        &self,
        repo: &RepoId,
        change: impl FnOnce(Result<Local, RepoError>) -> Result<Local, RepoError>,
    ) -> Result<(), RepoError> {
        let _writing = lock(&self.writing);
        let folder = self.folder(repo);
        let new = change(self.read(repo))?;
        let file = folder.join("settings.json");
        fs::create_dir_all(&folder)
            .and_then(|()| nexus_rt::write_atomic(&file, &serde_json::to_vec_pretty(&new)?, 0o600))
            .map_err(file_error(&file))?;
        Ok(())
    }

    /// Returns the folder with a repository's settings and caches.
    pub(crate) fn folder(&self, repo: &RepoId) -> PathBuf {
        let folder = self.context.data.join(FOLDER).join(repo.as_str());
        std::path::absolute(&folder).unwrap_or(folder)
    }

    /// Looks for the network as the cause of a failed command, for which no agent must be blamed.
    ///
    /// # Errors
    /// [`RepoError::Unavailable`] if the output is about an allowed host that did not answer.
    pub fn check_network(
        &self,
        repo: &RepoId,
        log: &NetworkLog,
        output: &str,
    ) -> Result<(), RepoError> {
        // Tools also connect without need, such as to look for updates.
        let is_cause =
            |host: &str| output.contains(host) || output.contains("CONNECT tunnel failed");
        let Some((host, address)) = log.unreachable.iter().find(|(host, _)| is_cause(host)) else {
            return Ok(());
        };
        lock(&self.unreachable)
            .insert(repo.to_owned(), (host.clone(), address.clone(), Instant::now()));
        self.changed.notify_one();
        Err(RepoError::Unavailable(unreachable_text(host)))
    }

    /// Checks that this machine can run a repository's commands now.
    ///
    /// # Errors
    /// [`RepoError::Unavailable`] while the sandbox, a tool or the network is missing.
    #[boxed]
    pub async fn check_usable(&self, repo: &RepoId) -> Result<(), RepoError> {
        if self.image_problem(repo).is_some() {
            // The caller must not wait for a build. The next task tries the new image.
            if let Some(plan) = self.containers.plan(repo, None)?
                && self.containers.awaits_build(&plan).await?
            {
                return Ok(());
            }
            self.forget_trial_of_other_container(repo).await?;
        }
        if !self.has_trial(repo)? {
            return self.image_problem(repo).map_or(Ok(()), Err);
        }
        if self.isolation(repo, None)? == Isolation::Sandbox {
            let probed = blocking(&self.context.jobs, || Ok(sandbox::probe())).await?;
            probed.map_err(|why| no_sandbox(&why))?;
        }
        self.built_in_sandbox(repo).await?;
        let unreachable = lock(&self.unreachable).get(repo).cloned();
        if let Some((host, address, _)) = unreachable.filter(|it| it.2.elapsed() < HOST_WAIT_MAX) {
            if !matches!(timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await, Ok(Ok(_))) {
                return Err(RepoError::Unavailable(unreachable_text(&host)));
            }
            self.forget_unreachable(repo);
        }
        match self.check_trial(repo) {
            // The task that works out other commands needs this worker.
            Err(_) if is_being_configured(&self.context.cluster, repo)? => Ok(()),
            checked => checked,
        }
    }

    /// Fails if the last trial has found that no task could pass on this machine.
    fn check_trial(&self, repo: &RepoId) -> Result<(), RepoError> {
        let (
            _,
            Baseline { missing_tool, missing_rules, result, failed_hook, hook_stops_tasks, .. },
        ) = self.read(repo)?.baseline.unwrap_or_default();
        let Check { command, .. } = result.unwrap_or_default();
        let failed_hook = if hook_stops_tasks { failed_hook } else { None };
        if let Some(failure) = failed_hook.as_ref()
            && missing_rules.is_empty()
        {
            return Err(RepoError::Unavailable(format!(
                "a commit hook fails without any task: fix it, and run `nexus repo check`. Its \
                 error: {:.600}",
                failure.replace('\n', " ")
            )));
        }
        if !missing_rules.is_empty() {
            let command = if failed_hook.is_some() { "git commit" } else { &command };
            let flags = self.with_clone(repo, &missing_rules.join(" "))?;
            return Err(RepoError::Unavailable(format!(
                "`{command:.100}` needs more than the sandbox allows: run `nexus repo add \
                 {flags}`, or see `nexus repo check`"
            )));
        }
        let Some(tool) = missing_tool else { return Ok(()) };
        if self.has_tool(repo, &tool)? {
            return self.update(repo, |local| Ok(Local { baseline: None, ..local? }));
        }
        Err(RepoError::Unavailable(format!(
            "`{command}` needs {tool}, which is not in the PATH: install it, run `nexus repo add` \
             in a shell that has it, or add a --setup command that installs it"
        )))
    }

    /// Returns the error if the last trial has found that the container's image lacks a tool.
    pub(crate) fn image_problem(&self, repo: &RepoId) -> Option<RepoError> {
        let local = self.read(repo).ok().filter(|local| local.container.is_some())?;
        let (_, Baseline { missing_tool, result, .. }) = local.baseline?;
        let tool = missing_tool?;
        let command = result?.command;
        Some(RepoError::Unavailable(format!(
            "`{command:.200}` needs {tool}, which the container lacks: add it to the image, or \
             have setup install it into the workspace or $HOME, because other changes do not \
             last. If a command of devcontainer.json installs it, append `# nexus-build` to that \
             command and use --allow-builds. Then run `nexus repo check`"
        )))
    }

    /// Forgets the last trial if the image or the container's settings have changed since.
    #[boxed]
    pub(crate) async fn forget_trial_of_other_container(
        &self,
        repo: &RepoId,
    ) -> Result<(), RepoError> {
        let plan = self.containers.plan(repo, None)?;
        let container = self.containers.for_commands(plan.as_ref()).await?.map(|it| {
            // The variables show only their names, and a new PATH can fix a missing tool.
            let path = it.variables.0.get("PATH");
            format!("{:?}", (it.image(), &it.user, &it.network, it.limits, &it.variables, path))
        });
        if self.read(repo)?.container == container {
            return Ok(());
        }
        self.update(repo, |local| Ok(Local { baseline: None, container, ..local? }))
    }

    /// Ends the wait for a host, which the repository may no longer need.
    pub(crate) fn forget_unreachable(&self, repo: &RepoId) {
        lock(&self.unreachable).remove(repo);
    }

    pub(crate) fn has_tool(&self, repo: &RepoId, name: &str) -> Result<bool, RepoError> {
        Ok(std::env::split_paths(&self.path(repo)?).any(|folder| folder.join(name).is_file()))
    }
}

fn no_sandbox(why: &str) -> RepoError {
    RepoError::Unavailable(format!("{why}; or run `nexus repo add --sandbox=false`"))
}

fn unreachable_text(host: &str) -> String {
    format!("cannot reach {host}: check this machine's network")
}

pub(crate) fn file_error(path: &Path) -> impl FnOnce(io::Error) -> GitError {
    move |source| GitError::File { path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_repository_that_already_checks_on_the_host_needs_no_choice() {
        let allows_host = |local: &Local| {
            Local::parse(&serde_json::to_vec(local).unwrap()).unwrap().allows_host()
        };
        let outside = Baseline { failed_in_sandbox: Some(Check::default()), ..Baseline::default() };
        let inside = Local { sandbox: true, ..Local::default() };
        let without_sandbox = Local { fallback: Some(Fallback::Approvals), ..Local::default() };
        assert!(!allows_host(&inside));
        assert!(allows_host(&Local { baseline: Some(([None, None], outside)), ..inside }));
        assert!(allows_host(&without_sandbox));
        assert!(!allows_host(&Local { host_checks: Some(false), ..without_sandbox }));
    }
}
