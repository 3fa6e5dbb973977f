//! Reminders. The entry that deletes a reminder also delivers it to the inbox, so it arrives
//! exactly once, regardless of leader changes and sleeping machines.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::conversation::mail::{self, Subject};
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
use crate::protocol::texts;

/// Reminders that are still to come, by number.
pub(crate) const REMINDERS: Table<u64, Reminder> = Table::new(TableId::Reminders);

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
    /// The reminder's text.
    #[n(3)]
    pub text: String,
    /// The due time, in milliseconds since 1970.
    #[n(4)]
    pub at: u64,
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
    let id = match command {
        ReminderCommand::Set { to, text, at } => set(context, to.as_deref(), text, *at)?,
        ReminderCommand::Cancel(id) => cancel(context, *id)?,
    };
    conversations::mark_active(context)?;
    context.events.push(Event::Team);
    Ok(Reply::Numbered { id })
}

fn set(
    context: &mut Context<'_>,
    to: Option<&str>,
    text: &str,
    when: TimeSpec,
) -> Result<u64, CommandError> {
    let by = context.caller()?.id.clone();
    let text = text.trim_matches(texts::is_blank);
    if text.is_empty() {
        return Err(Rejection::invalid("text", "is blank; give the text of the reminder").into());
    }
    texts::check_length("text", text, team::NOTE_CHARS_MAX)?;
    let at = alarms::resolve_time(context.now, when)?;
    let to = to.map_or(Ok(by.clone()), |name| {
        people::resolve(context.state, EntityKind::Conversation, name)
    })?;
    if !conversations::is_peer(context.state, &to)? {
        let rule =
            "is missing, and a caller without a session has no inbox; name an agent or person";
        return Err(Rejection::invalid("to", rule).into());
    }
    let all = list(context.state)?;
    let own = all.iter().filter(|reminder| reminder.by == by).count();
    if all.len() >= team::REMINDERS_MAX || own >= team::OWN_REMINDERS_MAX {
        let what = "reminders: the limit is 100 per caller and 1,000 in total; cancel some";
        return Err(Rejection::full(what).into());
    }
    let id = tally::count(context.state, "reminders_set")?;
    REMINDERS.put(context.state, id, &Reminder { id, by, to, text: text.into(), at })?;
    alarms::set(context, Alarm::Reminder, id, None, Some(at))?;
    Ok(id)
}

fn cancel(context: &mut Context<'_>, id: u64) -> Result<u64, CommandError> {
    let caller = &context.caller()?.id;
    let own = REMINDERS.get(context.state, id)?.filter(|it| it.by == *caller || it.to == *caller);
    let reminder = own.ok_or_else(|| Rejection::not_found(EntityKind::Reminder, id))?;
    REMINDERS.delete(context.state, id)?;
    alarms::set(context, Alarm::Reminder, id, Some(reminder.at), None)?;
    Ok(id)
}

/// Returns whether a conversation has pending reminders, and so has to be kept.
pub(crate) fn are_for(all: &[Reminder], id: &str) -> bool {
    all.iter().any(|reminder| reminder.to == id)
}

/// Delivers a reminder that is due.
pub(crate) fn deliver(context: &mut Context<'_>, id: u64) -> Result<(), Fault> {
    let Reminder { by, to, text, .. } = REMINDERS.require(context.state, id)?;
    REMINDERS.delete(context.state, id)?;
    context.events.push(Event::Team);
    let text = if by == to {
        format!("Reminder: {text}")
    } else {
        format!("Reminder from {}: {text}", people::name_of(context.state, &by)?)
    };
    mail::notify(context, &to, &Subject::Reminder(id), &text, true)
}
