//! Sessions that go from one home to another, with their folders, by the real git.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod any;
mod changes;
mod damaged;
mod existing;
mod folders;
mod rollouts;
mod sessions;
mod support;
