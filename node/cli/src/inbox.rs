//! `nexus inbox`: shows a person's new messages, and everything else that waits for them.

use nexus_adapter::environment::has_agent_token;
use nexus_contract::board::{Action, NextStep, Situation};
use nexus_contract::decisions::State;
use nexus_contract::http::Done;
use nexus_contract::inbox::{Failover, Item, PATH_INBOX, Pending, Summary};
use nexus_contract::mail::{DirectMessage, Read, ReadInput};
use nexus_contract::outbox::PATH_OUTBOX;
use nexus_contract::rights::Access;
use nexus_contract::rights::AccessRequestView;
use nexus_contract::tasks::Task;
use nexus_contract::usage::clock_time;
use nexus_contract::{ErrorCode, limits};
use nexus_node_format::inbox::{self, Subject};
use nexus_node_format::names::shown_name;
use nexus_node_format::time::local_text;
use nexus_rt::boxed;
use serde_json::json;

use crate::meeting::lookup::short_id;
use crate::out::Out;
use crate::person::PersonArgs;
use crate::{Exit, Failure, LocalArgs, agents, call, consent, outbox, percent_encoded};

/// Arguments of `nexus inbox`.
#[derive(Debug, clap::Args)]
pub struct InboxArgs {
    /// Discard a change that is queued on this machine, or that was not applied
    #[arg(long, value_name = "NUMBER")]
    discard: Option<u64>,
    #[command(flatten)]
    person: PersonArgs,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Shows the summary, the pending items (worst first) and the new messages, which it marks as read.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: InboxArgs, out: &mut Out) -> Result<Exit, Failure> {
    if let Some(id) = args.discard {
        let done: Done = args.local.node()?.delete(&format!("{PATH_OUTBOX}/{id}")).await?;
        if out.is_json() {
            out.value(&done);
        } else {
            out.line(&done.message);
        }
        return Ok(Exit::Done);
    }
    // First, so that a failure here leaves the messages unread.
    let pending = pending(&args, out).await?;
    let input = ReadInput { count: limits::MAIL_MAX, ..ReadInput::default() };
    let (mut read, mut result) = args.person.call::<Read>(&args.local, &input).await?;
    if out.is_json() {
        result.extend(pending.map(|pending| ("pending".to_owned(), json!(pending))));
        out.value(&result);
        return Ok(Exit::Done);
    }
    // Without a majority, the messages stay unread, and another run would show the same ones.
    if result.get("stale").is_some_and(|stale| stale == true) {
        read.remaining = 0;
    }
    if let Some(pending) = &pending {
        read.messages.retain(|message| !pending.review_notifications.contains(&message.message_id));
        let entries = inbox::entries(pending, &args.person.id(&args.local));
        if let Some(summary) = pending.summary.as_ref().filter(|summary| summary.has_news()) {
            summary_lines(summary, entries.len()).iter().for_each(|line| out.line(line));
            out.line("");
        }
        if !entries.is_empty() {
            show_pending(&entries, &pending.tasks, out);
        }
        outbox::show_waiting(&args.local, out).await;
        if pending.more_tasks {
            out.warning(
                "there are too many open tasks for the Inbox, so more of them may need you: \
                 run `nexus task list`",
            );
        }
    }
    if read.messages.is_empty() && has_agent_token() {
        out.line("No new messages.");
    } else if read.messages.is_empty() {
        out.line(&format!("No new messages for {}.", args.person.name(&args.local)));
    }
    read.messages.iter().for_each(|message| show(message, out));
    if let Some(last) = read.messages.iter().rfind(|message| message.expects_reply) {
        out.hint(&format!("reply with `nexus send --answer {} TEXT`", last.message_id));
    }
    if read.remaining > 0 {
        out.hint(&format!("{} more are unread: run `nexus inbox` again", read.remaining));
    }
    call::show_marks(&result, out);
    Ok(Exit::Done)
}

/// Fetches the items that wait; `None` if the node is too old to list them, and with an agent
/// token, since the items are for people.
async fn pending(args: &InboxArgs, out: &mut Out) -> Result<Option<Pending>, Failure> {
    if has_agent_token() {
        return Ok(None);
    }
    let path = format!("{PATH_INBOX}?by={}", percent_encoded(&args.person.id(&args.local)));
    let node = args.local.node()?;
    let visit = format!("{path}&visit={}", !out.is_json());
    let mut answer = node.get::<Pending>(&visit).await.map_err(|error| error.into_api_error(None));
    if answer.as_ref().is_err_and(|error| error.code == ErrorCode::BadRequest) {
        // An older node refuses `visit`.
        answer = node.get::<Pending>(&path).await.map_err(|error| error.into_api_error(None));
    }
    match answer {
        Ok(pending) => Ok(Some(pending)),
        Err(error) if error.code == ErrorCode::NotFound => {
            out.warning(
                "the node is an older version that lists only messages: run `nexus restart`",
            );
            Ok(None)
        }
        Err(error) => Err(error.into()),
    }
}

fn summary_lines(summary: &Summary, waiting: usize) -> Vec<String> {
    let Summary { since, finished, tasks, failed, tokens, duration_ms, .. } = summary;
    let period = since
        .as_ref()
        .map_or_else(|| "So far".to_owned(), |at| format!("Since {}", local_text(at)));
    let mut facts = vec![format!("{finished} finished")];
    facts.extend((*failed > 0).then(|| format!("{failed} failed")));
    facts.push(format!("{waiting} waiting for you"));
    facts.extend((*tokens > 0).then(|| format!("{tokens} tokens")));
    facts.extend((*duration_ms >= 1_000).then(|| format!("{} of work", clock_time(*duration_ms))));
    let mut lines = vec![format!("{period}: {}", facts.join(", "))];
    lines.extend(tasks.iter().map(|task| format!("  Finished #{} {}", task.id, task.title)));
    if summary.unlisted() > 0 && !tasks.is_empty() {
        lines.push(format!("  and {} more", summary.unlisted()));
    }
    for Failover { task, from, was_asleep, to, .. } in &summary.failovers {
        let absence = if *was_asleep { "went to sleep" } else { "went offline" };
        lines.push(format!("  {from} {absence}; task {task} continued on {to}"));
    }
    if summary.more_failovers {
        lines.push("  Activity in the web UI has the earlier interruptions".to_owned());
    }
    lines
}

fn show_pending(entries: &[(Item, Subject<'_>)], tasks: &[Task], out: &mut Out) {
    out.line(&format!("Waiting for you: {}", entries.len()));
    for (item, subject) in entries {
        if item.is_risky {
            out.line("High risk:");
        }
        match subject {
            Subject::Approval(approval) => agents::show_approval(approval, out),
            Subject::AccessRequest(AccessRequestView { machine, by, access }) => {
                let is_steer = *access == Access::Steer;
                let access = access.as_str();
                out.line(&format!("{by} on {machine} requests the permission {access}"));
                if is_steer {
                    out.line("  It lets that machine read your sessions, and run anything as you.");
                }
                out.hint(&format!(
                    "grant it with `nexus agents allow {machine} {access} --for 1h`"
                ));
            }
            Subject::Consent(request) => consent::show_request(request, out),
            Subject::Draft(meeting) => {
                let id = short_id(&meeting.id);
                out.line(&format!("Meeting {id} has a draft for you to review: {}", meeting.topic));
                out.hint(&format!("nexus meeting show {id}"));
            }
            Subject::Worker(worker) => {
                out.line(&format!("{} cannot start tasks: {}", worker.machine, worker.why));
                out.hint("it resumes by itself once that is fixed");
            }
            Subject::Cluster(problem) => out.line(&format!("{}: {problem}", inbox::headline(item))),
            Subject::Action(action) => outbox::show_refused(action, out),
            Subject::Repository(alert) => {
                out.line(&format!("{}:", inbox::headline(item)));
                alert.text.lines().for_each(|line| out.line(&format!("  {line}")));
            }
            Subject::Task(_) if !item.tasks.is_empty() => show_unconfirmed(item, tasks, out),
            Subject::Task(task) => show_task(task, out),
            Subject::Vote(decision) => {
                let id = decision.id;
                let options = decision.options.join(" | ");
                let verb = if decision.state == State::Voting { "vote" } else { "settle" };
                out.line(&format!("Vote {id} is open: {} ({options})", decision.question));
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
        out.line(&format!("Schedule {id} ({title}) missed a time: task {open} waits for a worker"));
        return out
            .hint(&format!("nexus task show {open} to see why, or nexus task cancel {open}"));
    }
    if let Some(why) = task.schedule.as_ref().and_then(nexus_node_format::schedules::obstacle) {
        out.line(&format!("Schedule {id} ({}) is {why}", task.display_title()));
        return out.hint(&format!("nexus task resume {id}"));
    }
    if let Some(work) = task.board.as_ref().filter(|_| task.situation() == Situation::CannotStart) {
        out.line(&format!("Task {id} cannot start: {}", task.display_title()));
        work.waiting.iter().for_each(|why| out.line(&format!("  {why}")));
        if let Some(schedule) = &task.scheduled_by {
            out.hint(&format!("if you edit the task, also edit its schedule {schedule}"));
        }
        return;
    }
    let ready = task.board.as_ref().filter(|_| task.situation() == Situation::Ready);
    if let Some(work) = ready.filter(|work| work.confirmed) {
        out.line(&format!(
            "Task {id} has no worker, and no agent is open: {}",
            task.display_title()
        ));
        work.waiting.iter().for_each(|why| out.line(&format!("  {why}")));
        return out.hint(&format!("to do it yourself, run `nexus task claim {id}`"));
    }
    out.line(&format!("Task {id} ({}): {}", task.situation().label(), task.display_title()));
    let warnings = task.board.as_ref().map(crate::task::warning_lines);
    for text in task.code().iter().flat_map(|code| &code.answer).chain(&warnings) {
        text.lines().for_each(|line| out.line(&format!("  {line}")));
    }
    if task.next_step() == Some(NextStep::Reply) {
        return out.hint(&next_commands(task));
    }
    if let Some(work) = &task.board {
        let reasons =
            work.trouble.iter().chain(work.waiting.iter().filter(|_| task.is_superseded()));
        reasons.flat_map(|why| why.lines()).for_each(|line| out.line(&format!("  {line}")));
    }
    if let Some(url) = task.code().and_then(|code| code.pull_request.as_ref()) {
        out.line(&format!("  Pull request: {url}"));
    }
    out.hint(&next_commands(task));
}

/// Returns the commands that settle a task.
fn next_commands(task: &Task) -> String {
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
            format!("{show}, then nexus task approve {id} or nexus task request-changes {id}")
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
            "{show}, then nexus task approve {id} to queue it again, or nexus task reassign {id}"
        ),
        NextStep::Requeue => format!("{show}, then nexus task approve {id} to queue it again"),
        NextStep::Retry => {
            let retry = nexus_node_format::tasks::retry_command(task);
            format!("{show}, then {retry} to retry, or nexus task cancel {id}")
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

fn show(message: &DirectMessage, out: &mut Out) {
    let from = shown_name(&message.from.id, &message.from.name);
    let wants = if message.expects_reply { ", expects a reply" } else { "" };
    let at = local_text(&message.created_at);
    out.line(&format!("{from}, {at} ({}{wants})", message.message_id));
    for line in message.text.lines() {
        out.line(&format!("  {line}"));
    }
}

#[cfg(test)]
mod tests {
    use nexus_contract::inbox::FinishedTask;

    use super::*;

    #[test]
    fn only_an_answer_offers_approve() {
        assert!(reply_hint("2", true, Some("1")).starts_with("nexus task approve 2 "));
        let both = "nexus task approve 2, or nexus task reply 2 TEXT";
        assert_eq!(reply_hint("2", true, None), both);
        assert_eq!(reply_hint("2", false, Some("1")), "nexus task reply 2 TEXT");
    }

    #[test]
    fn summary_counts_the_tasks_that_it_does_not_list() {
        let tasks = vec![FinishedTask { id: "7".to_owned(), title: "Add a cart".to_owned() }];
        let summary =
            Summary { finished: 3, tasks, tokens: 900, duration_ms: 61_000, ..Summary::default() };
        let first = "So far: 3 finished, 2 waiting for you, 900 tokens, 0:01:01 of work";
        assert_eq!(summary_lines(&summary, 2), [first, "  Finished #7 Add a cart", "  and 2 more"]);
    }
}
