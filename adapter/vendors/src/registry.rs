//! The registry: one line for each agent, in display order.
//!
//! A line is `folder::Vendor = "Display name"`. The folder's name is the agent's id, and the
//! vendor's name is the same word in title case.
//!
//! `nexus-contract` compiles this file too, and derives `AgentKind` from it: tool schemas list the
//! ids, and that crate cannot depend on this one. So the file must contain nothing but the list.

/// Passes the list of agents to the macro `$define`.
macro_rules! with_registry {
    ($define:ident) => {
        $define! {
            claude::Claude = "Claude Code",
            codex::Codex = "Codex",
            cursor::Cursor = "Cursor",
            gemini::Gemini = "Gemini CLI",
            opencode::Opencode = "OpenCode",
            copilot::Copilot = "Copilot CLI",
            qwen::Qwen = "Qwen Code",
            pi::Pi = "pi",
            #[cfg(feature = "example-vendor")]
            example::Example = "Example CLI",
        }
    };
}
