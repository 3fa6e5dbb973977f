//! `read` for a person who passes `confirm`, as `nexus inbox` does.
//!
//! Such a read marks nothing that it returns. Its caller shows the messages first, and names the
//! last one afterwards. Until then, they stay unread in the web UI too.

use nexus_contract::mail::{DirectMessage, ReadOutput};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::MailCommand;
use nexus_domain::{Command, Fault, Read, limits, mail};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::outbox::{LocalRead, QueuedMessage};
use nexus_node_core::{Call, Context, ToolResult, errors};
use nexus_raft::View;

use super::parse_message_id;
use super::reading::to_direct_message;
use crate::messaging::local_mail::{self, Entry, LocalInbox};
use crate::pagination;

/// Returns a person's oldest unread messages, of the log and of this machine's outbox.
pub(super) async fn unread(context: &Context, call: &Call<'_>, count: u32) -> ToolResult {
    let caller = call.require_caller()?;
    match context.ensure_registered(call, caller).await {
        Err(error) if error.code != ErrorCode::NoQuorum => return Err(error),
        Ok(()) | Err(_) => {}
    }

    let default_bytes = usize::try_from(limits::MAIL_TAKE_BYTES_MAX).unwrap_or(usize::MAX);
    let query = |view: &View<'_>| {
        let (mut messages, all) = load(context, view, &caller.id, count as usize)?;
        let fitting = pagination::fitting(&messages, call.bytes_max.unwrap_or(default_bytes));
        messages.truncate(fitting.unwrap_or(count) as usize);
        let remaining = all.saturating_sub(nexus_node_format::to_u64(messages.len()));
        Ok(ReadOutput { messages, remaining, turns: Vec::new() })
    };
    let fresh = context.read(query).await?;

    let mut marks = context.marks(call, &fresh);
    marks.cursor_moved = fresh.stale.is_some().then_some(false);
    marks.stamp(&fresh.value)
}

/// Returns at most `count` unread messages, oldest first, and the number of all unread ones.
fn load(
    context: &Context,
    view: &View<'_>,
    person: &str,
    count: usize,
) -> Result<(Vec<DirectMessage>, u64), Fault> {
    let inbox = LocalInbox::load(view, &context.outbox, context.cluster.node(), person)?;
    let answered = local_mail::answered_here(&context.outbox, person);
    let is_read_here = |id| inbox.entries.iter().any(|it| it.logged == id && it.queued.was_read());

    let mut messages = Vec::new();
    let mut all = inbox.unread(view)?;
    for found in mail::oldest_unread(view, person, count + answered.len() + inbox.entries.len())? {
        if !is_read_here(Some(found.envelope.id)) && !mail::is_locked(view, found.envelope.id)? {
            let incarnation = found.envelope.incarnation;
            messages.push(to_direct_message(found, incarnation, false));
        }
    }
    for entry in inbox.entries.iter().filter(|it| it.is_pending() && !it.queued.was_read()) {
        messages.extend(entry.message(view)?);
    }

    let before = messages.len();
    messages.retain(|message| !answered.contains(&message.message_id));
    all = all.saturating_sub(nexus_node_format::to_u64(before - messages.len()));
    messages.truncate(count);
    Ok((messages, all))
}

/// Marks a person's messages as read, up to the one with this id. An id of the log confirms none of
/// the outbox, nor the reverse. An id that is not the person's own confirms nothing. Open
/// questions stay unread, as they do in a conversation of the web UI.
pub(super) async fn confirm(context: &Context, person: &str, id: &str) -> Result<(), ApiError> {
    if let Some(upto) = QueuedMessage::parse_id(id) {
        let is_own = context.outbox.addressed_to(person).iter().any(|it| it.number == upto);
        let is_shown = |it: &Entry| is_own && it.queued.number <= upto && !it.is_question();
        return mark_in_outbox(context, person, is_shown).await;
    }

    let Some(id) = parse_message_id(id) else { return Ok(()) };
    let shown = context.cluster.read_local(|view| {
        let upto = mail::number_of(view, person, id)?.unwrap_or(0);
        without_questions(view, mail::unread_ids_upto(view, person, upto, limits::MAIL_SEEN_MAX)?)
    });
    mark_in_log(context, person, shown.map_err(errors::read_failed)?).await
}

/// Marks messages of the log as read, except those that this machine cannot open.
pub(crate) async fn mark_in_log(
    context: &Context,
    person: &str,
    shown: Vec<u64>,
) -> Result<(), ApiError> {
    let readable = context.cluster.read_local(|view| {
        let mut readable = Vec::new();
        for id in shown {
            readable.extend((!mail::is_locked(view, id)?).then_some(id));
        }
        Ok(readable)
    });
    let messages = readable.map_err(errors::read_failed)?;
    if !messages.is_empty() {
        let call = Call::new("read", CallerState::Known(person_caller(person)));
        context.propose(&call, Command::Mail(MailCommand::MarkSeen { messages })).await?;
    }
    Ok(())
}

/// Marks messages that were queued on this machine. The node reports that to the log later.
pub(crate) async fn mark_in_outbox(
    context: &Context,
    person: &str,
    is_selected: impl Fn(&Entry) -> bool,
) -> Result<(), ApiError> {
    for entry in LocalInbox::current(context, person)?.entries {
        let is_unread = entry.logged.is_none() || entry.is_unread_in_log();
        if !is_unread || entry.queued.was_read() || !is_selected(&entry) {
            continue;
        }
        let read =
            LocalRead { request_id: None, incarnation: 0, is_confirmed: true, is_repeated: false };
        if let Err(error) = context.outbox.set_read(entry.queued.number, read).await {
            tracing::warn!("outbox: {}", nexus_rt::error_chain(&error));
            let text = "cannot mark a queued message as read: check this machine's disk";
            return Err(ApiError::new(ErrorCode::Busy, text));
        }
    }
    Ok(())
}

/// Removes the ids of open questions.
pub(crate) fn without_questions(state: &dyn Read, ids: Vec<u64>) -> Result<Vec<u64>, Fault> {
    let mut others = Vec::new();
    for id in ids {
        let found = mail::envelope(state, id)?;
        if found.is_some_and(|(_, it)| !it.is_question || it.answered_by.is_some()) {
            others.push(id);
        }
    }
    Ok(others)
}
