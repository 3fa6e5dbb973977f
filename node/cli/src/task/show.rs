//! Prints tasks and lists of tasks.

use nexus_contract::board::{Action, BoardOutput, Stage};
use nexus_contract::tasks::{CreateTaskOutput, ListTasksOutput, Task};
use nexus_node_format::names::shown_name;
use nexus_node_format::tasks::step_text;
use nexus_node_format::time::{local_text, local_times};

use crate::out::Out;

pub(super) fn board(found: BoardOutput, out: &mut Out) {
    table(&found.tasks, out);
    if found.more {
        out.hint("`nexus task list --all` shows more tasks");
    }
}

pub(super) fn all(found: ListTasksOutput, out: &mut Out) {
    table(&found.tasks, out);
    if let Some(Task { id, .. }) = found.tasks.last().filter(|_| found.more) {
        out.hint(&format!("to see older tasks: nexus call list_tasks '{{\"before\": {id}}}'"));
    }
}

pub(super) fn created(done: CreateTaskOutput, out: &mut Out) {
    out.line(&summary(&done.message, Some(&done.task)));
    if done.task.board.is_some() {
        return;
    }
    match done.task.owner_name() {
        Some(owner) => {
            out.warning(&format!("{owner} is not notified, because the task has no --criterion"));
        }
        None => out.hint("no agent gets this task automatically, because it has no --criterion"),
    }
}

/// Returns a tool's message without the epoch, which only agents need.
pub(super) fn summary(message: &str, task: Option<&Task>) -> String {
    let message = local_times(message);
    let Some(work) = task.and_then(|task| task.board.as_ref()) else { return message };
    message.replacen(&format!(", epoch {}", work.epoch), "", 1)
}

fn table(tasks: &[Task], out: &mut Out) {
    if tasks.is_empty() {
        out.line("No tasks.");
        return out.hint("add one with `nexus task add TITLE`");
    }
    out.table(&["ID", "STAGE", "TASK", "OWNER", "TOKENS", "NOTE"], tasks.iter().map(row).collect());
}

fn row(task: &Task) -> Vec<String> {
    let (stage, work) = (task.stage(), task.board.clone().unwrap_or_default());
    let after = (stage == Stage::Waiting).then(|| format!("after {}", work.depends_on.join(", ")));
    let reviewer = work.approver.filter(|_| stage == Stage::Review);
    let note = work.trouble.or(after).or(reviewer.map(|who| format!("reviewer: {}", who.name)));
    let started = work.started_on.map(|machine| format!("an agent on {machine}"));
    let owner = started.or(task.owner_name().map(str::to_owned));
    let tokens = work.tokens.map(|tokens| tokens.to_string());
    [task.id.clone(), stage.label().to_owned(), task.display_title()]
        .into_iter()
        .chain([owner, tokens, note].map(Option::unwrap_or_default))
        .collect()
}

/// Returns the subcommand for an action, if there is one.
fn subcommand(action: Action) -> Option<&'static str> {
    Some(match action {
        Action::List | Action::Show | Action::Renew => return None,
        Action::Claim => "claim",
        Action::Release => "release",
        Action::HandIn => "submit",
        Action::Accept => "approve",
        Action::Return => "request-changes",
        Action::Assign => "reassign",
        Action::Depend => "depend",
        Action::Confirm => "confirm",
        Action::Cancel => "cancel",
        Action::Reopen => "reopen",
        Action::Promise => "promise",
        Action::Decline => "decline",
        Action::Edit => "edit",
        Action::Comment => "comment",
    })
}

pub(super) fn task(found: BoardOutput, out: &mut Out) {
    let Some(task) = &found.task else { return };
    let work = task.board.clone().unwrap_or_default();
    let evidence = found.evidence.unwrap_or_default();
    out.line(&task.display_title());
    out.line(&summary(&found.message, Some(task)));
    let steps = found.steps.iter().map(|step| {
        let by = shown_name(&step.by.id, &step.by.name);
        format!("{}  {by} {}\n", local_text(&step.at), step_text(step))
    });
    let cost = work.tokens.map(|tokens| format!("{tokens} tokens, {} s", work.seconds));
    let actions: Vec<_> = task.actions.iter().copied().filter_map(subcommand).collect();
    let parts = [
        ("Description", task.text.clone().unwrap_or_default()),
        ("Project", work.project.clone().unwrap_or_default()),
        ("Acceptance criteria", work.criteria.join("\n")),
        ("Result", task.result_uri.clone().unwrap_or_default()),
        ("Output", evidence.output),
        ("Files", evidence.files.join("\n")),
        ("Diff", evidence.diff),
        ("History", steps.collect()),
        ("Cost", cost.unwrap_or_default()),
        ("Reason", task.reason().unwrap_or_default().to_owned()),
        ("Actions", actions.join(", ")),
    ];
    for (title, text) in parts.iter().filter(|(_, text)| !text.is_empty()) {
        out.line(&format!("\n{title}:"));
        text.lines().for_each(|line| out.line(&format!("  {line}")));
    }
}

pub(super) fn diff(found: BoardOutput, out: &mut Out) {
    match found.evidence.filter(|evidence| !evidence.diff.is_empty()) {
        Some(evidence) => out.contents(&evidence.diff),
        None => {
            out.warning(
                "the task has no diff, or it was too large to store: omit --diff for details",
            );
        }
    }
}
