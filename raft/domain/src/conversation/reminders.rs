//! Reminders. The entry that deletes a reminder also delivers it to the inbox, so it arrives
//! exactly once, regardless of leader changes and sleeping machines.
//!
//! The text is sealed like that of a direct message, and its box passes into the inbox unopened.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::conversation::conversations::CallerRow;
use crate::conversation::mail::{self, Subject, Text, resealing};
use crate::conversation::ownership::owner_of_caller;
use crate::conversation::{conversations, people};
use crate::kernel::alarms::{self, Alarm};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read};
use crate::kernel::tables::{Table, TableId};
use crate::kernel::tally;
use crate::protocol::command::ReminderCommand;
use crate::protocol::command::board::TimeSpec;
use crate::protocol::event::Event;
use crate::protocol::limits::team;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;
use crate::protocol::sealed::Sealed;
use crate::protocol::texts;

/// Reminders that are still to come, by number.
pub(crate) const REMINDERS: Table<u64, Reminder> = Table::new(TableId::Reminders);

/// The bytes of the longest text, in which each character has four.
const TEXT_BYTES_MAX: usize = 4 * team::NOTE_CHARS_MAX;

/// A pending reminder.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Reminder {
    /// Its number.
    #[n(0)]
    pub id: u64,
    /// The caller that set the reminder.
    #[n(1)]
    pub by: String,
    /// The recipient.
    #[n(2)]
    pub to: String,
    /// The plain text; empty if it is sealed.
    #[n(3)]
    pub(crate) text: String,
    /// The due time, in milliseconds since 1970.
    #[n(4)]
    pub at: u64,
    /// The sealed text.
    #[n(5)]
    pub(crate) sealed: Option<Sealed>,
    /// The id of the newest message when it was set, which tells whether a takeover came later.
    #[cbor(n(6), with = "crate::protocol::omitted", has_nil)]
    pub(crate) last_message: u64,
}

impl Reminder {
    pub(crate) fn body(&self) -> Text {
        Text { text: self.text.clone(), sealed: self.sealed.clone() }
    }

    /// Returns the text, or the reason why this node cannot open it.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn show(&self, state: &dyn Read) -> Result<String, Fault> {
        self.body().open_or_explain(state)
    }

    /// Like [`mail::is_own`], for a reminder.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn is_own(&self, state: &dyn Read) -> Result<bool, Fault> {
        let sides = [owner_of_caller(state, &self.to)?, owner_of_caller(state, &self.by)?];
        mail::is_own_text(state, self.sealed.as_ref(), sides)
    }
}

/// Returns the reminders that are still to come, the next one first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn list(state: &dyn Read) -> Result<Vec<Reminder>, Fault> {
    let rows = REMINDERS.rows(state, REMINDERS.all(), Direction::Forward);
    let mut all = rows.map(|row| Ok(row?.1)).collect::<Result<Vec<_>, Fault>>()?;
    all.sort_by_key(|reminder| reminder.at);
    Ok(all)
}

pub(crate) fn run(
    context: &mut Context<'_>,
    command: &ReminderCommand,
) -> Result<Reply, CommandError> {
    match command {
        ReminderCommand::Set { to, text, at } => {
            let text = trim(text);
            check_text(text)?;
            set(context, to.as_deref(), Text { text: text.into(), sealed: None }, *at)
        }
        ReminderCommand::Cancel(id) => cancel(context, *id),
    }
}

/// Removes the blanks around a reminder's text.
#[must_use]
pub fn trim(text: &str) -> &str {
    text.trim_matches(texts::is_blank)
}

/// Checks the length of a trimmed text.
pub(crate) fn check_text(text: &str) -> Result<(), Rejection> {
    if text.is_empty() {
        return Err(Rejection::invalid("text", "is blank; give the text of the reminder"));
    }
    texts::check_length("text", text, team::NOTE_CHARS_MAX)
}

/// Returns the recipient of a reminder that `by` sets.
pub(crate) fn find_recipient(
    state: &dyn Read,
    by: &str,
    to: Option<&str>,
) -> Result<CallerRow, CommandError> {
    let to = match to {
        Some(name) => people::resolve(state, EntityKind::Conversation, name)?,
        None => by.into(),
    };
    let rule = "is missing, and a caller without a session has no inbox; name an agent or person";
    let found = conversations::caller_row(state, &to)?.filter(CallerRow::is_peer);
    Ok(found.ok_or_else(|| Rejection::invalid("to", rule))?)
}

/// Schedules a reminder. The node that sealed a text has counted its characters.
pub(crate) fn set(
    context: &mut Context<'_>,
    to: Option<&str>,
    Text { text, sealed }: Text,
    when: TimeSpec,
) -> Result<Reply, CommandError> {
    let by = context.caller()?.id.clone();
    if sealed.as_ref().is_some_and(|it| it.text_bytes() > TEXT_BYTES_MAX) {
        return Err(Rejection::invalid("bytes", "must be the length of the sealed text").into());
    }
    let at = alarms::resolve_time(context.now, when)?;
    let to = find_recipient(context.state, &by, to)?.id;
    let all = list(context.state)?;
    let own = all.iter().filter(|reminder| reminder.by == by).count();
    if all.len() >= team::REMINDERS_MAX || own >= team::OWN_REMINDERS_MAX {
        let what = "reminders: the limit is 100 per caller and 1,000 in total; cancel some";
        return Err(Rejection::full(what).into());
    }

    let id = tally::count(context.state, "reminders_set")?;
    let last_message = mail::last_id(context.state)?;
    let reminder = Reminder { id, by, to, text, at, sealed, last_message };
    REMINDERS.put(context.state, id, &reminder)?;
    resealing::add_reminder(context.state, &reminder)?;
    alarms::set(context, Alarm::Reminder, id, None, Some(at))?;
    confirm(context, id)
}

fn cancel(context: &mut Context<'_>, id: u64) -> Result<Reply, CommandError> {
    let caller = &context.caller()?.id;
    let own = REMINDERS.get(context.state, id)?.filter(|it| it.by == *caller || it.to == *caller);
    let reminder = own.ok_or_else(|| Rejection::not_found(EntityKind::Reminder, id))?;
    REMINDERS.delete(context.state, id)?;
    resealing::remove_reminder(context.state, id)?;
    alarms::set(context, Alarm::Reminder, id, Some(reminder.at), None)?;
    confirm(context, id)
}

fn confirm(context: &mut Context<'_>, id: u64) -> Result<Reply, CommandError> {
    conversations::mark_active(context)?;
    context.events.push(Event::Team);
    Ok(Reply::Numbered { id })
}

/// Returns whether a conversation has pending reminders, and so has to be kept.
pub(crate) fn are_for(all: &[Reminder], id: &str) -> bool {
    all.iter().any(|reminder| reminder.to == id)
}

/// Delivers a reminder that is due.
pub(crate) fn deliver(context: &mut Context<'_>, id: u64) -> Result<(), Fault> {
    let reminder = REMINDERS.require(context.state, id)?;
    REMINDERS.delete(context.state, id)?;
    resealing::remove_reminder(context.state, id)?;
    context.events.push(Event::Team);

    if is_forfeited(context.state, &reminder)? {
        return return_to_sender(context, reminder);
    }

    let Reminder { by, to, text, sealed, .. } = reminder;
    let text = if by == to {
        format!("Reminder: {text}")
    } else {
        format!("Reminder from {}: {text}", people::name_of(context.state, &by)?)
    };
    mail::notify_privately(context, &to, &Subject::Reminder(id), &Text { text, sealed })
}

/// Returns whether delivery could show a reminder to a person who has since taken over the name of
/// its recipient. A box between that name's own keys is safe, because only a backup opens it.
fn is_forfeited(state: &dyn Read, reminder: &Reminder) -> Result<bool, Fault> {
    let reader = owner_of_caller(state, &reminder.to)?;
    if !resealing::predates_takeover(state, reminder.last_message, reader.as_deref())? {
        return Ok(false);
    }
    let Some(sealed) = &reminder.sealed else { return Ok(true) };
    let holders = mail::holders(state, sealed)?;
    Ok(holders.iter().any(|holder| Some(holder) != reader.as_ref()))
}

/// Gives a forfeited reminder back to its sender, and tells its recipient.
fn return_to_sender(context: &mut Context<'_>, reminder: Reminder) -> Result<(), Fault> {
    let Reminder { id, by, to, text, sealed, last_message, .. } = reminder;
    let sender = people::name_of(context.state, &by)?;
    let notice = format!(
        "A reminder from {sender} is due. Its text is withheld, because it was set before your \
         name was taken over."
    );
    mail::tell(context, &to, &notice, true)?;

    let owner = owner_of_caller(context.state, &by)?;
    if resealing::predates_takeover(context.state, last_message, owner.as_deref())? {
        return Ok(());
    }
    let recipient = people::name_of(context.state, &to)?;
    let text = format!("Reminder not delivered to {recipient}, whose name was taken over: {text}");
    mail::notify_privately(context, &by, &Subject::Reminder(id), &Text { text, sealed })
}
