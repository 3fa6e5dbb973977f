//! The replicated log through its public API, and the membership planner.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod cluster;
mod planner;
mod support;
