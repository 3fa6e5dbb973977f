//! The `room` tool, for named rooms. The chat tools post and read their messages.

use nexus_contract::rooms::{Action, RoomView, Rooms, RoomsInput, RoomsOutput};
use nexus_contract::validate::{self, Checked};
use nexus_contract::{Tool as _, spelling};
use nexus_domain::command::meetings::Mode;
use nexus_domain::command::{Room, RoomCommand};
use nexus_domain::rooms::{self, gates, mentions};
use nexus_domain::{Command, Fault, MeetingCommand, Read, chat};
use nexus_node_core::caller::participant;
use nexus_node_core::{Call, Context, ToolResult};
use nexus_raft::Committed;
use serde_json::Value;

use super::chat::room_of;
use super::waiting::Wakeup;
use crate::suggestions;

/// `room`.
pub(crate) async fn room(context: &Context, call: &Call<'_>, input: RoomsInput) -> ToolResult {
    let name = normalize_name(&input.name.unwrap_or_default());
    let (command, message) = match input.action {
        Action::List => (None, "To post or read in a room, give its name as meetingId.".to_owned()),
        Action::Join => {
            let (mode, what) = if input.wake {
                (Mode::Active, "Every message")
            } else {
                (Mode::Async, "A mention")
            };
            let effect = call.known_caller().and_then(|it| Wakeup::of(context, &it.id).effect());
            let message = match effect {
                Some(effect) => format!("Joined room {name}. {what} {effect}."),
                None => format!("Joined room {name}."),
            };
            (Some(Command::Room(RoomCommand::Enter { name, topic: String::new(), mode })), message)
        }
        Action::Leave => {
            let message = format!("You have left room {name}.");
            (Some(Command::Meeting(MeetingCommand::Leave { meeting: name })), message)
        }
        Action::GatesOn | Action::GatesOff => {
            let room = room_of(&name);
            let on = input.action == Action::GatesOn;
            let also = if room == Room::Global { " and in meetings" } else { "" };
            let message = format!(
                "Rate limits and loop protection are {} in {name}{also}.",
                if on { "on" } else { "off" }
            );
            (Some(Command::Room(RoomCommand::Gates { room, on })), message)
        }
    };

    let lists = command.is_none();
    context
        .write_and_read(call, command, |view, _| {
            let rooms = if lists { list(&call.visible(view))? } else { Vec::new() };
            Ok(Ok(RoomsOutput { message, rooms }))
        })
        .await
}

/// Returns whether a call is a valid request to be woken by the posts of a room.
pub(crate) fn asks_to_be_woken(tool: &str, arguments: &Value) -> bool {
    tool == Rooms::NAME
        && validate::input::<Rooms>(arguments.clone()).is_ok_and(|Checked { input, .. }| {
            let name = normalize_name(&input.name.unwrap_or_default());
            input.action == Action::Join && input.wake && rooms::is_named(&name)
        })
}

/// Normalizes a room name to its id. Meeting ids begin with a digit, and are unchanged.
pub(crate) fn normalize_name(given: &str) -> String {
    let name = given.trim_start_matches('#').to_ascii_lowercase();
    if rooms::is_named(&name) { name } else { given.to_owned() }
}

/// Returns a note if a posted text mentions an unknown name. A lagging node cannot tell, and
/// returns `None`.
pub(crate) fn unknown_mention_note(
    context: &Context,
    posted: &Committed,
    room: &Room,
    text: &str,
) -> Option<String> {
    let unknown =
        context.cluster.read_local(|view| mentions::first_unknown(view, room, text)).ok()?;
    if !posted.applied_here {
        return None;
    }
    let name = unknown?;
    let known = context.cluster.read_local(|view| suggestions::participants(view, None));
    let known = known.unwrap_or_default();
    let nearest = spelling::nearest(name, known.iter().map(String::as_str));
    let suggestion = nearest.map(|near| format!(" Did you mean @{near}?")).unwrap_or_default();
    Some(format!(" The name @{name:.60} is unknown, so the mention notified nobody.{suggestion}"))
}

fn list(state: &dyn Read) -> Result<Vec<RoomView>, Fault> {
    let named = rooms::list(state)?.into_iter().map(|room| room.room());
    let view = |room: Room| {
        let name = rooms::id_of(&room).to_owned();
        let ids = rooms::members(state, &name)?;
        let members = ids.iter().map(|id| participant(state, id)).collect::<Result<_, _>>()?;
        Ok(RoomView {
            name,
            members,
            messages: chat::count(state, &room)?,
            gates: gates::is_on(state, &room)?,
        })
    };
    std::iter::once(Room::Global).chain(named).map(view).collect()
}
