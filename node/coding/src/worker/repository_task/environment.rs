//! Prepares the place in which a task runs: its container or sandbox, `setup` and attachments.

use std::fs;

use nexus_agents::Executor;
use nexus_agents::GitError;
use nexus_agents::containers::ComposeProject;
use nexus_agents::repos::{CommandOutput, Isolation, Workspace, run_command, state_folder};
use nexus_agents::runs::Fence;
use nexus_domain::RepoId;
use nexus_domain::limits::team::LONG_TEXT_CHARS_MAX;
use nexus_node_repos::{Commands, blocking, is_configuring, refused_hosts_note, target_of};

use super::RepositoryTasks;
use crate::authors::Author;
use crate::worker::attempt::{Attempt, TaskError};
use crate::worker::{attachments, prompt};

/// The attachment with the worker's paragraphs, if they are too long for the prompt.
const INSTRUCTIONS_FILE: &str = "unshortened-instructions.txt";

impl RepositoryTasks {
    /// Returns the kind of place in which the task's agent and commands run.
    pub(super) fn isolation(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
    ) -> Result<Isolation, TaskError> {
        Ok(self.repos.environments.isolation(repo, attempt.image())?)
    }

    /// Builds the image and tries the commands if necessary, and fails while the task cannot run.
    pub(super) async fn require_environment(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
    ) -> Result<(), TaskError> {
        self.repos.gate.require_target(repo, attempt.branch())?;
        let plan = self.repos.containers.plan(repo, attempt.image())?;
        if let Some((plan, agent)) = plan.zip(self.agents.kind(attempt)) {
            self.repos.containers.forget_lookup().await;
            let check = self.repos.containers.for_agent(&plan, agent);
            self.steps.while_assigned(attempt, check).await??;
            if attempt.image().is_none() {
                self.steps.while_assigned(attempt, self.repos.checks.try_container(repo)).await??;
            }
            return Ok(());
        }
        self.setup_executor(attempt, repo).await?;
        Ok(self.repos.checks.require_same_results(repo)?)
    }

    async fn setup_executor(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
    ) -> Result<Executor, TaskError> {
        let choose = self.repos.checks.executor(repo, attempt.image(), false);
        let executor = self.steps.while_assigned(attempt, choose).await??;
        Ok(self.with_agents_downloads(attempt, executor))
    }

    /// Gives the task's commands the same downloads as its agent.
    pub(super) fn with_agents_downloads(&self, attempt: &Attempt, executor: Executor) -> Executor {
        if self.is_for_other_person(attempt) { executor.for_colleagues() } else { executor }
    }

    fn is_for_other_person(&self, attempt: &Attempt) -> bool {
        let cluster = &self.context.cluster;
        let task = &attempt.assignment.task;
        Author::of_task(cluster, task.id, &task.created_by).includes_other_person(cluster)
    }

    /// Prepares the workspace for the agent's place, and returns it.
    pub(super) async fn mount(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
    ) -> Result<Workspace, TaskError> {
        let executor = self.repos.environments.executor(repo, attempt.image()).await?;
        let workspace = self.workspace(attempt, repo).await?;
        let mount = move || workspace.mount(executor).map(|_| workspace);
        Ok(blocking(&self.context.jobs, mount).await?)
    }

    /// Writes the task's attachments, and returns the paragraph that names them.
    pub(super) async fn write_attachments(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
    ) -> Result<Option<String>, TaskError> {
        let files = attachments::of(&self.context.cluster, attempt.assignment.task.id)?;
        if files.is_empty() {
            return Ok(None);
        }
        let workspace = self.workspace(attempt, repo).await?;
        let write =
            move || attachments::write(&files, |name, content| workspace.attach(name, content));
        Ok(Some(blocking(&self.context.jobs, write).await?))
    }

    /// Attaches paragraphs that are too long for the prompt, and returns one that names the file.
    pub(super) async fn attach_long_paragraphs(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        paragraphs: &[String],
    ) -> Result<Option<String>, TaskError> {
        let Some(whole) = prompt::too_long(paragraphs) else { return Ok(None) };
        let workspace = self.workspace(attempt, repo).await?;
        let write = move || workspace.attach(INSTRUCTIONS_FILE, whole.as_bytes());
        let path = blocking(&self.context.jobs, write).await?;
        Ok(Some(format!("If these instructions omit characters, read them in {}.", path.display())))
    }

    /// Runs `setup` unless it has passed on the workspace's base. If it fails in a way that the
    /// agent can fix, returns a paragraph that asks for that.
    pub(super) async fn set_up(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
    ) -> Result<Option<String>, TaskError> {
        let workspace = self.workspace(attempt, repo).await?;
        let own = workspace.clone();
        let was_set_up = workspace.is_set_up();
        let base = blocking(&self.context.jobs, move || own.recorded_base()).await?;
        let marker = state_folder(&attempt.folder).join("setup-base");
        if was_set_up && fs::read(&marker).is_ok_and(|it| it == base.as_bytes()) {
            return Ok(None);
        }
        let mut problem = Box::pin(self.run_setup(attempt, repo, &workspace)).await?;
        let mut is_target_red = false;
        let code = self.code(attempt)?;
        // A pull request may have conflicts in the files that the setup reads.
        let has_work = code.result.is_some()
            || code.has_open_pull_request()
            || code.checkpoint.is_some_and(|checkpoint| !checkpoint.changed.is_empty());
        if problem.is_some() && attempt.image().is_none() {
            // This is a transient error if the machine is at fault.
            let fence = Fence::new(&self.context.clock);
            let retry = self.repos.checks.setup_passes_on_head(repo, attempt.branch(), &fence);
            is_target_red = !self.fenced(attempt, &fence, Box::pin(retry)).await??;
            if !is_target_red && !has_work {
                // The same files pass with the downloads of checks.
                let mut damaged = self.repos.environments.downloads(repo);
                if self.is_for_other_person(attempt) {
                    damaged = damaged.of_colleagues();
                }
                let empty = move || {
                    let emptied = damaged.replace(None);
                    emptied.map_err(|source| GitError::File { path: damaged.0, source })
                };
                blocking(&self.context.jobs, empty).await?;
            }
            problem = Box::pin(self.run_setup(attempt, repo, &workspace)).await?;
        }
        // The task may exist to fix the setup, but only a person can allow a host.
        let may_fix =
            has_work || was_set_up || (is_target_red && workspace.network_log().refused.is_empty());
        if !may_fix && let Some(problem) = problem {
            return Err(TaskError::Permanent(problem));
        }
        blocking(&self.context.jobs, move || workspace.record_setup()).await?;
        if problem.is_none() {
            // Without the marker, the setup merely runs again.
            fs::write(marker, base.as_bytes()).ok();
        }
        let opening = if is_target_red {
            "Fix the project's setup if the cause lies in this folder. Otherwise do the task \
             without it, and nexus checks the result once the setup works. No check can pass yet"
        } else {
            "The work so far may have broken this folder's setup"
        };
        Ok(problem.map(|problem| format!("{opening}, because {problem}")))
    }

    /// Gives a setup that has left the sandbox a Compose project of its own. The workspace has the
    /// clone's name, and so that of the owner's project. The agent could not use the containers.
    async fn begin_compose(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        setup: &str,
        executor: &mut Executor,
    ) -> Result<Option<ComposeProject>, TaskError> {
        let is_on_host = matches!(executor, Executor::Host { .. });
        if !is_on_host || self.isolation(attempt, repo)? != Isolation::Sandbox {
            return Ok(None);
        }
        let workspace = self.workspace(attempt, repo).await?;
        let setup = setup.to_owned();
        if !blocking(&self.context.jobs, move || workspace.may_use_compose(&setup)).await? {
            return Ok(None);
        }
        let begun = ComposeProject::begin(&attempt.folder, executor).await;
        begun.map_err(|error| TaskError::Transient(error.to_string()))
    }

    /// Runs `setup`, and describes its failure.
    async fn run_setup(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        workspace: &Workspace,
    ) -> Result<Option<String>, TaskError> {
        // That task exists because the setup may be wrong.
        if is_configuring(&attempt.assignment.task) {
            return Ok(None);
        }
        let target = target_of(&self.context.cluster, repo, attempt.branch())?;
        let admission = self.repos.gate.admit(repo, &target)?;
        let commands = self.repos.checks.commands_at(repo, &target).await?;
        let Commands { setup: Some(setup), timeout, .. } = commands else { return Ok(None) };
        let executor = self.setup_executor(attempt, repo).await?;
        let own = workspace.clone();
        let mut executor =
            blocking(&self.context.jobs, move || own.mount(executor)).await?.for_setup();
        let compose = self.begin_compose(attempt, repo, &setup, &mut executor).await?;
        let folder = &attempt.folder;
        let fence = Fence::new(&self.context.clock);
        let own = workspace.clone();
        let list_work = move || own.is_set_up().then(|| own.work_before_setup()).transpose();
        let work = blocking(&self.context.jobs, list_work).await?;
        workspace.clear_network_log();
        admission.require(&[attempt.assignment.task.id], &executor)?;
        let run =
            run_command(&setup, folder, &executor, timeout, LONG_TEXT_CHARS_MAX, Some(&fence));
        let ran = self.fenced(attempt, &fence, Box::pin(run)).await?.map_err(|error| {
            TaskError::Transient(format!("cannot start the setup command: {error}"))
        })?;
        if let Some(compose) = compose {
            compose.end(ran.exit_code.is_some()).await;
        }
        if let Some(work) = work {
            let own = workspace.clone();
            blocking(&self.context.jobs, move || own.record_repeated_setup(&work)).await?;
        }
        let Some(outcome) = failure(&ran) else { return Ok(None) };
        let log = workspace.network_log();
        self.repos.environments.check_network(repo, &log, &ran.output)?;
        let hosts = refused_hosts_note(&log).unwrap_or_default();
        Ok(Some(format!("the setup command `{setup:.300}` {outcome}:\n{hosts}{}", ran.output)))
    }
}

fn failure(ran: &CommandOutput) -> Option<String> {
    Some(match ran.exit_code {
        _ if ran.timed_out => format!("timed out after {} s", ran.duration.as_secs()),
        Some(0) => return None,
        Some(code) => format!("failed with exit code {code}"),
        None => "was killed".to_owned(),
    })
}
