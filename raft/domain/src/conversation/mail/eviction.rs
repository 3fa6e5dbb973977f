//! Makes room in a nearly full inbox, or in the nearly full store of all messages.
//!
//! Only messages that an agent has read, and that no person has written, are evicted, oldest first.
//! A timer does that before the limit is reached. So sending deletes nothing, and an entry with
//! many recipients stays small.

use alloc::string::String;
use alloc::vec::Vec;

use super::deletion::{erase_for_agents, is_kept_for_a_person};
use super::inbox::{Owner, save};
use super::{Inbox, MailTotals};
use crate::conversation::mail::tables::{self, EVICTABLE, NEARLY_FULL};
use crate::conversation::people;
use crate::kernel::capacity::{Fill, NEARLY_FULL_PERCENT, StoreKind};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::Due;
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::DueKind;
use crate::protocol::limits;
use crate::protocol::reply::Reply;

impl Inbox {
    fn percent(&self) -> u64 {
        let of_messages = percent(self.count, limits::INBOX_MESSAGES_MAX);
        of_messages.max(percent(self.bytes, limits::INBOX_BYTES_MAX))
    }
}

impl MailTotals {
    fn percent(&self) -> u64 {
        percent(self.kept, limits::MAIL_KEPT_MAX).max(percent(self.bytes, limits::MAIL_BYTES_MAX))
    }

    fn is_nearly_full(&self) -> bool {
        self.percent() >= NEARLY_FULL_PERCENT
    }
}

fn percent(used: u64, limit: u64) -> u64 {
    used.saturating_mul(100).checked_div(limit).unwrap_or_default()
}

/// Returns the inboxes that are at least 90% full, and the store if it is. Those in which eviction
/// is still making room are left out. It reads only the rows of nearly full inboxes.
pub(crate) fn nearly_full(state: &dyn Read) -> Result<Vec<Fill>, Fault> {
    let fill = |kind, subject, used| Fill { kind, subject, used, limit: 100 };
    let mut found = Vec::new();
    for (owner, inbox) in nearly_full_inboxes(state)? {
        if inbox.evictable.is_none() {
            found.push(fill(StoreKind::Inbox, owner, inbox.percent()));
        }
    }
    let totals = tables::MAIL_TOTALS.get(state, ())?.unwrap_or_default();
    if totals.is_nearly_full() && oldest_evictable(state)?.is_none() {
        found.push(fill(StoreKind::Messages, String::new(), totals.percent()));
    }
    Ok(found)
}

/// Returns the nearly full inboxes. The store has room for fewer than twenty of them.
fn nearly_full_inboxes(state: &dyn Read) -> Result<Vec<(String, Inbox)>, Fault> {
    let owners = NEARLY_FULL.keys(state, NEARLY_FULL.all(), Direction::Forward);
    let with_inbox = |owner: String| tables::INBOXES.require(state, &owner).map(|it| (owner, it));
    owners.map(|owner| with_inbox(owner?)).collect()
}

/// Returns the owner of the inbox with the oldest message that may be evictable.
fn oldest_evictable(state: &dyn Read) -> Result<Option<String>, Fault> {
    let first = EVICTABLE.keys(state, EVICTABLE.all(), Direction::Forward).next();
    Ok(first.transpose()?.map(|(_, owner)| owner))
}

/// Updates the entries of an inbox in the two indexes of this module.
pub(crate) fn index(state: &mut dyn Store, owner: &str, inbox: &mut Inbox) -> Result<(), Fault> {
    let mut evictable = None;
    if !people::is_person(owner) && inbox.count > 0 && inbox.examined < inbox.cursor.seen {
        let next = tables::ENVELOPES.get(state, (owner, inbox.examined.saturating_add(1)))?;
        evictable = Some(next.map_or(0, |envelope| envelope.id));
    }
    if evictable != inbox.evictable {
        if let Some(old) = inbox.evictable {
            EVICTABLE.delete(state, (old, owner))?;
        }
        if let Some(new) = evictable {
            EVICTABLE.put(state, (new, owner), &())?;
        }
        inbox.evictable = evictable;
    }

    let is_nearly_full = inbox.percent() >= NEARLY_FULL_PERCENT;
    if is_nearly_full && !inbox.is_nearly_full {
        NEARLY_FULL.put(state, owner, &())?;
    } else if !is_nearly_full && inbox.is_nearly_full {
        NEARLY_FULL.delete(state, owner)?;
    }
    inbox.is_nearly_full = is_nearly_full;
    Ok(())
}

/// The place that needs room.
enum Target {
    Inbox(String),
    Store,
}

/// Returns a place that needs room, and where eviction may make some.
fn target(state: &dyn Read, totals: &MailTotals) -> Result<Option<Target>, Fault> {
    let mut inboxes = nearly_full_inboxes(state)?.into_iter();
    if let Some((owner, _)) = inboxes.find(|(_, inbox)| inbox.evictable.is_some()) {
        return Ok(Some(Target::Inbox(owner)));
    }
    let has_work = totals.is_nearly_full() && oldest_evictable(state)?.is_some();
    Ok(has_work.then_some(Target::Store))
}

/// Sets the timer if room is needed, after an inbox has changed.
pub(super) fn schedule(context: &mut Context<'_>, changed: &Inbox) -> Result<(), Fault> {
    let totals = tables::MAIL_TOTALS.get(context.state, ())?.unwrap_or_default();
    let needs_room = changed.is_nearly_full || totals.is_nearly_full();
    if !needs_room || totals.is_evicting || target(context.state, &totals)?.is_none() {
        return Ok(());
    }
    tables::MAIL_TOTALS.put(context.state, (), &MailTotals { is_evicting: true, ..totals })?;
    let due = context.now.tick;
    context.arm(&Due { due, kind: DueKind::Mail, id: String::new(), generation: 1 })
}

/// Handles the timer: examines a few messages, and sets the timer again while room is needed.
pub(crate) fn evict(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let totals = tables::MAIL_TOTALS.get(context.state, ())?.unwrap_or_default();
    let place = target(context.state, &totals)?;
    let mut changed: usize = 0;
    while changed < limits::MAIL_EVICTED_MAX {
        let owner = match &place {
            Some(Target::Inbox(owner)) => Some(owner.clone()),
            Some(Target::Store) => oldest_evictable(context.state)?,
            None => None,
        };
        let Some(owner) = owner else { break };
        if !examine_next(context, &owner)? {
            break;
        }
        changed = changed.saturating_add(1);
    }

    let totals = tables::MAIL_TOTALS.get(context.state, ())?.unwrap_or_default();
    if target(context.state, &totals)?.is_some() {
        context.arm(&due.again())?;
    } else {
        tables::MAIL_TOTALS.put(context.state, (), &MailTotals { is_evicting: false, ..totals })?;
    }
    Ok(Reply::fired(changed))
}

/// Evicts the next read message of an inbox, unless it is a person's. Returns `false` if there is
/// no next one.
fn examine_next(context: &mut Context<'_>, owner: &str) -> Result<bool, Fault> {
    let inbox = tables::INBOXES.get(context.state, owner)?;
    let Some(before) = inbox.filter(|inbox| inbox.evictable.is_some()) else { return Ok(false) };
    let mut after = Inbox { examined: before.examined.saturating_add(1), ..before };

    let key = (owner, after.examined);
    if let Some(envelope) = tables::ENVELOPES.get(context.state, key)?
        && !is_kept_for_a_person(context.state, owner, &envelope)?
    {
        erase_for_agents(context.state, key, &envelope, &mut after)?;
    }

    let owner = Owner::load(context.state, owner)?;
    save(context, owner, Some(&before), after)?;
    Ok(true)
}
