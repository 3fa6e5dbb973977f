//! Mentions: `@name` in a room sends a direct message to that conversation or person, regardless of
//! membership and focus. If the name is that of a profile, the mention starts it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::CallerId as _;

use super::gates;
use crate::conversation::chat::{self, CLUSTER, Post, room_key};
use crate::conversation::conversations::CallerRow;
use crate::conversation::mail::{self, Subject};
use crate::conversation::profiles::{self, Profile, Sender};
use crate::conversation::questions::{self, has_question_mark};
use crate::conversation::rooms::tables;
use crate::conversation::wording::RoomText;
use crate::conversation::{meetings, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::names;
use crate::kernel::store::{Fault, Read};
use crate::kernel::wording::Text as _;
use crate::protocol::command::{Category, Room};
use crate::protocol::limits::profiles::MENTIONED_MAX;
use crate::protocol::limits::{NAME_CHARS_MAX, team};
use crate::protocol::texts;

/// The addressees of a post.
#[derive(Default)]
struct Mentioned {
    /// The ids of agents and people.
    callers: BTreeSet<String>,
    /// The ids of the profiles that answer as members, in a turn of the meeting.
    members: BTreeSet<String>,
    /// The profiles that are started for the post, by name.
    profiles: BTreeMap<String, Profile>,
    /// The names that exceed a limit, and so reach nobody.
    skipped: Vec<String>,
}

impl Mentioned {
    fn find(
        context: &Context<'_>,
        from: &str,
        room: &Room,
        id: u64,
        text: &str,
    ) -> Result<Self, Fault> {
        let state = &*context.state;
        let mut found = Self::default();
        let mut seen = BTreeSet::new();
        let mut known = 0_usize;
        for name in names_in(text) {
            if !seen.insert(name.to_ascii_lowercase()) {
                continue;
            }
            if seen.len() > team::NAMES_LOOKED_UP_MAX {
                found.skipped.push(name.into());
                continue;
            }
            let member = profiles::id_of(&name.to_lowercase());
            let profile = profiles::profile(state, name)?;
            let is_member = is_member(state, room, name)?;
            let caller = find(state, name)?;
            // Pasted code has many words after an `@`, which must not use up the limit.
            if !is_member && profile.is_none() && caller.is_none() {
                continue;
            }
            known = known.saturating_add(1);
            if known > team::MENTIONS_MAX {
                found.skipped.push(name.into());
                continue;
            }
            if is_member && profile.is_none() {
                // In its meeting, the name of an installed agent means that member.
                found.members.insert(member);
                continue;
            }
            found.callers.extend(caller.map(|row| row.id));
            let Some(profile) = profile.filter(|it| profiles::id_of(&it.name) != from) else {
                continue;
            };
            let is_turn = || {
                let is_request = profile.settings.answers_agents && !has_question_mark(text);
                Ok::<_, Fault>(
                    is_proposal(state, room, id)? || !(people::is_person(from) || is_request),
                )
            };
            if is_member && is_turn()? {
                found.members.insert(member);
            } else if found.profiles.len() < MENTIONED_MAX {
                found.profiles.insert(profile.name.clone(), profile);
            } else {
                found.skipped.push(name.into());
            }
        }
        found.callers.remove(from);
        found.members.remove(from);
        Ok(found)
    }
}

/// Returns whether a name is that of a profile, or of an installed agent, in a meeting.
fn is_member(state: &dyn Read, room: &Room, name: &str) -> Result<bool, Fault> {
    match room {
        Room::Meeting(id) if name.len() <= NAME_CHARS_MAX => {
            meetings::is_run_by_node(state, id, &profiles::id_of(&name.to_lowercase()))
        }
        Room::Meeting(_) | Room::Global => Ok(false),
    }
}

fn is_proposal(state: &dyn Read, room: &Room, id: u64) -> Result<bool, Fault> {
    Ok(chat::message(state, room, id)?.is_some_and(|post| post.category == Category::Proposal))
}

/// Notifies the callers that a post mentions or answers, and starts the profiles.
pub(crate) fn notify(
    context: &mut Context<'_>,
    sender: &Sender<'_>,
    room: &Room,
    id: u64,
    text: &str,
) -> Result<(), CommandError> {
    let from = sender.id;
    let Mentioned { mut callers, members, profiles: to_start, skipped } =
        Mentioned::find(context, from, room, id, text)?;
    report_skipped(context, room, id, &skipped)?;

    // A post answers the questions that were asked in its room. If it mentions a caller, it also
    // answers that caller's only question from another room. A direct question needs a direct
    // answer, because its asker may read nothing else.
    let mut askers = BTreeSet::new();
    for question in questions::asked_of(context.state, from)? {
        let answers = if question.is_in(room) {
            !meetings::has_missed(context, room, from, question.message)?
        } else {
            question.room.is_some()
                && callers.contains(&question.asker)
                && questions::between(context.state, &question.asker, from)?.len() == 1
        };
        if answers {
            questions::close(context, &question)?;
            askers.insert(question.asker);
        }
    }

    // A draft is answered by stances.
    let asks = has_question_mark(text) && !is_proposal(context.state, room, id)?;
    let members = if asks { members } else { BTreeSet::new() };
    if callers.is_empty() && to_start.is_empty() && askers.is_empty() && members.is_empty() {
        return Ok(());
    }

    let count = if people::is_person(from) { 0 } else { count_mention(context, room)? };
    let wakes = count <= team::ROUND_MAX;
    let who = people::name_of(context.state, from)?;
    let room_id = super::id_of(room);
    let source = format!("To read them, open {room_id}, or call read_messages: see message {id}.");
    let quote = texts::shorten(text, team::NOTE_CHARS_MAX, &source);
    for to in askers.difference(&callers) {
        let text = RoomText::Answer { by: &who, room: room_id, quote: &quote }.render();
        mail::notify(context, to, &Subject::Mention(room.clone(), id), &text, wakes)?;
    }
    for to in &callers {
        let is_for_person = people::is_person(to);
        let mention = RoomText::Mention { by: &who, room: room_id, quote: &quote, is_for_person };
        let text = mention.render();
        mail::notify(context, to, &Subject::Mention(room.clone(), id), &text, wakes)?;
    }

    callers.extend(members);
    if asks && wakes {
        for to in &callers {
            questions::open(context, from, to, Some(room), id)?;
            if let Room::Meeting(meeting) = room
                && meetings::is_run_by_node(context.state, meeting, to)?
            {
                meetings::ask_again(context, meeting, to)?;
            }
        }
    }

    // The first mention beyond the limit still reaches `enqueue`, which reports the limit in the
    // room. Later ones do not, because that report may wake an agent too.
    if count.saturating_sub(1) <= team::ROUND_MAX {
        for profile in to_start.values() {
            profiles::enqueue(context, profile, (room, id), sender, wakes)?;
        }
    }
    Ok(())
}

/// Tells a room which mentions of a post have exceeded a limit. A refusal would lose the answer of
/// a profile or a queued post, whose authors cannot send them again.
fn report_skipped(
    context: &mut Context<'_>,
    room: &Room,
    id: u64,
    names: &[String],
) -> Result<(), CommandError> {
    if names.is_empty() || !profiles::mentions::is_open(context.state, room)? {
        return Ok(());
    }
    let names = texts::truncate(&names.join(", "), team::NOTE_CHARS_MAX);
    let text = format!(
        "Post #{id} exceeds the limit of 16 mentions, 3 profiles or 200 words that begin with @. \
         To notify these, mention them in another post: {names}"
    );
    chat::append(context, room, Post::by_cluster(&text, Category::Chat, CLUSTER)).map(drop)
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
pub fn first_unknown<'a>(
    state: &dyn Read,
    room: &Room,
    text: &'a str,
) -> Result<Option<&'a str>, Fault> {
    for name in names_in(text).take(team::MENTIONS_MAX) {
        if find(state, name)?.is_none()
            && profiles::profile(state, name)?.is_none()
            && !is_member(state, room, name)?
        {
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
    round.mentions = round.mentions.saturating_add(1);
    round.mention_tick = context.now.tick;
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
