//! The daemon and the one binary.
//!
//! `nexus up` reads `config`, builds the `app` and serves `api`; each call of a tool goes
//! through `service`, which turns it into a command for the log or a query of the state; what hooks
//! tell goes to `presence`. All other verbs of `cli` are clients of the node that runs on this
//! machine.
//!
//! Floors: cli → app → api → service → presence, outbox, lan, backups, sleep
//! → telemetry → config → out.
//! Each module knows only those on lower floors; reading them from the top shows what is called, in
//! that order.

mod api;
mod app;
mod backups;
mod cli;
mod config;
mod format;
mod lan;
mod out;
mod outbox;
mod presence;
mod service;
mod sleep;
mod telemetry;

pub use cli::main;

/// The program's version.
const VERSION: &str = env!("CARGO_PKG_VERSION");
