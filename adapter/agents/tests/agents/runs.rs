//! Tests of runs with scripted agents, which stream, hang, flood, or leave children behind.

mod acp;
mod allowed_folders;
mod ambiguous_binary;
mod approvals;
mod fallback;
#[cfg(target_os = "linux")]
mod fencing;
mod installed;
mod lines;
mod outcomes;
mod pausing;
mod persistence;
mod processes;
mod queue;
mod records;
#[expect(unreachable_pub, reason = "the file is public in the crate that it belongs to")]
#[path = "../../../../tests/src/skip.rs"]
pub(crate) mod skip;
mod stopping;
pub(crate) mod support;
mod turns;
mod unresponsive;
