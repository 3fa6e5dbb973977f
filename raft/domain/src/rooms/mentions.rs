//! Mentions: `@name` in a room sends a direct message to that conversation or person, regardless of
//! membership and focus.

use alloc::collections::BTreeSet;

use super::gates;
use crate::chat::room_key;
use crate::command::Room;
use crate::context::{CommandError, Context};
use crate::limits::team;
use crate::mail::{self, Subject};
use crate::store::{Fault, Read, Store};
use crate::wording::RoomText;
use crate::{VERSION_TEAMS, names, people, tables, texts};

/// Notifies the callers that a message mentions.
pub(crate) fn notify(
    context: &mut Context<'_, impl Store>,
    room: &Room,
    id: u64,
    text: &str,
) -> Result<(), CommandError> {
    if context.version < VERSION_TEAMS {
        return Ok(());
    }
    let from = &context.caller()?.id;
    let mut named = BTreeSet::new();
    for name in names_in(text).take(team::MENTIONS_MAX) {
        named.extend(people::find(context.state, name)?.map(|row| row.id));
    }
    named.remove(from);
    if named.is_empty() {
        return Ok(());
    }
    let wakes = people::is_person(from) || may_wake(context, room)?;
    let (who, room_id) = (people::name_of(context.state, from)?, super::id_of(room));
    let quote = texts::truncate(text, team::NOTE_CHARS_MAX);
    for to in named {
        let is_for_person = people::is_person(&to);
        let mention = RoomText::Mention { by: &who, room: room_id, quote: &quote, is_for_person };
        let text = context.render(&mention);
        mail::notify(context, &to, &Subject::Mention(room.clone(), id), &text, wakes)?;
    }
    Ok(())
}

/// Returns the first mention in a text that matches no name.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn first_unknown<'a>(state: &impl Read, text: &'a str) -> Result<Option<&'a str>, Fault> {
    for name in names_in(text).take(team::MENTIONS_MAX) {
        if people::find(state, name)?.is_none() {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Counts a mention by an agent, and returns whether it wakes the recipient. Where gates are off,
/// two agents that mention each other would otherwise loop forever.
fn may_wake(context: &mut Context<'_, impl Store>, room: &Room) -> Result<bool, Fault> {
    let mut round = gates::round(context.state, room)?;
    if context.now.tick.saturating_sub(round.mention_tick) >= team::PRESENT_TICKS {
        round.mentions = 0;
    }
    (round.mentions, round.mention_tick) = (round.mentions.saturating_add(1), context.now.tick);
    tables::ROUNDS.put(context.state, room_key(room), &round)?;
    Ok(round.mentions <= team::ROUND_MAX)
}

/// Returns the name after each `@` that begins a word. Names may contain an `@`, as addresses do.
pub(crate) fn names_in(text: &str) -> impl Iterator<Item = &str> {
    let text = if text.contains('@') { text } else { "" };
    let words = text.split(|character| !names::is_allowed(character));
    let names = words.filter_map(|word| word.strip_prefix('@'));
    names.map(|name| name.trim_end_matches('.')).filter(|name| !name.is_empty())
}
