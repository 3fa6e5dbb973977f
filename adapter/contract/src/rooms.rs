//! Named rooms, and their rate limits for agents.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::board::Participant;
use crate::limits;
use crate::marks::is_false;
use crate::schema::{ShortText, no_description};
use crate::tool::{Hints, Tool, ToolSpec};
use crate::validate::Violation;

/// The tool of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[ToolSpec::of::<Rooms>];

/// An action of the `room` tool.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// List the rooms.
    #[default]
    List,
    /// Join a room, and create it if it does not exist.
    Join,
    /// Leave a room.
    Leave,
    /// Turn on rate limits and loop protection for agents. For people.
    GatesOn,
    /// Turn them off. For people.
    GatesOff,
}

/// Arguments of `room`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoomsInput {
    /// The action.
    #[schemars(transform = no_description)]
    pub action: Action,
    /// The room.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<ShortText<{ limits::ID_CHARS_MAX }>>", transform = no_description)]
    pub name: Option<String>,
    /// On all messages, not only @you.
    #[serde(default, skip_serializing_if = "is_false")]
    pub wake: bool,
}

/// Result of `room`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoomsOutput {
    /// The result in words.
    pub message: String,
    /// The global chat, and the named rooms.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rooms: Vec<RoomView>,
}

/// A room.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoomView {
    /// Its name, which is its `meetingId`.
    pub name: String,
    /// The members.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<Participant>,
    /// The number of messages.
    pub messages: u64,
    /// True if rate limits and loop protection apply to agents in the room.
    pub gates: bool,
}

/// The tool `room`.
#[derive(Debug)]
pub struct Rooms;

impl Tool for Rooms {
    const NAME: &'static str = "room";
    const TITLE: &'static str = "Rooms";
    const DESCRIPTION: &'static str =
        "Lists or joins rooms. Post and read with meetingId=name. @name wakes an agent.";
    const HINTS: Hints = Hints::ADDS;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = RoomsInput;
    type Output = RoomsOutput;

    fn check(input: &RoomsInput) -> Result<(), Violation> {
        Violation::unless(input.action == Action::List || input.name.is_some(), "name")
    }
}
