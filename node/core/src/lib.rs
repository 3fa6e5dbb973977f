//! The foundation of a node's handlers: caller identity, and reads and writes of the log.
//!
//! Start with [`Context`], which every handler receives, and [`Call`]. [`presence`] and [`outbox`]
//! hold the local state that has not reached the log yet.
//!
//! Layers: keys → owner, posting, `replica_peers`, resealing → context → `agent_tokens` → machines
//! → hook, errors, gates, names, peer, problems, `read_revisions`, `recent_callers` → caller →
//! presence, outbox → clients, keyring.
//!
//! Shared by all layers: `Context`, `Call`.

pub mod agent_tokens;
pub mod caller;
pub mod clients;
mod context;
pub mod errors;
pub mod gates;
pub mod hook;
pub mod keyring;
pub mod keys;
pub mod machines;
pub mod names;
pub mod outbox;
pub mod owner;
pub mod peer;
pub mod posting;
pub mod presence;
pub mod problems;
pub mod read_revisions;
mod recent_callers;
pub mod replica_peers;
pub mod resealing;

pub use context::{
    AfterWrite, Call, Context, ToolOutput, ToolResult, as_of, with_note, write_marks,
};
