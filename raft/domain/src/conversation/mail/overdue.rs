//! Notifies the senders of messages that stay unread for a day.

use alloc::collections::BTreeMap;
use alloc::string::String;

use nexus_ids::NodeId;

use super::inbox::{Owner, save};
use super::{Envelope, Inbox, arm_unread_timer, numbers};
use crate::cluster::liveness;
use crate::conversation::mail::tables;
use crate::conversation::notices::{self, Fact, NewNotice};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::Due;
use crate::kernel::store::{Direction, Fault};
use crate::protocol::command::presence::NodeState;
use crate::protocol::limits;
use crate::protocol::reply::{IdRange, Reply};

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
    let before = tables::INBOXES.require(context.state, owner)?;

    let mut after = before;
    // For each sender: the id of the first message, and the number of messages.
    let mut senders = BTreeMap::<String, (u64, u64)>::new();
    let mut changed: usize = 0;
    let range = IdRange { after: before.settled(), upto: before.last };
    let range = numbers(&tables::ENVELOPES, owner, range);
    let rows = tables::ENVELOPES.rows(&*context.state, range, Direction::Forward);
    for row in rows.take(limits::UNREAD_NOTIFIED_MAX) {
        let ((_, number), envelope) = row?;
        if before.unread_at(&envelope) > awake {
            break;
        }
        // A broadcast would bring its sender one notice for each agent that did not read it.
        if envelope.broadcast.is_none() && !was_shown(&before, number, &envelope) {
            let (_, count) = senders.entry(envelope.from).or_insert((envelope.id, 0));
            *count = count.saturating_add(1);
        }
        after.notified = number;
        changed = changed.saturating_add(1);
    }

    let reader = Owner::load(context.state, owner)?;
    save(context, reader, Some(&before), after)?;
    for (sender, (first, count)) in senders {
        let fact = Fact::Unread { to: owner.into(), first, count };
        notices::notify(context, &sender, NewNotice { at: now.at, fact, wake: false })?;
    }
    Ok(changed)
}

/// Returns whether the reader has the text of a message that it has not fetched.
fn was_shown(inbox: &Inbox, number: u64, envelope: &Envelope) -> bool {
    let was_quoted = number <= inbox.announced && envelope.is_short();
    was_quoted || envelope.answered_by.is_some() || envelope.local_read.is_some()
}
