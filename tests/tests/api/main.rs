//! The tools and HTTP routes, called on running nodes.
#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod agents;
mod bad_input;
mod bus;
mod contract;
mod delivery;
mod documents;
mod hooks;
mod identities;
mod lost_updates;
mod mail;
mod maintenance;
mod mcp_http;
mod mcp_processes;
mod meetings;
mod people;
mod projects;
mod rate_limits;
mod restarts;
mod tasks;
mod team;
