//! Seals messages again, for the present owners of their two sides.
//!
//! An index has the messages that need it: plain ones of earlier releases, those whose sender knew
//! no key of the recipient, and unread ones that have followed an agent or a task to a colleague's
//! machine. A node that can open such a message proposes a new box for it.
//!
//! Pending reminders are in the same index, under the ids after [`REMINDER_IDS`].
//!
//! A box needs the secret key of one of its two people. So a previous reader seals a message for
//! the new reader, who then seals it for the sender.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::bodies::{self, Text, holders, sender_owner};
use super::{Location, MailTotals, numbers};
use crate::cluster::owners::has_machine;
use crate::cluster::tables::TAKEOVERS;
use crate::cluster::{self, keys};
use crate::conversation::mail::tables::{self, MAIL_TOTALS, UNSEALED};
use crate::conversation::ownership::owner_of_caller;
use crate::conversation::reminders::{REMINDERS, Reminder};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, KeyRange, Read, Store};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::{IdRange, Reply};
use crate::protocol::sealed::{PublicKey, Sealed};

/// The messages that one entry seals again, or adds to the index.
const BATCH_MAX: usize = 200;
/// The bytes of a box besides its text, with room to spare.
pub const BOX_OVERHEAD_BYTES: usize = 160;
/// The bytes of the boxes in one entry, unless it has only one.
pub const BOXES_BYTES_MAX: usize = limits::ENTRY_BYTES_MAX - 8 * 1024;

/// The offset of reminders' numbers in the index. No message's id reaches it.
pub const REMINDER_IDS: u64 = 1 << 63;

/// An entry of the index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Unsealed {
    /// The person whose machine has the reader's task, if the message follows a task.
    #[n(0)]
    task_owner: Option<String>,
    /// True if later messages of the inbox are added to the index when this one leaves it.
    #[n(1)]
    has_more: bool,
}

/// A message of the index, and the people concerned.
struct Case {
    /// The recipient, and the number of the message in its inbox, or of the reminder.
    location: Location,
    entry: Unsealed,
    text: Text,
    /// The owner of the recipient.
    reader: Option<String>,
    /// The owner of the sender.
    sender: Option<String>,
    /// The people who can open it; empty if it is plain.
    holders: Vec<String>,
    /// True if the reader has taken over their name since, and so must not get it.
    is_forfeited: bool,
}

impl Case {
    fn load(state: &dyn Read, id: u64, entry: Unsealed) -> Result<Self, Fault> {
        if let Some(number) = id.checked_sub(REMINDER_IDS) {
            let reminder = REMINDERS.require(state, number)?;
            let text = reminder.body();
            let sender = owner_of_caller(state, &reminder.by)?;
            let location = Location { owner: reminder.to, number };
            return Self::new(state, reminder.last_message, location, entry, text, sender);
        }

        let location = tables::MAIL_IDS.require(state, id)?;
        let key = (location.owner.as_str(), location.number);
        let sender = sender_owner(state, &tables::ENVELOPES.require(state, key)?)?;
        let text = tables::TEXTS.require(state, key)?;
        Self::new(state, id, location, entry, text, sender)
    }

    /// Finds the people concerned. `id` is the newest message at the time of writing.
    fn new(
        state: &dyn Read,
        id: u64,
        location: Location,
        entry: Unsealed,
        text: Text,
        mut sender: Option<String>,
    ) -> Result<Self, Fault> {
        let reader = match &entry.task_owner {
            Some(person) => Some(person.clone()),
            None => owner_of_caller(state, &location.owner)?,
        };
        let is_forfeited = predates_takeover(state, id, reader.as_deref())?;
        if predates_takeover(state, id, sender.as_deref())? {
            sender = None;
        }
        let holders = text.sealed.as_ref().map(|sealed| holders(state, sealed)).transpose()?;
        let holders = holders.unwrap_or_default();
        Ok(Self { location, entry, text, reader, sender, holders, is_forfeited })
    }

    fn can_open(&self, person: &str) -> bool {
        self.holders.iter().any(|holder| holder == person)
    }

    /// Returns whether both sides can open it.
    fn is_done(&self) -> bool {
        self.reader.as_deref().is_some_and(|reader| self.can_open(reader))
            && self.sender.as_deref().is_none_or(|sender| self.can_open(sender))
    }

    /// Returns the person for whom `sealer` has to seal it; `None` if `sealer` can do nothing now.
    fn partner(&self, state: &dyn Read, sealer: &str) -> Result<Option<String>, Fault> {
        if self.is_forfeited {
            let is_plain_sender =
                self.text.sealed.is_none() && self.sender.as_deref() == Some(sealer);
            return Ok((is_plain_sender || self.can_open(sealer)).then(|| sealer.into()));
        }

        let is_reader = self.reader.as_deref() == Some(sealer);
        let is_side = is_reader || self.sender.as_deref() == Some(sealer);
        let other = if is_reader { self.sender.as_deref() } else { self.reader.as_deref() };
        let other_key = other.map(|other| keys::current_key(state, other)).transpose()?.flatten();

        if self.text.sealed.is_some() {
            // A message can be done without a new box, for example if its reader has moved back.
            // Sealing it once more takes it out of the index.
            let helps = other.is_some_and(|other| other_key.is_some() && !self.can_open(other));
            let has_work = self.can_open(sealer) && (helps || self.is_done());
            return Ok(has_work.then(|| other.unwrap_or(sealer).into()));
        }
        if !is_side {
            return Ok(None);
        }
        Ok(match other {
            Some(other) if other_key.is_some() => Some(other.into()),
            // The other side would lose the message if this one never came back. Its own machine
            // seals the message as soon as it has a key.
            Some(other) if has_machine(state, other)? => None,
            Some(_) | None => Some(sealer.into()),
        })
    }
}

/// Returns whether a message was sent before a person took over a name that had no machine.
pub(crate) fn predates_takeover(
    state: &dyn Read,
    id: u64,
    person: Option<&str>,
) -> Result<bool, Fault> {
    let Some(person) = person else { return Ok(false) };
    Ok(TAKEOVERS.get(state, person)?.is_some_and(|last| id <= last))
}

/// Returns whether the owner of a reader, if it has one, can open a box.
pub(super) fn is_for(
    state: &dyn Read,
    sealed: &Sealed,
    owner: Option<&str>,
) -> Result<bool, Fault> {
    let Some(owner) = owner else { return Ok(false) };
    // This saves each new message the reads for earlier names, and for its sender.
    if keys::person_of_key(state, &sealed.to)?.as_deref() == Some(owner) {
        return Ok(true);
    }
    Ok(holders(state, sealed)?.iter().any(|holder| holder == owner))
}

/// Returns whether a message is not yet sealed for its reader, who therefore must not take it.
pub(super) fn is_withheld(state: &dyn Read, reader: &str, id: u64) -> Result<bool, Fault> {
    if !UNSEALED.has(state, id)? {
        return Ok(false);
    }
    let Some(sealed) = bodies::by_id(state, id)?.and_then(|text| text.sealed) else {
        return Ok(false);
    };
    let owner = owner_of_caller(state, reader)?;
    if predates_takeover(state, id, owner.as_deref())? {
        return Ok(false);
    }
    Ok(!is_for(state, &sealed, owner.as_deref())? && !bodies::is_lost(state, &sealed)?)
}

/// Adds a message to the index, or replaces its entry.
pub(crate) fn add(
    state: &mut dyn Store,
    id: u64,
    entry: &Unsealed,
    totals: &mut MailTotals,
) -> Result<(), Fault> {
    if !UNSEALED.has(state, id)? {
        totals.unsealed = totals.unsealed.saturating_add(1);
    }
    UNSEALED.put(state, id, entry)
}

/// Removes a message from the index, if it is there.
pub(super) fn remove(state: &mut dyn Store, id: u64, totals: &mut MailTotals) -> Result<(), Fault> {
    if totals.unsealed == 0 || !UNSEALED.has(state, id)? {
        return Ok(());
    }
    totals.unsealed = totals.unsealed.saturating_sub(1);
    UNSEALED.delete(state, id)
}

/// Adds a pending reminder to the index, unless it is sealed for its recipient.
pub(crate) fn add_reminder(state: &mut dyn Store, reminder: &Reminder) -> Result<(), Fault> {
    if let Some(sealed) = &reminder.sealed
        && is_for(state, sealed, owner_of_caller(state, &reminder.to)?.as_deref())?
    {
        return Ok(());
    }
    let mut totals = MAIL_TOTALS.get(state, ())?.unwrap_or_default();
    add(state, REMINDER_IDS.saturating_add(reminder.id), &Unsealed::default(), &mut totals)?;
    MAIL_TOTALS.put(state, (), &totals)
}

/// Removes a reminder from the index, if it is there.
pub(crate) fn remove_reminder(state: &mut dyn Store, number: u64) -> Result<(), Fault> {
    let Some(mut totals) = MAIL_TOTALS.get(state, ())? else { return Ok(()) };
    remove(state, REMINDER_IDS.saturating_add(number), &mut totals)?;
    MAIL_TOTALS.put(state, (), &totals)
}

/// Has an agent's unread messages sealed for its owner, after it has registered on a machine.
pub(crate) fn follow_agent(context: &mut Context<'_>, agent: &str) -> Result<(), Fault> {
    let Some(inbox) = tables::INBOXES.get(context.state, agent)? else { return Ok(()) };
    add_later(context, agent, inbox.cursor.seen, None)
}

/// Has the messages of a task's agent after a number sealed for the owner of the machine that
/// continues the task, perhaps with a new agent.
pub(crate) fn follow_task(
    context: &mut Context<'_>,
    agent: &str,
    after: u64,
    node: NodeId,
) -> Result<(), Fault> {
    let Some(person) = cluster::owner_of(context.state, node)? else { return Ok(()) };
    add_later(context, agent, after, Some(&person))
}

/// Adds the next messages of an inbox that its owner, or else `task_owner`, cannot open.
fn add_later(
    context: &mut Context<'_>,
    reader: &str,
    after: u64,
    task_owner: Option<&str>,
) -> Result<(), Fault> {
    let last = tables::INBOXES.get(context.state, reader)?.unwrap_or_default().last;
    if after >= last {
        return Ok(());
    }
    let person = match task_owner {
        Some(person) => Some(person.into()),
        None => owner_of_caller(context.state, reader)?,
    };

    let mut found = Vec::new();
    let range = numbers(&tables::TEXTS, reader, IdRange { after, upto: last });
    for row in tables::TEXTS.rows(&*context.state, range, Direction::Forward) {
        let ((_, number), text) = row?;
        let Some(sealed) = text.sealed else { continue };
        let holders = holders(&*context.state, &sealed)?;
        if person.as_ref().is_none_or(|person| !holders.contains(person)) {
            found.push(tables::ENVELOPES.require(&*context.state, (reader, number))?.id);
        }
        if found.len() >= BATCH_MAX {
            break;
        }
    }
    let Some(&newest) = found.last() else { return Ok(()) };

    let mut totals = MAIL_TOTALS.require(context.state, ())?;
    let is_cut = found.len() >= BATCH_MAX;
    for id in found {
        let has_more = is_cut && id == newest;
        let entry = Unsealed { task_owner: task_owner.map(String::from), has_more };
        add(context.state, id, &entry, &mut totals)?;
    }
    totals.unsealed_revision = totals.unsealed_revision.saturating_add(1);
    context.events.push(Event::Conversation { id: reader.into() });
    MAIL_TOTALS.put(context.state, (), &totals)
}

/// Stores a node's new boxes. Skips those that were made from an outdated view.
pub(super) fn reseal(
    context: &mut Context<'_>,
    messages: &[(u64, Sealed)],
) -> Result<Reply, CommandError> {
    if messages.len() > BATCH_MAX {
        return Err(Rejection::invalid("messages", "must be at most 200").into());
    }
    let Some(sealer) = cluster::owner_of(context.state, context.node)? else {
        return Ok(Reply::Done);
    };

    for (id, sealed) in messages {
        let Some(entry) = UNSEALED.get(context.state, *id)? else { continue };
        let mut case = Case::load(context.state, *id, entry)?;
        let Some(partner) = case.partner(context.state, &sealer)? else { continue };
        let holders = holders(context.state, sealed)?;
        if holders.first() != Some(&sealer) || holders.last() != Some(&partner) {
            continue;
        }

        let mut totals = MAIL_TOTALS.require(context.state, ())?;
        if case.text.sealed.is_none() {
            totals.plain_until = context.index;
        }
        case.holders = holders;
        let is_done = case.is_forfeited || case.is_done();
        if is_done {
            remove(context.state, *id, &mut totals)?;
        }
        // Another node has the next step, or this entry has no room for its other messages.
        let adds_more = is_done && case.entry.has_more;
        if adds_more || (!is_done && partner != sealer) {
            totals.unsealed_revision = totals.unsealed_revision.saturating_add(1);
            context.events.push(Event::Conversation { id: case.location.owner.clone() });
        }
        MAIL_TOTALS.put(context.state, (), &totals)?;

        let Location { owner, number } = case.location;
        // A forfeited message only leaves the index, so that its two holders keep it.
        let text = if case.is_forfeited && case.text.sealed.is_some() {
            case.text
        } else {
            Text { text: String::new(), sealed: Some(sealed.clone()) }
        };
        if *id >= REMINDER_IDS {
            let before = REMINDERS.require(context.state, number)?;
            let after = Reminder { text: text.text, sealed: text.sealed, ..before };
            REMINDERS.put(context.state, number, &after)?;
            continue;
        }
        tables::TEXTS.put(context.state, (&owner, number), &text)?;
        let event = Event::Inbox { conversation: owner.clone() };
        if !context.events.contains(&event) {
            context.events.push(event);
        }
        if adds_more {
            add_later(context, &owner, number, case.entry.task_owner.as_deref())?;
            break;
        }
    }
    Ok(Reply::Done)
}

/// The facts on which a person's share of the index depends. While they stay the same, a node need
/// not examine a message twice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conditions {
    revision: u64,
    /// The owner of each machine, and their key.
    owners: Vec<(NodeId, Option<String>, Option<PublicKey>)>,
}

/// Returns the current conditions; `None` if the index is empty.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn conditions(state: &dyn Read) -> Result<Option<Conditions>, Fault> {
    let totals = MAIL_TOTALS.get(state, ())?.unwrap_or_default();
    if totals.unsealed == 0 {
        return Ok(None);
    }
    let mut owners = Vec::new();
    for member in cluster::members(state)? {
        let key = member.owner.as_deref().map(|it| keys::current_key(state, it)).transpose()?;
        owners.push((member.id, member.owner, key.flatten()));
    }
    Ok(Some(Conditions { revision: totals.unsealed_revision, owners }))
}

/// The work of one entry.
#[derive(Debug, Default)]
pub struct Batch {
    /// The id and the plain text of each message, and the key for which to seal it.
    pub messages: Vec<(u64, String, PublicKey)>,
    /// The id of the last message that was examined; `None` at the end of the index.
    pub last: Option<u64>,
}

/// Returns the next messages after the id `after` that a node of `sealer` has to seal. From
/// [`REMINDER_IDS`] on, it returns reminders instead.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn next_batch(state: &dyn Read, sealer: &str, after: u64) -> Result<Batch, Fault> {
    let start = UNSEALED.key(after.saturating_add(1));
    let end =
        if after < REMINDER_IDS { Some(UNSEALED.key(REMINDER_IDS)) } else { UNSEALED.all().end };
    let range = KeyRange { start, end };
    let mut batch = Batch::default();
    let mut bytes: usize = 0;
    for row in UNSEALED.rows(state, range, Direction::Forward).take(BATCH_MAX) {
        let (id, entry) = row?;
        let case = Case::load(state, id, entry)?;
        if let Some(partner) = case.partner(state, sealer)?
            && let Some(key) = keys::current_key(state, &partner)?
            && let Some(text) = case.text.open(state)
        {
            bytes = bytes.saturating_add(text.len()).saturating_add(BOX_OVERHEAD_BYTES);
            if bytes > BOXES_BYTES_MAX && !batch.messages.is_empty() {
                break;
            }
            batch.messages.push((id, text, key));
        }
        batch.last = Some(id);
    }
    Ok(batch)
}

/// Records that this entry has replaced a plain text outside of mail, so that nodes rewrite their
/// files.
pub(crate) fn note_replaced_text(context: &mut Context<'_>) -> Result<(), Fault> {
    let totals = MAIL_TOTALS.get(context.state, ())?.unwrap_or_default();
    MAIL_TOTALS.put(context.state, (), &MailTotals { plain_until: context.index, ..totals })
}

/// Returns the index of the last entry that has replaced a plain text, and the keys of all texts.
/// Files that were written before that entry may still have plain texts.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn plain_remains(state: &dyn Read) -> Result<(u64, [KeyRange; 2]), Fault> {
    let until = MAIL_TOTALS.get(state, ())?.unwrap_or_default().plain_until;
    Ok((until, [tables::TEXTS.all(), REMINDERS.all()]))
}
