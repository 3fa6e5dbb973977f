//! The skill that teaches a model to use nexus.

use nexus_contract::catalog::ToolSet;

use super::folder::MARK;

/// Returns the text of `SKILL.md`.
pub(crate) fn text() -> String {
    format!(
        "\
---
name: nexus
description: Work with the other AI conversations of this user and their team, on this machine \
         and on others. Use it to see who is there, to tell or ask another agent something, to \
         wait for an answer, to decide something together in a meeting, and to share tasks, \
         documents and project files.
---

<!-- Written by `{MARK}`, which replaces it; `nexus uninstall` removes it. -->

{}

The tools are those of the MCP server `n2n-nexus`. If they say that no node runs, the user starts \
         it with `nexus up`.
",
        ToolSet::All.usage_guide()
    )
}
