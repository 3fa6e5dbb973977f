//! Message expiry. The sender of a message that stays unread for a day is notified. Texts are
//! deleted after they were read, and everything else after 30 days.

use nexus_ids::NodeId;

use super::inbox::{BySender, Owner, count, save};
use super::{Envelope, Inbox, MailTotals, arm_unread_timer};
use crate::cluster::liveness;
use crate::conversation::conversations;
use crate::conversation::conversations::tables::CALLERS;
use crate::conversation::mail::tables;
use crate::conversation::notices::{self, Fact, NewNotice};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::Due;
use crate::kernel::store::{Direction, Fault, Store};
use crate::protocol::command::presence::NodeState;
use crate::protocol::limits;
use crate::protocol::reply::Reply;

/// A node's timer: notifies the senders of messages that stayed unread there for a day, one inbox
/// at a time.
pub(crate) fn report_unread(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let Ok(node) = due.id.parse() else {
        return Err(due.misnamed("unread mail").into());
    };

    let now = context.now;
    let mut row = liveness::row(context.state, node)?;
    row.due = None;
    liveness::put(context.state, node, &row)?;

    // Nothing is due while the node is away; the timer is set again when it is back.
    if row.state != NodeState::Up {
        return Ok(Reply::fired(0));
    }

    let range = tables::UNREAD.prefix_range::<NodeId>(node);
    let first = tables::UNREAD.keys(context.state, range, Direction::Forward).next().transpose()?;
    let mut changed: usize = 0;
    if let Some((_, due, owner)) = first
        && due <= row.awake(now.tick)
    {
        changed = notify_senders(context, &owner, row.awake(now.tick))?;
    }
    arm_unread_timer(context, node)?;
    Ok(Reply::fired(changed))
}

/// Notifies the senders of messages in one inbox; returns the number of messages.
fn notify_senders(context: &mut Context<'_>, owner: &str, awake: u64) -> Result<usize, Fault> {
    let now = context.now;
    let (before, home) = stored(context.state, owner)?;

    let mut after = before;
    let mut senders = BySender::new();
    let mut changed: usize = 0;
    let first = before.notified.max(before.cursor.offered).saturating_add(1);
    for number in (first..=before.last).take(limits::UNREAD_NOTIFIED_MAX) {
        let envelope = tables::ENVELOPES.require(context.state, (owner, number))?;
        if before.unread_at(&envelope) > awake {
            break;
        }
        if !was_shown(&before, number, &envelope) {
            count(&mut senders, &envelope);
        }
        after.notified = number;
        changed = changed.saturating_add(1);
    }

    save(context, Owner { id: owner, home }, Some(&before), after)?;
    for (sender, (first, count)) in senders {
        let fact = Fact::Unread { to: owner.into(), first, count };
        notices::notify(context, &sender, NewNotice { at: now.at, fact, wake: false })?;
    }
    Ok(changed)
}

/// Returns whether the reader has the text of a message that it has not fetched.
fn was_shown(inbox: &Inbox, number: u64, envelope: &Envelope) -> bool {
    let was_quoted = number <= inbox.announced && envelope.is_short();
    was_quoted || envelope.answered_by.is_some()
}

/// Returns an inbox that an index or a timer refers to, and its reader's home.
fn stored(state: &dyn Store, owner: &str) -> Result<(Inbox, NodeId), Fault> {
    let inbox = tables::INBOXES.require(state, owner)?;
    Ok((inbox, CALLERS.require(state, owner)?.home))
}

/// An inbox's timer: deletes texts that were seen a day ago, or else messages that are 30 days old.
/// The timer is set again for what is left.
pub(crate) fn sweep_inbox(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let owner = due.id.as_str();
    if !tables::INBOXES.has(context.state, owner)? {
        return Ok(Reply::fired(0));
    }

    let now = context.now;
    let (before, home) = stored(context.state, owner)?;
    let mut after = Inbox { due: None, ..before };
    let mut totals = tables::MAIL_TOTALS.get(context.state, ())?.unwrap_or_default();
    let counted = totals;
    let mut senders = BySender::new();

    let changed = if before.swept < before.sweep_to && before.sweep_at <= now.tick {
        let upto = after.sweep_to.min(after.swept.saturating_add(limits::MAIL_SWEPT_MAX));
        sweep(context.state, owner, &mut after, &mut totals, upto, now.tick)?
    } else {
        expire(context.state, owner, now.tick, &mut after, &mut totals, &mut senders)?
    };

    if totals != counted {
        tables::MAIL_TOTALS.put(context.state, (), &totals)?;
    }
    save(context, Owner { id: owner, home }, Some(&before), after)?;
    if after.deleted >= after.last {
        conversations::check_tomorrow(context.state, now.tick)?;
    }

    for (sender, (first, count)) in senders {
        let fact = Fact::Deleted { to: owner.into(), first, count };
        notices::notify(context, &sender, NewNotice { at: now.at, fact, wake: false })?;
    }
    Ok(Reply::fired(changed))
}

/// Deletes texts up to a number. If more than a thousand messages without text are kept, it also
/// deletes as many of the oldest envelopes. Returns how many texts it deleted.
pub(super) fn sweep(
    state: &mut dyn Store,
    owner: &str,
    inbox: &mut Inbox,
    totals: &mut MailTotals,
    upto: u64,
    tick: u64,
) -> Result<usize, Fault> {
    let mut changed: usize = 0;
    while inbox.swept < upto {
        let number = inbox.swept.saturating_add(1);
        delete_text(state, owner, inbox, totals, number)?;
        inbox.swept = number;
        changed = changed.saturating_add(1);
    }
    inbox.sweep_to = inbox.sweep_to.max(inbox.swept);
    inbox.plan_sweep(tick);

    for _ in 0..changed {
        if inbox.swept.saturating_sub(inbox.deleted) <= limits::RECEIPTS_MAX {
            break;
        }
        let oldest = inbox.deleted.saturating_add(1);
        delete_envelope(state, owner, totals, oldest)?;
        inbox.mark_deleted(oldest);
    }
    Ok(changed)
}

/// Deletes messages that are 30 days old, and collects the senders of the unread ones.
fn expire(
    state: &mut dyn Store,
    owner: &str,
    tick: u64,
    inbox: &mut Inbox,
    totals: &mut MailTotals,
    senders: &mut BySender,
) -> Result<usize, Fault> {
    let mut changed: usize = 0;
    while changed < limits::MAIL_EXPIRED_MAX && inbox.deleted < inbox.last {
        let oldest = inbox.deleted.saturating_add(1);
        let envelope = tables::ENVELOPES.require(state, (owner, oldest))?;
        if envelope.tick.saturating_add(limits::MAIL_KEPT_TICKS) > tick {
            break;
        }

        if oldest > inbox.swept {
            delete_text(state, owner, inbox, totals, oldest)?;
        }
        if oldest > inbox.cursor.offered && !was_shown(inbox, oldest, &envelope) {
            count(senders, &envelope);
        }
        delete_envelope(state, owner, totals, oldest)?;
        inbox.mark_deleted(oldest);
        changed = changed.saturating_add(1);
    }

    // These may have been the last texts that were waiting to be deleted.
    inbox.plan_sweep(tick);
    Ok(changed)
}

fn delete_text(
    state: &mut dyn Store,
    owner: &str,
    inbox: &mut Inbox,
    totals: &mut MailTotals,
    number: u64,
) -> Result<(), Fault> {
    let bytes = tables::ENVELOPES.require(state, (owner, number))?.bytes;
    tables::TEXTS.delete(state, (owner, number))?;
    inbox.bytes = inbox.bytes.saturating_sub(bytes);
    totals.bytes = totals.bytes.saturating_sub(bytes);
    Ok(())
}

fn delete_envelope(
    state: &mut dyn Store,
    owner: &str,
    totals: &mut MailTotals,
    number: u64,
) -> Result<(), Fault> {
    let envelope = tables::ENVELOPES.require(state, (owner, number))?;
    tables::ENVELOPES.delete(state, (owner, number))?;
    tables::MAIL_IDS.delete(state, envelope.id)?;
    tables::SENT.delete(state, (&envelope.from, envelope.id))?;
    totals.kept = totals.kept.saturating_sub(1);
    Ok(())
}
