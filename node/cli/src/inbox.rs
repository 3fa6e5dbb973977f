//! `nexus inbox`: shows a person's new messages, and everything else that waits for them.

mod list;
mod messages;
pub(crate) mod pass;

pub(crate) use list::{awaits_start, next_commands};
use nexus_adapter::environment::has_agent_token;
use nexus_contract::http::Done;
use nexus_contract::inbox::{Dismissal, Failover, Item, PATH_INBOX, Pending, Summary};
use nexus_contract::outbox::PATH_OUTBOX;
use nexus_contract::usage::clock_time;
use nexus_node_format::inbox;
use nexus_node_format::time::local_text;
use nexus_rt::boxed;
use serde_json::{Value, json};

use crate::meeting::drafts::rename_in_outcome;
use crate::out::Out;
use crate::person::{CallerArgs, PersonArgs};
use crate::{Exit, Failure, LocalArgs, call, outbox, percent_encoded, prompt};

const AFTER_HELP: &str = "\
In a terminal, it then goes through the items, and asks for your answer to each.
Enter leaves an item for later, and Ctrl-C ends the questions.";

/// Arguments of `nexus inbox`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct InboxArgs {
    /// Ask nothing, and print the commands that answer each item [default outside a terminal]
    #[arg(long)]
    list: bool,
    /// Hide a warning, mark a question as read, or deny an access request
    #[arg(long, value_name = "KEY", conflicts_with = "discard")]
    dismiss: Option<String>,
    /// Discard a message or change that is queued on this machine, or was refused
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

/// Shows the summary, the pending items (worst first) and the new messages. It marks the messages
/// as read, except open questions.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: InboxArgs, out: &mut Out) -> Result<Exit, Failure> {
    let mut caller =
        CallerArgs { person: args.person.clone(), local: args.local.clone(), json: false };
    if let Some(id) = args.discard {
        return discard(&caller, id, out).await.map(|()| Exit::Done);
    }
    if let Some(key) = &args.dismiss {
        return dismiss(&caller, key, out).await.map(|()| Exit::Done);
    }
    let asks = !args.list && prompt::is_interactive(out);
    let pending = pending(&args, out).await?;
    let (mut read, mut result, unconfirmed) = messages::fetch(&caller).await?;
    if out.is_json() {
        result.extend(pending.map(|pending| ("pending".to_owned(), json!(pending))));
        out.value(&result);
        unconfirmed.confirm(&caller, out).await;
        return Ok(Exit::Done);
    }
    let fetched = read.messages.len();
    let mut entries = Vec::new();
    if let Some(pending) = &pending {
        read.messages.retain(|message| !pending.review_notifications.contains(&message.message_id));
        entries = inbox::entries(pending, &args.person.id(&args.local));
        if let Some(summary) = pending.summary.as_ref().filter(|summary| summary.has_news()) {
            summary_lines(summary, pending.waiting).iter().for_each(|line| out.line(line));
            out.line("");
        }
        if pending.waiting > 0 {
            out.line(&format!("Waiting for you: {}", pending.waiting));
        }
        if asks && !entries.is_empty() {
            list::titles(&entries, out);
        } else if !entries.is_empty() {
            list::with_commands(&entries, &pending.tasks, out);
        }
        caller.note_printed(list::readings(&entries, &pending.tasks, !asks), out).await;
        list::answered(pending, out);
        outbox::show_waiting(&args.local, out).await;
        if let Some(since) = &pending.paused_since {
            out.warning(&crate::work_pause::reminder(since));
        }
        if pending.more_tasks {
            out.warning(
                "there are too many open tasks for the Inbox, so more of them may need you: \
                 run `nexus task list`",
            );
        }
    }
    // A whole page can consist of notifications that the items above replace.
    let has_none = read.messages.is_empty() && read.remaining == 0;
    if has_none && has_agent_token() {
        out.line("No new messages.");
    } else if has_none {
        out.line(&format!("No new messages for {}.", args.person.name(&args.local)));
    }
    for message in &mut read.messages {
        Box::pin(rename_in_outcome(&args.person, &args.local, message)).await;
        messages::show(message, out);
    }
    unconfirmed.confirm(&caller, out).await;
    if let Some(last) = read.messages.iter().rfind(|message| message.expects_reply && !asks) {
        out.hint(&format!("reply with `nexus send --answer {} TEXT`", last.message_id));
    }
    if let Some(last) = read.messages.iter().rfind(|message| message.is_question) {
        let key = inbox::key("message", &last.message_id);
        out.hint(&format!("a question stays until you reply or run `nexus inbox --dismiss {key}`"));
    }
    if read.remaining > 0 && read.messages.iter().filter(|it| it.is_question).count() == fetched {
        out.hint(&format!("{} more are unread: first answer or dismiss these", read.remaining));
    } else if read.remaining > 0 {
        out.hint(&format!("{} more are unread: run `nexus inbox` again", read.remaining));
    }
    call::show_marks(&result, out);
    if asks {
        caller.person.may_queue = true;
        Box::pin(pass::run(&caller, &read.messages, &entries, out)).await?;
        if !entries.is_empty() && Box::pin(has_new_items(&args, &entries)).await {
            out.hint("more has arrived meanwhile: run `nexus inbox` again");
        }
    }
    Ok(Exit::Done)
}

/// Returns whether the Inbox has an item that is not in `shown`; false if it cannot be read.
async fn has_new_items(args: &InboxArgs, shown: &[(Item, inbox::Subject<'_>)]) -> bool {
    let person = args.person.id(&args.local);
    let Ok(node) = args.local.node() else { return false };
    let path = format!("{PATH_INBOX}?by={}", percent_encoded(&person));
    let Ok(pending) = node.get::<Pending>(&path).await else { return false };
    let is_shown = |item: &Item| shown.iter().any(|(old, _)| old.key == item.key);
    inbox::entries(&pending, &person).iter().any(|(item, _)| !is_shown(item))
}

async fn discard(caller: &CallerArgs, id: u64, out: &mut Out) -> Result<(), Failure> {
    let done: Done = caller.local.node()?.delete(&format!("{PATH_OUTBOX}/{id}")).await?;
    if out.is_json() {
        out.value(&done);
    } else {
        out.line(&done.message);
    }
    Ok(())
}

async fn dismiss(caller: &CallerArgs, key: &str, out: &mut Out) -> Result<(), Failure> {
    let body = Dismissal { by: caller.by(), key: key.to_owned() };
    let answer = caller.local.node()?.post(PATH_INBOX, &body).await;
    let done: Value = answer?;
    if out.is_json() {
        out.value(&done);
    } else {
        out.line("Dismissed.");
    }
    Ok(())
}

/// Fetches the items that wait; `None` with an agent token, since the items are for people.
async fn pending(args: &InboxArgs, out: &Out) -> Result<Option<Pending>, Failure> {
    if has_agent_token() {
        return Ok(None);
    }
    let path = format!("{PATH_INBOX}?by={}", percent_encoded(&args.person.id(&args.local)));
    let node = args.local.node()?;
    let visit = format!("{path}&visit={}", !out.is_json());
    Ok(Some(node.get(&visit).await?))
}

fn summary_lines(summary: &Summary, waiting: usize) -> Vec<String> {
    let Summary { since, finished, tasks, failed, tokens, duration_ms, .. } = summary;
    let period = since
        .as_ref()
        .map_or_else(|| "So far".to_owned(), |at| format!("Since {}", local_text(at)));
    let mut facts = vec![format!("{finished} finished")];
    facts.extend((*failed > 0).then(|| format!("{failed} failed")));
    facts.push(format!("{waiting} waiting for you"));
    let at_least = if summary.tokens_incomplete { "at least " } else { "" };
    facts.extend((*tokens > 0).then(|| format!("{at_least}{tokens} tokens")));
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

#[cfg(test)]
mod tests {
    use nexus_contract::inbox::FinishedTask;

    use super::*;

    #[test]
    fn summary_counts_the_tasks_that_it_does_not_list() {
        let tasks = vec![FinishedTask { id: "7".to_owned(), title: "Add a cart".to_owned() }];
        let summary =
            Summary { finished: 3, tasks, tokens: 900, duration_ms: 61_000, ..Summary::default() };
        let first = "So far: 3 finished, 2 waiting for you, 900 tokens, 0:01:01 of work";
        assert_eq!(summary_lines(&summary, 2), [first, "  Finished #7 Add a cart", "  and 2 more"]);
    }
}
