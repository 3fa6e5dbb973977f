//! Shows why a task needs a person, and asks for their answer in a terminal.
//!
//! Each answer names the revision that was shown, so none applies to a newer result or edit.

use nexus_contract::ErrorCode;
use nexus_contract::board::{Action, Board, BoardInput, BoardOutput, NextStep, Risk, Situation};
use nexus_contract::http::Reading;
use nexus_contract::tasks::Task;
use nexus_node_config::value;
use nexus_node_format::names::shown_name;
use nexus_node_format::plans::file;
use nexus_node_format::tasks::is_out_of_tokens;

use super::changes::Changes;
use super::{access, approve, change, diff, own_clone, plan, show};
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Failure, prompt};

/// A person's answer to a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Answer {
    /// An action that needs no further input.
    Plain(Action),
    /// A reply or a request for changes, with the question that asks for its text.
    Words(&'static str),
    EditPlan,
    RaiseBudget,
    Retry,
    Cancel,
}

/// Returns a task with its result and history, without counting it as read.
pub(super) async fn load(caller: &CallerArgs, id: &str) -> Result<BoardOutput, Failure> {
    let task_id = Some(id.to_owned());
    let input = BoardInput { action: Action::Show, task_id, ..BoardInput::default() };
    Ok(caller.person.peek::<Board>(&caller.local, &input).await?.0)
}

/// Shows a task, and applies the person's answer. Returns its action; `None` if they leave the
/// task for later.
///
/// An approval takes `comment`, and adds it to the task.
pub(crate) async fn ask(
    caller: &CallerArgs,
    id: &str,
    comment: &mut Option<String>,
    out: &mut Out,
) -> Result<Option<Action>, Failure> {
    loop {
        let found = load(caller, id).await?;
        let Some(task) = &found.task else { return Ok(None) };
        present(caller, task, &found, out).await?;
        caller.note_printed(vec![Reading::task(task)], out).await;

        let answered = Box::pin(answer(caller, task, comment, out)).await;
        if let Err(Failure::Refused(error)) = &answered
            && error.code == ErrorCode::Conflict
            && is_edited(caller, task).await
        {
            out.warning(&format!("task {id} was edited, so nothing was done: here it is again"));
            continue;
        }
        return answered;
    }
}

/// Returns whether a task still waits for the same answer, but has a newer edit than was shown.
async fn is_edited(caller: &CallerArgs, shown: &Task) -> bool {
    let epoch = |task: &Task| task.board.as_ref().map(|work| work.epoch);
    approve::get(caller, &shown.id).await.is_ok_and(|now| {
        now.revision != shown.revision
            && now.situation() == shown.situation()
            && epoch(&now) == epoch(shown)
    })
}

/// Asks for the answer to a task that was shown, and applies it.
async fn answer(
    caller: &CallerArgs,
    task: &Task,
    comment: &mut Option<String>,
    out: &mut Out,
) -> Result<Option<Action>, Failure> {
    let id = task.id.as_str();
    if let Some(request) = access::Request::of(task, caller).await {
        return Ok(Box::pin(request.ask(task, caller, out)).await?.then_some(Action::Return));
    }

    let Some(answer) = prompt::choose(&choices(task), out)? else { return Ok(None) };
    let shown = |action| BoardInput {
        action,
        task_id: Some(task.id.clone()),
        revision: Some(task.revision),
        ..BoardInput::default()
    };
    let input = match answer {
        Answer::Plain(action @ (Action::Confirm | Action::Start)) => {
            own_clone::check_task(&caller.local, task, out).await?;
            shown(action)
        }
        Answer::Plain(Action::Accept) => {
            BoardInput { text: comment.clone(), ..shown(Action::Accept) }
        }
        Answer::Plain(action) => shown(action),
        Answer::Words(question) => {
            let Some(text) = prompt::text(question, out)? else { return Ok(None) };
            BoardInput { text: Some(text), ..shown(Action::Return) }
        }
        Answer::EditPlan => return plan::edit(caller, id, out).await.map(|_| Some(Action::Edit)),
        Answer::Retry if !is_out_of_tokens(task) => shown(Action::Assign),
        Answer::Retry | Answer::RaiseBudget => {
            let Some(budget) = ask_budget(out)? else { return Ok(None) };
            let action = if answer == Answer::Retry { Action::Assign } else { Action::Edit };
            BoardInput { max_tokens: Some(budget), ..shown(action) }
        }
        Answer::Cancel => {
            if !prompt::confirm_without_typeahead(&format!("Cancel task {id}?"), false, out)? {
                return Ok(None);
            }
            shown(Action::Cancel)
        }
    };
    change(caller, &input, out).await?;
    if input.action == Action::Accept {
        *comment = None;
    }
    Ok(Some(input.action))
}

fn ask_budget(out: &mut Out) -> Result<Option<u64>, Failure> {
    while let Some(typed) = prompt::text("The new budget in tokens, such as 500k:", out)? {
        match value::tokens(&typed) {
            Ok(tokens) => return Ok(Some(tokens)),
            Err(why) => out.warning(&why),
        }
    }
    Ok(None)
}

/// Prints what the answer is about. The check, the warnings and the files come last, beside the
/// question.
async fn present(
    caller: &CallerArgs,
    task: &Task,
    found: &BoardOutput,
    out: &mut Out,
) -> Result<(), Failure> {
    let is_risky = task.settings().is_some_and(|work| work.risk == Risk::High);
    let risk = if is_risky { "High risk: " } else { "" };
    out.paragraph(&format!("\n{risk}{}", show::heading(task)), 0);
    if task.situation() == Situation::NeedsApproval {
        out.line(&format!("Written by {}.", shown_name(&task.created_by, "")));
    }

    let mut files = String::new();
    if let Some(plan) = task.plan.as_ref()
        && task.has_proposal()
    {
        show::section("Plan", &file::render(&plan.proposed), out);
    } else if task.has_result_in_review() || task.next_step() == Some(NextStep::Requeue) {
        files = show_diff(caller, task, found, out).await?;
    } else if task.outcome().is_none() {
        show::prose("Description", task.text.as_deref().unwrap_or_default(), out);
        let criteria = task.settings().map(|work| work.criteria.join("\n"));
        show::prose("Acceptance criteria", &criteria.unwrap_or_default(), out);
    }

    show::outcome(task, found, out);
    show::section("Files", &files, out);
    out.paragraph(&format!("\n{}", show::summary(&found.message, Some(task))), 0);
    Ok(())
}

/// Shows the diff of a result, and returns the list of its files.
async fn show_diff(
    caller: &CallerArgs,
    task: &Task,
    found: &BoardOutput,
    out: &mut Out,
) -> Result<String, Failure> {
    let Some(evidence) = &found.evidence else { return Ok(String::new()) };
    let whole = if evidence.diff_incomplete {
        diff::whole(&caller.local, &task.id).await
    } else {
        Some(evidence.diff.clone())
    };
    let Some(whole) = whole else {
        // This also reports why a diff is unavailable.
        diff::print(&caller.local, &task.id, false, out).await?;
        return Ok(String::new());
    };

    let changes = Changes::parse(&whole);
    changes.show_diff(&task.id, out);
    Ok(changes.file_list())
}

/// Returns the answers that the person may give, each with its key and its label.
fn choices(task: &Task) -> Vec<(&'static str, &'static str, Answer)> {
    let plain = |key, label, action| (key, label, Answer::Plain(action));
    let mut choices = match task.next_step() {
        Some(NextStep::Review) => vec![
            plain("y", "approve", Action::Accept),
            ("c", "request changes", Answer::Words("What should change?")),
        ],
        Some(NextStep::Reply) if task.situation() == Situation::Answered => {
            vec![plain("y", "approve", Action::Accept), ("r", "reply", Answer::Words("Reply:"))]
        }
        Some(NextStep::Reply) => vec![("r", "reply", Answer::Words("Reply:"))],
        Some(NextStep::ApproveStart) => vec![plain("y", "start", Action::Confirm)],
        Some(NextStep::ConfirmPlan) => vec![
            plain("y", "start", Action::Confirm),
            ("e", "edit", Answer::EditPlan),
            ("c", "ask for another plan", Answer::Words("What should change?")),
        ],
        Some(NextStep::RaiseBudget) => vec![("b", "raise the budget", Answer::RaiseBudget)],
        Some(NextStep::Requeue) if !task.cancelled_dependencies().is_empty() => vec![
            plain("y", "queue it without the cancelled tasks", Action::Accept),
            ("r", "retry without them", Answer::Retry),
        ],
        Some(NextStep::Requeue) => {
            vec![plain("y", "queue it again", Action::Accept), ("r", "retry", Answer::Retry)]
        }
        Some(NextStep::Retry) if !task.cancelled_dependencies().is_empty() => {
            vec![("r", "start without the cancelled tasks", Answer::Retry)]
        }
        Some(NextStep::Retry) => vec![("r", "retry", Answer::Retry)],
        Some(NextStep::Claim) => vec![
            plain("d", "done", Action::HandIn),
            plain("t", "take it", Action::Claim),
            plain("s", "give it to an agent", Action::Start),
        ],
        Some(NextStep::FixSettings | NextStep::Cancel) => Vec::new(),
        None => vec![plain("y", "resume", Action::Resume), plain("t", "take it", Action::Claim)],
    };
    choices.push(("x", "cancel the task", Answer::Cancel));
    choices.retain(|(_, _, answer)| {
        task.allows(match answer {
            Answer::Plain(action) => *action,
            Answer::Words(_) => Action::Return,
            Answer::EditPlan => Action::Confirm,
            Answer::RaiseBudget | Answer::Retry => Action::Assign,
            Answer::Cancel => Action::Cancel,
        })
    });
    choices
}
