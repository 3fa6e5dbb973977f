//! The invariants of webhooks, seen items and visits.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{count, rows};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::limits::notifications::MARKS_MAX;
use crate::work::notifications::{NOTIFICATION_TARGETS, SEEN_ITEMS, SENT_ITEMS};
use crate::work::visits::{VISITS, work_done};

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    if count(state, &NOTIFICATION_TARGETS)? != count(state, &SENT_ITEMS)? {
        found.push("the numbers of webhooks and of their deliveries differ".into());
    }
    for row in rows!(SENT_ITEMS, state) {
        let (id, deliveries) = row?;
        if !NOTIFICATION_TARGETS.has(state, id)? || deliveries.done.keys.len() > MARKS_MAX {
            found.push(format!("webhook {id} is missing, or has too many sent items"));
        }
    }
    for row in rows!(SEEN_ITEMS, state) {
        let (person, marks) = row?;
        if marks.keys.len() > MARKS_MAX {
            found.push(format!("{person} has too many seen items"));
        }
    }
    for row in rows!(VISITS, state) {
        let (person, visits) = row?;
        if visits.last.seen.exceeds(work_done(state)?.totals) {
            found.push(format!("{person} has seen more work than was done"));
        }
    }
    Ok(())
}
