//! Direct messages: sending, broadcasting, reading and replying.
//!
//! A message id is a number from the log, formatted so that ids sort as strings. Reading moves the
//! reader's cursor, so it is a write, unless there is nothing to read. A delivered message counts
//! as seen only after the same process is active again.

use std::time::Duration;

use nexus_contract::browsers::PERSON;
use nexus_contract::conversations::Status;
use nexus_contract::mail::{
    BroadcastInput, BroadcastOutput, DirectMessage, ReadInput, ReadOutput, Receipt, Recipient,
    ReplyInput, SendInput, Sender, SentOutput,
};
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Hint, Listing, ReadMarks};
use nexus_domain::command::mail::MailCommand;
use nexus_domain::conversations::{self, CallerRow, caller_row};
use nexus_domain::rejection::EntityKind;
use nexus_domain::{Command, Fault, Reply, command, limits, mail};
use nexus_node_core::caller::Caller;
use nexus_node_core::machines::Machines;
use nexus_node_core::outbox::{Address, Post, QueuedMessage};
use nexus_node_core::posting::{self, Posted, named_or_id, when_sent};
use nexus_node_core::{
    Call, Context, ToolOutput, ToolResult, clients, errors, with_note, write_marks,
};
use nexus_node_format::names::MESSAGE_ID_PREFIX;
pub(crate) use nexus_node_format::names::message_id;
use nexus_node_format::time;
use nexus_raft::{Committed, View};

use super::conversations::require_conversation;
use super::local_mail::{self, LocalInbox};
use super::receipts::{self, from_state};
use super::unread::{self, Attempt};
use super::{addresses, waiting};
use crate::pagination;
use crate::suggestions::offline_with_name;

/// The time that a lagging node waits to apply the messages that were just taken.
const APPLY_WAIT_MAX: Duration = Duration::from_secs(5);
/// The maximum number of pages that one `read` skips because they were read from the outbox.
const SKIPPED_PAGES_MAX: u32 = 100;

/// `send`.
pub(crate) async fn send(context: &Context, call: &Call<'_>, input: SendInput) -> ToolResult {
    require_conversation(call)?;
    local_mail::confirm_reads(context, call);
    let SendInput { to, text, notify_when_idle, expects_reply, wake } = input;
    if to.caller_kind().is_conversation() {
        context.wait_for_registration(&to).await;
    }
    let resolved = addresses::check_recipient(context, call, &to)?.or_else(|| {
        context.cluster.read_local(|view| resolve_ignoring_case(view, &to)).ok().flatten()
    });
    let to = resolved.unwrap_or(to);
    let address = Address::Conversation(to.clone());
    let post = Post { to: address, text, category: None, expects_reply, wake, notify_when_idle };
    match posting::post(context, call, post).await {
        Ok(posted) => posted_output(context, call, posted, wake).await,
        Err(error) if error.code() == ErrorCode::NotFound => {
            Err(recipient_not_found(context, &to).await?)
        }
        Err(error) => Err(error.into()),
    }
}

/// `reply`: answers the sender of a message to the caller.
pub(crate) async fn reply(context: &Context, call: &Call<'_>, input: ReplyInput) -> ToolResult {
    let caller = require_conversation(call)?;
    local_mail::confirm_reads(context, call);
    let ReplyInput { message_id, text, expects_reply, wake } = input;
    let unknown = || errors::not_found("messageId", &message_to_caller(&message_id), LISTING);
    let (to, question) = match parse_message_id(&message_id) {
        Some(message) => (Address::Answer(message), None),
        None => {
            let inbox = LocalInbox::current(context, &caller.id)?;
            inbox.find(&message_id).ok_or_else(unknown)?.reply_address(&context.outbox, call)
        }
    };
    let post = Post { to, text, category: None, expects_reply, wake, notify_when_idle: false };
    if let Some(question) = question {
        return queued_output(context, &posting::queue_reply(context, call, post, question).await?);
    }
    let posted = posting::post(context, call, post).await.map_err(|error| {
        // The log uses this code for two things: the message, and its sender.
        if error.missing() == Some(EntityKind::Sender) {
            let text = format!("the sender of {message_id} no longer exists");
            ApiError::new(ErrorCode::NotFound, text)
                .with_field("messageId")
                .with_hint(Listing::Peers)
        } else {
            errors::explain_not_found(error, "messageId", &message_to_caller(&message_id), LISTING)
        }
    })?;
    posted_output(context, call, posted, wake).await
}

/// `broadcast`. It is never queued, because its recipients are the agents that are online now.
pub(crate) async fn broadcast(
    context: &Context,
    call: &Call<'_>,
    input: BroadcastInput,
) -> ToolResult {
    require_conversation(call)?;
    let BroadcastInput { text, project, expects_reply } = input;
    let folder = project.unwrap_or_default();
    let command = Command::Mail(MailCommand::Broadcast { text, folder, expects_reply });
    let committed = context.propose(call, command).await?;
    let Reply::Broadcast { id, recipients } = committed.reply else {
        return Err(errors::unexpected_reply(call.tool));
    };
    write_marks(&committed).stamp(&BroadcastOutput { broadcast_id: broadcast_id(id), recipients })
}

fn broadcast_id(number: u64) -> String {
    format!("bc-{number}")
}

/// The hint for an id that does not exist.
const LISTING: Listing = Listing::ReceivedMessages;

fn message_to_caller(id: &str) -> String {
    format!("message {id} to you")
}

/// `read`.
pub(crate) async fn read(context: &Context, call: &Call<'_>, input: ReadInput) -> ToolResult {
    let caller = require_conversation(call)?;
    if let Some(id) = &input.message_id {
        return read_again(context, call, caller, id).await;
    }
    local_mail::confirm_reads(context, call);
    let inbox = LocalInbox::current(context, &caller.id)?;
    let (mut request_id, mut skipped) = (call.request_id.map(str::to_owned), 0);
    loop {
        let page = Call { request_id: request_id.as_deref(), ..call.clone() };
        let mut output = Box::pin(read_log(context, &page, caller, &input)).await?;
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
pub(super) fn more_unread(count: u64) -> String {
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
    let fresh = context.read(query).await?;
    if fresh.stale.is_some() {
        return Ok(None);
    }
    let Some(take) = fresh.value else {
        let empty = ReadOutput { messages: Vec::new(), remaining: 0 };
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
        let hint = Hint::text("messages are deleted a day after they are read");
        errors::not_found_as_of(&marks, "messageId", &message_to_caller(message_id), hint)
    })?;
    marks.stamp(&ReadOutput { messages: vec![message], remaining })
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
    Ok(ReadOutput { messages, remaining: mail::unread(view, reader)? })
}

fn to_direct_message(message: mail::Message, now: u64, again: bool) -> DirectMessage {
    let mail::Message { envelope, text, .. } = message;
    let again = again || envelope.local_read.is_some();
    DirectMessage {
        message_id: message_id(envelope.id),
        from: Sender { id: envelope.from, name: envelope.from_name },
        reply_to: envelope.reply_to.map(message_id),
        text,
        created_at: time::text(envelope.at),
        expects_reply: envelope.expects_reply,
        again,
        // 0 means that the reader's process was unknown when the message was sent.
        earlier: envelope.incarnation != 0 && envelope.incarnation != now,
        broadcast_id: envelope.broadcast.map(broadcast_id),
    }
}

/// Returns the output of a `send` or `reply`, whether it was committed or queued.
async fn posted_output(
    context: &Context,
    call: &Call<'_>,
    posted: Posted,
    wakes: bool,
) -> ToolResult {
    match posted {
        Posted::Sent(committed) => sent_output(context, call, &committed, wakes).await,
        Posted::Queued(queued) => queued_output(context, &queued),
    }
}

/// Returns the output for a queued message.
fn queued_output(context: &Context, queued: &QueuedMessage) -> ToolResult {
    let find = |view: &View<'_>| {
        let row = match &queued.to {
            Address::Conversation(to) => named_or_id(view, to)?,
            Address::Answer(message) => match mail::message(view, &queued.from.id, *message)? {
                Some(message) => caller_row(view, &message.envelope.from)?,
                None => None,
            },
            Address::Global | Address::Meeting(_) | Address::Default => None,
        };
        let Some(row) = row else { return Ok(None) };
        Ok(Some((recipient(view, &row)?, row.home == context.cluster.node())))
    };
    let found = context.cluster.read_local(find).map_err(errors::read_failed)?;
    let (mut to, is_home) = found.unwrap_or_else(|| {
        let id = receipts::recipient_of(queued);
        (Recipient { id, name: String::new(), status: Status::Offline }, false)
    });
    let is_active = posting::is_active_here(context, &to.id);
    if is_active && to.status == Status::Offline {
        to.status = Status::Idle;
    }
    let delivery = if queued.local.is_some() && (is_home || is_active) {
        "without waiting for the other machines, because the recipient is on this one".to_owned()
    } else {
        when_sent(queued)
    };
    ReadMarks::default().stamp(&SentOutput {
        message_id: queued.id(),
        to,
        state: Receipt::Queued,
        delivery,
    })
}

/// Returns the output of a `send` or `reply` that was committed.
async fn sent_output(
    context: &Context,
    call: &Call<'_>,
    committed: &Committed,
    wakes: bool,
) -> ToolResult {
    let Reply::Sent { id: message, to } = &committed.reply else {
        return Err(errors::unexpected_reply(call.tool));
    };
    let sender = call.require_caller()?;
    let query = |view: &View<'_>| {
        let Some(reader) = caller_row(view, to)? else { return Ok(None) };
        let (shown, delay) =
            (recipient(view, &reader)?, addresses::delayed_delivery(view, &reader)?);
        Ok(Some((reader, shown, delay, mail::receipt(view, &sender.id, *message)?)))
    };
    let after = context.read_after_write(call, committed, query).await?;
    let (reader, to, delay, receipt) = after.value.ok_or_else(|| {
        let text = format!(
            "message {} to {to} was sent, so do not send it again; this machine is too far behind \
             to show the recipient's status",
            message_id(*message)
        );
        errors::done_but_not_visible(&text, call.request_id)
    })?;
    let state = match receipt {
        Some(receipt) => from_state(receipt.state),
        // An inbox keeps only a thousand of the messages that were read long ago.
        None if after.includes_write => Receipt::Seen,
        None => Receipt::Accepted,
    };
    let is_machine_down = to.status == Status::Offline && reader.status != command::Status::Offline;
    let delivery = if is_machine_down {
        "when its machine is back online"
    } else {
        expected_delivery(&reader, to.status, wakes)
    };
    let is_stopped = matches!(to.status, Status::Idle | Status::Offline);
    let delivery = delay.filter(|_| is_stopped).unwrap_or_else(|| delivery.to_owned());
    let output = SentOutput { message_id: message_id(*message), to, state, delivery };
    let advice = waiting::advice(context, &sender.id, *message);
    Ok(with_note(after.marks.stamp(&output)?, advice.map(str::to_owned)))
}

/// Describes when a recipient with this status will see a message. Prompt delivery is promised only
/// if the recipient has a waiter.
fn expected_delivery(reader: &CallerRow, status: Status, wakes: bool) -> &'static str {
    if reader.id.caller_kind().is_person() {
        return match status {
            Status::Listening => "at once: this person has the web UI open",
            Status::Idle | Status::Working | Status::Asleep | Status::Offline => {
                "when this person next checks their inbox"
            }
        };
    }
    match status {
        Status::Listening if reader.id.caller_kind().is_bus() => {
            "within seconds: it polls for messages"
        }
        Status::Listening | Status::Idle | Status::Working if !clients::has_hooks(&reader.id) => {
            "with its next tool result from nexus: its client has no hooks"
        }
        Status::Listening if wakes => "at once: it wakes the agent",
        Status::Listening | Status::Idle if !wakes => {
            "at its next prompt: this message does not wake it"
        }
        Status::Listening | Status::Idle => "at its next prompt: it is idle, and nothing wakes it",
        Status::Working => "at its next step: it is working",
        Status::Asleep => "when its machine wakes",
        Status::Offline => "when its session is resumed",
    }
}

/// Resolves a name or id that differs only in case, if there is no exact match and only one
/// candidate.
fn resolve_ignoring_case(view: &View<'_>, to: &str) -> Result<Option<String>, Fault> {
    if conversations::by_address(view, to)?.is_some() || caller_row(view, to)?.is_some() {
        return Ok(None);
    }
    let given = to.to_lowercase();
    // A person can always be reached by name.
    let person = format!("{PERSON}{given}");
    if caller_row(view, &person)?.is_some() {
        return Ok(Some(person));
    }
    let known =
        conversations::peers(view, to.caller_kind().is_conversation().then_some(0), usize::MAX)?;
    let mut matching = known
        .into_iter()
        .filter(|row| row.id.to_lowercase() == given || row.name.to_lowercase() == given);
    Ok(matching.next().filter(|_| matching.next().is_none()).map(|row| row.id))
}

fn recipient(view: &View<'_>, row: &CallerRow) -> Result<Recipient, Fault> {
    let name = conversations::shown_address(view, row)?;
    Ok(Recipient { id: row.id.clone(), name, status: Machines::load(view)?.status(row) })
}

/// Returns the error for an unknown recipient, with suggestions.
async fn recipient_not_found(context: &Context, to: &str) -> Result<ApiError, ApiError> {
    // Names never have a colon, and ids of conversations always do.
    if to.caller_kind().is_conversation() {
        return Ok(errors::not_found("to", &format!("agent or person {to}"), Listing::AllPeers));
    }
    if let Ok(Some(task)) = context.cluster.read_local(|view| addresses::task_at(view, to)) {
        return Ok(addresses::no_agent(&task).with_field("to"));
    }
    let fresh = context.read(|view| offline_with_name(view, to)).await?;
    let hint = if fresh.value.is_empty() {
        Listing::Peers.into()
    } else {
        let ids = fresh.value.join(", ");
        Hint::text(format!("offline agents can be reached by id: {ids}"))
    };
    let text = format!("no agent or person named {to} is online");
    Ok(ApiError::new(ErrorCode::NotFound, text).with_field("to").with_hint(hint))
}

/// Parses the id of a message. Only the exact form that was shown is valid.
pub(crate) fn parse_message_id(given: &str) -> Option<u64> {
    let number = given.strip_prefix(MESSAGE_ID_PREFIX)?.parse().ok()?;
    (message_id(number) == given).then_some(number)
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

    #[test]
    fn ids_sort_as_strings_and_parse_strictly() {
        assert!(message_id(9) < message_id(10) && message_id(99_999) < message_id(100_000));
        for right in [1, 12, 999_999_999_999, 1_000_000_000_000, u64::MAX] {
            assert_eq!(parse_message_id(&message_id(right)), Some(right));
        }
        let long = format!("dm-0{}", u64::MAX);
        for wrong in ["", "12", "dm-", "dm-12", "dm-+00000000012", "..", "a#b", &long] {
            assert_eq!(parse_message_id(wrong), None, "{wrong}");
        }
    }
}
