//! The replicated log of nexus: openraft over QUIC on RocksDB, and the domain's state behind it.
//!
//! It is the only crate that names openraft or RocksDB; QUIC is in `nexus-transport`. Other crates
//! use [`Cluster`]: propose a command and get its answer once it is applied, read linearizably on
//! any node, and watch hints about changes.
//!
//! From the bottom up: `types` (openraft's configuration), `wire` (our encodings), `store` (the
//! log, the state, local files), `progress`, `timing`, `conversion` (the change to a new
//! release's rules), `snapshot`, `messages`, `peers` (knowledge
//! of other members), `network` (Raft's messages), `machine` (applying entries), `core` (shared
//! state), `planner` (who votes), `calls` (writes and reads), `leader`, `membership`, `jobs`
//! (background work), `server` (answers members), `start`, `recovery` (backup, restore and recover)
//! and `cluster` (the handle).
//!
//! Layers: `cluster_tests`, `store_tests`, fuzzing → testing → cluster → `recovery` → start, server
//! → jobs → leader, membership → calls → planner → core → machine, network → peers → messages →
//! snapshot → conversion → progress, timing → store → wire → types.

mod calls;
mod cluster;
#[cfg(test)]
mod cluster_tests;
mod conversion;
mod core;
#[cfg(feature = "testing")]
pub mod fuzzing;
mod jobs;
mod leader;
mod machine;
pub mod membership;
mod messages;
mod network;
mod peers;
pub mod planner;
mod progress;
mod recovery;
mod server;
mod snapshot;
mod start;
mod store;
#[cfg(test)]
mod store_tests;
#[cfg(any(test, feature = "testing"))]
mod testing;
mod timing;
mod types;
mod wire;

pub use calls::catching_up::CatchUp;
pub use calls::outage::rejoin_instructions;
pub use calls::propose::{Committed, ProposeError, Request};
pub use calls::read::{Fresh, ReadError, Stale};
pub use calls::request_ids::request_id;
pub use cluster::invites::Invitation;
pub use cluster::lag::Slowest;
pub use cluster::{Cluster, DigestAt, DigestReport, Storage};
pub use core::ask_handler::{AskError, AskHandler, StreamHandler};
pub use core::credentials::CertificateStatus;
pub use identity::{InviteCode, InviteError, InviteRole};
pub use messages::status::{
    Conflict, Difference, LinkStatus, MemberRole, MemberState, MemberStatus, Status, WritesWithout,
};
pub use nexus_domain::command::{Role, Timing};
pub use nexus_transport::{self as transport, identity};
pub use peers::pauses::Pause;
pub use progress::Hint;
pub use recovery::backup::{Backup, BackupError, OpenBackup};
pub use recovery::rebuild::{
    ATTACHMENTS_FOLDER, FolderSummary, RebuildError, RebuildTarget, Rebuilt, Recovered, Restored,
    Unconfirmed, install_rebuilt, recover, restore, summarize_folder,
};
pub use recovery::unpack::{attachment_names, keys_in_backup, open_backup, remove_attachments};
pub use start::open::{Config, Folder, OpenError, Start, abandon_join, inspect, move_pending_join};
pub use store::StoreError;
pub use store::database_guard::wait_until_closed;
pub use store::state::View;
#[cfg(feature = "testing")]
pub use testing::history::{History, found_with_history};
#[cfg(feature = "testing")]
pub use testing::probe::{Ballot, ConversionStep, EntryId, RaftProbe};
