//! The registry of 0xAgent, called as its agents call it.
#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "all of this is a test")]

mod answers;
mod client;
mod delivery;
mod gates;
mod registry;
mod team;
