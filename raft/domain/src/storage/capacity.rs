//! The stores that are nearly full. The Inbox asks on every change, so this reads only counters.

use alloc::string::String;
use alloc::vec::Vec;

use crate::content::projects::tables::PROJECT_TOTALS;
use crate::content::{bodies, documents};
use crate::conversation::conversations::tables::TOTALS;
use crate::conversation::mail;
use crate::conversation::meetings::is_active;
use crate::conversation::meetings::tables::MEETING_TOTALS;
use crate::kernel::capacity::{self, Fill, NEARLY_FULL, StoreKind};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::limits::{self, team};
use crate::work::tasks;

/// The stores of single subjects that are listed. Further ones follow when these have room again.
const LISTED_MAX: usize = 50;

/// Returns the stores that have reached 90% of their limits.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn nearly_full(state: &dyn Read) -> Result<Vec<Fill>, Fault> {
    let storage = bodies::storage(state)?;
    let meetings = MEETING_TOTALS.get(state, ())?.unwrap_or_default().kept;
    let projects = PROJECT_TOTALS.get(state, ())?.unwrap_or_default().projects;
    let agents = TOTALS.get(state, ())?.unwrap_or_default().count;
    let counted = |kind, limit| capacity::count(state, kind).map(|used| (kind, used, limit));
    let stores = [
        (StoreKind::Tasks, tasks::counts(state)?.kept, limits::TASKS_MAX),
        counted(StoreKind::Schedules, team::SCHEDULES_MAX)?,
        counted(StoreKind::Lessons, team::LESSONS_MAX)?,
        (StoreKind::Meetings, meetings, limits::MEETINGS_MAX),
        counted(StoreKind::Rooms, team::ROOMS_MAX)?,
        counted(StoreKind::Votes, team::DECISIONS_MAX)?,
        (StoreKind::Documents, documents::count(state)?, limits::DOCUMENTS_MAX),
        (StoreKind::Texts, storage.text_bytes, limits::TEXTS_QUOTA),
        (StoreKind::Revisions, storage.revision_bytes, limits::REVISIONS_QUOTA),
        (StoreKind::Projects, projects, limits::PROJECTS_MAX),
        (StoreKind::Files, storage.assets, limits::ASSETS_MAX),
        (StoreKind::FileBytes, storage.asset_bytes, storage.quota),
        (StoreKind::Agents, agents, limits::CONVERSATIONS_MAX),
    ];

    let mut found = Vec::new();
    for (kind, used, limit) in stores {
        if capacity::is_nearly_full(used, limit) {
            found.push(Fill { kind, subject: String::new(), used, limit });
        }
    }
    let listed_max = found.len().saturating_add(LISTED_MAX);
    for row in NEARLY_FULL.rows(state, NEARLY_FULL.all(), Direction::Forward) {
        let (_, fill) = row?;
        if found.len() >= listed_max {
            break;
        }
        // An ended meeting takes no posts, until it is reopened.
        if fill.kind != StoreKind::Posts || is_active(state, &fill.subject)? {
            found.push(fill);
        }
    }
    found.extend(mail::nearly_full(state)?);
    Ok(found)
}
