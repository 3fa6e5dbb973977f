//! Direct messages: sending, broadcasting and replying.
//!
//! A message id is a number from the log, formatted so that ids sort as strings.

pub(crate) mod by_people;
mod confirming;
mod questions;
pub(crate) mod reading;

use nexus_contract::browsers::PERSON;
use nexus_contract::conversations::Status;
use nexus_contract::directory::State;
use nexus_contract::mail::{
    BroadcastInput, BroadcastOutput, Receipt, Recipient, ReplyInput, SendInput, SentOutput,
};
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Hint, Listing, ReadMarks};
use nexus_domain::command::mail::MailCommand;
use nexus_domain::conversations::{self, CallerRow, caller_row};
use nexus_domain::pauses::Work;
use nexus_domain::rejection::EntityKind;
use nexus_domain::{Command, Fault, Reply, command, mail, people, tokens};
use nexus_node_core::machines;
use nexus_node_core::outbox::{Address, Post, QueuedMessage};
use nexus_node_core::posting::{self, Posted, named_or_id, when_sent};
use nexus_node_core::{
    Call, Context, ToolOutput, ToolResult, clients, errors, with_note, write_marks,
};
use nexus_node_format::names::MESSAGE_ID_PREFIX;
pub(crate) use nexus_node_format::names::message_id;
use nexus_raft::{Committed, View};

use super::conversations::{AwaitedApprovals, require_peer};
use super::local_mail::{self, LocalInbox};
use super::receipts::{self, from_state};
use super::{addresses, waiting};
use crate::suggestions::offline_with_name;

/// `send`.
pub(crate) async fn send(context: &Context, call: &Call<'_>, input: SendInput) -> ToolResult {
    let caller = require_peer(call)?;
    local_mail::confirm_reads(context, call);
    let SendInput { to, text, notify_when_idle, expects_reply, wake } = input;

    if to.caller_kind().is_conversation() {
        context.wait_for_registration(&to).await;
    }
    let resolved = addresses::check_recipient(context, call, &to)?.or_else(|| {
        context.cluster.read_local(|view| resolve_ignoring_case(view, &to)).ok().flatten()
    });
    let resolved = resolved
        .or_else(|| context.cluster.read_local(|view| offline_client(view, &to)).ok().flatten());
    let to = resolved.unwrap_or(to);

    let was_asked = Box::pin(questions::report_shown(context, &caller.id)).await;
    let address = Address::Conversation(to.clone());
    let post = Post { wake, notify_when_idle, ..direct_post(address, text, expects_reply) };
    match posting::post(context, call, post).await {
        Ok(posted) => posted_output(context, call, posted, wake, was_asked).await,
        Err(error) if error.code() == ErrorCode::NotFound => {
            Err(recipient_not_found(context, &to).await?)
        }
        Err(error) => Err(error.into()),
    }
}

/// `reply`: answers the sender of a message to the caller.
pub(crate) async fn reply(context: &Context, call: &Call<'_>, input: ReplyInput) -> ToolResult {
    let caller = require_peer(call)?;
    local_mail::confirm_reads(context, call);
    let ReplyInput { message_id, text, expects_reply, wake } = input;
    let unknown = || errors::not_found("messageId", &message_to_caller(&message_id), LISTING);

    let (to, question) = match parse_message_id(&message_id) {
        Some(message) => (Address::Answer(message), None),
        None => {
            let inbox = LocalInbox::current(context, &caller.id)?;
            let entry = inbox.find(&message_id).ok_or_else(unknown)?;
            context.outbox.confirm_reads(&caller.id, |number, _| number == entry.queued.number);
            entry.reply_address(&context.outbox, call)
        }
    };

    let post = Post { wake, ..direct_post(to, text, expects_reply) };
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
    posted_output(context, call, posted, wake, false).await
}

/// Returns the id of the direct message that a tool's result says was sent or queued.
pub(crate) fn sent_id(output: &ToolOutput) -> Option<&str> {
    output.get("delivery")?;
    output.get("messageId")?.as_str()
}

/// Returns a direct message that wakes nobody.
fn direct_post(to: Address, text: String, expects_reply: Option<bool>) -> Post {
    Post {
        to,
        text,
        category: None,
        expects_reply: expects_reply != Some(false),
        is_question: expects_reply == Some(true),
        wake: false,
        notify_when_idle: false,
    }
}

/// `broadcast`. It is never queued, because its recipients are the agents that are online now.
pub(crate) async fn broadcast(
    context: &Context,
    call: &Call<'_>,
    input: BroadcastInput,
) -> ToolResult {
    posting::wait_for_outbox(context, &require_peer(call)?.id).await?;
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

/// Returns the output of a `send` or `reply`, whether it was committed or queued. `may_remind` is
/// true for a plain message whose sender has open questions to answer.
async fn posted_output(
    context: &Context,
    call: &Call<'_>,
    posted: Posted,
    wakes: bool,
    may_remind: bool,
) -> ToolResult {
    match posted {
        Posted::Sent(committed) => sent_output(context, call, &committed, wakes, may_remind).await,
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

    // Without a majority, this node refuses every call of an agent token.
    let can_read = queued.local.is_some() && tokens::token_of(&to.id).is_none();
    let delivery = if can_read && (is_home || is_active) {
        "without waiting for the other machines, because the recipient is on this one".to_owned()
    } else {
        when_sent(queued, nexus_node_core::problems::catching_up(&context.cluster))
    };
    ReadMarks::default().stamp(&SentOutput {
        message_id: queued.id(),
        to,
        state: Receipt::Queued,
        delivery,
    })
}

/// The facts about a committed message and its recipient.
struct Delivered {
    reader: CallerRow,
    to: Recipient,
    /// The time of delivery to an agent that is not running, in words.
    delay: Option<String>,
    receipt: Option<mail::Receipt>,
    is_in_loop: bool,
    is_paused: bool,
    /// True if it is a question without an answer.
    asks: bool,
    /// The notes about open questions for its sender.
    notes: Vec<String>,
}

/// Returns the output of a `send` or `reply` that was committed.
async fn sent_output(
    context: &Context,
    call: &Call<'_>,
    committed: &Committed,
    wakes: bool,
    may_remind: bool,
) -> ToolResult {
    let Reply::Sent { id: message, to } = &committed.reply else {
        return Err(errors::unexpected_reply(call.tool));
    };
    let sender = call.require_caller()?;

    let query = |view: &View<'_>| {
        let Some(reader) = caller_row(view, to)? else { return Ok(None) };
        let shown = recipient(view, &reader)?;
        let delay = addresses::delayed_delivery(view, &reader)?;
        let envelope = mail::envelope(view, *message)?.map(|(_, envelope)| envelope);
        let is_in_loop = wakes && envelope.as_ref().is_some_and(|it| !it.wake);
        let receipt = mail::receipt(view, &sender.id, *message)?;
        let is_paused = is_held_by_pause(view, &reader, shown.status)?;
        let mut notes = Vec::new();
        if may_remind {
            notes.extend(questions::reminder(view, &sender.id, to)?);
        }
        let asks = envelope.is_some_and(|it| it.is_question && it.answered_by.is_none());
        if asks {
            notes.extend(questions::limit_warning(view, &sender.id, to, *message)?);
        }
        Ok(Some(Delivered {
            reader,
            to: shown,
            delay,
            receipt,
            is_in_loop,
            is_paused,
            asks,
            notes,
        }))
    };
    let after = context.read_after_write(call, committed, query).await?;
    let delivered = after.value.ok_or_else(|| {
        let text = format!(
            "message {} to {to} was sent, so do not send it again; this machine is too far behind \
             to show the recipient's status",
            message_id(*message)
        );
        errors::done_but_not_visible(&text, call.request_id)
    })?;
    let Delivered { reader, to, delay, receipt, is_in_loop, is_paused, asks, notes } = delivered;

    let state = match receipt {
        Some(receipt) => from_state(receipt.state),
        // An inbox keeps only a thousand of the messages that were read long ago.
        None if after.includes_write => Receipt::Seen,
        None => Receipt::Accepted,
    };

    let is_machine_down = to.status == Status::Offline && reader.status != command::Status::Offline;
    // An agent asks its person only during a turn, so other messages save the scan.
    let waits_for_person = to.status == Status::Working
        && AwaitedApprovals::load(context)?.state(&[&to.id], State::Working) == State::Waiting;
    let delivery = if is_machine_down {
        "when its machine is back online"
    } else if waits_for_person {
        "after its person has responded: it waits for their approval or answer"
    } else if is_in_loop {
        "at its next prompt: agents have woken each other 12 times, so loop protection lets it rest"
    } else if is_paused && !clients::has_hooks(&reader.id) {
        "when its owner runs `nexus resume`: their work is paused"
    } else if is_paused && wakes {
        "at its next prompt, or when its owner runs `nexus resume`: their work is paused"
    } else {
        expected_delivery(&reader, to.status, wakes)
    };
    let is_stopped = matches!(to.status, Status::Idle | Status::Offline);
    let delivery = match delay {
        Some(delay) if is_stopped => delay,
        Some(_) | None => delivery.to_owned(),
    };

    let output = SentOutput { message_id: message_id(*message), to, state, delivery };
    let advice = if asks { waiting::advice(context, call, *message) } else { None };
    let output = after.marks.stamp(&output)?;
    Ok(notes.into_iter().chain(advice).fold(output, |output, note| with_note(output, Some(note))))
}

/// Returns whether a reader waits for messages, and gets none because its owner's work is paused.
pub(super) fn is_held_by_pause(
    view: &View<'_>,
    reader: &CallerRow,
    status: Status,
) -> Result<bool, Fault> {
    Ok(status == Status::Listening
        && !reader.id.caller_kind().is_person()
        && !reader.id.caller_kind().is_bus()
        && conversations::workspace_task(reader).is_none()
        && Work::Machine(reader.home).is_paused(view)?)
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
        Status::Listening if !clients::has_hooks(&reader.id) => "at once: it waits for messages",
        Status::Idle | Status::Working if !clients::has_hooks(&reader.id) => {
            "with its next tool result from nexus: its client has no hooks"
        }
        Status::Listening if wakes => "at once: it wakes the agent",
        Status::Listening | Status::Idle if !wakes => {
            "at its next prompt: this message does not wake it"
        }
        Status::Listening | Status::Idle => "at its next prompt: it is idle, and nothing wakes it",
        Status::Working => "at its next step: it is working",
        Status::Asleep => "when its machine wakes",
        Status::Offline if reader.client == command::Client::Instance => "when its client returns",
        Status::Offline => "when its session is resumed",
    }
}

/// Resolves a name or id that differs only in case, if there is no exact match and only one
/// candidate.
fn resolve_ignoring_case(view: &View<'_>, to: &str) -> Result<Option<String>, Fault> {
    if is_known(view, to)? {
        return Ok(None);
    }

    let given = to.to_lowercase();
    // A person can always be reached by name.
    let person = format!("{PERSON}{given}");
    if caller_row(view, &person)?.is_some() || people::unregistered_owner(view, &person)?.is_some()
    {
        return Ok(Some(person));
    }

    let known =
        conversations::peers(view, to.caller_kind().is_conversation().then_some(0), usize::MAX)?;
    let mut matching = known
        .into_iter()
        .filter(|row| row.id.to_lowercase() == given || row.name.to_lowercase() == given);
    let Some(first) = matching.next() else { return Ok(None) };
    if matching.next().is_some() {
        return Ok(None);
    }
    Ok(Some(first.id))
}

/// Returns the instance that last had a name which is now unused. Unlike a session, an instance
/// comes back under the same id.
fn offline_client(view: &View<'_>, name: &str) -> Result<Option<String>, Fault> {
    if is_known(view, name)? {
        return Ok(None);
    }
    let last = offline_with_name(view, name)?.into_iter().next();
    Ok(last.filter(|id| !id.caller_kind().is_conversation()))
}

/// Returns whether a text is an id or an address. The id comes first, because a search for an
/// address that does not exist scans all machines.
fn is_known(view: &View<'_>, to: &str) -> Result<bool, Fault> {
    Ok(caller_row(view, to)?.is_some() || conversations::by_address(view, to)?.is_some())
}

fn recipient(view: &View<'_>, row: &CallerRow) -> Result<Recipient, Fault> {
    let name = conversations::shown_address(view, row)?;
    Ok(Recipient { id: row.id.clone(), name, status: machines::status(view, row)? })
}

/// Returns the hint for an address such as `codex@shop`, if that agent can be open without one.
fn first_prompt_hint(to: &str) -> Option<Hint> {
    let (program, _folder) = to.split_once('@')?;
    let vendor = nexus_vendors::all().find(|vendor| vendor.id().eq_ignore_ascii_case(program))?;
    vendor.info().process.silent_terminal.as_ref()?;
    let name = vendor.kind().name();
    Some(Hint::text(format!(
        "if {name} is open there, type a first prompt in it: it has no address before that"
    )))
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
        first_prompt_hint(to).unwrap_or_else(|| Listing::Peers.into())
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
