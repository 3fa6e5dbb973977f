//! The flow of every attempt: prepare a folder, run the agent in it, and submit the result.
//!
//! Each step can be repeated, so a restarted node runs the flow from its start.

use std::path::PathBuf;

use nexus_agents::repos::Visits;
use nexus_contract::agents::Run;

use super::agent_runs::AgentRuns;
use super::attempt::{Attempt, TaskError};
use super::ending::{Claim, Ending};
use super::prompt;
use super::repository_task::{Prepared, RepositoryTasks};

/// The paragraph for a resumed session whose brief has comments.
const COMMENTS: &str = "Some of the comments above may be new to you. Act on those that you have \
    not handled yet. Then give your whole final answer again, because it replaces the earlier one.";

/// The paragraphs for an agent whose ending has to be repeated.
const UNCLEAR: &str = "nexus cannot tell how your last turn has ended. If work is left, continue \
    it. Then give your whole final answer again, with exactly one outcome.";
const WAITS_FOR_NOBODY: &str = "You have ended your turn to wait, but no question of yours is \
    open, so nothing would resume you. Continue, or choose another outcome.";

/// The place and the instructions of an agent's turn.
pub(super) struct Turn<'a> {
    pub(super) folder: PathBuf,
    /// The agent and the id of the session to resume.
    pub(super) session: Option<(&'a str, &'a str)>,
    /// The text that follows the task's brief in the prompt.
    pub(super) paragraphs: Vec<String>,
}

/// Runs an attempt up to the submission of its result.
pub(super) async fn run(
    tasks: &RepositoryTasks,
    agents: &AgentRuns,
    attempt: &Attempt,
) -> Result<(), TaskError> {
    agents.require_consent_to_continue(attempt)?;
    if Box::pin(tasks.submit_follow_up(attempt)).await? {
        return Ok(());
    }
    let mut prepared = tasks.prepare(attempt).await?;
    let run = if let Some(run) = tasks.finished_run(attempt) {
        run
    } else {
        let Turn { folder, session, mut paragraphs } =
            Box::pin(tasks.plan_turn(attempt, &mut prepared)).await?;
        if Box::pin(tasks.resubmit(attempt, &prepared)).await? {
            return Ok(());
        }
        if session.is_some() && agents.comments(attempt)?.is_some() {
            paragraphs.push(COMMENTS.to_owned());
        }
        let run = agents.start(attempt, &folder, session, &paragraphs).await?;
        Box::pin(tasks.follow(attempt, &prepared, &run)).await?
    };
    let (run, ending) = Box::pin(conclude(tasks, agents, attempt, &prepared, run)).await?;
    Box::pin(tasks.submit_run(attempt, prepared, run, ending)).await
}

/// Returns the last run of a turn, and its ending. An agent whose ending is unclear, or who owes an
/// answer, is asked once more in the same session. A parent's plan has its own corrections.
async fn conclude(
    tasks: &RepositoryTasks,
    agents: &AgentRuns,
    attempt: &Attempt,
    prepared: &Prepared,
    mut run: Run,
) -> Result<(Run, Ending), TaskError> {
    let mut ending = Ending::of(&run);
    let folder = PathBuf::from(&run.workspace);
    // A person's prompt has the last word.
    if attempt.assignment.workflow.phase().is_some() || Visits::of(&folder).prompt().is_some() {
        return Ok((run, ending.directed()));
    }
    let mut current = agents.reload(attempt)?;
    let mut questions = agents.peer_questions(&current)?;
    let unclear = match (ending.claim, questions.confirm(ending.claim)) {
        (_, Some(_)) => None,
        (Some(Claim::Waiting), None) => Some(WAITS_FOR_NOBODY),
        (_, None) => Some(UNCLEAR),
    };
    let mut paragraphs = Vec::from_iter(questions.reminder());
    paragraphs.extend(unclear.map(str::to_owned));
    // A new session would get the whole task again, and could not know how this one has ended.
    let can_resume = current.session().is_some() && !run.cannot_resume;
    if can_resume && !paragraphs.is_empty() {
        paragraphs.push(prompt::OUTCOMES.to_owned());
        let again = agents.start(&current, &folder, current.session(), &paragraphs).await?;
        run = Box::pin(tasks.follow(&current, prepared, &again)).await?;
        ending = ending.clarified_by(Ending::of(&run));
        current = agents.reload(attempt)?;
        questions = agents.peer_questions(&current)?;
    }
    ending.claim = match (ending.claim, questions.confirm(ending.claim)) {
        // Only a person can end this wait.
        (Some(Claim::Waiting), None) => {
            ending.warnings.push("The agent says that it waits, but has asked nobody.".to_owned());
            Some(Claim::Question)
        }
        (_, confirmed) => confirmed,
    };
    for name in &questions.unanswered_by {
        ending.warnings.push(format!("The agent has had no answer from {name}."));
    }
    Ok((run, ending))
}
