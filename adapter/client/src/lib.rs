//! The commands that need no node on their machine. Nothing here depends on RocksDB, the state
//! machine or a crate in `node/`.

pub mod doctor;
pub mod install;
mod output;

pub use output::Output;
