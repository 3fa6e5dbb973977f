//! Invariants of trust between machines, and of pending settings.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::cluster::tables::MEMBERS;
use crate::kernel::store::{Fault, Read};
use crate::work::consent::tables::TRUST;
use crate::work::repos;

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    for (machine, choices) in TRUST.get(state, ())?.unwrap_or_default() {
        for node in choices.withdrawn.keys().chain(choices.departure.is_none().then_some(&machine))
        {
            if !MEMBERS.has(state, *node)? {
                found.push(format!("trust of node {machine}: node {node} is no member"));
            }
        }
        for node in &choices.denied {
            if choices.trusted.contains(node) || !choices.withdrawn.contains_key(node) {
                found.push(format!("trust of node {machine}: denied node {node} keeps consent"));
            }
        }
    }
    for repo in repos::all(state)? {
        if let Some(proposed) = &repo.proposed
            && (repo.target.is_none() || !MEMBERS.has(state, proposed.from)?)
        {
            found.push(format!("repository {}: should not have {proposed:?}", repo.id));
        }
    }
    Ok(())
}
