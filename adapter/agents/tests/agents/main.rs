//! Runs of agents and session transfers, with real processes and real git.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod runs;
mod snapshots;
mod transfer;
mod workspaces;
