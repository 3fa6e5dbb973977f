//! Connects Cursor: the MCP server only, because its hooks cannot deliver messages to the model.

use crate::install::{Layout, McpJson};

pub(super) static INSTALLER: McpJson = McpJson {
    layout: Layout::servers("mcp.json", ".cursor/mcp.json"),
    note: "Cursor asks whether n2n-nexus may run: turn it on in its settings, under MCP",
};
