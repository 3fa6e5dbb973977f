//! The tools and HTTP routes, called on nodes that run inside the test's process.
//!
//! `node` starts the nodes. A test that kills or restarts a node, runs a command, reads `/metrics`
//! or waits for a long timer belongs in `tests/tests/api`.
#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod access_requests;
mod activity;
mod addresses;
mod bad_input;
mod bus;
mod catching_up;
mod chinese_pages;
mod colleagues;
mod consent;
mod contract;
mod daily_budget;
mod delivery;
mod documents;
mod fuzz_inputs;
mod gallery;
mod hooks;
mod identities;
mod inbox_summary;
mod interrupted_reads;
mod log;
mod lost_updates;
mod machines_page;
mod mail;
mod maintenance;
mod mcp_http;
mod meetings;
mod newer_n2n;
mod node;
mod notifications;
mod outbox;
mod private_mail;
mod problems;
mod profiles;
mod projects;
mod queueing;
mod rate_limits;
mod readings;
mod schedules;
mod search;
mod situations;
mod stuck_tasks;
mod suggestions;
mod task_board;
mod task_code;
mod task_edits;
mod task_landing;
mod task_messages;
mod task_pages;
mod task_plans;
mod task_stages;
mod tasks;
mod ten_years;
mod threads;
mod tokens;
mod write_budget;
