//! Administration of a node and its cluster: status, invites, upgrades, backups and export.

pub mod backup;
pub mod binaries;
pub mod daily_backups;
mod damaged_files;
pub mod departure;
pub mod export;
mod forecasts;
pub mod invites;
pub mod lan;
mod local_network;
pub mod machine_work;
pub mod members;
mod newest_writes;
pub mod outbox;
pub mod owners;
pub mod peer_requests;
pub mod quota;
pub mod rollout;
pub mod status;
pub mod tokens;
pub mod trips;
pub mod upgrade;
