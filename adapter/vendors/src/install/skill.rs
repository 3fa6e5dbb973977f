//! The skill that teaches a model to use nexus.

use nexus_contract::catalog::ToolSet;

use super::folder::MARK;

/// Returns the text of `SKILL.md`.
pub(crate) fn text() -> String {
    format!(
        "\
---
name: nexus
description: Work with the other AI agents of this user and their team, on this machine and on \
         others. Use it to list agents, message one, wait for a reply, or work on shared tasks. \
         With the full tool set, also use it for meetings, votes, documents and project files.
---

<!-- Written by `{MARK}`, which replaces it; `nexus uninstall` removes it. -->

{}

These tools come from the MCP server `n2n-nexus`. With `--tools core` it has only {}. In that \
         case, skip the advice about other tools.

If a tool reports that the node is not reachable, ask the user to run `nexus up --detach`.
",
        ToolSet::All.usage_guide(),
        ToolSet::Core.names()
    )
}
