//! The `read` tool. Reading moves the reader's cursor, so it is a write, unless there is nothing to
//! read. A message counts as seen only once its reader has confirmed it (`confirming`).

use std::collections::BTreeSet;
use std::time::Duration;

use nexus_contract::limits::CLIENT_PATIENCE_MIN;
use nexus_contract::mail::{DirectMessage, ReadInput, ReadOutput, Sender};
use nexus_contract::{ApiError, ErrorCode, Hint, ReadMarks};
use nexus_domain::command::{Confirmation, MailCommand};
use nexus_domain::conversations::caller_row;
use nexus_domain::reply::IdRange;
use nexus_domain::{Command, Fault, Reply, limits, mail, people};
use nexus_node_core::caller::Caller;
use nexus_node_core::outbox::Outbox;
use nexus_node_core::{Call, Context, ToolOutput, ToolResult, errors, with_note};
use nexus_node_format::time;
use nexus_raft::View;
use tokio::time::Instant;

use super::{broadcast_id, by_people, confirming, message_id, message_to_caller, parse_message_id};
use crate::messaging::conversations::require_peer;
use crate::messaging::delivery::Delivery;
use crate::messaging::local_mail::{self, LocalInbox};
use crate::messaging::unread::{self, Attempt};
use crate::pagination;

/// The time that a lagging node waits to apply the messages that were just taken.
const APPLY_WAIT_MAX: Duration = Duration::from_secs(5);
/// The time by which a read may outlast its wait. Most clients end a call after 60 seconds.
const OVERRUN_MAX: Duration = Duration::from_secs(8);
/// The time that a woken read gives the log to move its cursor, before it shows the local messages.
const TAKE_WAIT_MAX: Duration = Duration::from_secs(3);
/// The maximum number of pages that one `read` skips because they were read from the outbox.
const SKIPPED_PAGES_MAX: u32 = 100;

/// The facts about the wait before a read.
#[derive(Clone, Copy, Debug, Default)]
struct Waited {
    /// It took so long that its client may have given it up.
    is_late: bool,
    /// News has just ended it.
    is_woken: bool,
    /// The log has not answered since then, so the read must not ask it again.
    is_stalled: bool,
}

/// `read`.
pub(crate) async fn read(
    context: &Context,
    delivery: &Delivery,
    call: &Call<'_>,
    input: ReadInput,
) -> ToolResult {
    let caller = require_peer(call)?;
    if let Some(id) = &input.message_id {
        let output = read_again(context, call, caller, id).await?;
        delivery.note_fetched(&caller.id, confirming::last_id(&output).unwrap_or(id));
        return Ok(output);
    }
    if let Some(subagent) = call.subagent {
        return Box::pin(delivery.read_as_subagent(&caller.id, subagent, &input)).await;
    }

    let call = &confirming::with_confirmation(context, delivery, call, input.confirm.as_deref())?;
    match &input.confirm {
        Some(id) if people::is_person(&caller.id) => {
            Box::pin(by_people::confirm(context, &caller.id, id)).await?;
        }
        Some(_) | None => local_mail::confirm_reads(context, call),
    }

    let mut output = if input.wait().is_zero() {
        delivery.begin_read(&caller.id);
        read_unread(context, call, &input, Waited::default()).await?
    } else {
        let until = delivery.begin_wait(&caller.id, input.wait(), call.follows_lost_read);
        let reading = Box::pin(wait_and_read(context, delivery, call, &input, until));
        let Ok(output) = tokio::time::timeout_at(until + OVERRUN_MAX, reading).await else {
            // The log may still take messages for this read.
            delivery.note_undelivered(&caller.id);
            return without_messages("The other machines have not answered in time: read again.");
        };
        output?
    };

    local_mail::name_queued_questions(&context.outbox, &caller.id, &mut output);
    confirming::mark_fetched(delivery, &caller.id, &mut output);
    confirming::note_result(delivery, &caller.id, &output);
    let advice = confirming::advice(call, &output);
    let is_locked = context.cluster.read_local(|view| mail::is_next_locked(view, &caller.id));
    let locked = is_locked.unwrap_or(false).then(|| format!("A message waits. {}", mail::LOCKED));
    Ok(with_note(with_note(output, advice), locked))
}

/// Waits for news, but not beyond `until`, and then reads.
async fn wait_and_read(
    context: &Context,
    delivery: &Delivery,
    call: &Call<'_>,
    input: &ReadInput,
    until: Instant,
) -> ToolResult {
    let caller = call.require_caller()?;
    let number = delivery.begin_read(&caller.id);
    let began = Instant::now();
    let confirmed = tokio::time::timeout_at(until, confirming::confirm_now(context, call));
    Box::pin(confirmed).await.unwrap_or(Ok(()))?;

    let is_woken = Box::pin(delivery.wait_for_read(context, call, input, until)).await?;
    if let Some(note) = Box::pin(delivery.hold_during_pause(context, call, until)).await? {
        return without_messages(&note);
    }
    // Its client has probably given up such a wait.
    if delivery.is_overtaken(&caller.id, number) {
        return without_messages("You have begun another read meanwhile, which gets the messages.");
    }

    let is_late = call.confirmation.is_some() && began.elapsed() >= CLIENT_PATIENCE_MIN;
    let waited = Waited { is_late, is_woken, is_stalled: false };
    let reading = Box::pin(read_unread(context, call, input, waited));
    if !is_woken {
        return delivery.complete_read(&caller.id, reading.await?);
    }
    if let Ok(output) = tokio::time::timeout(TAKE_WAIT_MAX, reading).await {
        return delivery.complete_read(&caller.id, output?);
    }

    // The majority has vanished right after the message, and may still move the cursor later.
    delivery.note_undelivered(&caller.id);
    let waited = Waited { is_stalled: true, ..waited };
    let output = Box::pin(read_unread(context, call, input, waited)).await?;
    delivery.complete_read(&caller.id, output)
}

/// Returns the result of a wait that takes no message, for the reason in the note.
fn without_messages(note: &str) -> ToolResult {
    let empty = ReadOutput { messages: Vec::new(), remaining: 0, turns: Vec::new() };
    Ok(with_note(ReadMarks::default().stamp(&empty)?, Some(note.to_owned())))
}

/// Reads the next unread messages, of the log and of this machine's outbox.
async fn read_unread(
    context: &Context,
    call: &Call<'_>,
    input: &ReadInput,
    waited: Waited,
) -> ToolResult {
    let caller = call.require_caller()?;
    if input.confirm.is_some() && people::is_person(&caller.id) {
        return Box::pin(by_people::unread(context, call, input.count)).await;
    }

    // Load the outbox before the log is read, or a message sent in between could be missed.
    let inbox = LocalInbox::current(context, &caller.id)?;
    let mut request_id = call.request_id.map(str::to_owned);
    let mut confirmation = call.confirmation;
    let mut skipped = 0;
    loop {
        let page = Call { request_id: request_id.as_deref(), confirmation, ..call.clone() };
        let mut output = Box::pin(read_log(context, &page, input, waited)).await?;
        let last = confirming::last_id(&output).and_then(parse_message_id);
        let has_skipped = inbox.merge_read(context, call, input.count, &mut output).await?;
        if !has_skipped || skipped == SKIPPED_PAGES_MAX {
            return Ok(output);
        }
        skipped += 1;
        if let (Some(Confirmation::Upto(_)), Some(last)) = (confirmation, last) {
            confirmation = Some(Confirmation::Upto(last));
        }
        // A retry derives the same ids, and so gets the same pages.
        request_id = call.request_id.map(|id| format!("{id:.190}-p{skipped}"));
    }
}

/// Reads the next unread messages of the log.
async fn read_log(
    context: &Context,
    call: &Call<'_>,
    input: &ReadInput,
    waited: Waited,
) -> ToolResult {
    let preview = peek(context, call, call.require_caller()?, input, waited);
    let take = |attempt| take(context, call, input, waited, attempt);
    unread::read_unread(context, call, "", take, preview).await
}

/// Returns the advice for a read that was cut short.
pub(crate) fn more_unread(count: u64) -> String {
    format!("{count} more messages are unread: call read again.")
}

/// Returns the unread messages and moves the reader's cursor; `None` if no majority answers.
async fn take(
    context: &Context,
    call: &Call<'_>,
    input: &ReadInput,
    waited: Waited,
    attempt: Attempt,
) -> Result<Option<ToolOutput>, ApiError> {
    if waited.is_stalled {
        return Ok(None);
    }
    let caller = call.require_caller()?;
    let call = &attempt.call(call);
    match context.ensure_registered(call, caller).await {
        Ok(()) => {}
        Err(error) if error.code == ErrorCode::NoQuorum => return Ok(None),
        Err(error) => return Err(error),
    }

    let confirmation = call.confirmation;
    let take = |limit, is_late: bool| {
        Command::Mail(MailCommand::Take { limit, confirmation, is_late: is_late.then_some(true) })
    };
    let query = |view: &View<'_>| {
        // A retry must propose the same command as its first attempt, or the log rejects its id.
        let limits = attempt.limits(call, input.count, limits::MAIL_READ_MAX).into_iter();
        // A locked message lowers the limit.
        let limits = limits.chain(0..input.count);
        let candidates = limits.flat_map(|limit| [take(limit, false), take(limit, true)]);
        if let Some(first) = context.first_command(view, call, caller, candidates)? {
            return Ok(Some(first));
        }
        let position = mail::read_position(view, &caller.id, call.confirmation)?;
        let has_messages = position.readable.after < position.readable.upto;
        if !has_messages && !position.moves_cursor && !context.is_repeated(view, call, caller)? {
            return Ok(None);
        }
        let count = mail::takeable(view, &caller.id, position.readable, input.count)?;
        if count == 0 && input.count > 0 {
            let confirms = position.moves_cursor && confirmation.is_some();
            return Ok(confirms.then(|| take(0, waited.is_late)));
        }
        Ok(Some(take(take_limit(view, call, caller, count)?, waited.is_late)))
    };

    // A message that the log has just delivered shows that a majority answers.
    let mut command = None;
    if waited.is_woken && context.cluster.unavailable_reason().is_none() {
        command = context.cluster.read_local(query).map_err(errors::read_failed)?;
    }
    // Look before writing, so that a read with nothing to take costs no log entry.
    if command.is_none() {
        let fresh = context.read(query).await?;
        if fresh.stale.is_some() {
            return Ok(None);
        }
        command = fresh.value;
    }
    let Some(take) = command else {
        let empty = ReadOutput { messages: Vec::new(), remaining: 0, turns: Vec::new() };
        return ReadMarks::default().stamp(&empty).map(Some);
    };

    let committed = match context.propose(call, take).await {
        Ok(committed) => committed,
        Err(error) if error.code() == ErrorCode::NoQuorum => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let Reply::Taken { again, fresh, .. } = committed.reply else {
        return Err(errors::unexpected_reply(call.tool));
    };

    // The reply has only ranges of ids. Their messages are loaded once this node has applied it.
    let is_here = committed.applied_here
        || context.cluster.wait_applied(committed.index, APPLY_WAIT_MAX).await;
    if !is_here {
        return Err(messages_not_visible(call.request_id));
    }
    let offer = mail::NextMessages { again, fresh };
    let output = context.cluster.read_local(|view| load_messages(view, &caller.id, offer));
    let output = output.map_err(errors::read_failed)?;
    let is_cut = call.bytes_max.is_some() && output.remaining > 0;
    let next = || more_unread(output.remaining);
    ReadMarks { next: is_cut.then(next), ..ReadMarks::default() }.stamp(&output).map(Some)
}

/// Returns the number of messages to take, limited to those that fit into the result.
fn take_limit(view: &View<'_>, call: &Call<'_>, caller: &Caller, count: u32) -> Result<u32, Fault> {
    let Some(bytes_max) = call.bytes_max else { return Ok(count) };
    let offer = mail::next(view, &caller.id, count, call.confirmation)?;
    let waiting = load_messages(view, &caller.id, offer)?;
    Ok(pagination::fitting(&waiting.messages, bytes_max).unwrap_or(count))
}

/// Returns a message that the caller has already received, for example to continue a long one.
async fn read_again(
    context: &Context,
    call: &Call<'_>,
    caller: &Caller,
    message_id: &str,
) -> ToolResult {
    let number = parse_message_id(message_id);
    let fresh = context
        .read(|view| {
            let now = caller_row(view, &caller.id)?.map_or(0, |row| row.incarnation);
            let inbox =
                LocalInbox::load(view, &context.outbox, context.cluster.node(), &caller.id)?;
            let remaining = inbox.unread(view)?;
            if let Some(entry) = inbox.find(message_id) {
                let found = entry.message(view)?;
                return Ok(found.map(|found| (DirectMessage { again: true, ..found }, remaining)));
            }
            let Some(number) = number else { return Ok(None) };
            let found = mail::message(view, &caller.id, number)?;
            Ok(found.map(|found| (to_direct_message(found, now, true), remaining)))
        })
        .await?;

    let marks = context.marks(call, &fresh);
    let (message, remaining) = fresh.value.ok_or_else(|| {
        let hint = Hint::text("only its recipient can read a message");
        errors::not_found_as_of(&marks, "messageId", &message_to_caller(message_id), hint)
    })?;
    marks.stamp(&ReadOutput { messages: vec![message], remaining, turns: Vec::new() })
}

/// Returns the error for messages that were taken but have not reached this node yet.
fn messages_not_visible(request_id: Option<&str>) -> ApiError {
    let text = match request_id {
        Some(_) => {
            "the messages are marked as read, but this machine is too far behind to show them: \
             call again with the same request id to get them"
        }
        None => {
            "the messages are marked as read, but this machine is too far behind to show them. The \
             next process of this session gets them again. Only a call with a requestId can be \
             repeated to show them"
        }
    };
    errors::done_but_not_visible(text, request_id)
}

/// Returns the unread messages that this node knows of, without moving the reader's cursor, and
/// whether they are stale.
async fn peek(
    context: &Context,
    call: &Call<'_>,
    caller: &Caller,
    input: &ReadInput,
    waited: Waited,
) -> Result<(ToolOutput, bool), ApiError> {
    let query = |view: &View<'_>| {
        let offer = preview(view, &context.outbox, call, &caller.id, input.count)?;
        let mut output = load_messages(view, &caller.id, offer)?;
        let default_bytes = usize::try_from(limits::MAIL_TAKE_BYTES_MAX).unwrap_or(usize::MAX);
        let bytes_max = call.bytes_max.unwrap_or(default_bytes);
        let fitting = pagination::fitting(&output.messages, bytes_max);
        output.messages.truncate(fitting.map_or(usize::MAX, |count| count as usize));
        // The messages that are returned stay unread.
        output.remaining = mail::unread(view, &caller.id)?;
        Ok(output)
    };
    let fresh = if waited.is_stalled {
        context.cluster.read_stale(query).map_err(errors::read_failed)?
    } else {
        context.read(query).await?
    };

    let mut marks = context.marks(call, &fresh);
    marks.cursor_moved = Some(false);
    Ok((marks.stamp(&fresh.value)?, fresh.stale.is_some()))
}

/// Returns the messages that a read shows while it cannot move the cursor. It passes over those
/// that the reader names, or has answered through the outbox, which would hide all newer ones.
pub(crate) fn preview(
    view: &View<'_>,
    outbox: &Outbox,
    call: &Call<'_>,
    reader: &str,
    count: u32,
) -> Result<mail::NextMessages, Fault> {
    let position = mail::read_position(view, reader, call.confirmation)?;
    let IdRange { mut after, upto: last } = position.readable;
    if let Some(Confirmation::Upto(id)) = call.confirmation {
        after = after.max(mail::number_of(view, reader, id)?.unwrap_or(0));
    }

    let mut answered = BTreeSet::new();
    for id in local_mail::answered_here(outbox, reader).iter().filter_map(|it| parse_message_id(it))
    {
        answered.extend(mail::number_of(view, reader, id)?);
    }
    while answered.contains(&(after + 1)) {
        after += 1;
    }

    // Answered messages among the rest are removed later, so they do not count.
    let others = (after + 1..=last).filter(|number| !answered.contains(number));
    let upto = others.take(count as usize).last().unwrap_or(after);
    let middle = position.offered.clamp(after, upto);
    Ok(mail::NextMessages {
        again: IdRange { after, upto: middle },
        fresh: IdRange { after: middle, upto },
    })
}

/// Loads the messages of an offer, and counts those that are still unread after them.
fn load_messages(
    view: &View<'_>,
    reader: &str,
    offer: mail::NextMessages,
) -> Result<ReadOutput, Fault> {
    let now = caller_row(view, reader)?.map_or(0, |row| row.incarnation);
    let mut messages = Vec::new();
    for (range, again) in [(offer.again, true), (offer.fresh, false)] {
        if range.after < range.upto {
            let found = mail::load(view, reader, range, usize::MAX)?;
            messages
                .extend(found.into_iter().map(|message| to_direct_message(message, now, again)));
        }
    }
    Ok(ReadOutput { messages, remaining: mail::unread(view, reader)?, turns: Vec::new() })
}

pub(crate) fn to_direct_message(message: mail::Message, now: u64, again: bool) -> DirectMessage {
    let mail::Message { envelope, text, .. } = message;
    let again = again || envelope.local_read.is_some();
    let unanswered_id = if let Some(mail::Subject::Unanswered(id)) = envelope.subject {
        Some(message_id(id))
    } else {
        None
    };
    DirectMessage {
        message_id: message_id(envelope.id),
        from: Sender { id: envelope.from, name: envelope.from_name },
        reply_to: envelope.reply_to.map(message_id),
        // A bot answers every question that it reads, and must not answer a repeat twice.
        is_question: envelope.is_question && !(again && envelope.answered_by.is_some()),
        text,
        created_at: time::text(envelope.at),
        expects_reply: envelope.expects_reply,
        again,
        // 0 means that the reader's process was unknown when the message was sent.
        earlier: envelope.incarnation != 0 && envelope.incarnation != now,
        broadcast_id: envelope.broadcast.map(broadcast_id),
        unanswered_id,
        asked_as: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nexus_domain::NodeId;

    fn message(incarnation: u64) -> mail::Message {
        mail::Message {
            number: 3,
            envelope: mail::Envelope {
                id: 12,
                subject: None,
                broadcast: None,
                local_read: None,
                forwarded_as: None,
                copy_of: None,
                answer_to: None,
                is_question: false,
                silence: None,
                from: "codex:a".into(),
                from_name: "codex@app".into(),
                reply_to: Some(7),
                at: 1_000,
                tick: 5,
                away: 0,
                expects_reply: true,
                wake: false,
                bytes: 2,
                node: NodeId(1),
                incarnation,
                answered_by: None,
            },
            text: "ü".into(),
        }
    }

    #[test]
    fn direct_message_converts_all_fields() {
        let shown = serde_json::to_value(to_direct_message(message(4), 4, false)).unwrap();
        let expected = serde_json::json!({
            "messageId": "dm-000000000012", "from": {"id": "codex:a", "name": "codex@app"},
            "replyTo": "dm-000000000007", "text": "ü", "createdAt": "1970-01-01T00:00:01.000Z",
            "expectsReply": true,
        });
        assert_eq!(shown, expected);
    }

    #[test]
    fn message_to_an_earlier_process_is_flagged() {
        for (then, now, earlier) in
            [(4, 4, false), (4, 5, true), (4, 0, true), (0, 5, false), (0, 0, false)]
        {
            assert_eq!(
                to_direct_message(message(then), now, false).earlier,
                earlier,
                "{then} to {now}"
            );
        }
        assert!(to_direct_message(message(4), 4, true).again);
    }
}
