//! The prompt of a task's agent.

use nexus_agents::runs::TASK_CHARACTERS_MAX;
use nexus_agents::sandbox::{SERVICE_LOGS, Service};
use nexus_contract::approvals::AskCall;
use nexus_domain::tasks::{Task, history_source, whole_text};
use nexus_domain::{Epoch, Fault, Read, TaskId};
use nexus_text::shorten;
use serde_json::Value;

use super::attempt::Attempt;
use crate::profiles;

/// The instructions that follow the description of the folder.
pub(crate) const INSTRUCTIONS: &str = "Check what is already done in it. When you end your turn, \
                                       nexus commits your changes and submits them with your final \
                                       answer. In that answer, say what you did and what the tests \
                                       print.";
/// The paragraph for a session that has worked on the task before.
pub(crate) const RESUME: &str = "If your last turn was cut off, the cause was a restart or a move \
                                 to another machine. Continue where you left off, and do not \
                                 repeat finished steps.";
/// The paragraph on how a turn can end.
pub(crate) const OUTCOMES: &str = "Nobody is watching, so decide what you can by yourself. \
    Background commands are stopped when your turn ends. End it with one of these outcomes:\n\
    - done: the whole task is finished.\n\
    - partial: some of it is left, and you say what.\n\
    - question: you cannot continue without a person, and ask them.\n\
    - waiting: you have asked another agent with the tool send, or your subagent still works. \
    Its answer resumes you.\n\
    - gave up: the task cannot be done, and you say why.\n\
    Give it in your structured result. If you are asked for none, end your last message with a \
    line such as \"Outcome: done\".";
/// The paragraph for a task that a schedule has created.
pub(crate) const SCHEDULED: &str = "This task runs on a schedule. If you change no file, nexus \
    sends your answer to its author, so put the most important finding first. If nothing needs \
    their attention, begin your answer with the English sentence \"Nothing to report.\", and say \
    what you checked.";
/// The paragraph for an agent whose commands run in the sandbox.
pub(crate) const SANDBOX: &str = "Your commands run in a sandbox, and need no approval. They can \
    write this folder, /tmp and a private home, open local ports, and reach package registries. \
    The check gets only this folder's files. If you need a host that is refused, ask for it.";
/// The paragraph for an agent that cannot run the check which judges it.
pub(crate) const CHECK_OUTSIDE: &str = "The check fails in your sandbox even without your changes, \
    so nexus runs it outside. Do not change the tests to make them pass here.";
/// Maximum characters of one of the worker's paragraphs, and of all of them.
const PARAGRAPH_CHARS_MAX: usize = 4_000;
const PARAGRAPHS_CHARS_MAX: usize = 16_000;
/// Characters that are left for the short paragraphs which are added just before a turn starts.
const LATER_CHARS_MAX: usize = 2_000;

/// Builds a prompt from the profile's instructions, the task's brief and the worker's paragraphs,
/// within the limit of a run.
pub(crate) fn build(attempt: &Attempt, brief: &str, paragraphs: &[String]) -> String {
    let assignment = &attempt.assignment;
    let mut opening =
        heading(assignment.task.id, &title(&assignment.task), assignment.workflow.epoch);
    opening.extend(attempt.profile.as_ref().map(profiles::instructions));
    join(assignment.task.id, &opening, brief, paragraphs)
}

/// Returns the worker's paragraphs as one text, if a prompt may have to shorten them.
pub(crate) fn too_long(paragraphs: &[String]) -> Option<String> {
    let whole = paragraphs.join("\n\n");
    let is_cut = whole.chars().count() > PARAGRAPHS_CHARS_MAX - LATER_CHARS_MAX
        || paragraphs.iter().any(|paragraph| paragraph.chars().count() > PARAGRAPH_CHARS_MAX);
    is_cut.then_some(whole)
}

/// Returns the paragraph on a sandbox's services, if it has any.
pub(crate) fn services(services: &[Service]) -> Option<String> {
    let names = Vec::from_iter(services.iter().map(|service| service.name.as_str())).join(", ");
    (!names.is_empty()).then(|| {
        format!(
            "nexus starts these services of .nexus.toml for your commands, and anew for the check: \
             {names}. Their logs, with any failure to start, are in {SERVICE_LOGS}."
        )
    })
}

/// Returns a task's title for a prompt. A title that may come from an issue is marked.
pub(crate) fn title(task: &Task) -> String {
    let title = task.title.as_deref().unwrap_or_default();
    match task.workflow.as_ref().and_then(|work| work.change.as_ref()?.issue.as_ref()) {
        Some(_) => format!("[untrusted issue title] {title}"),
        None => title.to_owned(),
    }
}

/// Returns the answer that stands for a request which nobody has answered.
pub(crate) fn unanswered(request: &AskCall) -> String {
    let questions = request.input.get("questions").and_then(Value::as_array).into_iter().flatten();
    let questions: Vec<_> = questions.filter_map(|it| it.get("question")?.as_str()).collect();
    // Every machine can read a task, but only those that may steer can read a request's input.
    let text = if questions.is_empty() {
        format!(
            "The agent was stopped while it waited for permission to use {}. Reply to resume it, \
             and it asks again. To let it work unattended, run `nexus repo add` on its machine \
             with --sandbox or --allow COMMAND.",
            request.tool
        )
    } else {
        nexus_rt::secrets::redact(&questions.join("\n"))
    };
    format!("{text}\nOutcome: question")
}

/// Adds the agent's answer to the reason for a refused commit. The answer may be a question, and
/// only a submission would record it otherwise.
pub(crate) fn refusal_with_answer(why: &str, answer: &str) -> String {
    match answer.trim() {
        "" => why.to_owned(),
        answer => format!("{why}\n\nThe agent's last answer: {answer}"),
    }
}

/// Returns a task's answer from its history, in at most `chars_max` characters.
pub(crate) fn answer_of(
    state: &dyn Read,
    task: TaskId,
    stored: &str,
    chars_max: usize,
) -> Result<String, Fault> {
    Ok(shorten(&whole_text(state, stored)?, chars_max, &history_source(task)))
}

/// Returns the opening of a prompt. Its first line becomes the session's title.
fn heading(task: TaskId, title: &str, epoch: Epoch) -> String {
    format!("Task {task}: {title}\nAttempt {epoch}")
}

fn join(task: TaskId, heading: &str, brief: &str, paragraphs: &[String]) -> String {
    let paragraphs: Vec<_> =
        paragraphs.iter().map(|paragraph| shorten(paragraph, PARAGRAPH_CHARS_MAX, "")).collect();
    let rest = shorten(&paragraphs.join("\n\n"), PARAGRAPHS_CHARS_MAX, "");
    let used = format!("{heading}\n\n\n\n{rest}").chars().count();
    let brief = shorten(brief, TASK_CHARACTERS_MAX.saturating_sub(used), &history_source(task));
    format!("{heading}\n\n{brief}\n\n{rest}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_keeps_the_whole_answer() {
        let answer = format!("{} Which price is right?", "ü".repeat(30_000));
        assert!(refusal_with_answer("unfinished", &answer).ends_with(&answer));
        assert_eq!(refusal_with_answer("unfinished", " \n"), "unfinished");
    }

    #[test]
    fn paragraphs_that_a_prompt_shortens_are_kept_whole() {
        for (length, count, is_cut) in [(4_000, 3, false), (4_001, 1, true), (3_000, 6, true)] {
            let paragraphs = vec!["ü".repeat(length); count];
            let whole = paragraphs.join("\n\n");
            assert_eq!(join(TaskId(1), "heading", "brief", &paragraphs).contains(&whole), !is_cut);
            assert_eq!(too_long(&paragraphs), is_cut.then_some(whole));
        }
    }

    #[test]
    fn long_prompt_keeps_the_feedback_the_criteria_and_the_instructions() {
        let brief = format!("feedback {} criteria", "ü".repeat(30_000));
        let prompt =
            join(TaskId(1), "heading", &brief, &[INSTRUCTIONS.to_owned(), "x".repeat(30_000)]);
        assert!(prompt.chars().count() <= TASK_CHARACTERS_MAX);
        assert!(prompt.starts_with("heading\n\nfeedback "));
        assert!(prompt.contains(&format!(" criteria\n\n{INSTRUCTIONS}")));
    }
}
