//! Invariants between meetings, their members, drafts, stances, readers and timers.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{count, is_being_deleted, rows, timers};
use crate::conversation::chat::tables::{CURSORS, RoomKey};
use crate::conversation::meetings::tables::{
    JOINED_MEETINGS, MEETING_ACTIVITY, MEETING_MEMBERS, MEETING_READERS, MEETING_SPEAKERS,
    MEETING_TOTALS, MEETINGS, MEETINGS_ACTIVE, MEETINGS_IN_PHASE, MEETINGS_STARTED, NEWS_INDEX,
    STANCES,
};
use crate::conversation::meetings::{self, Ending, Meeting, Member, Phase};
use crate::conversation::{chat, rooms};
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::{Category, DueKind};
use crate::protocol::limits;

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut all: u64 = 0;
    let mut active: u64 = 0;
    for row in rows!(MEETINGS, state) {
        let (id, meeting) = row?;
        all = all.saturating_add(1);
        if meeting.id != id {
            found.push(format!("meeting {id}: its row says {}", meeting.id));
        }
        if MEETINGS_STARTED.get(state, meeting.started)?.as_ref() != Some(&id) {
            found.push(format!("meeting {id}: is not in the order of starts"));
        }
        let key = (meeting.phase.number(), meeting.started);
        if MEETINGS_IN_PHASE.get(state, key)?.as_ref() != Some(&id) {
            found.push(format!("meeting {id}: is not among the {:?} ones", meeting.phase));
        }
        if meeting.may_be_default() {
            active = active.saturating_add(1);
            if MEETINGS_ACTIVE.get(state, meeting.activated)?.as_ref() != Some(&id) {
                found.push(format!("meeting {id}: is not among those that may be the default"));
            }
        }
        lifecycle(state, &meeting, found)?;
        draft(state, &meeting, found)?;
        members(state, &meeting, found)?;
    }
    let totals = MEETING_TOTALS.get(state, ())?.unwrap_or_default();
    for (what, number, expected) in [
        ("total", totals.kept, all),
        ("order of starts", count(state, &MEETINGS_STARTED)?, all),
        ("phases", count(state, &MEETINGS_IN_PHASE)?, all),
        ("default ones", count(state, &MEETINGS_ACTIVE)?, active),
    ] {
        if number != expected {
            found.push(format!("meetings: {what} is {number} and should be {expected}"));
        }
    }
    agendas(state, found)?;
    joined_index(state, found)?;
    check_timers(state, found)?;
    orphaned_rows(state, found)
}

/// Checks that a meeting's phase is consistent with its ending.
fn lifecycle(state: &dyn Read, meeting: &Meeting, found: &mut Vec<String>) -> Result<(), Fault> {
    let id = &meeting.id;
    let open = meeting.phase == Phase::Active;
    let ends =
        [meeting.ending == Ending::Open, meeting.ended_at.is_none(), meeting.ended_by.is_none()];
    if ends != [open; 3] {
        found.push(format!("meeting {id}: {:?} and {ends:?}", meeting.phase));
    }
    if let Ending::Consensus { decision } = meeting.ending {
        let message = chat::message(state, &meeting.room(), decision)?;
        let ours = message.as_ref().is_some_and(|message| {
            message.from == chat::CLUSTER && message.category == Category::Decision
        });
        if !ours {
            found.push(format!("meeting {id}: its decision is {message:?}"));
        }
    }
    Ok(())
}

fn draft(state: &dyn Read, meeting: &Meeting, found: &mut Vec<String>) -> Result<(), Fault> {
    let Some(draft) = &meeting.draft else { return Ok(()) };
    let id = &meeting.id;
    let message = chat::message(state, &meeting.room(), draft.number)?;
    let proposed = message.is_some_and(|message| {
        message.category == Category::Proposal && message.from == draft.author
    });
    if !proposed {
        found.push(format!("meeting {id}: its draft {} is no proposal", draft.number));
    }
    if draft.timer != 0 {
        let name = id.clone();
        let due =
            Due { due: draft.timer, kind: DueKind::Reminder, id: name, generation: draft.number };
        let waits = meeting.phase == Phase::Active && draft.reminded_at.is_none();
        if !waits || !due::is_armed(state, &due)? {
            found.push(format!("meeting {id}: its reminder {} does not stand", draft.timer));
        }
    }
    if meetings::stances_on(state, id, draft.number)?.len() > limits::STANCES_MAX {
        found.push(format!("meeting {id}: its draft has too many stances"));
    }
    Ok(())
}

fn members(state: &dyn Read, meeting: &Meeting, found: &mut Vec<String>) -> Result<(), Fault> {
    let id = &meeting.id;
    let last = chat::last_id(state, &meeting.room())?;
    let range = MEETING_MEMBERS.prefix_range::<String>(id);
    let mut count: usize = 0;
    let mut wakes: u64 = 0;
    for row in MEETING_MEMBERS.rows(state, range, Direction::Forward) {
        let ((_, who), member) = row?;
        count = count.saturating_add(1);
        wakes = wakes.saturating_add(member.wakes);
        let Member { delivered_messages, reminded, delivered_reminder, .. } = member;
        if member.id != who
            || delivered_messages > last
            || delivered_reminder > reminded
            || reminded > last
        {
            found.push(format!("member {who} of {id}: {member:?} with {last} messages"));
        }
        let involved = NEWS_INDEX.has(state, (&who, id))?;
        let must = meeting.phase == Phase::Active && !member.instance;
        if (must && !involved) || (member.instance && involved) {
            found.push(format!("member {who} of {id}: involved is {involved}"));
        }
    }
    let room = meeting.room();
    let range = CURSORS.prefix_range::<RoomKey>(chat::room_key(&room));
    let readers = u64::try_from(state.scan(range, Direction::Forward).count());
    let places = meetings::readers(state, id)?;
    if readers != Ok(places) || places > limits::MEETING_READERS_MAX {
        found.push(format!("meeting {id}: {readers:?} read it, counted {places}"));
    }
    if let Some(holder) = &meeting.seat
        && MEETING_MEMBERS.get(state, (id, holder))?.is_none_or(|member| member.instance)
    {
        found.push(format!("meeting {id}: {holder} holds its seat and cannot"));
    }
    if count > limits::MEETING_MEMBERS_MAX {
        found.push(format!("meeting {id}: has {count} members"));
    }
    if wakes > meeting.wakes {
        found.push(format!("meeting {id}: {} wakes, its members have {wakes}", meeting.wakes));
    }
    Ok(())
}

/// The index of joined meetings has exactly the members of the indexed meetings.
fn joined_index(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut expected = BTreeMap::new();
    for meeting in meetings::rows(state) {
        let meeting = meeting?;
        if meeting.may_be_default() {
            for member in rooms::members(state, &meeting.id)? {
                expected.insert((member, meeting.activated), meeting.id.clone());
            }
        }
    }
    let index: BTreeMap<_, _> = rows!(JOINED_MEETINGS, state).collect::<Result<_, _>>()?;
    if index != expected {
        found.push(format!("meetings: the joined ones are {index:?} and should be {expected:?}"));
    }
    Ok(())
}

/// Every timer of a meeting must belong to an existing one.
fn check_timers(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    for kind in [DueKind::Reminder, DueKind::MeetingCleanup] {
        for timer in timers(state, kind)? {
            let meeting = meetings::meeting(state, &timer.id)?;
            let stands = match (kind, meeting) {
                (DueKind::MeetingCleanup, meeting) => meeting.is_none(),
                (_, None) => false,
                (_, Some(meeting)) => {
                    let due = meeting.draft.as_ref().map_or(0, |draft| draft.timer);
                    (due, meeting.draft_number()) == (timer.due, timer.generation)
                }
            };
            if !stands {
                found.push(format!("timer {kind:?} of meeting {}: is about nothing", timer.id));
            }
        }
    }
    Ok(())
}

/// Rows of a meeting must belong to an existing one, or to one whose rows are being deleted.
fn orphaned_rows(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut named = BTreeSet::new();
    for key in MEETING_MEMBERS.keys(state, MEETING_MEMBERS.all(), Direction::Forward) {
        named.insert(key?.0);
    }
    let speakers = &MEETING_SPEAKERS;
    for key in speakers.keys(state, speakers.all(), Direction::Forward) {
        named.insert(key?.0);
    }
    for key in STANCES.keys(state, STANCES.all(), Direction::Forward) {
        named.insert(key?.0);
    }
    let mut involved = BTreeMap::<_, usize>::new();
    for key in NEWS_INDEX.keys(state, NEWS_INDEX.all(), Direction::Forward) {
        let (who, id) = key?;
        let count = involved.entry(who).or_default();
        *count = count.saturating_add(1);
        named.insert(id);
    }
    for (who, count) in involved {
        if count > limits::NEWS_MEETINGS_MAX {
            found.push(format!("{who}: {count} meetings may have something to tell it"));
        }
    }
    for row in rows!(MEETING_READERS, state) {
        let (id, _) = row?;
        if !meetings::exists(state, &id)? {
            found.push(format!("meeting {id}: is gone, the count of its readers is not"));
        }
    }
    for id in &named {
        if !meetings::exists(state, id)? && !is_being_deleted(state, id)? {
            found.push(format!("meeting {id}: is gone, its rows are not"));
        }
    }
    for key in MEETING_ACTIVITY.keys(state, MEETING_ACTIVITY.all(), Direction::Forward) {
        let id = key?;
        let waits = meetings::meeting(state, &id)?.and_then(|meeting| meeting.draft);
        if !waits.is_some_and(|draft| draft.quiet_ticks > 0 && draft.reminded_at.is_none()) {
            found.push(format!("meeting {id}: has an activity row and no reminder"));
        }
    }
    Ok(())
}

/// Checks that a moderated meeting has a timer exactly while it is active, so that it will end.
fn agendas(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut wanted = BTreeSet::new();
    for meeting in meetings::rows(state) {
        let Meeting { id, phase, agenda, .. } = meeting?;
        let Some(agenda) = agenda else { continue };
        if (phase == Phase::Active) != (1..=agenda.until_tick).contains(&agenda.timer) {
            found.push(format!("meeting {id}: is {phase:?} with {agenda:?}"));
        } else if phase == Phase::Active {
            wanted.insert(agenda.due(&id));
        }
    }
    let mut armed = timers(state, DueKind::Agenda)?;
    // Later generations send an outcome or a problem to further people.
    armed.retain(|timer| timer.generation <= 1);
    if !wanted.iter().eq(&armed) {
        found.push(format!("agendas: want the timers {wanted:?}, have {armed:?}"));
    }
    Ok(())
}
