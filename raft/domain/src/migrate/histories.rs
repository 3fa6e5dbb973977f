//! Moves the short histories that versions before 29 kept in one row to tables without that limit.

use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use minicbor::Decode;

use super::Pass;
use crate::content::bodies;
use crate::content::bodies::tables::STORAGE;
use crate::content::documents::history::{self, Revision};
use crate::content::documents::tables::{DOCUMENTS, REVISIONS};
use crate::kernel::clock;
use crate::kernel::codec::decode_value;
use crate::kernel::store::{Fault, Store};
use crate::kernel::tables::{Table, TableId};
use crate::work::tasks::tables::{PAUSE_CHANGES, TASKS};
use crate::work::tasks::{PauseChange, Task};

/// The earlier revisions of each document by its id, and those of the strategy by the empty id.
const REVISION_LISTS: Table<String, Vec<OldRevision>> = Table::new(TableId::RevisionLists);

#[derive(Decode)]
struct OldRevision {
    #[n(0)]
    at: u64,
    #[n(1)]
    by: String,
    #[n(2)]
    text: Option<String>,
}

#[derive(Decode)]
struct OldTask {
    #[n(20)]
    schedule: Option<OldSchedule>,
}

#[derive(Decode)]
struct OldSchedule {
    #[n(7)]
    pause_changes: Option<Vec<PauseChange>>,
}

/// These passes come first, because any other write of a task would drop its pauses.
pub(super) fn passes() -> Vec<Pass> {
    vec![
        Pass { range: TASKS.all(), migrate: move_pause_changes },
        Pass { range: REVISION_LISTS.all(), migrate: move_revisions },
    ]
}

fn move_pause_changes(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let OldTask { schedule } = decode_value(key, value)?;
    let Some(changes) = schedule.and_then(|it| it.pause_changes) else { return Ok(()) };

    let task: Task = decode_value(key, value)?;
    for (number, change) in (1..).zip(&changes) {
        PAUSE_CHANGES.put(store, (task.id, number), change)?;
    }
    TASKS.put(store, task.id, &task)
}

/// Moves the revisions of one text. They count as replaced now, so that none expires too early.
fn move_revisions(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let id = REVISION_LISTS.parse(key)?;
    let mut storage = bodies::storage(store)?;
    let mut number = history::STRATEGY;
    if !id.is_empty() {
        let mut document = DOCUMENTS.require(store, &id)?;
        number = storage.next();
        document.history = Some(number);
        DOCUMENTS.put(store, &id, &document)?;
    }

    let replaced_tick = clock::clock(store)?.tick;
    for OldRevision { at, by, text } in decode_value::<Vec<OldRevision>>(key, value)? {
        let body = text.map(|it| bodies::put(store, &mut storage, it.as_bytes())).transpose()?;
        let revision = Revision { at, by, title: None, body, replaced_tick };
        storage.revision_bytes = storage.revision_bytes.saturating_add(revision.bytes());
        REVISIONS.put(store, (number, at), &revision)?;
    }
    STORAGE.put(store, (), &storage)?;
    store.delete(key)
}
