//! `nexus-client`, the small binary for containers and other machines without a node. It reaches
//! its cluster with the agent token in `NEXUS_URL` (`nexus_adapter::remote`).
//!
//! `nexus` uses [`install`] and [`doctor`] too. Nothing here may depend on RocksDB, the state
//! machine or a crate in `node/`: `ops/package` refuses a binary of 8 MB or more.

mod cli;
pub mod doctor;
pub mod install;
mod output;
#[cfg(unix)]
mod task_code;
#[cfg(windows)]
#[path = "task_code/windows.rs"]
mod task_code;

pub use cli::main;
pub use output::Output;
