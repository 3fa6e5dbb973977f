//! Prints tasks and lists of tasks.

use nexus_contract::CallerId as _;
use nexus_contract::board::{
    Action, Board, BoardInput, BoardOutput, Code, Participant, Stage, Step, StepKind, Wait, Work,
};
use nexus_contract::http::Reading;
use nexus_contract::tasks::{CreateTaskOutput, ListTasksOutput, Task};
use nexus_node_format::names::shown_name;
use nexus_node_format::tasks::{
    INCOMPLETE_DIFF_NOTE, check_text, overlap_files, owner_text, placement_text, report,
    step_author, step_text, unchecked_warning,
};
use nexus_node_format::time::{local_text, local_times};

use super::{diff, plan_summary};
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure, call};

/// The number of characters that are shown of a passed check's output.
const PASSED_CHARS_MAX: usize = 800;

pub(super) fn board(found: BoardOutput, out: &mut Out) {
    table(&found.tasks, out);
    if found.more {
        out.hint("`nexus task list --all` shows more tasks");
    }
}

pub(super) fn all(found: ListTasksOutput, out: &mut Out) {
    table(&found.tasks, out);
    if found.more
        && let Some(Task { id, .. }) = found.tasks.last()
    {
        out.hint(&format!("to see older tasks: nexus call list_tasks '{{\"before\": {id}}}'"));
    }
}

pub(crate) fn created(done: CreateTaskOutput, out: &mut Out) {
    out.line(&summary(&done.message, Some(&done.task)));
    if done.existing || done.task.board.is_some() || done.task.schedule.is_some() {
        return;
    }
    let start = format!("`nexus task start {}`", done.task_id);
    match done.task.owner_name() {
        Some(owner) => out.warning(&format!("{owner} is not notified until you run {start}")),
        None => out.hint(&format!("this is a to-do: {start} gives it to an agent")),
    }
}

/// Prints the message about a task that `--wait` is about to follow.
pub(super) fn before_wait(message: &str, task: Option<&Task>, out: &mut Out) {
    let prints_outcome = !out.is_json() && !crate::prompt::is_interactive(out);
    let message = match task {
        Some(task) if prints_outcome => without_outcome(message, task),
        Some(_) | None => message,
    };
    if !message.is_empty() {
        out.note(&summary(message, task));
    }
}

/// Returns the part of a message that the outcome of a wait does not repeat. A script stops waiting
/// at once for a task that needs consent, and then prints the task's state.
fn without_outcome<'a>(message: &'a str, task: &Task) -> &'a str {
    if !matches!(super::wait::waiting_for(task), Some(Wait::Consent { .. })) {
        return message;
    }
    let reason = task.board.as_ref().and_then(|work| work.waiting.as_deref());
    let parts = reason.and_then(|reason| message.split_once(reason));
    parts.map_or(message, |(_, rest)| rest.trim())
}

/// Returns a tool's message without the parts that only agents need: the epoch, and the note on an
/// incomplete diff, which the command line does not print.
pub(crate) fn summary(message: &str, task: Option<&Task>) -> String {
    let message = local_times(&message.replace(INCOMPLETE_DIFF_NOTE, ""));
    let Some(work) = task.and_then(|task| task.board.as_ref()) else { return message };
    message.replacen(&format!(", epoch {}", work.epoch), "", 1)
}

fn table(tasks: &[Task], out: &mut Out) {
    if tasks.is_empty() {
        out.line("No tasks.");
        return out.hint("add one with `nexus task add TITLE`");
    }
    out.table(
        &["ID", "STAGE", "TASK", "ASSIGNEE", "TOKENS", "NOTE"],
        tasks.iter().map(row).collect(),
    );
}

fn row(task: &Task) -> Vec<String> {
    let tokens = plan_summary::tokens(task);
    let own = task.board.as_ref().map(|work| note(work, task.stage));
    let own = own.filter(|note| !note.is_empty());
    let notes = Vec::from_iter(plan_summary::note(task).into_iter().chain(own)).join("; ");
    let mut title = task.display_title();
    title.extend(task.priority.map(|priority| format!(" [{}]", priority.label())));
    [task.id.clone(), task.situation().label().to_owned(), title]
        .into_iter()
        .chain([owner(task), tokens, Some(notes)].map(Option::unwrap_or_default))
        .collect()
}

/// Returns the owner of a task, with the machine if it is known.
fn owner(task: &Task) -> Option<String> {
    match &task.board {
        Some(Work { started_on: None, owner: Some(who), .. }) => {
            Some(participant_name(who).to_owned())
        }
        Some(_) | None => owner_text(task),
    }
}

/// Returns the name of a person or an agent; the agent's kind, such as `codex`, if it has none.
fn participant_name(who: &Participant) -> &str {
    let is_unnamed = who.name == who.id && !who.id.caller_kind().is_person();
    let kind = if is_unnamed {
        who.id.caller_kind().conversation().map(|(kind, _session)| kind)
    } else {
        None
    };
    shown_name(&who.id, kind.unwrap_or(who.name.as_str()))
}

/// Returns a step of a task's history as a sentence.
pub(super) fn step_line(step: &Step) -> String {
    format!("{} {}", step_author(participant_name(&step.by), step), step_text(step))
}

/// Returns a task's overlaps, and what it waits for.
fn note(work: &Work, stage: Stage) -> String {
    let overlaps = work.code.iter().flat_map(|code| &code.overlaps);
    let others: Vec<_> = overlaps.map(|overlap| overlap.task.as_str()).collect();
    let overlaps = (!others.is_empty()).then(|| format!("overlaps {}", others.join(", ")));
    let awaited: &[String] = match work.waiting_for.as_deref() {
        Some(Wait::Dependencies { tasks, .. }) => tasks,
        Some(_) | None => &[],
    };
    let after = (!awaited.is_empty()).then(|| format!("after {}", awaited.join(", ")));
    let problem = work.code.as_ref().and_then(|code| code.pull_request_problem.clone());
    let phrases = work.code.as_ref().map(nexus_node_format::tasks::pull_request_phrases);
    let problem = problem.or(phrases.filter(|it| !it.is_empty()).map(|it| it.join("; ")));
    let reviewer = if stage == Stage::Review { work.approver.as_ref() } else { None };
    let reviewer = reviewer.map(|who| format!("approver: {}", who.name));
    let waiting = work.waiting.as_deref().map(local_times);
    let reason = work.trouble.clone().or(after).or(reviewer).or(waiting).or(problem);
    let has_warnings = stage == Stage::Review && !warning_lines(work).is_empty();
    let warnings = has_warnings.then(|| "has warnings".to_owned());
    warnings.into_iter().chain(overlaps).chain(reason).collect::<Vec<_>>().join("; ")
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
        Action::Confirm => "approve-start",
        Action::Cancel => "cancel",
        Action::Reopen => "reopen",
        Action::Promise => "promise",
        Action::Decline => "decline",
        Action::Edit => "edit",
        Action::Start => "start",
        Action::Pause => "pause",
        Action::Resume => "resume",
        Action::Comment => "comment",
    })
}

/// Reads and prints a task. After an approval, the resolution takes the place of the diff.
pub(super) async fn task(
    caller: &CallerArgs,
    input: &BoardInput,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let (found, result) = caller.person.peek::<Board>(&caller.local, input).await?;
    let printed = Vec::from_iter(found.task.as_ref().map(Reading::task));
    if out.is_json() {
        out.value(&result);
        caller.note_printed(printed, out).await;
        return Ok(Exit::Done);
    }
    let resolution = match found.task.as_ref().filter(|task| task.has_resolution()) {
        Some(task) => diff::resolution(&caller.local, &task.id).await,
        None => None,
    };
    if let Some(task) = &found.task {
        let plan = plan_summary::section(caller, task).await?;
        details(found, resolution, plan, out);
    }
    call::show_marks(&result, out);
    caller.note_printed(printed, out).await;
    Ok(Exit::Done)
}

fn details(found: BoardOutput, resolution: Option<String>, plan: String, out: &mut Out) {
    let Some(task) = &found.task else { return };
    let work = task.settings().cloned().unwrap_or_default();
    let evidence = found.evidence.unwrap_or_default();
    let [said, output] = report(task, &work, &evidence);
    let prose_titles = ["Description", "Acceptance criteria", "Warnings", "Reason", said.0];
    out.paragraph(&task.display_title(), 0);
    out.paragraph(&summary(&found.message, Some(task)), 0);
    let steps = found.steps.iter().map(|step| {
        format!("{}  {}\n", local_text(&step.at), step_line(step).replace('\n', "\n  "))
    });
    let overlaps =
        work.code.iter().flat_map(|code| &code.overlaps).map(|overlap| {
            format!("Task {} also changed {}\n", overlap.task, overlap_files(overlap))
        });
    let name = |action: &Action| match task.outcome() {
        Some(_) if *action == Action::Return => Some("reply"),
        Some(_) | None => subcommand(*action),
    };
    let mut actions: Vec<_> = task.actions.iter().filter_map(name).collect();
    // Without a result, an approval would finish the task and merge nothing.
    actions.sort_by_key(|name| *name != "reply");
    let changes = match resolution.filter(|diff| !diff.is_empty()) {
        Some(diff) => ("Changes since the approval", diff),
        None => ("Diff", if evidence.diff_incomplete { String::new() } else { evidence.diff }),
    };
    let message = work.code.as_ref().and_then(|code| code.message.clone());
    let mut parts = settings(task, &work);
    parts.extend([
        ("Commit message", message.unwrap_or_default()),
        ("Overlaps", overlaps.collect()),
        ("Warnings", warning_lines(&work)),
        ("Check (run by nexus)", check_lines(task, &work)),
        ("Result", task.result_uri.clone().unwrap_or_default()),
        said,
        output,
        ("Plan", plan),
        ("Files", evidence.files.join("\n")),
        changes,
        ("History", steps.collect()),
        ("Cost", cost(task).unwrap_or_default()),
        ("Reason", task.reason().unwrap_or_default().to_owned()),
        ("Actions", actions.join(", ")),
    ]);

    for (title, text) in &parts {
        let print = if prose_titles.contains(title) { prose } else { section };
        print(title, text, out);
    }
}

/// Returns the titles and texts of a task's description, settings and commits.
fn settings(task: &Task, work: &Work) -> Vec<(&'static str, String)> {
    let last_task = task.schedule.as_ref().and_then(|schedule| schedule.last_task.clone());
    vec![
        ("Description", task.text.clone().unwrap_or_default()),
        ("Project", work.project.clone().unwrap_or_default()),
        ("Priority", task.priority.map(|it| it.label().to_owned()).unwrap_or_default()),
        ("Key", task.key.clone().unwrap_or_default()),
        ("After", task.draft.as_ref().map(|it| it.depends_on.join(", ")).unwrap_or_default()),
        ("Created by schedule", task.scheduled_by.clone().unwrap_or_default()),
        ("Last task", last_task.unwrap_or_default()),
        ("Target branch", work.branch.clone().unwrap_or_default()),
        ("Issue", work.issue.clone().unwrap_or_default()),
        ("Requires", work.placement.as_ref().map(placement_text).unwrap_or_default()),
        ("Acceptance criteria", work.criteria.join("\n")),
        ("Code", work.code.as_ref().map(code_lines).unwrap_or_default()),
    ]
}

/// Prints a task with its result and history. No text is shortened or wrapped.
pub(super) fn full(task: Task, out: &mut Out) {
    out.line(&heading(&task));
    let work = task.settings().cloned().unwrap_or_default();
    for (title, text) in settings(&task, &work) {
        section(title, &text, out);
    }
    section("Result", task.result_uri.as_deref().unwrap_or_default(), out);
    section("Reason", task.reason().unwrap_or_default(), out);
    let indent =
        |text: &str, out: &mut Out| text.lines().for_each(|line| out.line(&format!("    {line}")));
    for step in task.history {
        out.line(&format!(
            "\n{}  {}",
            local_text(&step.at),
            step_line(&step).replace('\n', "\n  ")
        ));
        let mut parts = Vec::new();
        if let Some(evidence) = step.evidence {
            let title = if step.did == StepKind::Edited { "Replaced text" } else { "Output" };
            parts.push((title.to_owned(), evidence.output));
            parts.push(("Files".to_owned(), evidence.files.join("\n")));
            parts.push(("Diff".to_owned(), evidence.diff));
        }
        if let Some(check) = step.check {
            parts.push((format!("`{}` {}", check.command, check_text(&check)), check.output));
            parts.push(("Its failed run".to_owned(), check.flake.unwrap_or_default()));
        }
        for (title, text) in parts.iter().filter(|(_, text)| !text.is_empty()) {
            out.line(&format!("  {title}:"));
            indent(text, out);
        }
    }
}

/// Prints a text below its title, unless it is empty.
pub(super) fn section(title: &str, text: &str, out: &mut Out) {
    if !text.is_empty() {
        out.line(&format!("\n{title}:"));
        text.lines().for_each(|line| out.line(&format!("  {line}")));
    }
}

/// Like [`section`], for prose, which a terminal wraps at words.
pub(super) fn prose(title: &str, text: &str, out: &mut Out) {
    if !text.is_empty() {
        out.line(&format!("\n{title}:"));
        text.lines().for_each(|line| out.paragraph(&format!("  {line}"), 2));
    }
}

/// Returns a task's title, followed by its number and its situation.
pub(crate) fn heading(task: &Task) -> String {
    format!("{} (task {}, {})", task.display_title(), task.id, task.situation().label())
}

/// Prints what the agent says about its latest turn, and what nexus has observed.
pub(super) fn outcome(task: &Task, found: &BoardOutput, out: &mut Out) {
    let Some(work) = task.board.as_ref() else { return };
    if task.has_proposal() {
        return;
    }
    if let Some(evidence) = &found.evidence {
        let [said, output] = report(task, work, evidence);
        prose(said.0, &said.1, out);
        section(output.0, &output.1, out);
    }
    section("Check (run by nexus)", &check_lines(task, work), out);
    prose("Warnings", &warning_lines(work), out);
    if work.stack && task.stage() == Stage::Review {
        section("Builds on the tasks", &work.depends_on.join(", "), out);
    }
}

/// Returns a task's tokens and time. A parent's time is left out, because it lacks the subtasks.
fn cost(task: &Task) -> Option<String> {
    let used = plan_summary::tokens(task)?;
    Some(if task.plan.as_ref().is_some_and(|plan| !plan.subtasks.is_empty()) {
        format!("{used} tokens, including its subtasks")
    } else {
        format!("{used} tokens, {} s", task.board.as_ref()?.seconds)
    })
}

/// Returns a line for each warning about a result, and for each host that its sandbox refused.
pub(crate) fn warning_lines(work: &Work) -> String {
    let Some(code) = &work.code else { return String::new() };
    let machine = work.started_on.as_deref().unwrap_or("the worker");
    let hosts = code.refused_hosts.iter().map(|host| {
        format!(
            "The sandbox refused {host}. If the task needs it, run `nexus repo add --allow-host \
             {}` in the clone on {machine}.",
            nexus_vendors::install::quoted(host)
        )
    });
    code.warnings.iter().cloned().chain(hosts).collect::<Vec<_>>().join("\n")
}

/// Returns a line for each of a task's branches and commits.
fn code_lines(code: &Code) -> String {
    let rescued = Some(code.rescued.join(", ")).filter(|branches| !branches.is_empty());
    let lines = [
        ("branch", code.branch.clone()),
        ("base", code.base.clone()),
        ("commit", code.commit.clone()),
        ("checkpoint", code.checkpoint_at.as_deref().map(local_text)),
        ("merged as", code.landed.clone()),
        ("reverted by", code.reverted_by.as_ref().map(|id| format!("task {id}"))),
        ("pull request", code.pull_request.clone()),
        ("rescued", rescued),
        ("purged", code.purged_at.as_deref().map(local_text)),
    ];
    let line = |(label, value): (&str, Option<String>)| Some(format!("{label:<12}  {}\n", value?));
    lines.into_iter().filter_map(line).collect()
}

/// Returns the outcome of the latest check, with its output: less of it if the check passed.
fn check_lines(task: &Task, work: &Work) -> String {
    let mut lines = Vec::from_iter(unchecked_warning(work, task.stage, task.situation()));
    if let Some(check) = work.code.as_ref().and_then(|code| code.check.as_ref()) {
        lines.push(format!("`{}` {}", check.command, check_text(check)));
        let source = format!("To read them, run `nexus task show {} --full`.", task.id);
        let chars_max = if check.passed { PASSED_CHARS_MAX } else { usize::MAX };
        let output = nexus_text::shorten(&check.output, chars_max, &source);
        lines.extend(output.lines().map(|line| format!("  {line}")));
        if let Some(flake) = check.flake.as_ref().filter(|flake| !flake.trim().is_empty()) {
            lines.push("The failed run printed:".to_owned());
            lines.extend(flake.lines().map(|line| format!("  {line}")));
        }
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pending(plan: &serde_json::Value) -> Task {
        let task = serde_json::json!({
            "id": "7", "status": "pending", "progress": 0, "created_at": "", "created_by": "",
            "updated_at": "", "updated_by": "", "actions": [], "plan": plan, "stage": "ready",
            "situation": "to_do",
        });
        serde_json::from_value(task).unwrap()
    }

    #[test]
    fn unstarted_task_is_listed_as_a_to_do() {
        assert_eq!(pending(&serde_json::Value::Null).situation().label(), "to-do");
    }

    #[test]
    fn cost_of_a_parent_includes_its_subtasks() {
        let parent = pending(&serde_json::json!({
            "phase": "running", "revision": 1, "subtasks": ["8"], "done": 0, "total": 1,
            "tokens": 90,
        }));
        assert_eq!(cost(&parent).unwrap(), "90 tokens, including its subtasks");
    }

    #[test]
    fn unnamed_agent_is_shown_by_its_kind() {
        let who = |id: &str, name: &str| Participant { id: id.to_owned(), name: name.to_owned() };
        assert_eq!(participant_name(&who("codex:01a2", "codex:01a2")), "codex");
        assert_eq!(participant_name(&who("codex:01a2", "codex@shop")), "codex@shop");
        assert_eq!(participant_name(&who("person:dana", "dana")), "dana");
        assert_eq!(participant_name(&who("nexus:1", "nexus:1")), "nexus:1");
    }

    #[test]
    fn summary_does_not_mention_a_diff_that_is_not_shown() {
        let message = format!("Task 6 is done.{INCOMPLETE_DIFF_NOTE} To see all changes, run it.");
        assert_eq!(summary(&message, None), "Task 6 is done. To see all changes, run it.");
    }

    #[test]
    fn wait_for_consent_is_left_to_the_outcome() {
        let mut task = pending(&serde_json::Value::Null);
        let message = "Task 7 is not assigned yet. It waits. Task 3 is similar.";
        assert_eq!(without_outcome(message, &task), message);

        let board = serde_json::json!({
            "criteria": [], "risk": "low", "epoch": 1, "seconds": 0, "waiting": "It waits.",
            "waiting_for": {"kind": "consent", "machines": ["desk"]},
        });
        task.board = Some(serde_json::from_value(board).unwrap());
        assert_eq!(without_outcome(message, &task), "Task 3 is similar.");
        assert_eq!(without_outcome("Task 7 is not assigned yet. It waits.", &task), "");
    }
}
