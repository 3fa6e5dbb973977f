//! The tools and HTTP routes, where a test needs processes: for commands, restarts, coding agents
//! or metrics. The other tests of handlers are in `tests/handlers`.
#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod agents;
mod bad_input;
mod bus;
mod load;
mod mcp_processes;
mod notifications;
mod outsiders;
mod people;
mod projects;
mod repo_speed;
mod repos;
mod restarts;
mod search_speed;
mod send_wait;
mod status;
mod team;
mod tokens;
mod transcripts;
mod web_speed;
