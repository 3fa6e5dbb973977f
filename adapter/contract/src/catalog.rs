//! The only list of tools, and the subsets that a client can be shown.

mod guide;

use std::sync::LazyLock;

use serde_json::Value;

use crate::tool::ToolSpec;
use crate::{
    board, chat, coding_tool, conversations, decisions, documents, events, mail, maintenance,
    meetings, principles, projects, receipts, reminders, rooms, search, tasks,
};

/// The constructors of a family's tools.
type Constructors = &'static [fn() -> ToolSpec];

/// Every family of tools, in the order in which clients see them. Nothing else affects the order,
/// so that a client's cached list stays valid.
const FAMILIES: [(Kind, Constructors); 17] = [
    (Kind::PerCaller, conversations::TOOLS),
    (Kind::PerCaller, mail::TOOLS),
    (Kind::PerCaller, chat::TOOLS),
    (Kind::PerCaller, meetings::TOOLS),
    (Kind::Shared, tasks::TOOLS),
    (Kind::Shared, projects::TOOLS),
    (Kind::Shared, documents::TOOLS),
    (Kind::Shared, events::TOOLS),
    (Kind::Shared, maintenance::TOOLS),
    (Kind::PerCaller, receipts::TOOLS),
    (Kind::Shared, coding_tool::TOOLS),
    (Kind::PerCaller, board::TOOLS),
    (Kind::PerCaller, rooms::TOOLS),
    (Kind::PerCaller, decisions::TOOLS),
    (Kind::PerCaller, reminders::TOOLS),
    (Kind::PerCaller, principles::TOOLS),
    (Kind::Shared, search::TOOLS),
];

/// The way in which a tool's effect depends on its caller.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// The effect depends on the caller: on a cursor, a membership or a name.
    PerCaller,
    /// The effect is the same for every caller, who is only recorded as its author.
    Shared,
}

/// The tools that let agents exchange messages and work on tasks, for clients that want a short
/// list.
const CORE: [&str; 13] = [
    "peers",
    "send",
    "read",
    "reply",
    "listen",
    "set_profile",
    "send_message",
    "read_messages",
    "stance",
    "list_tasks",
    "update_task",
    "board",
    "search",
];

/// The tools that an agent token may use besides [`CORE`]. `node/tools/src/token_rules.rs` limits
/// their actions.
const MORE_FOR_TOKENS: [&str; 10] = [
    "broadcast",
    "receipts",
    "room",
    "list_meetings",
    "join_meeting",
    "leave_meeting",
    "decide",
    "create_task",
    "get_task",
    "cancel_task",
];

/// The tools that clients load from the start, so that an agent can find other agents and read
/// their messages. Each one takes up context in every conversation.
pub(crate) const ALWAYS_LOADED: [&str; 4] = ["peers", "send", "read", "reply"];

static ALL: LazyLock<Vec<ToolSpec>> =
    LazyLock::new(|| FAMILIES.iter().flat_map(|(_, tools)| *tools).map(|spec| spec()).collect());

/// A set of tools. The user chooses one for each client.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ToolSet {
    /// Every tool.
    #[default]
    All,
    /// The tools for messages and tasks.
    Core,
    /// The tools that an agent token may use.
    AgentToken,
}

impl std::str::FromStr for ToolSet {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::from_name(&text.trim().to_ascii_lowercase())
            .ok_or_else(|| format!("give one of {}", Self::VARIANTS.map(Self::as_str).join(", ")))
    }
}

impl ToolSet {
    /// The sets that users can choose.
    pub const VARIANTS: [ToolSet; 2] = [ToolSet::All, ToolSet::Core];

    /// Returns the name by which users choose the set.
    pub const fn as_str(self) -> &'static str {
        match self {
            ToolSet::All => "all",
            ToolSet::Core => "core",
            ToolSet::AgentToken => "token",
        }
    }

    /// Returns the set with this name.
    pub fn from_name(name: &str) -> Option<ToolSet> {
        ToolSet::VARIANTS.into_iter().find(|set| set.as_str() == name)
    }

    /// Returns whether the set contains a tool. `tool` must be the name of one.
    pub fn contains(self, tool: &str) -> bool {
        match self {
            ToolSet::All => true,
            ToolSet::Core => CORE.contains(&tool),
            ToolSet::AgentToken => CORE.contains(&tool) || MORE_FOR_TOKENS.contains(&tool),
        }
    }

    /// Returns the tools of the set, in the order in which clients see them.
    pub fn tools(self) -> impl Iterator<Item = &'static ToolSpec> {
        all().iter().filter(move |tool| self.contains(tool.name))
    }

    /// Returns the tool with this name, if the set contains it.
    pub fn find(self, name: &str) -> Option<&'static ToolSpec> {
        self.tools().find(|tool| tool.name == name)
    }

    /// Returns the names of the tools in order, for error messages.
    pub fn names(self) -> String {
        self.tools().map(|tool| tool.name).collect::<Vec<_>>().join(", ")
    }
}

/// Returns every tool, in the order in which clients see them.
pub fn all() -> &'static [ToolSpec] {
    &ALL
}

/// Returns the tool with this name.
pub fn find(name: &str) -> Option<&'static ToolSpec> {
    ToolSet::All.find(name)
}

/// Returns whether a tool's effect depends on its caller.
pub fn depends_on_caller(tool: &str) -> bool {
    let mut specs = all().iter();
    let family = FAMILIES.iter().find(|(_, tools)| {
        // Consumes the whole family, so that the iterator is at the start of the next one.
        specs.by_ref().take(tools.len()).filter(|spec| spec.name == tool).count() > 0
    });
    family.is_some_and(|(kind, _)| *kind == Kind::PerCaller)
}

/// Returns every tool in the form in which MCP and `GET /api/tools` list it.
pub fn listed() -> Vec<Value> {
    all().iter().map(ToolSpec::listed).collect()
}

#[cfg(test)]
mod tests {
    use super::depends_on_caller;

    #[test]
    fn only_messaging_tools_depend_on_the_caller() {
        for tool in ["peers", "reply", "send_message", "list_meetings", "stance", "receipts"] {
            assert!(depends_on_caller(tool), "{tool}");
        }
        for tool in ["create_task", "get_project", "sync_global_doc", "host_maintenance", "none"] {
            assert!(!depends_on_caller(tool), "{tool}");
        }
    }
}
