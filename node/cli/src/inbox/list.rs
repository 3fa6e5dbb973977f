//! Prints the items of the Inbox, each with the commands that answer it.

use nexus_contract::board::{Action, NextStep, Situation};
use nexus_contract::decisions::State;
use nexus_contract::http::Reading;
use nexus_contract::inbox::{Item, Pending, PlanOfItem, SavedChange};
use nexus_contract::rights::{Access, AccessRequestView};
use nexus_contract::tasks::Task;
use nexus_node_format::inbox::{self, Subject};
use nexus_node_format::outbox::is_answered;

use crate::agents::permissions::{allow_command, describe_scope};
use crate::meeting::lookup::short_id;
use crate::out::Out;
use crate::task::show::heading;
use crate::{agents, consent, outbox};

/// Prints one line for each item, and a heading for each plan.
pub(super) fn titles(entries: &[(Item, Subject<'_>)], out: &mut Out) {
    let mut before = None;
    for (item, subject) in entries {
        if let Some(plan) = inbox::starting_plan(before.replace(item), item) {
            out.line(&format!("  {}", plan_heading(plan)));
        }
        let title = if let Subject::Task(task) = subject
            && item.tasks.is_empty()
        {
            heading(task)
        } else if matches!(subject, Subject::Vote(_) | Subject::Draft(_)) {
            format!("{} ({})", item.title, inbox::headline(item))
        } else {
            format!("{}: {}", inbox::headline(item), item.title)
        };
        out.line(&format!("  {}{title}", if item.plan.is_some() { "  " } else { "" }));
    }
}

/// Returns the revisions that a list of the items shows. Only [`with_commands`] prints the answers
/// and questions of agents, and no list prints another result.
pub(super) fn readings(
    entries: &[(Item, Subject<'_>)],
    tasks: &[Task],
    has_answers: bool,
) -> Vec<Reading> {
    let mut readings = Vec::new();
    for (item, subject) in entries {
        let Subject::Task(task) = subject else { continue };
        if !item.tasks.is_empty() {
            let group = tasks.iter().filter(|task| item.tasks.contains(&task.id));
            readings.extend(group.map(Reading::task_title));
        } else if awaits_start(task) {
            readings.push(Reading::task_title(task));
        } else if has_answers && task.outcome().is_some() {
            readings.push(Reading::task(task));
        } else if matches!(task.next_step(), Some(NextStep::Review | NextStep::Requeue))
            || task.allows(Action::Accept)
        {
            readings.push(Reading::review_title(task));
        }
    }
    readings
}

/// Returns whether a task waits for `nexus task approve-start`.
pub(crate) fn awaits_start(task: &Task) -> bool {
    matches!(task.next_step(), Some(NextStep::ApproveStart | NextStep::ConfirmPlan))
}

/// Prints the tasks whose answer is queued on this machine. They have no items.
pub(super) fn answered(pending: &Pending, out: &mut Out) {
    if !pending.queued_answers.is_empty() {
        out.line("Answered, and queued on this machine:");
    }
    for task in pending.tasks.iter().filter(|task| is_answered(pending, task)) {
        out.line(&format!("  {} (task {})", task.display_title(), task.id));
    }
}

fn plan_heading(PlanOfItem { parent, title, .. }: &PlanOfItem) -> String {
    format!("{title} (the plan of task {parent}):")
}

/// Prints an access request.
pub(super) fn show_access_request(request: &AccessRequestView, out: &mut Out) {
    let AccessRequestView { machine, by, access, .. } = request;
    let scope = describe_scope(request);
    out.line(&format!("{by} on {machine} requests the permission {} {scope}", access.as_str()));
    if *access == Access::Steer {
        out.line("  It lets that machine read your sessions, and run anything as you.");
    }
}

/// Prints a change that an upgrade could not apply, with all of its text.
pub(super) fn show_saved(item: &Item, change: &SavedChange, out: &mut Out) {
    out.line(&format!("{} ({}): {}", inbox::headline(item), change.kind, change.refusal));
    change.text.lines().for_each(|line| out.line(&format!("  {line}")));
}

pub(super) fn with_commands(entries: &[(Item, Subject<'_>)], tasks: &[Task], out: &mut Out) {
    let mut before: Option<&Item> = None;
    for (item, subject) in entries {
        if let Some(plan) = inbox::starting_plan(before, item) {
            out.line(&format!("\n{}", plan_heading(plan)));
        } else if item.plan.is_none() && before.is_some_and(|it| it.plan.is_some()) {
            out.line("");
        }
        before = Some(item);
        if item.is_risky {
            out.line("High risk:");
        }
        match subject {
            Subject::Approval(approval) => agents::show_approval(approval, out),
            Subject::AccessRequest(request) => {
                show_access_request(request, out);
                out.hint(&format!("grant it with `{} --for 1h`", allow_command(request)));
            }
            Subject::Consent(request) => consent::show_request(request, out),
            Subject::Draft(meeting) => {
                let id = short_id(&meeting.id);
                out.line(&format!("{} (meeting {id}, has a draft for you)", meeting.topic));
                out.hint(&format!("nexus meeting show {id}"));
            }
            Subject::Worker(worker) => {
                out.line(&format!("{} cannot start tasks: {}", worker.machine, worker.why));
                out.hint("it resumes by itself once that is fixed");
            }
            Subject::Cluster(problem) => out.line(&format!("{}: {problem}", inbox::headline(item))),
            Subject::Storage(warning) => {
                out.line(&format!("{}: {}", inbox::headline(item), warning.text));
                out.hint(&format!("to hide it, run `nexus inbox --dismiss {}`", item.key));
            }
            Subject::Action(action) => outbox::show_refused(action, out),
            Subject::Saved(change) => {
                show_saved(item, change, out);
                out.hint(&format!(
                    "repeat it if it still applies, then run `nexus inbox --dismiss {}`",
                    item.key
                ));
            }
            Subject::Repository(alert) => {
                out.line(&format!("{}:", inbox::headline(item)));
                alert.text.lines().for_each(|line| out.line(&format!("  {line}")));
                if alert.can_be_dismissed() {
                    out.hint(&format!("to hide it, run `nexus inbox --dismiss {}`", item.key));
                }
            }
            Subject::Task(_) if !item.tasks.is_empty() => show_unconfirmed(item, tasks, out),
            Subject::Task(task) => show_task(task, out),
            Subject::Vote(decision) => {
                let id = decision.id;
                let options = decision.options.join(" | ");
                let verb = if decision.state == State::Voting { "vote" } else { "settle" };
                out.line(&format!("{} (vote {id}: {options})", decision.question));
                out.hint(&format!("nexus decide {verb} {id} OPTION"));
            }
        }
    }
    out.line("");
}

/// Shows the tasks that one agent has created, with the command that confirms exactly these.
fn show_unconfirmed(item: &Item, tasks: &[Task], out: &mut Out) {
    out.line(&format!("{} tasks from {} need approval to start:", item.tasks.len(), item.from));
    for task in item.tasks.iter().filter_map(|id| tasks.iter().find(|task| task.id == *id)) {
        out.line(&format!("  Task {}: {}", task.id, task.display_title()));
    }
    out.hint(&format!(
        "nexus task show ID, then nexus task approve-start {}",
        item.tasks.join(" ")
    ));
}

fn show_task(task: &Task, out: &mut Out) {
    let id = &task.id;
    let unpaused = task.schedule.as_ref().filter(|schedule| !schedule.paused);
    if let Some(open) = unpaused.and_then(|schedule| schedule.blocked_by.as_ref()) {
        let title = task.display_title();
        out.line(&format!("{title} (schedule {id}) missed a time: task {open} waits for a worker"));
        return out
            .hint(&format!("nexus task show {open} to see why, or nexus task cancel {open}"));
    }
    if let Some(why) = task.schedule.as_ref().and_then(nexus_node_format::schedules::obstacle) {
        out.line(&format!("{} (schedule {id}) is {why}", task.display_title()));
        return out.hint(&format!("nexus task resume {id}"));
    }
    if let Some(work) = task.board.as_ref()
        && task.situation() == Situation::CannotStart
    {
        out.line(&heading(task));
        work.waiting.iter().for_each(|why| out.line(&format!("  {why}")));
        if let Some(schedule) = &task.scheduled_by {
            out.hint(&format!("if you edit the task, also edit its schedule {schedule}"));
        }
        return;
    }
    let ready = if task.situation() == Situation::Ready { task.board.as_ref() } else { None };
    if let Some(work) = ready.filter(|work| work.confirmed) {
        out.line(&format!(
            "{} (task {id}) has no worker, and no agent is open",
            task.display_title()
        ));
        work.waiting.iter().for_each(|why| out.line(&format!("  {why}")));
        return out.hint(&format!("to do it yourself, run `nexus task claim {id}`"));
    }
    out.line(&heading(task));
    let warnings = task.board.as_ref().map(crate::task::warning_lines);
    for text in task.code().iter().flat_map(|code| &code.answer).chain(&warnings) {
        text.lines().for_each(|line| out.line(&format!("  {line}")));
    }
    if task.next_step() == Some(NextStep::Reply) {
        return out.hint(&next_commands(task));
    }
    if let Some(work) = &task.board {
        let waiting = if task.is_superseded() { work.waiting.as_ref() } else { None };
        let reasons = work.trouble.iter().chain(waiting);
        reasons.flat_map(|why| why.lines()).for_each(|line| out.line(&format!("  {line}")));
    }
    if let Some(url) = task.code().and_then(|code| code.pull_request.as_ref()) {
        out.line(&format!("  Pull request: {url}"));
    }
    out.hint(&next_commands(task));
}

/// Returns the commands that settle a task.
pub(crate) fn next_commands(task: &Task) -> String {
    let id = &task.id;
    let show = format!("nexus task show {id}");
    let Some(step) = task.next_step() else { return show };
    match step {
        NextStep::FixSettings => show,
        NextStep::Claim => format!("{show}, then nexus task claim {id}"),
        NextStep::ApproveStart => format!("{show}, then nexus task approve-start {id}"),
        NextStep::ConfirmPlan => {
            format!("{show}, then nexus task approve-start {id}, with --edit to change its plan")
        }
        NextStep::RaiseBudget => {
            format!(
                "{show}, then nexus task edit {id} --max-tokens NUMBER, or nexus task cancel {id}"
            )
        }
        NextStep::Review if task.allows(Action::Accept) => {
            format!("{show}, then nexus task approve {id} or nexus task request-changes {id} TEXT")
        }
        NextStep::Review => match task.code().and_then(|code| code.approve_after.first()) {
            Some(first) => format!("{show}; approve task {first} before this one"),
            None => format!("{show}; you cannot approve it, but can request changes"),
        },
        NextStep::Reply => {
            let is_acceptable =
                task.situation() == Situation::Answered && task.allows(Action::Accept);
            reply_hint(id, is_acceptable, task.scheduled_by.as_deref())
        }
        NextStep::Requeue if task.allows(Action::Assign) => format!(
            "{show}, then nexus task approve {id} to queue it again, nexus task reassign {id}, or \
             nexus task cancel {id}"
        ),
        NextStep::Requeue => format!(
            "{show}, then nexus task approve {id} to queue it again, or nexus task cancel {id}"
        ),
        NextStep::Retry => {
            let retry = nexus_node_format::tasks::retry_command(task);
            let effect = match task.cancelled_dependencies() {
                [] => "retry".to_owned(),
                dropped => format!("start without task {}", dropped.join(", ")),
            };
            format!("{show}, then {retry} to {effect}, or nexus task cancel {id}")
        }
        NextStep::Cancel => format!("{show}, or nexus task cancel {id}"),
    }
}

/// Returns the hint for an outcome. An answer blocks its schedule until it is approved.
fn reply_hint(id: &str, is_acceptable: bool, schedule: Option<&str>) -> String {
    let reply = format!("nexus task reply {id} TEXT");
    match schedule {
        _ if !is_acceptable => reply,
        Some(schedule) => {
            format!("nexus task approve {id} to let schedule {schedule} continue, or {reply}")
        }
        None => format!("nexus task approve {id}, or {reply}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_answer_offers_approve() {
        assert!(reply_hint("2", true, Some("1")).starts_with("nexus task approve 2 "));
        let both = "nexus task approve 2, or nexus task reply 2 TEXT";
        assert_eq!(reply_hint("2", true, None), both);
        assert_eq!(reply_hint("2", false, Some("1")), "nexus task reply 2 TEXT");
    }
}
