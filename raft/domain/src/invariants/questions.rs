//! Invariants of open questions.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::conversation::questions::{self, ASKERS, QUESTIONS};
use crate::kernel::due;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::limits::questions::{ASKERS_MAX, OPEN_MAX};

/// Checks that each question has its timer, and that both tables list the same ones.
pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    for row in QUESTIONS.rows(state, QUESTIONS.all(), Direction::Forward) {
        let (asker, all) = row?;
        if !(1..=OPEN_MAX).contains(&all.len()) {
            found.push(format!("asker {asker}: has {} questions", all.len()));
        }
        for question in all {
            let is_listed = questions::asked_of(state, &question.recipient)?.contains(&question);
            if !is_listed || !due::is_armed(state, &question.timer())? {
                found.push(format!("{question:?}: lacks its index row or its timer"));
            }
        }
    }
    for row in ASKERS.rows(state, ASKERS.all(), Direction::Forward) {
        let (recipient, askers) = row?;
        let open = questions::asked_of(state, &recipient)?;
        let waiting: BTreeSet<_> = open.iter().map(|question| &question.asker).collect();
        if !(1..=ASKERS_MAX).contains(&askers.len()) || waiting.len() != askers.len() {
            found.push(format!("recipient {recipient}: {askers:?} have no such questions"));
        }
    }
    Ok(())
}
