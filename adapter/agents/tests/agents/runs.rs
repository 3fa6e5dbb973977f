//! Tests of runs with scripted agents, which stream, hang, flood, or leave children behind.

mod asking;
mod bounds;
mod endings;
mod fallback;
mod installed;
mod kept;
mod lines;
mod namesake;
mod processes;
mod queue;
mod records;
#[expect(unreachable_pub, reason = "the file is public in the crate that it belongs to")]
#[path = "../../../../tests/src/skip.rs"]
mod skip;
mod stopping;
mod stubborn;
pub(crate) mod support;
mod turns;
