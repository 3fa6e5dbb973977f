//! Invariants between the counters of stores and their rows.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::{count, rows};
use crate::content::projects::tables::PROJECTS;
use crate::conversation::decisions::tables::DECISIONS;
use crate::conversation::meetings::tables::MEETINGS;
use crate::conversation::{chat, rooms};
use crate::kernel::capacity::{self, NEARLY_FULL, StoreKind};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::limits::{self, team};
use crate::work::principles::{LESSONS, Rank};
use crate::work::tasks::tables::{SCHEDULES, TASKS};

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut named: u64 = 0;
    for id in MEETINGS.keys(state, MEETINGS.all(), Direction::Forward) {
        named = named.saturating_add(rooms::is_named(&id?).into());
    }
    let mut lessons: u64 = 0;
    for row in rows!(LESSONS, state) {
        lessons = lessons.saturating_add((row?.1.rank != Rank::Retired).into());
    }
    for (kind, expected) in [
        (StoreKind::Schedules, count(state, &SCHEDULES)?),
        (StoreKind::Lessons, lessons),
        (StoreKind::Rooms, named),
        (StoreKind::Votes, count(state, &DECISIONS)?),
    ] {
        let counted = capacity::count(state, kind)?;
        if counted != expected {
            found.push(format!("{kind:?}: there are {expected}, counted {counted}"));
        }
    }
    tracked(state, found)
}

/// Checks that exactly the nearly full stores of tasks, projects and rooms have a row.
fn tracked(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut wanted = Vec::new();
    for row in rows!(TASKS, state) {
        let (id, task) = row?;
        let steps = task.settings().map_or(0, |work| work.steps);
        if !task.status.is_finished() && capacity::is_nearly_full(steps, team::STEPS_MAX) {
            wanted.push((StoreKind::TaskHistory, id.to_string(), steps));
        }
    }
    for row in rows!(PROJECTS, state) {
        let (id, head) = row?;
        if capacity::is_nearly_full(head.assets, limits::ASSETS_PER_PROJECT_MAX) {
            wanted.push((StoreKind::ProjectFiles, id, head.assets));
        }
    }
    for row in rows!(MEETINGS, state) {
        let (id, meeting) = row?;
        let posts = chat::last_id(state, &meeting.room())?;
        if capacity::is_nearly_full(posts, limits::MEETING_MESSAGES_MAX) {
            wanted.push((StoreKind::Posts, id, posts));
        }
    }
    wanted.sort();

    let stored =
        rows!(NEARLY_FULL, state).map(|row| row.map(|(_, it)| (it.kind, it.subject, it.used)));
    let stored = stored.collect::<Result<Vec<_>, _>>()?;
    if stored != wanted {
        found.push(format!("nearly full: {stored:?} should be {wanted:?}"));
    }
    Ok(())
}
