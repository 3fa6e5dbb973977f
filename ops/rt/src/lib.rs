//! The runtime foundation of nexus: clocks, jobs, backoff, files, and platform-specific code.
//!
//! Only this crate asks the operating system for the time, and starts tasks on the runtime, so that
//! a test can control both. It depends on no other crate of ours, apart from its macro.
//!
//! - [`Clock`]: wall time for people, boot time for durations. [`SystemClock`] in a node,
//!   [`ManualClock`] in a test.
//! - [`Jobs`]: named tasks with one token that stops them, and a shutdown that reports which of
//!   them did not end in time.
//! - [`macro@boxed`]: an attribute for the async functions that other crates call.
//! - [`Timings`]: the timers of a failover, which tests shorten.
//! - [`QUICK_BUILD_NOTICE`]: names a build that is mostly unoptimised.
//! - [`Backoff`]: exponential backoff with jitter.
//! - [`next_aligned_tick`]: a deadline for periodic work, shared so that jobs wake together.
//! - [`unique_bytes`]: randomness without a seed.
//! - [`KnownBug`]: bugs that a test can put back.
//! - `simulation` (feature `testing`): the jobs and the disk of a simulated machine.
//! - [`lock`]: locks a mutex, poisoned or not.
//! - [`error_chain`]: an error and its causes on one line.
//! - [`console`]: non-blocking standard error and standard output.
//! - `http` (a feature): builders for HTTP clients.
//! - [`disk`]: free space, and the reserve for the log.
//! - [`write_atomic`]: replaces a file atomically.
//! - [`state_file`]: small files that are replaced atomically, and set aside when damaged.
//! - [`JsonFile`]: a state file with a typed JSON value.
//! - [`secrets`]: the variables of `nexus secret`, and their redaction.
//! - [`no_follow`]: opens untrusted files without following symbolic links.
//! - [`process_table`]: the processes of this user.
//! - [`platform`]: everything else that differs between Linux, macOS and Windows.
//! - [`terminal`]: escapes control sequences in untrusted text.

mod aligned_ticks;
mod atomic_file;
mod backoff;
#[cfg(test)]
mod boxed_tests;
mod build_kind;
mod clock;
pub mod console;
#[cfg(unix)]
pub mod disk;
mod error;
#[cfg(feature = "http")]
pub mod http;
mod jobs;
mod json_file;
mod known_bug;
mod log_limit;
mod mutex;
#[cfg(unix)]
pub mod no_follow;
#[cfg(unix)]
pub mod platform;
#[cfg(windows)]
#[path = "platform/windows.rs"]
pub mod platform;
#[cfg(unix)]
pub mod process_table;
mod random;
pub mod secrets;
#[cfg(feature = "testing")]
pub mod simulation;
pub mod state_file;
pub mod terminal;
mod timings;

pub use aligned_ticks::{init_aligned_ticks, next_aligned_tick};

pub use atomic_file::{StagedFile, write_atomic};
pub use backoff::Backoff;
pub use build_kind::QUICK_BUILD_NOTICE;
pub use clock::{Clock, ManualClock, SystemClock};
pub use error::error_chain;
pub use jobs::{JobError, Jobs};
pub use json_file::JsonFile;
pub use known_bug::KnownBug;
pub use mutex::lock;
/// Makes an `async fn` return a boxed future, so that it is compiled once, in its own crate.
///
/// Otherwise each crate that awaits it compiles it again, with everything that it awaits.
pub use nexus_macros::boxed;
pub use random::unique_bytes;
pub use timings::Timings;
pub use tokio_util::sync::CancellationToken;
