//! The flow of a task in a replicated repository: workspace, setup, agent, commit, check, submit.
//!
//! Each step can be repeated, so a restarted node runs the flow from its start. `base` chooses the
//! commit from which a new workspace starts, `container` the place in which the work runs, and
//! `submodules` stops a task that cannot succeed.

mod base;
mod container;
mod submodules;

use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use nexus_agents::repos::{CommandOutput, Committed, Workspace, run_command};
use nexus_agents::runs::Fence;
use nexus_agents::worktrees::FinalTip;
use nexus_contract::agents::Run;
use nexus_domain::command::repos::{Check, Report, Submission};
use nexus_domain::limits::team;
use nexus_domain::tasks::Code;
use nexus_node_core::Context;
use nexus_node_repos::{RepoError, Repos, blocking};

use super::agent_runs::AgentRuns;
use super::assignments::Assignments;
use super::attempt::{Attempt, TaskError, evidence};
use super::checkpoints::Checkpoints;
use super::folders::{Folders, is_worktree, state_folder};
use super::prompt;
use super::steps::Steps;
use crate::components::Components;

/// Maximum characters of a failed setup's output, which has to fit into a note.
const SETUP_OUTPUT_CHARS_MAX: usize = 1_200;

/// Runs the tasks of replicated repositories.
#[derive(Debug)]
pub(crate) struct RepositoryTasks {
    context: Context,
    repos: Arc<Repos>,
    assignments: Arc<Assignments>,
    folders: Arc<Folders>,
    checkpoints: Arc<Checkpoints>,
    agents: Arc<AgentRuns>,
    steps: Steps,
}

/// A workspace that has the task's files.
#[derive(Default)]
struct Prepared {
    /// True if the workspace continues an earlier attempt.
    is_resumed: bool,
    /// True if the agent can resume that attempt's session.
    has_session: bool,
    /// The end of that session, for an agent that cannot resume it.
    summary: Option<String>,
    /// Sentences on what the workspace lacks.
    notes: Vec<String>,
}

/// The commit that was made from an agent's work.
struct Commit {
    base: String,
    id: String,
    notes: Vec<String>,
}

impl RepositoryTasks {
    pub(crate) fn new(
        components: &Components,
        assignments: &Arc<Assignments>,
        folders: &Arc<Folders>,
        checkpoints: &Arc<Checkpoints>,
        agents: &Arc<AgentRuns>,
    ) -> Self {
        Self {
            context: components.context.clone(),
            repos: Arc::clone(&components.repos),
            assignments: Arc::clone(assignments),
            folders: Arc::clone(folders),
            checkpoints: Arc::clone(checkpoints),
            agents: Arc::clone(agents),
            steps: Steps::new(&components.context.cluster, assignments),
        }
    }

    /// Runs an attempt up to the submission of its result.
    pub(crate) async fn run(&self, attempt: &Attempt, repo: &str) -> Result<(), TaskError> {
        let steps = &self.steps;
        steps.run(attempt, || self.require_container(attempt, repo)).await?;
        let prepared = steps.run(attempt, || self.prepare(attempt, repo)).await?;
        let run = match self.finished_run(attempt) {
            Some(run) => run,
            None => Box::pin(self.run_agent(attempt, repo, &prepared)).await?,
        };
        match steps.run(attempt, || self.save(attempt, repo)).await {
            // Other machines reject some files, such as an invalid `.gitmodules`. The commit
            // returns those to the agent, and any other cause fails the next checkpoint too.
            Err(TaskError::Permanent(why)) => {
                tracing::warn!(run = %run.id, "cannot checkpoint a finished run: {why}");
            }
            saved => saved?,
        }
        let tokens = self.agents.tokens_used(attempt, &run).await;
        let commit = match steps.run(attempt, || self.commit(attempt, repo, &run)).await? {
            Committed::Done { base, commit, notes } => Commit { base, id: commit, notes },
            Committed::Refused(why) => {
                let report = Report::NotCommitted { why };
                return steps.run(attempt, || self.report(attempt, tokens, report.clone())).await;
            }
        };
        steps.run(attempt, || self.save(attempt, repo)).await?;
        steps.run(attempt, || self.require_whole_result(attempt, repo, &commit)).await?;
        let check = steps.run(attempt, || self.check(attempt, repo, &commit.id)).await?;
        steps.run(attempt, || self.submit(attempt, repo, &run, &commit, check.as_ref())).await
    }

    /// Returns a run that has finished the work in this workspace, but was not submitted.
    fn finished_run(&self, attempt: &Attempt) -> Option<Run> {
        // A clean restart interrupts the task, so the run may belong to an earlier attempt.
        let earlier = self.assignments.interruptions(&attempt.assignment);
        let run = self.agents.finished(attempt, &attempt.folder, earlier);
        run.filter(|run| run_marker(attempt, run).exists())
    }

    /// Resumes the task's workspace, or creates it.
    async fn prepare(&self, attempt: &Attempt, repo: &str) -> Result<Prepared, TaskError> {
        let assignment = &attempt.assignment;
        if is_worktree(&attempt.folder) {
            // The task began under an offer. That work stays on its branch in the owner's clone.
            let tree = self.folders.worktree(&assignment.task, &attempt.folder);
            blocking(&self.context.jobs, move || tree.remove(&FinalTip::Latest)).await?;
        }
        let workspace = self.workspace(attempt, repo).await?;
        let resumed = Box::pin(self.checkpoints.resume(assignment, &workspace)).await?;
        let mut prepared = Prepared { is_resumed: resumed.is_some(), ..Prepared::default() };
        let gaps = if let Some(resumed) = resumed {
            (prepared.has_session, prepared.summary) = (resumed.has_session, resumed.summary);
            resumed.notes
        } else {
            let commit = Box::pin(self.choose_base(assignment, repo, &mut prepared.notes)).await?;
            let base = self.repos.replicas.publish(repo, &commit, None).await?;
            // The log must know the base before a workspace depends on it.
            let notes = prepared.notes.clone();
            let report = Report::Prepared { repo: repo.to_owned(), base, notes };
            self.report(attempt, None, report).await?;
            let branch = format!("task/{}", assignment.task.id);
            blocking(&self.context.jobs, move || workspace.create(&branch, &commit)).await?
        };
        if let Some(base) = self.code(attempt)?.base.filter(|_| !gaps.is_empty()) {
            let report = Report::Prepared { repo: repo.to_owned(), base, notes: gaps.clone() };
            self.report(attempt, None, report).await?;
        }
        prepared.notes.extend(gaps);
        Ok(prepared)
    }

    /// Sets the workspace up, and runs the agent in it with checkpoints.
    async fn run_agent(
        &self,
        attempt: &Attempt,
        repo: &str,
        prepared: &Prepared,
    ) -> Result<Run, TaskError> {
        let steps = &self.steps;
        let session = attempt.session().filter(|_| prepared.has_session);
        let check = steps.run(attempt, || self.check_command(repo)).await?;
        let mut paragraphs = instructions(check.as_deref());
        paragraphs.extend(continuation(attempt, prepared));
        let has_failed = AtomicBool::new(false);
        steps.run(attempt, || self.require_submodules(attempt, repo, &has_failed)).await?;
        paragraphs.extend(steps.run(attempt, || self.set_up(attempt, repo)).await?);
        paragraphs.extend(steps.run(attempt, || self.merge_head(attempt, repo)).await?);
        paragraphs.extend(prepared.notes.iter().cloned());

        steps.run(attempt, || self.mount(attempt, repo)).await?;
        let workspace = steps.run(attempt, || self.workspace(attempt, repo)).await?;
        let run = self.agents.start(attempt, &attempt.folder, session, &paragraphs).await?;
        // Without the marker, a restart merely gives the agent one more turn.
        File::create_new(run_marker(attempt, &run)).ok();
        let result = tokio::select! {
            result = Box::pin(self.agents.follow(attempt, &run.id)) => result,
            never = Box::pin(self.checkpoints.guard(&attempt.assignment, &workspace, &run.id)) => {
                match never {}
            }
        };
        // A retry would delay the report, and the files stay in the workspace in any case.
        if matches!(result, Err(TaskError::Run(_)))
            && let Err(error) = Box::pin(self.save(attempt, repo)).await
        {
            tracing::warn!(?error, run = %run.id, "cannot checkpoint a failed run");
        }
        result
    }

    async fn check_command(&self, repo: &str) -> Result<Option<String>, TaskError> {
        Ok(self.repos.checks.commands(repo).await?.check)
    }

    /// Runs `setup` once in each workspace. If it fails on an agent's unfinished work, returns a
    /// paragraph that asks the agent to fix that.
    async fn set_up(&self, attempt: &Attempt, repo: &str) -> Result<Option<String>, TaskError> {
        let workspace = self.workspace(attempt, repo).await?;
        if workspace.is_set_up() {
            return Ok(None);
        }
        let commands = self.repos.checks.commands(repo).await?;
        let mut problem = None;
        if let Some(setup) = &commands.setup {
            let (folder, fence) = (&attempt.folder, Fence::new(&self.context.clock));
            let container = Box::pin(self.mount(attempt, repo)).await?;
            let (place, timeout) = (container.as_deref(), commands.timeout);
            let run =
                run_command(setup, folder, place, timeout, SETUP_OUTPUT_CHARS_MAX, Some(&fence));
            let output = self.fenced(attempt, &fence, Box::pin(run)).await?;
            let output = output.map_err(|error| {
                TaskError::Transient(format!("cannot start the setup command: {error}"))
            })?;
            problem = setup_problem(setup, &output);
        }
        let code = self.code(attempt)?;
        let has_work = code.result.is_some()
            || code.checkpoint.is_some_and(|checkpoint| !checkpoint.changed.is_empty());
        if let Some(problem) = problem.take_if(|_| !has_work) {
            return Err(TaskError::Permanent(problem));
        }
        blocking(&self.context.jobs, move || workspace.record_setup()).await?;
        Ok(problem.map(|problem| {
            format!("The work so far may have broken this folder's setup, because {problem}")
        }))
    }

    /// Merges the head in if the task needs that, and returns a paragraph for the agent.
    async fn merge_head(&self, attempt: &Attempt, repo: &str) -> Result<Option<String>, TaskError> {
        if !self.code(attempt)?.must_merge_head {
            return Ok(None);
        }
        let (workspace, head) = (self.workspace(attempt, repo).await?, self.head(repo).await?);
        let conflicts = blocking(&self.context.jobs, move || workspace.start_merge(&head)).await?;
        let merged = "nexus has merged the latest commits of the target branch into this folder.";
        Ok(Some(if conflicts.is_empty() {
            merged.to_owned()
        } else {
            format!(
                "{merged} Resolve the conflicts, keeping the intent of both sides, and do not \
                 abort the merge. These files conflict:\n- {}",
                conflicts.join("\n- ")
            )
        }))
    }

    async fn save(&self, attempt: &Attempt, repo: &str) -> Result<(), TaskError> {
        let workspace = self.workspace(attempt, repo).await?;
        Ok(self.checkpoints.save(&attempt.assignment, &workspace).await?)
    }

    async fn commit(
        &self,
        attempt: &Attempt,
        repo: &str,
        run: &Run,
    ) -> Result<Committed, TaskError> {
        let base = self.code(attempt)?.base.ok_or(TaskError::Abandoned)?.commit;
        let (workspace, head) = (self.workspace(attempt, repo).await?, self.head(repo).await?);
        let workspace = workspace.with_container(self.container(attempt, repo).await?);
        let message = prompt::commit_message(&run.output).unwrap_or(attempt.title()).to_owned();
        Ok(blocking(&self.context.jobs, move || workspace.commit(&base, &head, &message)).await?)
    }

    async fn check(
        &self,
        attempt: &Attempt,
        repo: &str,
        commit: &str,
    ) -> Result<Option<Check>, TaskError> {
        let fence = Fence::new(&self.context.clock);
        let check = Box::pin(self.repos.checks.run(repo, commit, &fence));
        Ok(self.fenced(attempt, &fence, check).await??)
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

    /// Copies the result to a second machine, and reports it.
    async fn submit(
        &self,
        attempt: &Attempt,
        repo: &str,
        run: &Run,
        commit: &Commit,
        check: Option<&Check>,
    ) -> Result<(), TaskError> {
        let replica = self.repos.replicas.open(repo).await?;
        let (base, id) = (commit.base.clone(), commit.id.clone());
        let compare = move || replica.changes(&base, &id, team::DIFF_BYTES_MAX);
        let changes = blocking(&self.context.jobs, compare).await?;
        let mut sentences = vec![if changes.files.is_empty() {
            "No files were changed.".to_owned()
        } else {
            format!("The changes are on the branch task/{}.", attempt.assignment.task.id)
        }];
        sentences.extend(commit.notes.iter().cloned());
        let submission = Submission {
            base: commit.base.clone(),
            result: self.repos.replicas.publish(repo, &commit.id, None).await?,
            check: check.cloned(),
            remarks: None,
            text: sentences.join(" "),
            evidence: evidence(run, &changes.files, changes.diff),
        };
        let tokens = self.agents.tokens_used(attempt, run).await;
        self.report(attempt, tokens, Report::Submitted(Box::new(submission))).await
    }

    /// Opens the workspace. Each step does so, because the owner's clone may move meanwhile.
    async fn workspace(&self, attempt: &Attempt, repo: &str) -> Result<Workspace, TaskError> {
        let replicas = &self.repos.replicas;
        // Another worker can do the task while this machine's clone is missing.
        let unavailable = |error: RepoError| TaskError::Transient(error.to_string());
        let owner = replicas.owner_clone(repo).await.map_err(unavailable)?;
        let workspace = Workspace::new(attempt.folder.clone(), replicas.open(repo).await?, owner);
        Ok(workspace.with_isolation(self.isolation(attempt, repo)?))
    }

    /// Returns the task's commits as the log has them now.
    fn code(&self, attempt: &Attempt) -> Result<Code, TaskError> {
        let current = self.assignments.reload(&attempt.assignment);
        current.and_then(|current| current.work.code).ok_or(TaskError::Abandoned)
    }

    async fn report(
        &self,
        attempt: &Attempt,
        tokens: Option<u64>,
        report: Report,
    ) -> Result<(), TaskError> {
        Ok(self.assignments.report_code(&attempt.assignment, tokens, report).await?)
    }
}

/// Returns the file which shows that a run has worked in this workspace, and not in an earlier one
/// that a checkpoint from another machine has replaced.
fn run_marker(attempt: &Attempt, run: &Run) -> PathBuf {
    // In the workspace itself, an agent could make the path lead anywhere.
    state_folder(&attempt.folder).join(&run.id)
}

/// Returns the paragraphs that say what happens at the end of the agent's turn.
fn instructions(check: Option<&str>) -> Vec<String> {
    let folder = format!(
        "This folder is a git repository for this task only. {} The commit's message is the task's \
         title. If the repository has rules for commit messages, add a line to your answer that \
         starts with \"{}\" and gives a better one.",
        prompt::INSTRUCTIONS,
        prompt::COMMIT_MESSAGE,
    );
    let check = check.map(|check| {
        format!("nexus then runs this check, and returns the task to you if it fails: {check}")
    });
    std::iter::once(folder).chain(check).collect()
}

/// Returns the paragraphs for an agent that continues earlier work.
fn continuation(attempt: &Attempt, prepared: &Prepared) -> Vec<String> {
    let code = attempt.assignment.work.code.as_ref().filter(|_| prepared.is_resumed);
    let interruption = code.and_then(|code| code.interruption.as_ref()).map(|why| {
        format!(
            "The work on this task was interrupted: {why}\nThis folder has the files of the last \
             checkpoint, which lacks ignored files and changes inside submodules. Commands that \
             ran after that checkpoint may have to be repeated, and their effects outside this \
             folder may already exist. Check, then continue."
        )
    });
    let restart = || prepared.has_session.then(|| prompt::RESUME.to_owned());
    let summary = prepared.summary.as_ref().map(|summary| {
        format!("Another agent has begun this task, and its files are in this folder.\n{summary}")
    });
    interruption.or_else(restart).into_iter().chain(summary).collect()
}

/// Describes a failure of the setup command.
fn setup_problem(setup: &str, output: &CommandOutput) -> Option<String> {
    let outcome = match output.exit_code {
        _ if output.timed_out => format!("timed out after {} s", output.duration.as_secs()),
        Some(0) => return None,
        Some(code) => format!("failed with exit code {code}"),
        None => "was killed".to_owned(),
    };
    Some(format!("the setup command `{setup:.300}` {outcome}:\n{}", output.output))
}
