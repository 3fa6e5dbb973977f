//! Everything between an MCP client and a node: the MCP server that a client starts over stdio, the
//! one that every node serves at `/mcp`, and the HTTP client of the local node, which the command
//! line uses too.
//!
//! The adapter keeps nothing of value and may be killed at any moment: all state is in the node. A
//! call takes these steps:
//!
//! 1. `wire` parses the client's line or body, and `server` handles the request. rmcp speaks both
//!    versions of the protocol.
//! 2. [`caller`] works out who calls, and under which request id.
//! 3. Over stdio, [`client::LocalNode`] finds the node through the data folder ([`endpoint`]) and
//!    posts the call; while the node is away, it retries under the same id. Over HTTP
//!    ([`streamable`]), the node executes the call in the same process.
//! 4. The result is returned as structured content and as the same JSON in text; an error is
//!    returned as text that begins with its code.
//!
//! With an agent token in `NEXUS_URL`, [`remote`] takes the place of the local node in step 3, and
//! for hooks.
//!
//! [`hook`] is the program that agents run at each step of a turn. Everything that differs between
//! agents, including the installers, is in `nexus_vendors`.
//!
//! Only [`environment`] reads the environment: callers pass what they found there in
//! [`stdio::Options`] and [`endpoint::EndpointSource`].

mod blocking_http;
pub mod caller;
pub mod client;
pub mod doctor;
pub mod endpoint;
pub mod environment;
#[cfg(feature = "testing")]
pub mod fixtures;
pub mod hook;
mod lost_responses;
pub mod process;
mod prompts;
pub mod proof;
pub mod remote;
mod resources;
mod server;
mod silent_timeouts;
pub mod stdio;
mod stdio_backend;
pub mod streamable;
pub mod waiting;
mod wire;

pub use client::{ClientError, LocalNode};
pub use endpoint::{Endpoint, EndpointError, EndpointSource};
