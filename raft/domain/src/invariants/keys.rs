//! The invariants of the keys of people and machines.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::rows;
use crate::cluster::keys::{MACHINE_KEYS, PERSON_KEYS, person_of_key};
use crate::cluster::tables::MEMBERS;
use crate::kernel::store::{Direction, Fault, Read};

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    for row in rows!(PERSON_KEYS, state) {
        let (person, row) = row?;
        if person_of_key(state, &row.current)?.as_ref() != Some(&person) {
            found.push(format!("the current key of {person} is not published as theirs"));
        }
    }
    for row in rows!(MACHINE_KEYS, state) {
        let (node, _) = row?;
        if !MEMBERS.has(state, node)? {
            found.push(format!("node {node} has a key, but is no member"));
        }
    }
    Ok(())
}
