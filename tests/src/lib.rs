//! The harness for end-to-end tests, which run the built binary as real processes.
//!
//! The tests are in three binaries under `tests/tests/`: `api`, `cluster` and `clients`.
//! [`process`] runs nodes, [`command`] runs commands, [`call`] makes HTTP requests, and [`wait`]
//! polls for a state. `tests/clients/` holds the scripted model behind the real clients, and the
//! programs that use the official SDKs. The calls in [`api`] also serve `tests/handlers`, whose
//! nodes are not processes. [`repos`] starts three machines that run the tasks of a repository.
#![expect(clippy::indexing_slicing, reason = "JSON without the key gives null, and a test fails")]

pub mod agent;
pub mod api;
pub mod approval;
pub mod browser;
pub mod call;
pub mod command;
mod consent;
pub mod containers;
#[cfg(target_os = "linux")]
pub mod desktop;
pub mod disk;
pub mod files;
pub mod gitea;
pub mod github;
pub mod gitlab;
#[cfg(target_os = "linux")]
mod logind;
pub mod network;
pub mod other_agents;
pub mod process;
pub mod random;
pub mod repos;
pub mod scripted;
pub mod sdks;
mod skip;
pub mod terminal;
pub mod token_server;
pub mod udp_proxy;
pub mod wait;
pub mod web;
pub mod webhook;

#[cfg(target_os = "linux")]
pub use logind::SystemBus;
pub use skip::skip;
