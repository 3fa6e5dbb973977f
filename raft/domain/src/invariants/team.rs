//! Invariants of rate limits, decisions, alarms, principles and the bus.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::CallerId as _;

use super::{is_being_deleted, rows, timers};
use crate::conversation::bus::tables::{BROADCAST_ORDER, BROADCASTS};
use crate::conversation::conversations::tables::CALLERS;
use crate::conversation::decisions::tables::{DECISIONS, OPEN_DECISIONS, ROOM_DECISIONS};
use crate::conversation::decisions::{self, Decision, Phase};
use crate::conversation::meetings::tables::MEETINGS;
use crate::conversation::profiles::tables::PROFILES;
use crate::conversation::reminders;
use crate::conversation::rooms::tables::{ROUNDS, SPEAKER_STATES};
use crate::kernel::alarms::{self, ALARM_TICK, ALARMS, Alarm};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::DueKind;
use crate::protocol::limits::team;
use crate::work::agents::tables::TEMPORARY_GRANTS;
use crate::work::principles::{self, Rank};
use crate::work::tasks::tables::TASKS;

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    gates(state, found)?;
    bus(state, found)?;
    decisions(state, found)?;
    alarms(state, found)?;
    lessons(state, found)
}

fn bus(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    for (id, _) in crate::conversation::bus::agents(state)? {
        if !CALLERS.has(state, &id)? {
            found.push(format!("agent {id}: there is no such conversation"));
        }
    }
    if super::count(state, &BROADCASTS)? != super::count(state, &BROADCAST_ORDER)? {
        found.push("broadcasts: are not those of their ring".into());
    }
    Ok(())
}

fn gates(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    for row in rows!(ROUNDS, state) {
        let ((_, room), round) = row?;
        if !round.is_bounded() || !(room.is_empty() || MEETINGS.has(state, &room)?) {
            found.push(format!("room {room:?}: should not have {round:?}"));
        }
    }
    for row in rows!(SPEAKER_STATES, state) {
        let (((_, room), speaker), _) = row?;
        let is_owned = if room.is_empty() {
            let profile = speaker.caller_kind().profile().unwrap_or_default();
            CALLERS.has(state, &speaker)? || PROFILES.has(state, profile)?
        } else {
            MEETINGS.has(state, &room)? || is_being_deleted(state, &room)?
        };
        if !is_owned {
            found.push(format!("speaker state of {speaker} in {room:?}: nothing removes it"));
        }
    }
    Ok(())
}

fn decisions(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut open = BTreeMap::new();
    let mut wanted = BTreeSet::new();
    for decision in decisions::newest(state) {
        let decision = decision?;
        if !follows_votes(&decision) {
            found.push(format!("decision {}: does not fit its votes: {decision:?}", decision.id));
        }
        wanted.extend(decision.timer());
        if !ROOM_DECISIONS.has(state, decision.room_key())? {
            found.push(format!("decision {}: is not in the index of rooms", decision.id));
        }
        if !matches!(decision.phase, Phase::Decided { .. }) {
            open.insert(decision.id, decision.by);
        }
    }
    let indexed: BTreeMap<_, _> = rows!(OPEN_DECISIONS, state).collect::<Result<_, _>>()?;
    if open != indexed || open.len() > team::OPEN_DECISIONS_MAX {
        found.push(format!("decisions: {open:?} are open, the index has {indexed:?}"));
    }
    if super::count(state, &ROOM_DECISIONS)? != super::count(state, &DECISIONS)? {
        found.push("decisions: the index of rooms has others".into());
    }
    let armed = timers(state, DueKind::Decision)?;
    if !wanted.iter().eq(&armed) {
        found.push(format!("decisions: want the timers {wanted:?}, have {armed:?}"));
    }
    Ok(())
}

fn follows_votes(decision: &Decision) -> bool {
    let Decision { motion, voters, votes, reopenings, .. } = decision;
    let valid =
        votes.iter().filter(|it| voters.contains(&it.by) && motion.options.contains(&it.option));
    let winner = motion.options.iter().find(|it| decision.votes_for(it) >= decision.needed());
    let is_right = match &decision.phase {
        Phase::Decided { option, by } if by == "quorum" => winner == Some(option),
        Phase::Decided { option, by } if by == decisions::BY_NOBODY => {
            winner.is_none() && option.is_empty() && motion.default.is_empty()
        }
        Phase::Decided { option, .. } => winner.is_none() && motion.options.contains(option),
        Phase::Voting | Phase::Escalated => winner.is_none(),
    };
    is_right
        && valid.map(|vote| &vote.by).collect::<BTreeSet<_>>().len() == votes.len()
        && voters.len() <= team::VOTERS_MAX
        && reopenings.len() <= team::DECISION_ROUNDS_MAX
        && u32::try_from(reopenings.len()).ok() == decision.round.checked_sub(1)
}

fn alarms(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut wanted = BTreeSet::new();
    for reminder in reminders::list(state)? {
        wanted.insert((reminder.at, Alarm::Reminder.number(), reminder.id));
        if wanted.len() > team::REMINDERS_MAX || !CALLERS.has(state, &reminder.to)? {
            found.push(format!("reminder {}: is one too many, or for nobody", reminder.id));
        }
    }
    for row in rows!(TASKS, state) {
        let (id, task) = row?;
        let at = task.workflow.and_then(|work| work.promise?.alarm_at);
        wanted.extend(at.map(|at| (at, Alarm::Promise.number(), id.0)));
    }
    for row in rows!(TEMPORARY_GRANTS, state) {
        let (machine, grants) = row?;
        let at = crate::work::agents::first_expiry(&grants);
        wanted.extend(at.map(|at| (at, Alarm::Grant.number(), machine.0)));
    }
    for token in crate::conversation::tokens::open(state)? {
        wanted.extend(token.alarm_at().map(|at| (at, Alarm::Token.number(), token.number)));
    }
    let set = ALARMS.keys(state, ALARMS.all(), Direction::Forward);
    let set: BTreeSet<_> = set.collect::<Result<_, _>>()?;
    if wanted != set {
        found.push(format!("alarms: want {wanted:?}, have {set:?}"));
    }
    let timer = ALARM_TICK.get(state, ())?.map(alarms::timer);
    let armed = timers(state, DueKind::Alarm)?;
    if timer.is_none() != set.is_empty() || armed != timer.as_slice() {
        found.push(format!("alarms: {} want the timer {timer:?}, have {armed:?}", set.len()));
    }
    Ok(())
}

fn lessons(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let all = principles::list(state)?;
    let mut held: BTreeMap<&str, usize> = BTreeMap::new();
    for lesson in &all {
        let count = held.entry(&lesson.project).or_default();
        *count = count.saturating_add(usize::from(lesson.rank == Rank::Principle));
        if !(1..=team::SOURCES_MAX).contains(&lesson.tasks.len()) {
            found.push(format!("lesson {}: comes from {:?}", lesson.id, lesson.tasks));
        }
    }
    if u64::try_from(all.len()).unwrap_or(u64::MAX) > team::LESSONS_MAX
        || held.values().any(|count| *count > team::PRINCIPLES_MAX)
    {
        found.push(format!("lessons: {} are kept, with the principles {held:?}", all.len()));
    }
    Ok(())
}
