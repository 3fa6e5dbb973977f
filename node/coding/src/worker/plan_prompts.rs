//! The parts of prompts that concern plans: for proposing one, for its subtasks, and for combining
//! their answers.

use nexus_domain::limits::plans::SUBTASKS_MAX;
use nexus_domain::tasks::{self, Phase, Stage, Workflow};
use nexus_domain::{Fault, Read, TaskId};
use nexus_node_format::plans::proposal;

use super::prompt;

/// Maximum characters of a parent's description in a subtask's prompt.
const GOAL_CHARS_MAX: usize = 24_000;
/// Maximum characters of the answers of all subtasks.
const ANSWERS_CHARS_MAX: usize = 60_000;

/// The instructions for the last turn of a parent.
pub(super) const COMBINING: &str = "All subtasks have ended. Write the final answer to this task \
    for the person who asked for it, in their language and in at most 500 words: what was done or \
    found, whether each acceptance criterion is met, and what is left, such as cancelled subtasks. \
    This folder is read-only, and has the target branch, so it lacks changes that were not merged \
    or belong to another repository. Do not propose another plan or ask a question.";

/// The paragraph that lets the planner of a schedule's task end without a plan.
pub(super) const SCHEDULED: &str = "This task runs on a schedule. If no work is needed this time, \
    propose no subtasks, begin your answer with the English words \"Nothing to do\", and say what \
    you checked. End with the outcome \"done\".";

const EXAMPLE: &str = r#"```json
{"subtasks": [
  {"title": "One line", "text": "What to do, and where", "criteria": ["A fact to verify"]},
  {"title": "...", "text": "...", "criteria": ["..."], "after": [1]}
]}
```"#;

/// Returns the instructions for proposing a plan.
pub(super) fn planning() -> String {
    format!(
        "Plan this task, and do not implement it. This folder is read-only, and its dependencies \
         are not installed. Read the code, then split the task into as few subtasks as it needs, \
         at most {SUBTASKS_MAX}. A person edits and confirms your plan, and nexus then creates the \
         subtasks, so create none yourself.\n\n\
         Each subtask goes to a new agent, which sees this task's description but not this \
         conversation: put your findings and the person's decisions into its text. Each is \
         reviewed and merged separately, so it must include its tests and leave the project \
         working. Subtasks run in parallel. If one needs the result of others, or changes the same \
         lines, list their positions in \"after\", counted from 1.\n\n\
         End with a few sentences on your approach, in the language of the task, and the whole \
         plan. Nobody is watching, so decide what you can by yourself. If you cannot plan without \
         a person, ask them, with the outcome \"question\". If the task cannot be done, say why, \
         with the outcome \"gave up\".\n\n\
         Give all this in your structured result. If you are asked for none, end your last message \
         with a line such as \"Outcome: question\", or with the plan:\n{EXAMPLE}"
    )
}

/// Returns the text that follows the brief of a parent or a subtask; empty for other tasks.
pub(super) fn background(state: &dyn Read, task: TaskId, work: &Workflow) -> Result<String, Fault> {
    match (work.phase(), work.parent) {
        (Some(Phase::Combining), _) => answers(state, work),
        (Some(_), _) => earlier_proposal(state, task),
        (None, Some(parent)) => goal(state, parent),
        (None, None) => Ok(String::new()),
    }
}

/// Quotes the last proposal, because the session that made it may not have reached this machine.
fn earlier_proposal(state: &dyn Read, task: TaskId) -> Result<String, Fault> {
    let subtasks = tasks::proposal(state, task)?;
    if subtasks.is_empty() {
        return Ok(String::new());
    }
    Ok(format!("\n\nThe last proposed plan was:\n{}", proposal::render(&subtasks)))
}

fn goal(state: &dyn Read, parent: TaskId) -> Result<String, Fault> {
    let Some(task) = tasks::task(state, parent)? else { return Ok(String::new()) };
    let mut text = format!(
        "\n\nThis is a subtask of task {parent}. Other agents do the other subtasks, so do only \
         yours. The overall goal: {}",
        prompt::title(&task)
    );
    if let Some(description) = tasks::text(state, parent)? {
        let source = tasks::history_source(parent);
        text += &format!("\n{}", nexus_text::shorten(&description, GOAL_CHARS_MAX, &source));
    }
    let criteria = task.workflow.iter().flat_map(|work| &work.criteria);
    for criterion in criteria.filter(|it| Some(*it) != task.title.as_ref()) {
        text += &format!("\n- {criterion}");
    }
    Ok(text)
}

fn answers(state: &dyn Read, work: &Workflow) -> Result<String, Fault> {
    let subtasks = tasks::subtasks(state, work)?;
    let mut text = String::new();
    for task in &subtasks {
        text += &format!("\n\nTask {} ({}) ", task.id, prompt::title(task));
        if task.stage() != Stage::Done {
            text += "was cancelled.";
            continue;
        }
        let answer = tasks::last_submission(state, task.id)?.map(|step| {
            step.evidence.map(|it| it.output).filter(|it| !it.is_empty()).unwrap_or(step.text)
        });
        let chars_max = ANSWERS_CHARS_MAX / subtasks.len();
        let answer = prompt::answer_of(state, task.id, &answer.unwrap_or_default(), chars_max)?;
        text += &format!("is done. Its answer was:\n{answer}");
    }
    Ok(text)
}
