//! Connects pi.

use crate::install::{Layout, McpJson};

pub(super) static INSTALLER: McpJson = McpJson {
    layout: Layout::servers("mcp.json", ".pi/mcp.json"),
    note: "restart pi to load the MCP server",
};
