//! The adapter with a node that answers, refuses, is away, or comes back on another port.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod client;
mod impostors;
mod server;
mod support;
