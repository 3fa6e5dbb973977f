//! Remote control of coding agents: each node serves its own agents and queries the others.
//!
//! Prompts and transcripts stay on their machine, unless its owner grants access. The log holds the
//! grants, and when runs started and ended. Each machine keeps its own audit log.
//!
//! [`Agents`] only wires the components together. Start with [`Router::ask`], which sends an
//! [`AgentRequest`] to its machine. There, `router/dispatch.rs` checks the permission, calls the
//! handler and writes the audit entry. To add a request, add a variant in `protocol.rs`; the
//! compiler then asks for its permission, its audit entry and its handler.
//!
//! Layers: agents → approver, events, grants, hooks, `meeting_turns`, mentions, mover, tool,
//! `usage_reports`, watch, worker → lists, replies, search → router → overview, queries, transfer
//! → runs → copies → archives → components → approvals, profiles, `remote_agents` → access, models,
//! usage → sessions → peers → protocol, persisted, `log_entries` → authors, outages, purposes,
//! schemas, unprompted.

mod access;
mod agents;
mod approvals;
mod approver;
mod archives;
mod authors;
mod components;
mod copies;
mod events;
mod grants;
mod hooks;
mod lists;
mod log_entries;
mod meeting_turns;
mod mentions;
mod models;
mod mover;
mod outages;
mod overview;
mod peers;
mod persisted;
mod profiles;
mod protocol;
mod purposes;
mod queries;
mod remote_agents;
mod replies;
mod router;
mod runs;
mod schemas;
mod search;
mod sessions;
mod tool;
mod transfer;
mod unprompted;
mod usage;
mod usage_reports;
mod watch;
mod worker;

pub use agents::Agents;
pub use approver::Approver;
pub use meeting_turns::MeetingTurns;
pub use mentions::Mentions;
pub use nexus_agents::programs::open_terminals;
pub use nexus_node_search::{MessageSearch, TextKind};
pub use profiles::Profiles;
pub use protocol::{AgentRequest, LISTED_RUNS_MAX, PeerRequest, SessionFilter, TransferStep};
pub use replies::Replies;
pub use router::Router;
pub use runs::pauses::RunPauses;
pub use search::{ClusterSearch, SearchRequest};
pub use tool::CodingTool;
pub use watch::WatchTarget;
pub use worker::Worker;
