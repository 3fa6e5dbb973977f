//! The counters and indexes of version 29, which keep large stores from being scanned.

use alloc::vec;
use alloc::vec::Vec;

use super::Pass;
use crate::content::projects::tables::PROJECTS;
use crate::content::projects::{self, Head};
use crate::conversation::decisions::Decision;
use crate::conversation::decisions::tables::{DECISIONS, ROOM_DECISIONS};
use crate::conversation::meetings::tables::MEETINGS;
use crate::conversation::{chat, rooms};
use crate::kernel::capacity::{self, COUNTS, StoreKind};
use crate::kernel::codec::{decode_value, encode_value};
use crate::kernel::store::{Fault, Store};
use crate::protocol::command::Room;
use crate::work::notifications::{self, DISMISSALS, Marks, SEEN_ITEMS};
use crate::work::principles::{LESSONS, Lesson, Rank};
use crate::work::tasks::tables::{FINISHED_TASKS, STAGES, TASKS};
use crate::work::tasks::{self, Task};

/// These passes come last, and count from zero, because an earlier pass may have counted too.
pub(super) fn passes() -> Vec<Pass> {
    vec![
        Pass { range: COUNTS.all(), migrate: |store, key, _value| store.delete(key) },
        Pass { range: TASKS.all(), migrate: index_task },
        Pass { range: MEETINGS.all(), migrate: count_room },
        Pass { range: DECISIONS.all(), migrate: index_decision },
        Pass { range: LESSONS.all(), migrate: count_lesson },
        Pass { range: PROJECTS.all(), migrate: track_assets },
        Pass { range: SEEN_ITEMS.all(), migrate: index_dismissals },
    ]
}

fn index_task(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let task: Task = decode_value(key, value)?;
    if task.live_schedule().is_some() {
        capacity::add(store, StoreKind::Schedules)?;
    }
    tasks::assigned_key(&task).map_or(Ok(()), |key| STAGES.put(store, key, &()))?;
    let Some(finished) = task.finished_key() else { return Ok(()) };

    // Among these keys, that of a purged task is new.
    for key in tasks::index_keys(&task) {
        store.put(&key, encode_value(&()))?;
    }
    FINISHED_TASKS.put(store, finished, &())
}

fn count_room(store: &mut dyn Store, key: &[u8], _value: &[u8]) -> Result<(), Fault> {
    let room = Room::Meeting(MEETINGS.parse(key)?);
    let posts = chat::last_id(store, &room)?;
    chat::track_count(store, &room, posts)?;
    if !rooms::is_named(rooms::id_of(&room)) {
        return Ok(());
    }
    capacity::add(store, StoreKind::Rooms)
}

fn index_decision(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let decision: Decision = decode_value(key, value)?;
    capacity::add(store, StoreKind::Votes)?;
    ROOM_DECISIONS.put(store, decision.room_key(), &())
}

fn count_lesson(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let lesson: Lesson = decode_value(key, value)?;
    if lesson.rank == Rank::Retired {
        return Ok(());
    }
    capacity::add(store, StoreKind::Lessons)
}

fn track_assets(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let head: Head = decode_value(key, value)?;
    projects::track_count(store, &PROJECTS.parse(key)?, head.assets)
}

fn index_dismissals(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let person = SEEN_ITEMS.parse(key)?;
    let marks: Marks = decode_value(key, value)?;
    for (mark, _) in marks.keys.iter().filter(|(mark, _)| notifications::is_dismissal(mark)) {
        DISMISSALS.put(store, (person.as_str(), mark.as_str()), &())?;
    }
    Ok(())
}
