//! nexus with its clients: Claude Code, Codex, the MCP SDKs, hooks and a browser.
#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod agents;
mod conformance;
mod docker;
mod hook_command;
mod hooks;
mod install;
mod mcp_stdio;
mod model_output;
mod people;
mod sdk_peers;
mod sdks;
mod small_client;
mod tools;
mod web_ui;
