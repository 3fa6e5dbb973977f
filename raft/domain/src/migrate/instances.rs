//! The ids of MCP clients, which had a host name or an address in them up to version 28.
//!
//! Many tables refer to such an id, so it stays. The client's new id leads to it.

use alloc::format;
use alloc::string::String;

use sha2::{Digest as _, Sha256};

use super::Pass;
use crate::conversation::conversations::CallerRow;
use crate::conversation::conversations::tables::{CALLERS, STORED_INSTANCES};
use crate::conversation::tokens;
use crate::kernel::codec::decode_value;
use crate::kernel::store::{Fault, Store};

pub(super) fn passes() -> [Pass; 2] {
    ["mcp-", "http-"].map(|start| Pass { range: CALLERS.text_prefix_range(start), migrate: link })
}

/// Links the new id of a client to its row. Of several rows, the one that was active last counts.
fn link(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let row: CallerRow = decode_value(key, value)?;
    let Some(id) = new_id(&row) else { return Ok(()) };
    if CALLERS.has(store, &id)? {
        return Ok(());
    }

    let other = STORED_INSTANCES.get(store, &id)?;
    let other = other.map(|other| CALLERS.get(store, &other)).transpose()?.flatten();
    if other.is_some_and(|other| other.last_active_tick >= row.last_active_tick) {
        return Ok(());
    }
    STORED_INSTANCES.put(store, &id, &row.id)
}

/// Returns the id that the client of a row has today.
fn new_id(row: &CallerRow) -> Option<String> {
    if let Some(token) = tokens::token_of(&row.id) {
        return row.is_peer().then(|| tokens::caller_id(tokens::OWN_INSTANCE, token));
    }

    // The id was `mcp-HOST-FOLDER-CLIENT-nNODE`, with a hash for the folder.
    let hash = u32::from_be_bytes(*Sha256::digest(&row.cwd).first_chunk()?);
    let (_host, rest) = row.id.split_once(&format!("-{hash:08x}-"))?;
    Some(format!("mcp-{hash:08x}-{rest}"))
}
