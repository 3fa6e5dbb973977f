//! Finds the log's copy of a queued message by its content.
//!
//! The log forgets a request id after a day, but a machine may be offline for weeks. If an attempt
//! was under way when the connection broke, only the messages themselves show whether it arrived.
//! If its copy has been deleted since, the message is sent again: a repeat is better than a loss.

use nexus_domain::command::Room;
use nexus_domain::{Actor, Fault, NodeId, Read, chat, limits, mail, requests};

use crate::outbox::{Address, Baseline, QueuedMessage};

/// The longest time from a first attempt until its message is queued, with some clock skew. It
/// stands in for the baseline, which the files of release 0.28 and earlier lack.
const ATTEMPT_MILLIS_MAX: u64 = 60_000;

/// Returns the position after which a copy of a message to the resolved address `to` would be.
pub(super) fn baseline(
    state: &dyn Read,
    node: NodeId,
    message: &QueuedMessage,
    to: Address,
) -> Result<Baseline, Fault> {
    let generated = message.generated_id.as_ref().and_then(|id| id.open.as_deref());
    let request = nexus_raft::request_id(generated.unwrap_or(message.attempt_id()));
    let actor = Actor::Caller(message.from.id.clone());
    // The local state may have the copy already.
    if requests::is_answered(state, &actor, node, &request)? {
        return Ok(Baseline { to, after: 0 });
    }

    let after = match room_of(&to) {
        Some(room) => chat::last_id(state, &room)?,
        None => mail::last_id(state)?,
    };
    Ok(Baseline { to, after })
}

/// Returns the id of the copy that an earlier attempt through `node` has left in the log. `to` is
/// the message's address as it resolves now.
pub(super) fn find(
    state: &dyn Read,
    node: NodeId,
    message: &QueuedMessage,
    to: Address,
) -> Result<Option<u64>, Fault> {
    let since = match message.baseline {
        Some(_) => 0,
        None => message.queued_at.saturating_sub(ATTEMPT_MILLIS_MAX),
    };
    let baseline = message.baseline.clone().unwrap_or(Baseline { to, after: 0 });
    let search = Search { state, node, message, baseline, since };
    match room_of(&search.baseline.to) {
        Some(room) => search.in_room(&room),
        None => search.in_mail(),
    }
}

/// A search for the copy of one message.
struct Search<'a> {
    state: &'a dyn Read,
    node: NodeId,
    message: &'a QueuedMessage,
    baseline: Baseline,
    /// The earliest time of a copy, in milliseconds since 1970.
    since: u64,
}

impl Search<'_> {
    fn in_room(&self, room: &Room) -> Result<Option<u64>, Fault> {
        let is_copy = |post: &&chat::Message| {
            post.from == self.message.from.id
                && post.node == self.node
                && post.at >= self.since
                && post.text == self.message.post.text
        };
        let mut after = self.baseline.after;
        loop {
            let page = chat::after(self.state, room, after, usize::MAX)?;
            if let Some(copy) = page.iter().find(is_copy) {
                return Ok(Some(copy.id));
            }
            let Some(last) = page.last() else { return Ok(None) };
            after = last.id;
        }
    }

    fn in_mail(&self) -> Result<Option<u64>, Fault> {
        let mut before = None;
        loop {
            let sender = &self.message.from.id;
            let mut page = mail::sent(self.state, sender, before, limits::RECEIPTS_LIST_MAX)?;
            page.retain(|receipt| receipt.id > self.baseline.after && receipt.at >= self.since);
            for receipt in &page {
                if self.is_copy(receipt)? {
                    return Ok(Some(receipt.id));
                }
            }
            let Some(last) = page.last() else { return Ok(None) };
            before = Some(last.id);
        }
    }

    fn is_copy(&self, receipt: &mail::Receipt) -> Result<bool, Fault> {
        let has_same_address = match &self.baseline.to {
            Address::Conversation(id) => receipt.to == *id,
            Address::Answer(id) => receipt.reply_to == Some(*id),
            Address::Global | Address::Meeting(_) | Address::Default => false,
        };
        let Some((reader, envelope)) = mail::envelope(self.state, receipt.id)? else {
            return Ok(false);
        };

        // An earlier release may have deleted the text, but its length stays.
        let text = &self.message.post.text;
        let copy = mail::message(self.state, &reader, receipt.id)?;
        Ok(has_same_address
            && envelope.node == self.node
            && usize::try_from(envelope.bytes) == Ok(text.len())
            && copy.is_none_or(|copy| copy.text == *text))
    }
}

/// Returns the room of a resolved address; `None` for a direct message.
fn room_of(to: &Address) -> Option<Room> {
    match to {
        Address::Conversation(_) | Address::Answer(_) => None,
        Address::Meeting(id) => Some(Room::Meeting(id.clone())),
        Address::Global | Address::Default => Some(Room::Global),
    }
}
