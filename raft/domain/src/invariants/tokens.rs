//! The invariants of agent tokens.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::rows;
use crate::cluster::tables::MEMBERS;
use crate::conversation::tokens;
use crate::conversation::tokens::tables::{TOKEN_LISTENERS, TOKEN_NAMES, TOKEN_PROCESSES};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::limits::tokens as limits;

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let all = tokens::all(state)?;
    let open = tokens::open(state)?;
    if all.len() > limits::STORED_MAX || open.len() > limits::TOKENS_MAX {
        found.push(format!("tokens: {} are stored, and {} are open", all.len(), open.len()));
    }
    for token in &all {
        let name = &token.spec.name;
        if token.alarm_at().is_none() && !open.contains(token) {
            found.push(format!("token {name}: is valid, but does not hold its name"));
        }
        if !TOKEN_NAMES.has(state, name)? && !tokens::online_agents(state, name)?.is_empty() {
            found.push(format!("token {name}: is closed, but has agents online"));
        }
    }
    for row in rows!(TOKEN_PROCESSES, state) {
        let (name, processes) = row?;
        if !TOKEN_NAMES.has(state, &name)? || processes.len() > limits::PROCESSES_MAX {
            found.push(format!("token {name}: is closed, or has too many processes"));
        }
    }
    for row in rows!(TOKEN_LISTENERS, state) {
        let (node, _) = row?;
        if !MEMBERS.has(state, node)? {
            found.push(format!("node {node}: accepts tokens, but is no member"));
        }
    }
    Ok(())
}
