//! Passes waiting messages on to the session that replaces their reader.
//!
//! The successor gets a copy with an id of its own. The sender knows only the first id, so that
//! one's receipt follows the copy, and a reply to the copy names it.

use alloc::collections::{BTreeMap, BTreeSet};

use super::commands::{Outgoing, deliver_unless_full};
use super::{Envelope, Location, Text, number_of, shown};
use crate::conversation::conversations::CallerRow;
use crate::conversation::mail::tables;
use crate::conversation::questions;
use crate::kernel::context::Context;
use crate::kernel::store::Fault;
use crate::protocol::limits;

/// Copies a session's open questions, and its newest messages of which it was not told. Returns
/// the id of each copy, by that of the message.
pub(crate) fn forward_waiting(
    context: &mut Context<'_>,
    previous: &CallerRow,
    successor: &CallerRow,
) -> Result<BTreeMap<u64, u64>, Fault> {
    let inbox = tables::INBOXES.get(context.state, &previous.id)?.unwrap_or_default();
    let known = inbox.announced.max(inbox.cursor.offered);
    let after = known.max(inbox.last.saturating_sub(limits::PASSED_MESSAGES_MAX.into()));
    let mut ids = BTreeSet::new();
    for number in after.saturating_add(1)..=inbox.last {
        let envelope = tables::ENVELOPES.require(context.state, (&previous.id, number))?;
        if envelope.local_read.is_none() {
            ids.insert(envelope.id);
        }
    }
    let open = questions::to_pass_on(context.state, &previous.id)?;
    ids.extend(open.iter().filter(|it| it.room.is_none()).map(|it| it.message));

    let mut copies = BTreeMap::new();
    for id in ids {
        let Some(number) = number_of(context.state, &previous.id, id)? else { continue };
        let envelope = tables::ENVELOPES.require(context.state, (&previous.id, number))?;
        if envelope.from != successor.id
            && let Some(text) = tables::TEXTS.get(context.state, (&previous.id, number))?
            && let Some(copy) = forward(context, &envelope, &text, successor)?
        {
            shown::mark(context, previous, number)?;
            copies.insert(id, copy);
        }
    }
    Ok(copies)
}

/// Delivers a copy of a message, and returns its id; `None` if the inbox is full.
fn forward(
    context: &mut Context<'_>,
    envelope: &Envelope,
    text: &Text,
    successor: &CallerRow,
) -> Result<Option<u64>, Fault> {
    let outgoing = Outgoing {
        reply_to: envelope.reply_to,
        subject: envelope.subject.as_ref(),
        broadcast: envelope.broadcast,
        is_question: envelope.is_question,
        expects_reply: envelope.expects_reply,
        wake: envelope.wake,
        ..Outgoing::copy(text, envelope.bytes)
    };
    let from = (envelope.from.as_str(), envelope.from_name.as_str());
    let Some(copy) = deliver_unless_full(context, from, successor, &outgoing)? else {
        return Ok(None);
    };

    let original = envelope.copy_of.unwrap_or(envelope.id);
    update(context, original, |it| it.forwarded_as = Some(copy))?;
    update(context, copy, |it| {
        it.copy_of = Some(original);
        it.answer_to.clone_from(&envelope.answer_to);
    })?;
    Ok(Some(copy))
}

/// Sends the replies to a message to the session that has replaced its sender.
pub(crate) fn redirect_replies(
    context: &mut Context<'_>,
    message: u64,
    successor: &str,
) -> Result<(), Fault> {
    update(context, message, |it| it.answer_to = Some(successor.into()))
}

/// Changes the envelope of a message, unless the message is deleted.
pub(super) fn update(
    context: &mut Context<'_>,
    id: u64,
    change: impl FnOnce(&mut Envelope),
) -> Result<(), Fault> {
    let Some(Location { owner, number }) = tables::MAIL_IDS.get(context.state, id)? else {
        return Ok(());
    };
    let mut envelope = tables::ENVELOPES.require(context.state, (&owner, number))?;
    change(&mut envelope);
    tables::ENVELOPES.put(context.state, (&owner, number), &envelope)
}
