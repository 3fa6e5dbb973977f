//! Conversations and instances: their identity, home node and status.
//!
//! A conversation's home is the node through which it last registered; only entries of that node
//! may act for it (decision 115). Its id comes from its client and never changes. Its name is
//! unique among the conversations that are not offline. Its cursors and request ids belong to the
//! id, so they move with it.

mod activity;
mod addresses;
mod closed;
mod commands;
mod instances;
pub(crate) mod nodes;
mod presence;
mod reports;
mod successors;
pub(crate) mod tables;
pub(crate) mod turns;

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::CallerId as _;

pub use crate::cluster::liveness::{NodeRecord, has_turn_limit, left_at, node_state, nodes};
pub use crate::conversation::conversations::addresses::{
    WORKTREES, by_address, candidates, folder_task, full_address, holders, is_in_project,
    shown_address, task_number, workspace_task,
};
pub(crate) use crate::conversation::conversations::addresses::{folder_subject, signature};
pub(crate) use crate::conversation::conversations::closed::remove_inactive;
pub(crate) use crate::conversation::conversations::commands::{add_owner, new_owner, run};
pub use crate::conversation::conversations::instances::stored_instance;
pub(crate) use crate::conversation::conversations::presence::{
    mark_active, relabel, save, set_offline, take_offline,
};
pub use crate::conversation::conversations::successors::takes_name;
pub use crate::conversation::conversations::turns::is_awaited;
pub use crate::kernel::callers::CallerRow;
use crate::kernel::context::CommandError;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::{Client, Status};
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;

/// The number of conversations and instances.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Totals {
    /// The number of callers, including offline ones.
    #[n(0)]
    pub(crate) count: u64,
}

/// Returns the name that a conversation will probably get when it registers; empty for an instance.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn next_name(state: &dyn Read, client: Client, id: &str, cwd: &str) -> Result<String, Fault> {
    let first = presence::default_name(client, id, cwd);
    if first.is_empty() {
        return Ok(first);
    }
    match presence::free_name(state, id, &first) {
        Ok(free) => Ok(free),
        Err(CommandError::Refused(_all_are_taken)) => Ok(first),
        Err(CommandError::Fault(fault)) => Err(fault),
    }
}

/// Returns the row of a conversation or an instance.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn caller_row(state: &dyn Read, id: &str) -> Result<Option<CallerRow>, Fault> {
    tables::CALLERS.get(state, id)
}

/// Returns whether an id is that of a conversation, or of an instance that is a peer.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_peer(state: &dyn Read, id: &str) -> Result<bool, Fault> {
    Ok(id.caller_kind().is_conversation() || caller_row(state, id)?.is_some_and(|it| it.is_peer()))
}

/// Returns the conversation that holds a name, which is never an offline one.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn by_name(state: &dyn Read, name: &str) -> Result<Option<CallerRow>, Fault> {
    match tables::NAMES.get(state, name)? {
        Some(id) => caller_row(state, &id),
        None => Ok(None),
    }
}

/// Returns conversations and instances in the order of their ids, including offline ones: those
/// after `after`, at most `limit` and 1,000. For callers that have to see all of them, page by
/// page.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn walk(state: &dyn Read, after: &str, limit: usize) -> Result<Vec<CallerRow>, Fault> {
    let mut range = tables::CALLERS.all();
    if !after.is_empty() {
        range.start = tables::CALLERS.key(after);
    }
    let rows = tables::CALLERS.rows(state, range, Direction::Forward);
    let following = rows.filter(|row| row.as_ref().map_or(true, |(id, _)| id != after));
    following.take(limit.min(limits::CONVERSATIONS_LIST_MAX)).map(|row| Ok(row?.1)).collect()
}

/// Returns conversations and instances, including offline ones, most recently active first: at most
/// `limit` and 1,000.
///
/// # Errors
/// A fault if the state cannot be read, or an index refers to a missing row.
pub fn list(state: &dyn Read, limit: usize) -> Result<Vec<CallerRow>, Fault> {
    let newest = activity::newest(state, limit.min(limits::CONVERSATIONS_LIST_MAX))?;
    newest.iter().map(|(_, id)| tables::CALLERS.require(state, id)).collect()
}

/// Returns conversations that are not offline, most recently active first. With `offline_since` it
/// includes offline ones that were active since then (milliseconds since 1970). Instances are among
/// them only if they are peers.
///
/// Returns at most `limit` and 1,000. As long as at most 4,096 hold a name, those that are not
/// offline are found by name, and offline ones among the 4,096 that were last active. With more
/// names, all are found among those last 4,096.
///
/// # Errors
/// A fault if the state cannot be read, or an index refers to a missing row.
pub fn peers(
    state: &dyn Read,
    offline_since: Option<u64>,
    limit: usize,
) -> Result<Vec<CallerRow>, Fault> {
    let limit = limit.min(limits::CONVERSATIONS_LIST_MAX);
    let named = named(state)?;
    let is_offline = |row: &CallerRow| row.status == Status::Offline;
    let mut found = match (&named, offline_since) {
        (Some(_), None) => Vec::new(),
        (Some(_), Some(since)) => activity::recent_conversations(state, since, limit, is_offline)?,
        (None, since) => activity::recent_conversations(state, 0, limit, |row| {
            !is_offline(row) || since.is_some_and(|since| row.last_active_at >= since)
        })?,
    };
    found.extend(named.into_iter().flatten());
    found.retain(|row| row.alias_of.is_none());
    found.sort_unstable_by(|one, other| {
        (other.last_active_tick, &other.id).cmp(&(one.last_active_tick, &one.id))
    });
    found.truncate(limit);
    Ok(found)
}

/// Returns the conversations that hold a name, which are all that are not offline; `None` if there
/// are too many.
fn named(state: &dyn Read) -> Result<Option<Vec<CallerRow>>, Fault> {
    let rows = tables::NAMES.rows(state, tables::NAMES.all(), Direction::Forward);
    let mut found = Vec::new();
    for (row, offset) in rows.zip(0_usize..) {
        if offset >= limits::PEERS_SCAN_MAX {
            return Ok(None);
        }
        found.push(tables::CALLERS.require(state, &row?.1)?);
    }
    Ok(Some(found))
}

/// Checks the format of an id, which becomes part of keys: printable, without `/` and spaces.
pub(crate) fn check_id(id: &str) -> Result<(), Rejection> {
    check_id_in("caller", id)
}

/// Checks that a field has the format of a caller's id.
pub(crate) fn check_id_in(field: &str, id: &str) -> Result<(), Rejection> {
    let allowed = |byte: u8| {
        byte.is_ascii_alphanumeric()
            || matches!(byte, b'.' | b'_' | b':' | b'@' | b'#' | b'+' | b'=' | b'~' | b'-')
    };
    let fits = (1..=limits::ACTOR_ID_BYTES_MAX).contains(&id.len());
    if fits && id.bytes().all(allowed) {
        Ok(())
    } else {
        let rule = "must have 1 to 200 characters of A-Z a-z 0-9 . _ : @ # + = ~ -";
        Err(Rejection::invalid(field, rule))
    }
}
