//! Remote control of coding agents: each node serves its own agents and queries the others.
//!
//! Prompts and transcripts stay on their machine, unless its owner grants access. The log holds the
//! grants, and when runs started and ended. Each machine keeps its own audit log. Start with
//! [`Agents::ask`], which routes a [`AgentRequest`] to its machine.
//!
//! Layers: approver, grants, mover, worker → agents → approvals, runs → access, models, usage
//! → sessions → peers → protocol, persisted, `log_entries`.

mod access;
pub mod agents;
mod approvals;
pub mod approver;
pub mod grants;
mod log_entries;
mod models;
pub mod mover;
mod peers;
mod persisted;
mod protocol;
mod runs;
mod sessions;
mod usage;
pub mod worker;

pub use agents::Agents;
pub use agents::watch::WatchTarget;
pub use protocol::{AgentRequest, LISTED_RUNS_MAX, PeerRequest, SessionFilter, TransferStep};
