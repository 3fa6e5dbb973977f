//! Connects Gemini CLI.

use crate::install::{Layout, McpJson};

pub(super) static INSTALLER: McpJson = McpJson {
    layout: Layout::servers("settings.json", ".gemini/settings.json"),
    note: "restart Gemini CLI to load the MCP server",
};
