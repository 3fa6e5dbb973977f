//! Receipts: the delivery status of a conversation's sent direct messages.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use nexus_contract::http::{ReceiptList, ReceiptView};
use nexus_contract::mail::{Receipt, Unanswered};
use nexus_contract::receipts::ReceiptsInput;
use nexus_contract::{ApiError, CallerId as _, CatchingUp, ErrorCode, Listing, ReadMarks, ids};
use nexus_domain::mail::{self, ReceiptState};
use nexus_domain::questions::Silence;
use nexus_domain::{Fault, conversations, limits};
use nexus_node_core::caller::CallerState;
use nexus_node_core::outbox::{Address, End, QueuedMessage};
use nexus_node_core::posting::when_sent;
use nexus_node_core::{Call, Context, ToolResult, errors, machines, owner};
use nexus_node_format::time;
use nexus_raft::View;
use nexus_rt::boxed;

use super::conversations::require_peer;
use super::local_mail;
use super::mail::{is_held_by_pause, message_id, parse_message_id};

/// The default number of receipts to list.
const LIMIT_DEFAULT: usize = 20;
/// The hint for an id that does not exist.
const LISTING: Listing = Listing::SentMessages;
/// The error for an invalid limit.
pub const LIMIT_ERROR: &str = "limit is invalid: give 1 to 200";

/// A query for receipts.
#[derive(Debug, Default)]
pub struct ReceiptQuery {
    /// The sender's id, or an address, which stands for everyone who has had it.
    pub of: String,
    /// The id of one message.
    pub message: Option<String>,
    /// The id of a message: only older ones are listed.
    pub before: Option<String>,
    /// The maximum number of receipts.
    pub limit: Option<usize>,
}

/// `receipts`: a read.
pub(crate) async fn receipts(
    context: &Context,
    call: &Call<'_>,
    input: ReceiptsInput,
) -> ToolResult {
    let caller = require_peer(call)?;
    let query = ReceiptQuery {
        of: caller.id.clone(),
        message: input.message_id,
        before: None,
        limit: Some(usize::try_from(input.limit).unwrap_or(usize::MAX)),
    };
    find(context, call, &query).await
}

/// `GET /api/receipts`: the receipts of any conversation of this machine's owner.
///
/// # Errors
/// If the query is invalid, or names another owner's agent.
#[boxed]
pub async fn list(context: &Context, query: &ReceiptQuery) -> ToolResult {
    owner::check_caller(&context.cluster, &query.of)?;
    find(context, &Call::new("receipts", CallerState::Anonymous), query).await
}

async fn find(context: &Context, call: &Call<'_>, query: &ReceiptQuery) -> ToolResult {
    let bad_request = |text: String| ApiError::new(ErrorCode::BadRequest, text);
    ids::check_session("of", &query.of).map_err(|violation| bad_request(violation.to_string()))?;
    let limit = query.limit.unwrap_or(LIMIT_DEFAULT);
    if !(1..=limits::RECEIPTS_LIST_MAX).contains(&limit) {
        return Err(bad_request(LIMIT_ERROR.to_owned()));
    }

    // The id of a client without hooks may also be its name, and so is among the holders.
    let mut senders = BTreeSet::from([query.of.clone()]);
    if !query.of.caller_kind().is_conversation() {
        let holders = context.read(|view| conversations::holders(view, &query.of)).await?.value;
        let is_own = |id: &String| owner::check_caller(&context.cluster, id).is_ok();
        senders.extend(holders.into_iter().filter(is_own));
    }
    let queued: Vec<_> = senders.iter().flat_map(|id| context.outbox.of(id)).collect();

    let catching_up = nexus_node_core::problems::catching_up(&context.cluster);

    // A queued message's id refers to the log's copy once the message was sent.
    let named = query.message.as_deref();
    let queued_one = named.and_then(|id| queued.iter().find(|message| message.id() == id));
    let sent_as = match queued_one.map(|message| (message, &message.end)) {
        Some((_, Some(End::Sent { message }))) => Some(*message),
        Some((message, _)) => {
            let mut receipts = vec![queued_view(message, catching_up)];
            local_mail::update_receipts(&context.outbox, &message.from.id, &mut receipts);
            let marks = ReadMarks { catching_up, ..ReadMarks::default() };
            return marks.stamp(&ReceiptList { receipts });
        }
        None => None,
    };

    let message = if sent_as.is_some() { sent_as } else { parse_id("message", query)? };
    let before = parse_id("before", query)?;
    let find = |view: &View<'_>| -> Result<Vec<ReceiptView>, Fault> {
        let mut found: Vec<mail::Receipt> = Vec::new();
        for sender in &senders {
            let Some(message) = message else {
                found.extend(mail::sent(view, sender, before, limit)?);
                found.sort_by_key(|receipt| Reverse(receipt.id));
                found.truncate(limit);
                continue;
            };
            if let Some(receipt) = mail::receipt(view, sender, message)? {
                return Ok(vec![receipt_view(view, &receipt)?]);
            }
        }
        found.iter().map(|receipt| receipt_view(view, receipt)).collect()
    };
    let fresh = context.read(find).await?;
    let marks = context.marks(call, &fresh);
    if fresh.value.is_empty()
        && let Some(message) = &query.message
    {
        let what = format!("message {message} of {}", query.of);
        return Err(errors::not_found_as_of(&marks, "message", &what, LISTING));
    }

    // Messages that are not in the log come first, and only on the first page.
    let is_first_page = message.is_none() && before.is_none();
    let unsent = queued
        .iter()
        .filter(|message| is_first_page && !matches!(message.end, Some(End::Sent { .. })));
    let mut receipts: Vec<_> =
        unsent.map(|it| queued_view(it, catching_up)).chain(fresh.value).take(limit).collect();
    for sender in &senders {
        local_mail::update_receipts(&context.outbox, sender, &mut receipts);
    }
    marks.stamp(&ReceiptList { receipts })
}

/// Parses the id in this field, if there is one. An invalid id names no message.
fn parse_id(field: &str, query: &ReceiptQuery) -> Result<Option<u64>, ApiError> {
    let given = if field == "message" { &query.message } else { &query.before };
    let parse = |given: &String| {
        parse_message_id(given).ok_or_else(|| message_not_found(field, given, &query.of))
    };
    given.as_ref().map(parse).transpose()
}

fn message_not_found(field: &str, message: &str, of: &str) -> ApiError {
    let what = format!("message {message} of {of}");
    errors::not_found(field, &what, LISTING)
}

fn receipt_view(view: &View<'_>, receipt: &mail::Receipt) -> Result<ReceiptView, Fault> {
    let mut paused = false;
    if matches!(receipt.state, ReceiptState::Accepted)
        && let Some(reader) = conversations::caller_row(view, &receipt.to)?
    {
        paused = is_held_by_pause(view, &reader, machines::status(view, &reader)?)?;
    }

    Ok(ReceiptView {
        message_id: message_id(receipt.id),
        to: receipt.to.clone(),
        created_at: time::text(receipt.at),
        state: from_state(receipt.state),
        unread: receipt.unread,
        reply_to: receipt.reply_to.map(message_id),
        answered_by: receipt.answered_by.map(message_id),
        unanswered: receipt.silence.map(|why| match why {
            Silence::Ignored => Unanswered::Ignored,
            Silence::Ended => Unanswered::Stopped,
            Silence::TimedOut => Unanswered::TimedOut,
        }),
        paused,
        note: None,
    })
}

/// Returns the receipt of a message that was queued on this machine, and not sent from there.
pub(crate) fn queued_view(message: &QueuedMessage, catching_up: Option<CatchingUp>) -> ReceiptView {
    let (state, note) = match &message.end {
        _ if message.was_read() => (Receipt::Taken, "it was read on this machine".to_owned()),
        None | Some(End::Sent { .. }) => {
            (Receipt::Queued, format!("it will be sent {}", when_sent(message, catching_up)))
        }
        Some(End::Discarded) => (Receipt::Refused, "it was discarded on this machine".to_owned()),
        Some(End::Refused { why }) => (Receipt::Refused, format!("it was not sent: {why}")),
    };
    ReceiptView {
        message_id: message.id(),
        to: recipient_of(message),
        created_at: time::text(message.queued_at),
        state,
        unread: false,
        reply_to: local_mail::answered_id(message),
        answered_by: None,
        unanswered: None,
        paused: false,
        note: Some(note),
    }
}

/// Formats the recipient of a queued message for a receipt.
pub(crate) fn recipient_of(message: &QueuedMessage) -> String {
    if let Some(local) = &message.local {
        return local.reader.clone();
    }
    match &message.to {
        Address::Conversation(id) => id.clone(),
        Address::Answer(message) => format!("the sender of {}", message_id(*message)),
        Address::Meeting(id) => format!("meeting {id}"),
        Address::Global | Address::Default => "the global chat".to_owned(),
    }
}

/// Converts the state of a receipt to the contract's type.
pub(crate) fn from_state(state: ReceiptState) -> Receipt {
    match state {
        ReceiptState::Accepted => Receipt::Accepted,
        ReceiptState::Announced => Receipt::Announced,
        ReceiptState::Taken => Receipt::Taken,
        ReceiptState::Seen => Receipt::Seen,
        ReceiptState::Answered => Receipt::Answered,
    }
}
