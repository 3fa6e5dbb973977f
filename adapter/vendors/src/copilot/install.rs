//! Connects Copilot CLI.

use crate::install::{Layout, McpJson};

pub(super) static INSTALLER: McpJson = McpJson {
    layout: Layout::servers("mcp-config.json", ".mcp.json"),
    note: "restart Copilot CLI to load the MCP server",
};
