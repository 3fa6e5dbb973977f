//! The changes that an upgrade could not apply. Each is shown to one person, because it may be a
//! direct message.

use nexus_contract::inbox::SavedChange;
use nexus_domain::saved_entries::{self, PAGE_MAX, SavedEntry};
use nexus_domain::{Fault, Read, cluster, notifications, people};
use nexus_node_core::machines::Machines;
use nexus_node_format::time;

/// The number of changes in an Inbox. Further ones follow when these are dismissed.
const SHOWN_MAX: usize = 20;

/// Returns the oldest changes that concern a person, except those that they have dismissed.
pub(super) fn list(state: &dyn Read, person: &str) -> Result<Vec<SavedChange>, Fault> {
    let mut found = Vec::new();
    let mut after = 0;
    loop {
        let page = saved_entries::list(state, after, PAGE_MAX)?;
        let Some(last) = page.last() else { return Ok(found) };
        after = last.index;

        for entry in page {
            let is_dismissed = notifications::is_dismissed(state, person, &entry.key())?;
            if !is_dismissed && concerns(state, &entry, person)? {
                found.push(describe(state, entry)?);
            }
            if found.len() == SHOWN_MAX {
                return Ok(found);
            }
        }
    }
}

/// Returns the keys with which the log records that a change was dismissed.
pub(super) fn marks(state: &dyn Read, change: &SavedChange) -> Result<Vec<String>, Fault> {
    Ok(saved_entries::entry(state, change.index)?.iter().map(SavedEntry::key).collect())
}

/// Returns whether a person made an entry, or owns the machine of the agent or node that did. If
/// that machine has no owner, the entry concerns everyone, so that it is not lost unseen.
fn concerns(state: &dyn Read, entry: &SavedEntry, person: &str) -> Result<bool, Fault> {
    if let Some(caller) = entry.caller.as_deref().filter(|caller| people::is_person(caller)) {
        return Ok(caller == person);
    }
    Ok(cluster::owner_of(state, entry.node)?.is_none_or(|owner| owner == person))
}

fn describe(state: &dyn Read, entry: SavedEntry) -> Result<SavedChange, Fault> {
    let from = match &entry.caller {
        Some(caller) => people::name_of(state, caller)?,
        None => Machines::load(state)?.name(entry.node),
    };
    let SavedEntry { index, at, kind, text, refusal, .. } = entry;
    Ok(SavedChange { index, at: time::text(at), from, kind, text, refusal })
}
