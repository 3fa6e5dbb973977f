//! The steps of a task in a repository: workspace, setup, agent, commit, check, submit.
//!
//! `base` chooses the commit on which the work builds, `updates` moves the work to it before each
//! turn, `environment` prepares the place in which the work runs, `result` submits it with
//! `warnings`, and `submodules` stops a task that cannot succeed. `planning` has the turns of a
//! task with a plan, `pull_request` those on an open pull request, and `configuring` those that
//! work out the repository's commands.

mod base;
mod configuring;
mod environment;
mod planning;
mod pull_request;
mod result;
mod submodules;
mod updates;
mod warnings;

use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use nexus_agents::repos::{Isolation, Visits, Workspace, is_worktree, state_folder};
use nexus_agents::runs::Fence;
use nexus_contract::agents::Run;
use nexus_domain::command::repos::Report;
use nexus_domain::tasks::{self, CodeChange, Phase, Shortfall};
use nexus_domain::{CommitId, RepoId};
use nexus_node_core::Context;
use nexus_node_repos::{Commands, RepoError, Repos, blocking, is_configuring};
use updates::Update;

use super::agent_runs::AgentRuns;
use super::assignments::Assignments;
use super::attempt::{Attempt, TaskError};
use super::checkpoints::Checkpoints;
use super::ending::{COMMIT_MESSAGE, Claim, Ending};
use super::flow::Turn;
use super::folders::Folders;
use super::follow_ups::FollowUps;
use super::prompt;
use super::steps::Steps;
use crate::components::Components;

/// Runs the tasks of replicated repositories.
#[derive(Debug)]
pub(crate) struct RepositoryTasks {
    context: Context,
    repos: Arc<Repos>,
    assignments: Arc<Assignments>,
    folders: Arc<Folders>,
    follow_ups: Arc<FollowUps>,
    checkpoints: Arc<Checkpoints>,
    agents: Arc<AgentRuns>,
    steps: Steps,
}

/// A workspace that has the task's files.
pub(super) struct Prepared {
    workspace: Workspace,
    /// True if the workspace continues an earlier attempt.
    is_resumed: bool,
    /// True if the agent can resume that attempt's session.
    has_session: bool,
    /// The end of that session, for an agent that cannot resume it.
    summary: Option<String>,
    /// True if the work is on the newest base, without conflicts.
    is_up_to_date: bool,
    /// Sentences on what the workspace lacks.
    notes: Vec<String>,
}

/// The commit that was made from an agent's work.
#[derive(Clone)]
struct Commit {
    base: CommitId,
    id: CommitId,
    notes: Vec<String>,
}

impl RepositoryTasks {
    pub(crate) fn new(
        components: &Components,
        assignments: &Arc<Assignments>,
        folders: &Arc<Folders>,
        follow_ups: &Arc<FollowUps>,
        checkpoints: &Arc<Checkpoints>,
        agents: &Arc<AgentRuns>,
    ) -> Self {
        Self {
            context: components.context.clone(),
            repos: Arc::clone(&components.repos),
            assignments: Arc::clone(assignments),
            folders: Arc::clone(folders),
            follow_ups: Arc::clone(follow_ups),
            checkpoints: Arc::clone(checkpoints),
            agents: Arc::clone(agents),
            steps: Steps::new(&components.context.cluster, assignments),
        }
    }

    /// Submits work that a person has done instead of a turn. Returns false if there is none.
    pub(super) async fn submit_follow_up(&self, attempt: &Attempt) -> Result<bool, TaskError> {
        let steps = &self.steps;
        let repo = attempt.repo()?;
        let visits = Visits::of(&attempt.folder);
        let has_prompt = visits.prompt().is_some();
        // If a restart has cut off the run of a follow-up, the agent resumes it.
        let is_by_hand = !has_prompt && visits.had_shell() && !prompt_marker(attempt).exists();
        let is_follow_up = self.code(attempt)?.is_follow_up && (has_prompt || is_by_hand);
        if is_follow_up {
            if is_by_hand && visits.has_shell() {
                self.follow_ups.wait_for_shells(steps, attempt).await?;
            }
            let ending = steps.run(attempt, || self.follow_up(attempt, repo)).await?;
            let ending = ending.unwrap_or_else(|| self.agents.ending_by_hand(&attempt.folder));
            Box::pin(self.finish(attempt, repo, &ending)).await?;
        }
        Ok(is_follow_up)
    }

    /// Creates the task's workspace, or resumes it.
    pub(super) async fn prepare(&self, attempt: &Attempt) -> Result<Prepared, TaskError> {
        let steps = &self.steps;
        let repo = attempt.repo()?;
        steps.run(attempt, || self.require_environment(attempt, repo)).await?;
        steps.run(attempt, || self.prepare_workspace(attempt, repo)).await
    }

    /// Returns a run that has finished the work in that workspace, but was not submitted.
    pub(super) fn finished_run(&self, attempt: &Attempt) -> Option<Run> {
        // A clean restart interrupts the task, so the run may belong to an earlier attempt.
        let earlier = self.assignments.interruptions(&attempt.assignment);
        let run = self.agents.finished(attempt, &attempt.folder, earlier);
        run.filter(|run| run_marker(attempt, run).exists())
    }

    /// Sets the workspace up for a turn of the agent.
    pub(super) async fn plan_turn<'a>(
        &self,
        attempt: &'a Attempt,
        prepared: &mut Prepared,
    ) -> Result<Turn<'a>, TaskError> {
        let steps = &self.steps;
        let repo = attempt.repo()?;
        let session = if prepared.has_session { attempt.session() } else { None };
        if attempt.assignment.workflow.phase().is_some() {
            let current = &*prepared;
            let paragraphs = steps.run(attempt, || self.prepare_parent(attempt, current)).await?;
            prepared.workspace = steps.run(attempt, || self.mount(attempt, repo)).await?;
            return Ok(Turn { folder: attempt.folder.clone(), session, paragraphs });
        }
        let is_stale = AtomicBool::new(prepared.is_resumed);
        let has_failed = AtomicBool::new(false);
        let make_ready = || self.make_ready(attempt, repo, &is_stale, &has_failed);
        let update = steps.run(attempt, make_ready).await?;
        prepared.is_up_to_date = update.is_clean;
        let mut paragraphs;
        let mut commands = Commands::default();
        if is_configuring(&attempt.assignment.task) {
            paragraphs = instructions(None);
            paragraphs.extend(configuring::INSTRUCTIONS.map(str::to_owned));
        } else {
            commands = steps.run(attempt, || self.commands(attempt, repo)).await?;
            paragraphs = instructions(commands.check.as_deref());
        }
        paragraphs
            .extend(attempt.assignment.task.scheduled_by.map(|_| prompt::SCHEDULED.to_owned()));
        let is_sandboxed = self.isolation(attempt, repo)? == Isolation::Sandbox
            && self.agents.kind(attempt).is_some_and(nexus_vendors::takes_sandbox);
        paragraphs.extend(is_sandboxed.then(|| prompt::SANDBOX.to_owned()));
        let trial = self.repos.checks.last_baseline(repo).await.ok().flatten();
        if is_sandboxed && trial.is_some_and(|trial| trial.failed_in_sandbox.is_some()) {
            paragraphs.push(prompt::CHECK_OUTSIDE.to_owned());
        }
        if is_sandboxed || matches!(self.isolation(attempt, repo)?, Isolation::Container { .. }) {
            paragraphs.extend(prompt::services(&commands.additions.services));
        }
        paragraphs.extend(steps.run(attempt, || self.write_attachments(attempt, repo)).await?);
        paragraphs.extend(continuation(attempt, prepared));
        paragraphs.extend(update.paragraphs);
        paragraphs.extend(
            steps.run(attempt, || Box::pin(self.brief_on_pull_request(attempt, repo))).await?,
        );
        paragraphs.extend(prepared.notes.iter().cloned());
        let attach = || Box::pin(self.attach_long_paragraphs(attempt, repo, &paragraphs));
        let pointer = steps.run(attempt, attach).await?;
        paragraphs.extend(pointer);

        prepared.workspace = steps.run(attempt, || self.mount(attempt, repo)).await?;
        Ok(Turn { folder: attempt.folder.clone(), session, paragraphs })
    }

    /// Submits the earlier work again if it needs no turn after all. Returns false if it needs one.
    pub(super) async fn resubmit(
        &self,
        attempt: &Attempt,
        prepared: &Prepared,
    ) -> Result<bool, TaskError> {
        let is_recheck = self.code(attempt)?.is_recheck;
        if !(is_recheck && prepared.is_resumed && prepared.is_up_to_date) {
            return Ok(false);
        }
        let id = attempt.assignment.task.id;
        let submitted = self.context.cluster.read_local(|view| {
            let evidence = tasks::last_submission(view, id)?.and_then(|step| step.evidence);
            evidence.map(|it| tasks::whole_text(view, &it.output)).transpose()
        })?;
        // A turn whose check has failed is no submission.
        let last = self.agents.latest_in(&attempt.folder).map(|run| Ending::of(&run).words);
        let words = last.filter(|words| !words.is_empty());
        let words = words.or(submitted).unwrap_or_default();
        let claim = match attempt.assignment.workflow.shortfall() {
            None => Some(Claim::Done),
            Some(Shortfall::Partial) => Some(Claim::Partial),
            Some(Shortfall::Unclear) => None,
        };
        let ending = Ending { claim, words, ..Ending::default() };
        Box::pin(self.submit_files(attempt, attempt.repo()?, &ending)).await.map(|()| true)
    }

    /// Waits for the end of the turn.
    pub(super) async fn follow(
        &self,
        attempt: &Attempt,
        prepared: &Prepared,
        run: &Run,
    ) -> Result<Run, TaskError> {
        self.follow_run(attempt, attempt.repo()?, &prepared.workspace, run).await
    }

    /// Commits the agent's work, and reports it. `run` is the last one of the turn.
    pub(super) async fn submit_run(
        &self,
        attempt: &Attempt,
        prepared: Prepared,
        run: Run,
        ending: Ending,
    ) -> Result<(), TaskError> {
        match attempt.assignment.workflow.phase() {
            Some(Phase::Combining) => return self.submit_combined(attempt, &ending).await,
            Some(_) => return self.submit_plan(attempt, &prepared.workspace, run).await,
            None => {}
        }
        let repo = attempt.repo()?;
        let later = self.steps.run(attempt, || self.follow_up(attempt, repo)).await?;
        Box::pin(self.finish(attempt, repo, &later.unwrap_or(ending))).await
    }

    /// Waits for the work that people have started in the workspace. Returns the ending of its last
    /// run, if it had one.
    async fn follow_up(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
    ) -> Result<Option<Ending>, TaskError> {
        let folder = &attempt.folder;
        let unmarked =
            || self.agents.latest_in(folder).filter(|it| !run_marker(attempt, it).exists());
        let mut last = None;
        while Visits::of(folder).forget_prompt()
            && let Some(run) = unmarked()
        {
            // Without the marker, a restart may submit the files of an unfinished turn.
            File::create(prompt_marker(attempt)).ok();
            let workspace = self.workspace(attempt, repo).await?;
            last = Some(self.follow_run(attempt, repo, &workspace, &run).await?);
        }
        let idle = self.follow_ups.wait_until_idle(folder);
        let had_prompt = self.steps.while_assigned(attempt, idle).await?;
        Ok(had_prompt.then(unmarked).flatten().or(last).map(|run| Ending::of(&run).directed()))
    }

    /// Resumes the task's workspace, or creates it.
    async fn prepare_workspace(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
    ) -> Result<Prepared, TaskError> {
        let assignment = &attempt.assignment;
        if is_worktree(&attempt.folder) {
            return Err(TaskError::Permanent(format!(
                "{} is a worktree of `task offer`: commit what you need, remove it with `git \
                 worktree remove`, and retry the task",
                attempt.folder.display()
            )));
        }
        let workspace = self.workspace(attempt, repo).await?;
        let resumed = Box::pin(self.checkpoints.resume(assignment, &workspace)).await?;
        let mut prepared = Prepared {
            is_resumed: resumed.is_some(),
            workspace: workspace.clone(),
            has_session: false,
            summary: None,
            is_up_to_date: false,
            notes: Vec::new(),
        };
        let gaps = if let Some(resumed) = resumed {
            prepared.has_session = resumed.has_session;
            prepared.summary = resumed.summary;
            resumed.notes
        } else {
            let commit = Box::pin(self.choose_base(attempt, repo, &mut prepared.notes)).await?;
            self.repos.gate.require_target(repo, attempt.branch())?;
            let base = self.repos.replicas.publish(repo, &commit, None).await?;
            // The log must know the base before a workspace depends on it.
            let notes = prepared.notes.clone();
            let report = Report::Prepared { repo: repo.to_owned(), base, notes };
            self.report(attempt, None, report).await?;
            self.repos.replicas.refresh_tags(repo).await;
            let branch = format!("task/{}", assignment.task.id);
            blocking(&self.context.jobs, move || workspace.create(&branch, &commit)).await?
        };
        if let Some(base) = self.code(attempt)?.base
            && !gaps.is_empty()
        {
            let report = Report::Prepared { repo: repo.to_owned(), base, notes: gaps.clone() };
            self.report(attempt, None, report).await?;
        }
        prepared.notes.extend(gaps);
        Ok(prepared)
    }

    /// Follows a run to its end, with checkpoints.
    async fn follow_run(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        workspace: &Workspace,
        run: &Run,
    ) -> Result<Run, TaskError> {
        // Without the marker, a restart merely gives the agent one more turn.
        File::create_new(run_marker(attempt, run)).ok();
        let result = tokio::select! {
            result = Box::pin(self.agents.follow(attempt, &run.id)) => result,
            never = Box::pin(self.checkpoints.guard(&attempt.assignment, workspace, &run.id)) => {
                match never {}
            }
        };
        // A retry would delay the report, and the files stay in the workspace in any case.
        let is_paused = matches!(result, Err(TaskError::Abandoned))
            && self.assignments.is_current(&attempt.assignment);
        if (is_paused || matches!(result, Err(TaskError::Run(_) | TaskError::NeedsConsent(_))))
            && let Err(error) = Box::pin(self.save(attempt, repo)).await
        {
            tracing::warn!(?error, run = %run.id, "cannot checkpoint an unfinished run");
        }
        result
    }

    async fn commands(&self, attempt: &Attempt, repo: &RepoId) -> Result<Commands, TaskError> {
        Ok(self.repos.checks.commands(repo, attempt.branch()).await?)
    }

    /// Updates the base, completes the submodules and runs `setup`. This is one step, because the
    /// target branch can move while the task waits for the last two.
    async fn make_ready(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        is_stale: &AtomicBool,
        has_failed: &AtomicBool,
    ) -> Result<Update, TaskError> {
        let mut update = match is_stale.swap(true, Ordering::Relaxed) {
            true => Box::pin(self.update_base(attempt, repo)).await?,
            false => Box::pin(self.describe_new_workspace(attempt, repo)).await?,
        };
        Box::pin(self.require_submodules(attempt, repo, has_failed)).await?;
        update.paragraphs.extend(Box::pin(self.set_up(attempt, repo)).await?);
        Ok(update)
    }

    async fn save(&self, attempt: &Attempt, repo: &RepoId) -> Result<(), TaskError> {
        let workspace = self.workspace(attempt, repo).await?;
        Ok(self.checkpoints.save(&attempt.assignment, &workspace).await?)
    }

    /// Waits for work whose commands are behind `fence`, and drops it when the assignment ends.
    async fn fenced<T>(
        &self,
        attempt: &Attempt,
        fence: &Fence,
        work: impl Future<Output = T>,
    ) -> Result<T, TaskError> {
        let over = Box::pin(self.checkpoints.fence_commands(&attempt.assignment, fence));
        tokio::select! {
            result = self.steps.while_assigned(attempt, work) => result,
            () = over => Err(TaskError::Abandoned),
        }
    }

    /// Opens the workspace. Each step does so, because the owner's clone may move meanwhile.
    async fn workspace(&self, attempt: &Attempt, repo: &RepoId) -> Result<Workspace, TaskError> {
        let replicas = &self.repos.replicas;
        // Another worker can do the task while this machine's clone is missing.
        let unavailable = |error: RepoError| TaskError::Transient(error.to_string());
        let owner = replicas.owner_clone(repo).await.map_err(unavailable)?;
        let workspace = Workspace::new(attempt.folder.clone(), replicas.open(repo).await?, owner);
        Ok(workspace.with_isolation(self.isolation(attempt, repo)?))
    }

    /// Returns the task's commits as the log has them now.
    fn code(&self, attempt: &Attempt) -> Result<CodeChange, TaskError> {
        let current = self.assignments.reload(&attempt.assignment);
        current.and_then(|current| current.workflow.code).ok_or(TaskError::Abandoned)
    }

    async fn report(
        &self,
        attempt: &Attempt,
        used: Option<tasks::Used>,
        report: Report,
    ) -> Result<(), TaskError> {
        Ok(self.assignments.report_code(&attempt.assignment, used, report).await?)
    }
}

/// Returns the file which shows that a run has worked in this workspace, and not in an earlier one
/// that a checkpoint from another machine has replaced.
fn run_marker(attempt: &Attempt, run: &Run) -> PathBuf {
    // In the workspace itself, an agent could make the path lead anywhere.
    state_folder(&attempt.folder).join(&run.id)
}

/// Returns the file which shows that an attempt has begun to follow the run of a person's prompt.
fn prompt_marker(attempt: &Attempt) -> PathBuf {
    state_folder(&attempt.folder).join(format!("prompted-{}", attempt.assignment.workflow.epoch))
}

/// Returns the paragraphs that say what happens at the end of the agent's turn.
fn instructions(check: Option<&str>) -> Vec<String> {
    let folder = format!(
        "This folder is a git repository for this task only. {} The commit keeps the messages of \
         your own commits, or else has the task's title. To choose its message, put it into your \
         structured result, or else into a line that starts with \"{COMMIT_MESSAGE}\". That \
         message stays until you give another.",
        prompt::INSTRUCTIONS,
    );
    let check = check.map(|check| {
        format!("nexus then runs this check, and returns the task to you if it fails: {check}")
    });
    std::iter::once(folder).chain(check).chain([prompt::OUTCOMES.to_owned()]).collect()
}

/// Returns the paragraphs for an agent that continues earlier work.
fn continuation(attempt: &Attempt, prepared: &Prepared) -> Vec<String> {
    let code = if prepared.is_resumed { attempt.assignment.workflow.code.as_ref() } else { None };
    let interruption = code.and_then(|code| code.interruption.as_ref()).map(|why| {
        format!(
            "The work on this task was interrupted: {why}\nThis folder has the files of the last \
             checkpoint, which lacks ignored files and changes inside submodules. Commands that \
             ran after that checkpoint may have to be repeated, and their effects outside this \
             folder may already exist. Check, then continue."
        )
    });
    let has_waited = attempt.assignment.workflow.waits.is_some();
    let restart = || (prepared.has_session && !has_waited).then(|| prompt::RESUME.to_owned());
    let summary = prepared.summary.as_ref().map(|summary| {
        format!("Another agent has begun this task, and its files are in this folder.\n{summary}")
    });
    interruption.or_else(restart).into_iter().chain(summary).collect()
}
