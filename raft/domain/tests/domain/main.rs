//! The state machine: scripts, golden data and properties.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod colleagues;
mod common;
mod effects;
mod families;
mod faults;
mod golden;
mod identity;
mod idle_runs;
mod keys;
mod landing;
mod logs;
mod long_texts;
mod migration;
mod offered;
mod origins;
mod overlay;
mod ownership;
mod pauses;
mod peers;
mod pending_comments;
mod personal_consent;
mod plan_consent;
mod properties;
mod questions;
mod requests;
mod schedules;
mod scripts;
mod sealed_mail;
mod senders;
mod threads;
mod todos;
mod transitions;
mod visits;
mod votes;
mod webhooks;

/// Returns the folder of the scripts and goldens.
fn tests_folder() -> std::path::PathBuf {
    std::path::Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("tests")
}
