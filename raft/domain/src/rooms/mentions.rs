//! Mentions: `@name` in a room sends a direct message to that conversation or person, regardless of
//! membership and focus.

use alloc::collections::BTreeSet;
use alloc::format;

use super::gates;
use crate::chat::room_key;
use crate::command::Room;
use crate::context::{Context, Stop};
use crate::limits::team;
use crate::mail::{self, Subject};
use crate::store::{Fault, Read, Store};
use crate::{VERSION_TEAMS, names, people, tables, texts};

/// Notifies the callers that a message mentions.
pub(crate) fn tell(
    context: &mut Context<'_, impl Store>,
    room: &Room,
    id: u64,
    text: &str,
) -> Result<(), Stop> {
    if context.version < VERSION_TEAMS {
        return Ok(());
    }
    let from = &context.caller()?.id;
    let mut named = BTreeSet::new();
    for name in names_in(text).take(team::MENTIONS_MAX) {
        named.extend(people::called(context.state, name)?.map(|row| row.id));
    }
    named.remove(from);
    if named.is_empty() {
        return Ok(());
    }
    let wakes = people::is_person(from) || may_wake(context, room)?;
    let (who, place) = (people::name_of(context.state, from)?, super::id_of(room));
    let said = format!("{who} in {place}: {}", texts::beginning(text, team::NOTE_CHARS_MAX));
    let how = format!("{said}\n\nsend_message with meetingId {place} answers there.");
    for to in named {
        let text = if people::is_person(&to) { &said } else { &how };
        mail::tell(context, &to, &Subject::Mention(room.clone(), id), text, wakes)?;
    }
    Ok(())
}

/// Returns the first mention in a text that matches no name.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn first_unknown<'a>(state: &impl Read, text: &'a str) -> Result<Option<&'a str>, Fault> {
    for name in names_in(text).take(team::MENTIONS_MAX) {
        if people::called(state, name)?.is_none() {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Counts a mention by an agent, and returns whether it wakes. Where gates are off, two that name
/// each other would otherwise never rest.
fn may_wake(context: &mut Context<'_, impl Store>, room: &Room) -> Result<bool, Fault> {
    let mut round = gates::round(context.state, room)?;
    if context.now.tick.saturating_sub(round.call_tick) >= team::PRESENT_TICKS {
        round.calls = 0;
    }
    (round.calls, round.call_tick) = (round.calls.saturating_add(1), context.now.tick);
    tables::ROUNDS.put(context.state, room_key(room), &round)?;
    Ok(round.calls <= team::ROUND_MAX)
}

/// Returns the name after each `@` that begins a word. Names may contain an `@`, as addresses do.
pub(crate) fn names_in(text: &str) -> impl Iterator<Item = &str> {
    let text = if text.contains('@') { text } else { "" };
    let words = text.split(|letter| !names::is_allowed(letter));
    let names = words.filter_map(|word| word.strip_prefix('@'));
    names.map(|name| name.trim_end_matches('.')).filter(|name| !name.is_empty())
}
