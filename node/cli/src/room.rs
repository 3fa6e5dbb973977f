//! `nexus room`: lists, joins, leaves and closes named rooms, and switches their rate limits.

use nexus_contract::chat::GLOBAL;
use nexus_contract::meetings::{EndMeeting, EndMeetingInput};
use nexus_contract::rooms::{Action, RoomView, Rooms, RoomsInput};
use nexus_contract::{ApiError, ErrorCode, Listing};
use nexus_rt::boxed;

use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

const AFTER_HELP: &str = "\
A room is a named, permanent chat. Rooms rate-limit agents, so that they cannot
reply to each other forever.

Examples:
  nexus room                 list the rooms and their members
  nexus room join backend    join a room, or create it
  nexus chat --room backend \"@codex@shop are the tests green?\"
  nexus room close backend   close a room
  nexus room rate-limit on   also limit agents in the global chat and meetings";

/// Arguments of `nexus room`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct RoomArgs {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// The acting person and the output format.
    #[command(flatten)]
    pub caller: CallerArgs,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// List the rooms
    List,
    /// Join a room, and create it if it does not exist
    #[command(alias = "create")]
    Join {
        /// The room's name
        room: String,
    },
    /// Leave a room
    Leave {
        /// The room's name
        room: String,
    },
    /// Close a room for everyone, until someone joins it again
    Close {
        /// The room's name
        room: String,
    },
    /// Turn rate limits and loop protection for agents on or off
    RateLimit {
        /// The new setting
        #[arg(value_parser = ["on", "off"], ignore_case = true)]
        state: String,
        /// The room or meeting. The setting of `global` is also the default for meetings
        #[arg(default_value = GLOBAL)]
        room: String,
    },
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: RoomArgs, out: &mut Out) -> Result<Exit, Failure> {
    let (action, name) = match args.verb.unwrap_or(Verb::List) {
        Verb::List => (Action::List, None),
        Verb::Join { room } => (Action::Join, Some(room)),
        Verb::Leave { room } => (Action::Leave, Some(room)),
        Verb::Close { room } => return close(&args.caller, &room, out).await,
        Verb::RateLimit { state, room } if state.eq_ignore_ascii_case("on") => {
            (Action::GatesOn, Some(room))
        }
        Verb::RateLimit { room, .. } => (Action::GatesOff, Some(room)),
    };
    args.caller
        .call::<Rooms>(&RoomsInput { action, name, wake: false }, out, |found, out| {
            if action != Action::List {
                return out.line(&found.message);
            }
            out.table(
                &["ROOM", "RATE LIMIT", "MESSAGES", "MEMBERS"],
                found.rooms.into_iter().map(row).collect(),
            );
        })
        .await
}

async fn close(caller: &CallerArgs, given: &str, out: &mut Out) -> Result<Exit, Failure> {
    let name = given.trim_start_matches('#').to_ascii_lowercase();
    if name == GLOBAL {
        return Err(Failure::Usage("the global chat cannot be closed".to_owned()));
    }
    // The tool that closes rooms would also end a meeting.
    let (open, _) = caller.person.call::<Rooms>(&caller.local, &RoomsInput::default()).await?;
    if open.rooms.iter().all(|room| room.name != name) {
        let text = format!("room {given:?} does not exist or is already closed");
        return Err(ApiError::new(ErrorCode::NotFound, text).with_hint(Listing::Rooms).into());
    }
    let done = format!("Closed room {name}.");
    let input = EndMeetingInput { meeting_id: Some(name), summary: None };
    caller.call::<EndMeeting>(&input, out, |_, out| out.line(&done)).await
}

fn row(room: RoomView) -> Vec<String> {
    let names: Vec<_> = room.members.into_iter().map(|member| member.name).collect();
    let members = if room.name == GLOBAL { "everyone".to_owned() } else { names.join(", ") };
    let gates = if room.gates { "on" } else { "off" };
    vec![room.name, gates.to_owned(), room.messages.to_string(), members]
}
