//! The `read` tool. Reading moves the reader's cursor, so it is a write, unless there is nothing to
//! read. A delivered message counts as seen only after the same process is active again.

use std::time::Duration;

use nexus_contract::mail::{DirectMessage, ReadInput, ReadOutput, Sender};
use nexus_contract::{ApiError, ErrorCode, Hint, ReadMarks};
use nexus_domain::command::mail::MailCommand;
use nexus_domain::conversations::caller_row;
use nexus_domain::{Command, Fault, Reply, limits, mail};
use nexus_node_core::caller::Caller;
use nexus_node_core::{Call, Context, ToolOutput, ToolResult, errors};
use nexus_node_format::time;
use nexus_raft::View;

use super::{broadcast_id, message_id, message_to_caller, parse_message_id};
use crate::messaging::conversations::require_peer;
use crate::messaging::delivery::Delivery;
use crate::messaging::local_mail::{self, LocalInbox};
use crate::messaging::unread::{self, Attempt};
use crate::pagination;

/// The time that a lagging node waits to apply the messages that were just taken.
const APPLY_WAIT_MAX: Duration = Duration::from_secs(5);
/// The maximum number of pages that one `read` skips because they were read from the outbox.
const SKIPPED_PAGES_MAX: u32 = 100;

/// `read`.
pub(crate) async fn read(
    context: &Context,
    delivery: &Delivery,
    call: &Call<'_>,
    input: ReadInput,
) -> ToolResult {
    let caller = require_peer(call)?;
    if let Some(id) = &input.message_id {
        return read_again(context, call, caller, id).await;
    }
    local_mail::confirm_reads(context, call);
    if input.wait().is_zero() {
        return read_unread(context, call, caller, &input).await;
    }

    let until = tokio::time::Instant::now() + input.wait();
    Box::pin(delivery.wait_for_read(context, call, caller, &input)).await?;
    if let Some(empty) = Box::pin(delivery.hold_during_pause(context, call, until)).await? {
        return Ok(empty);
    }
    let output = Box::pin(read_unread(context, call, caller, &input)).await?;
    delivery.complete_read(&caller.id, output)
}

/// Reads the next unread messages, of the log and of this machine's outbox.
async fn read_unread(
    context: &Context,
    call: &Call<'_>,
    caller: &Caller,
    input: &ReadInput,
) -> ToolResult {
    // Load the outbox before the log is read, or a message sent in between could be missed.
    let inbox = LocalInbox::current(context, &caller.id)?;
    let mut request_id = call.request_id.map(str::to_owned);
    let mut skipped = 0;
    loop {
        let page = Call { request_id: request_id.as_deref(), ..call.clone() };
        let mut output = Box::pin(read_log(context, &page, caller, input)).await?;
        let has_skipped = inbox.merge_read(context, call, input.count, &mut output).await?;
        if !has_skipped || skipped == SKIPPED_PAGES_MAX {
            return Ok(output);
        }
        skipped += 1;
        // A retry derives the same ids, and so gets the same pages.
        request_id = call.request_id.map(|id| format!("{id:.190}-p{skipped}"));
    }
}

/// Reads the next unread messages of the log.
async fn read_log(
    context: &Context,
    call: &Call<'_>,
    caller: &Caller,
    input: &ReadInput,
) -> ToolResult {
    let preview = peek(context, call, caller, input);
    let take = |attempt| take(context, call, caller, input, attempt);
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
    caller: &Caller,
    input: &ReadInput,
    attempt: Attempt,
) -> Result<Option<ToolOutput>, ApiError> {
    let call = &attempt.call(call);
    match context.ensure_registered(call, caller).await {
        Ok(()) => {}
        Err(error) if error.code == ErrorCode::NoQuorum => return Ok(None),
        Err(error) => return Err(error),
    }

    let take = |limit| Command::Mail(MailCommand::Take { limit });
    let query = |view: &View<'_>| {
        // A retry must propose the same command as its first attempt, or the log rejects its id.
        let candidates =
            attempt.limits(call, input.count, limits::MAIL_READ_MAX).into_iter().map(take);
        if let Some(first) = context.first_command(view, call, caller, candidates)? {
            return Ok(Some(first));
        }
        // Unconfirmed messages may have to be delivered again.
        let must_take =
            mail::has_unconfirmed(view, &caller.id)? || context.is_repeated(view, call, caller)?;
        if !must_take && mail::unread(view, &caller.id)? == 0 {
            return Ok(None);
        }
        Ok(Some(take(take_limit(view, call, caller, input.count)?)))
    };
    // Look before writing, so that a read with nothing to take costs no log entry.
    let fresh = context.read(query).await?;
    if fresh.stale.is_some() {
        return Ok(None);
    }
    let Some(take) = fresh.value else {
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
    let offer = mail::next(view, &caller.id, count)?;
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
        let hint =
            Hint::text("only its recipient can read a message, for a day after the first time");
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
) -> Result<(ToolOutput, bool), ApiError> {
    let fresh = context
        .read(|view| {
            let limit = take_limit(view, call, caller, input.count)?;
            let offer = mail::next(view, &caller.id, limit)?;
            let mut output = load_messages(view, &caller.id, offer)?;
            // The messages that are returned stay unread.
            output.remaining = mail::unread(view, &caller.id)?;
            Ok(output)
        })
        .await?;
    let mut marks = context.marks(call, &fresh);
    marks.cursor_moved = Some(false);
    Ok((marks.stamp(&fresh.value)?, fresh.stale.is_some()))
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

fn to_direct_message(message: mail::Message, now: u64, again: bool) -> DirectMessage {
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
        is_question: envelope.is_question,
        text,
        created_at: time::text(envelope.at),
        expects_reply: envelope.expects_reply,
        again,
        // 0 means that the reader's process was unknown when the message was sent.
        earlier: envelope.incarnation != 0 && envelope.incarnation != now,
        broadcast_id: envelope.broadcast.map(broadcast_id),
        unanswered_id,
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
