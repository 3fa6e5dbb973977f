//! Rate limits and loop protection in rooms (gates): errors for senders, and status for people.

use std::collections::BTreeMap;

use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::reply::IdRange;
use nexus_domain::rooms::gates::{self, Gate, Held};
use nexus_domain::{Reply, chat, tally};
use nexus_node_core::gates::advice;
use nexus_node_core::{Call, Context, errors};
use nexus_node_format::names::shown_name;
use nexus_raft::{Committed, View};

use super::chat::{APPLY_WAIT_MAX, room_of};

/// The maximum number of unread messages that an error or a digest quotes.
pub(crate) const QUOTED_MAX: u64 = 50;
/// The maximum length of each quote.
const QUOTED_CHARS_MAX: usize = 500;
/// The maximum number of held messages on a page.
const HELD_MAX: usize = 20;

/// The gates of a room.
#[derive(Debug)]
pub struct Gates {
    /// Set if the gates are enabled.
    pub are_on: bool,
    /// The held messages with their senders, newest first.
    pub held: Vec<(String, Held)>,
}

/// Returns a message on one line.
pub(crate) fn quote(message: &chat::Message, chars_max: usize) -> String {
    let text = message.text.split_whitespace().collect::<Vec<_>>().join(" ");
    let from = shown_name(&message.from, message.sender_name.as_deref().unwrap_or_default());
    format!("#{} {from}: {}", message.id, nexus_text::truncate(&text, chars_max))
}

/// Returns an error if a gate held the message, quoting the sender's unread messages.
pub(crate) async fn check_passed(
    context: &Context,
    call: &Call<'_>,
    sent: &Committed,
) -> Result<(), ApiError> {
    let Reply::Held { gate, room, unread } = &sent.reply else { return Ok(()) };

    // An agent token can answer a question in a room that it may not read.
    let sees_room = |view: &View<'_>| call.scope.map_or(Ok(true), |it| it.sees_room(view, room));
    if !context.cluster.read_local(sees_room).map_err(errors::read_failed)? {
        return Err(ApiError::new(ErrorCode::Conflict, advice(*gate)));
    }

    let from = call.require_caller()?.id.as_str();
    let mut lines = vec![advice(*gate)];
    context.cluster.wait_applied(sent.index, APPLY_WAIT_MAX).await;
    let after = unread.after.max(unread.upto.saturating_sub(QUOTED_MAX));
    if after > unread.after {
        lines.push(format!("({} earlier ones: read_messages)", after - unread.after));
    }
    let range = IdRange { after, upto: unread.upto };
    let found = context.cluster.read_local(|view| chat::load(view, room, range, from, usize::MAX));
    lines.extend(found.map_err(errors::read_failed)?.iter().map(|it| quote(it, QUOTED_CHARS_MAX)));
    Err(ApiError::new(ErrorCode::Conflict, lines.join("\n")))
}

/// Returns the gates of a room, as this node knows them.
///
/// # Errors
/// If the local state cannot be read.
pub fn gates(context: &Context, room: &str) -> Result<Gates, ApiError> {
    let room = room_of(room);
    let found = context.cluster.read_local(|view| {
        Ok(Gates { are_on: gates::is_on(view, &room)?, held: gates::held(view, &room, HELD_MAX)? })
    });
    found.map_err(errors::read_failed)
}

/// Returns the cluster's counters from the local state. Gate counters are included even if zero.
pub fn tally(context: &Context) -> BTreeMap<String, u64> {
    let counted = context.cluster.read_local(|view| tally::all(view)).unwrap_or_default();
    Gate::ALL.iter().map(|gate| (gate.counter().to_owned(), 0)).chain(counted).collect()
}
