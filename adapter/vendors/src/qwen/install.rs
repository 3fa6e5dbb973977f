//! Connects Qwen Code.

use crate::install::{Layout, McpJson};

pub(super) static INSTALLER: McpJson = McpJson {
    layout: Layout::servers("settings.json", ".qwen/settings.json"),
    note: "restart Qwen Code to load the MCP server",
};
