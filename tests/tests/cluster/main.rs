//! Nodes as processes: starts, crashes, sleep, networks, upgrades and packages.
#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod benchmarks;
mod chaos;
mod claims;
mod closed_output;
mod exit_codes;
mod forks;
mod images;
mod install_script;
mod kills;
mod lan;
mod membership;
mod merge_queue;
mod mixed_versions;
mod multicast;
mod outbox;
mod owners;
mod packages;
mod phones;
mod port_takeover;
mod presence;
mod quick_build;
mod recovery;
mod release_installer;
mod repo_backups;
mod repos;
mod reusable_invites;
mod roaming;
mod schedules;
mod self_test;
mod service;
mod sleep;
mod soak;
mod unusual_networks;
mod upgrade;
