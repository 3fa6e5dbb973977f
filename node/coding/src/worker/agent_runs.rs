//! Runs an agent for a task: one run per assignment, in the task's worktree.
//!
//! The node submits the result, so the diff comes from git rather than from the agent, and the
//! agent needs no nexus tools.

use std::path::Path;
use std::sync::Arc;

use nexus_agents::worktrees::{Worktree, WorktreeChanges};
use nexus_contract::agents::{PermissionMode, Run, RunStatus};
use nexus_contract::coding::{AgentsView, RunUpdate, SendRequest, Stopped};
use nexus_contract::{ApiError, ErrorCode, Reason};
use nexus_domain::command::board::{Evidence, Observation, Offer};
use nexus_domain::limits::team;
use nexus_domain::tasks::{self, Started};
use nexus_node_core::Context;
use nexus_raft::ProposeError;
use tokio::time::{Instant, sleep};

use super::assignments::{Assignment, Assignments, POLL_INTERVAL, RETRY_DELAY};
use super::settings::WorkerSettings;
use super::worktrees::{Worktrees, run_git};
use crate::access::audit::AuditLog;
use crate::components::Components;
use crate::protocol::AgentRequest;
use crate::router::Router;

/// The addition to the prompt for an agent that has worked on the task before.
const RESUME_PROMPT: &str = "\n\nIf your last turn was cut off, the cause was a restart or a move \
                             to another machine. Continue where you left off, and do not repeat \
                             finished steps.";

/// Runs the agent of an assignment, and submits its result.
#[derive(Debug)]
pub(crate) struct TaskRunner {
    context: Context,
    audit: Arc<AuditLog>,
    router: Arc<Router>,
    assignments: Arc<Assignments>,
    settings: Arc<WorkerSettings>,
    worktrees: Arc<Worktrees>,
}

impl TaskRunner {
    pub(crate) fn new(
        components: &Components,
        router: &Arc<Router>,
        assignments: &Arc<Assignments>,
        settings: &Arc<WorkerSettings>,
        worktrees: &Arc<Worktrees>,
    ) -> Self {
        Self {
            context: components.context.clone(),
            audit: Arc::clone(&components.audit),
            router: Arc::clone(router),
            assignments: Arc::clone(assignments),
            settings: Arc::clone(settings),
            worktrees: Arc::clone(worktrees),
        }
    }

    /// Runs an agent on an assignment, and writes the outcome to the log.
    pub(crate) async fn run_agent(&self, assignment: &Assignment, started: &Started, root: &Path) {
        // After sleeping, this node may not know yet that the task was reassigned.
        let fresh = self.context.read(|view| assignment.is_current(view)).await;
        if !fresh.is_ok_and(|fresh| fresh.value && fresh.stale.is_none()) {
            return sleep(RETRY_DELAY).await;
        }
        let (mut end, tokens) = match self.attempt(assignment, started, root).await {
            Ok(Some(ended)) => ended,
            Ok(None) => return,
            Err(why) => (Observation::Failed { why, was_stopped: false }, None),
        };
        self.settings.check_daily_limit().await;
        while self.assignments.is_current(assignment) {
            match self.assignments.report(assignment, tokens, end.clone()).await {
                Ok(()) | Err(ProposeError::Rejected(nexus_domain::Rejection::Conflict { .. })) => {}
                Err(error @ (ProposeError::Rejected(_) | ProposeError::TooLarge { .. })) => {
                    let why = format!("cannot submit the result: {error}");
                    end = Observation::Failed { why, was_stopped: true };
                }
                Err(error) => tracing::debug!(%error, "the end of a task waits"),
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Returns the outcome and its token cost; `None` if the assignment ended first, or its folder
    /// has not arrived yet.
    async fn attempt(
        &self,
        assignment: &Assignment,
        started: &Started,
        root: &Path,
    ) -> Result<Option<(Observation, Option<u64>)>, String> {
        let settings = self.settings.own();
        let offer = settings
            .offer_for(&started.project)
            .ok_or("the machine is no longer a worker for this project")?;
        let Some((tree, missing)) = self.worktrees.prepare(assignment, offer, root).await? else {
            return Ok(None);
        };
        let own = tree.clone();
        let gaps = run_git(&self.context.jobs, move || own.missing_content()).await?;
        let mut prompt = self.build_prompt(assignment, offer, &tree, &missing)?;
        gaps.iter().for_each(|gap| prompt.text.push_str(&format!("\n\n{gap:.1000}")));
        let Some(run) = self
            .run_to_end(assignment, (&settings.by, &offer.agent), prompt)
            .await
            .map_err(|error| error.to_string())?
        else {
            return Ok(None);
        };
        let end = if run.status == RunStatus::Done {
            let (tree, message) = (
                self.worktrees.with_current_time(tree),
                assignment.task.title.clone().unwrap_or_default(),
            );
            let own = tree.clone();
            let left =
                run_git(&self.context.jobs, move || own.collect(&message, team::DIFF_BYTES_MAX))
                    .await?;
            submission(&run, left, &tree, self.assignments.has_moved(assignment))
        } else if run.status == RunStatus::Stopped {
            Observation::Failed { why: "the agent was stopped".into(), was_stopped: true }
        } else {
            Observation::Failed {
                why: format!("the agent failed: {}", run.error),
                was_stopped: false,
            }
        };
        Ok(Some((end, self.assignments.tokens_used(assignment, &agent_id(&run)).await)))
    }

    /// Builds the agent's prompt. `missing` names the earlier results that its folder lacks.
    fn build_prompt(
        &self,
        assignment: &Assignment,
        offer: &Offer,
        tree: &Worktree,
        missing: &[String],
    ) -> Result<SendRequest, String> {
        let brief = self
            .context
            .cluster
            .read_local(|view| tasks::brief(view, &assignment.task, &assignment.work));
        let brief = brief.map_err(|error| error.to_string())?;
        let title = assignment.task.title.as_deref().unwrap_or_default();
        let mut text = format!(
            "{}\n\n{brief}\n\nThis folder is a git worktree for this task only. Check what is \
             already done in it. When you end your turn, nexus commits your changes and submits \
             them with your final answer. In that answer, say what you did and what the tests \
             print.",
            prompt_heading(assignment.task.id, title, assignment.work.epoch),
        );
        if !missing.is_empty() {
            let missing = missing.join(", ");
            text.push_str(&format!(
                "\n\nThis task builds on {missing:.500}, whose changes may be missing from this \
                 folder."
            ));
        }
        let owner = assignment.work.owner.as_ref().and_then(|owner| owner.split_once(':'));
        if owner.is_some() {
            text.push_str(RESUME_PROMPT);
        }
        Ok(SendRequest {
            agent: owner.map_or(offer.agent.as_str(), |(agent, _)| agent).to_owned(),
            text,
            session_id: owner.map(|(_, session)| session.to_owned()),
            workspace: Some(tree.folder.display().to_string()),
            freedom: if offer.skips_approvals {
                PermissionMode::Full
            } else {
                PermissionMode::Edit
            },
            ..SendRequest::default()
        })
    }

    /// Returns the run of an assignment when it has ended, and renews the lease until then.
    async fn run_to_end(
        &self,
        assignment: &Assignment,
        (by, agent): (&str, &str),
        prompt: SendRequest,
    ) -> Result<Option<Run>, ApiError> {
        let Some(mut run) = self.start_run(assignment, (by, agent), prompt).await? else {
            return Ok(None);
        };
        let (mut owner, mut reported) = (assignment.work.owner.clone(), (0, Instant::now()));
        while self.assignments.is_current(assignment) {
            let id = agent_id(&run);
            let is_new = !run.session_id.is_empty() && owner.as_ref() != Some(&id);
            if is_new {
                owner = self
                    .assignments
                    .report(assignment, None, Observation::Began(id.clone()))
                    .await
                    .ok()
                    .map(|()| id);
            } else if run.ended_at.is_some() {
                return Ok(Some(run));
            } else if run.seq != reported.0 && reported.1.elapsed() >= assignment.report_interval()
            {
                let tokens = self.assignments.tokens_used(assignment, &id).await;
                let written =
                    self.assignments.report(assignment, tokens, Observation::Progress).await;
                reported = (written.map_or(reported.0, |()| run.seq), Instant::now());
            }
            sleep(POLL_INTERVAL).await;
            let request = AgentRequest::Run { id: run.id, after: None };
            run = self.router.ask::<RunUpdate>(by, None, request).await?.run;
        }
        self.router.ask::<Stopped>(by, None, AgentRequest::Stop { run: run.id }).await.map(|_| None)
    }

    /// Starts an assignment's run, or returns one that finished before the node restarted.
    async fn start_run(
        &self,
        assignment: &Assignment,
        (by, agent): (&str, &str),
        mut prompt: SendRequest,
    ) -> Result<Option<Run>, ApiError> {
        let known: AgentsView =
            self.router.ask(by, None, AgentRequest::Overview { fresh: false }).await?;
        let is_finished_run = |run: &Run| {
            run.status == RunStatus::Done
                && is_prompt_for(&run.text, assignment.task.id, assignment.work.epoch)
                && Some(&run.workspace) == prompt.workspace.as_ref()
        };
        if let Some(run) = known.runs.into_iter().find(is_finished_run) {
            return Ok(Some(run));
        }
        self.audit.task_authors.register(&prompt.text, &assignment.task.created_by);
        while self.assignments.is_current(assignment) {
            match self.router.ask(by, None, AgentRequest::send(None, prompt.clone())).await {
                Err(error) if error.code == ErrorCode::Busy => sleep(RETRY_DELAY).await,
                // The agent died before it wrote its session file.
                Err(error) if error.is(Reason::NoSession) && prompt.session_id.is_some() => {
                    // Use the offer's agent name, which may be an added model, not its host agent.
                    (prompt.session_id, prompt.agent) = (None, agent.to_owned());
                }
                result => return result.map(Some),
            }
        }
        Ok(None)
    }
}

/// Returns the opening of a prompt. Its first line becomes the session's title.
fn prompt_heading(task: u64, title: &str, epoch: u64) -> String {
    format!("Task {task}: {title}\nAttempt {epoch}")
}

/// Returns whether a prompt is that of an assignment, so that its run is found after a restart. The
/// title may have been edited since.
fn is_prompt_for(prompt: &str, task: u64, epoch: u64) -> bool {
    let has_heading = prompt.starts_with(&format!("Task {task}: "))
        && prompt.lines().nth(1).is_some_and(|line| line == format!("Attempt {epoch}"));
    // The heading of nexus 0.7, whose runs survive an upgrade.
    has_heading || prompt.starts_with(&format!("Task {task}, epoch {epoch}: "))
}

fn agent_id(run: &Run) -> String {
    format!("{}:{}", run.agent.id(), run.session_id)
}

/// Builds the submission, truncated to fit into a log entry.
fn submission(run: &Run, left: WorktreeChanges, tree: &Worktree, has_moved: bool) -> Observation {
    let folder = tree.folder.display();
    let branch =
        if has_moved { format!("{} in {folder}", tree.branch) } else { tree.branch.clone() };
    let mut text = match left.diff {
        _ if left.files.is_empty() => "No files were changed.".to_owned(),
        Some(_) => format!("The changes are on the branch {branch}."),
        None => {
            format!("The diff is too large to include. The changes are on the branch {branch}.")
        }
    };
    if !left.nested.is_empty() {
        let nested = left.nested.join(", ");
        text.push_str(&format!(
            " Nested repositories ({nested:.200}) are not included, and stay in {folder}."
        ));
    }
    left.notes.iter().for_each(|note| text.push_str(&format!(" {note}")));
    let shown = |name: &String| {
        name.split_at(name.floor_char_boundary(200)).0.replace(char::is_control, "?")
    };
    let before = run.output.chars().count().saturating_sub(team::OUTPUT_CHARS_MAX);
    let evidence = Evidence {
        files: left.files.iter().take(team::FILES_MAX).map(shown).collect(),
        diff: left.diff.unwrap_or_default(),
        output: run.output.chars().skip(before).collect(),
    };
    Observation::Ended { text, evidence }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prompt_identifies_its_assignment() {
        let prompt = prompt_heading(7, "Add a cart", 12) + "\n\nAttempt 1";
        assert!(is_prompt_for(&prompt, 7, 12));
        assert!(!is_prompt_for(&prompt, 7, 1));
        assert!(!is_prompt_for(&prompt, 70, 12));
        assert!(is_prompt_for("Task 7, epoch 12: Add a cart", 7, 12));
    }
}
