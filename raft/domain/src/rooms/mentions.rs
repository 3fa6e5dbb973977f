//! Mentions: `@name` in a room sends a direct message to that conversation or person, regardless of
//! membership and focus. If the name is that of a profile, the mention starts it.

use alloc::collections::{BTreeMap, BTreeSet};

use super::gates;
use crate::chat::room_key;
use crate::command::Room;
use crate::context::{CommandError, Context};
use crate::conversations::CallerRow;
use crate::limits::profiles::MENTIONED_MAX;
use crate::limits::team;
use crate::mail::{self, Subject};
use crate::profiles::{self, Sender};
use crate::store::{Fault, Read};
use crate::wording::RoomText;
use crate::{CallerId as _, Rule, names, people, tables, texts};

/// Notifies the callers that a message mentions, and starts the profiles.
pub(crate) fn notify(
    context: &mut Context<'_>,
    sender: &Sender<'_>,
    room: &Room,
    id: u64,
    text: &str,
) -> Result<(), CommandError> {
    if !context.has(Rule::RoomsHaveTeams) {
        return Ok(());
    }
    let from = sender.id;
    let (mut named, mut to_start) = (BTreeSet::new(), BTreeMap::new());
    for name in names_in(text).take(team::MENTIONS_MAX) {
        named.extend(find(context.state, name)?.map(|row| row.id));
        if let Some(profile) = profiles::profile(context.state, name)?
            && profiles::id_of(&profile.name) != from
            && to_start.len() < MENTIONED_MAX
        {
            to_start.insert(profile.name.clone(), profile);
        }
    }
    named.remove(from);
    if named.is_empty() && to_start.is_empty() {
        return Ok(());
    }
    let count = if people::is_person(from) { 0 } else { count_mention(context, room)? };
    let wakes = count <= team::ROUND_MAX;
    let (who, room_id) = (people::name_of(context.state, from)?, super::id_of(room));
    let quote = texts::truncate(text, team::NOTE_CHARS_MAX);
    for to in named {
        let is_for_person = people::is_person(&to);
        let mention = RoomText::Mention { by: &who, room: room_id, quote: &quote, is_for_person };
        let text = context.render(&mention);
        mail::notify(context, &to, &Subject::Mention(room.clone(), id), &text, wakes)?;
    }
    // The report of a refusal may wake an agent too, so it is made only once.
    if count.saturating_sub(1) <= team::ROUND_MAX {
        for profile in to_start.values() {
            profiles::enqueue(context, profile, (room, id), sender, wakes)?;
        }
    }
    Ok(())
}

/// Finds the caller that a mention names. A bare number, as in "deploy @3", is not a task.
fn find(state: &dyn Read, name: &str) -> Result<Option<CallerRow>, Fault> {
    let is_number = name.bytes().all(|byte| byte.is_ascii_digit());
    let is_meant = |row: &CallerRow| {
        !is_number || row.name == name || row.id.caller_kind().person() == Some(name)
    };
    Ok(people::find(state, name)?.filter(is_meant))
}

/// Returns the first mention in a text that matches no name.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn first_unknown<'a>(state: &dyn Read, text: &'a str) -> Result<Option<&'a str>, Fault> {
    for name in names_in(text).take(team::MENTIONS_MAX) {
        if find(state, name)?.is_none() && profiles::profile(state, name)?.is_none() {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Counts a mention by an agent, and returns how many there have been in a row. Where gates are
/// off, two agents that mention each other would otherwise loop forever.
fn count_mention(context: &mut Context<'_>, room: &Room) -> Result<u32, Fault> {
    let mut round = gates::round(context.state, room)?;
    if context.now.tick.saturating_sub(round.mention_tick) >= team::PRESENT_TICKS {
        round.mentions = 0;
    }
    (round.mentions, round.mention_tick) = (round.mentions.saturating_add(1), context.now.tick);
    tables::ROUNDS.put(context.state, room_key(room), &round)?;
    Ok(round.mentions)
}

/// Returns the name after each `@` that begins a word. Names may contain an `@`, as addresses do.
pub(crate) fn names_in(text: &str) -> impl Iterator<Item = &str> {
    let text = if text.contains('@') { text } else { "" };
    let words = text.split(|character| !names::is_allowed(character));
    let names = words.filter_map(|word| word.strip_prefix('@'));
    names.map(|name| name.trim_end_matches('.')).filter(|name| !name.is_empty())
}
