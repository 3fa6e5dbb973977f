//! Connects Cursor: the MCP server only, because its hooks cannot deliver messages to the model.

use crate::install::{Layout, McpJson};

pub(super) static INSTALLER: McpJson = McpJson {
    layout: Layout::servers("mcp.json", ".cursor/mcp.json"),
    note: "enable the server n2n-nexus in Cursor's settings, under MCP",
};
