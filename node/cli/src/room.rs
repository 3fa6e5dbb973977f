//! `nexus room`: lists, joins and leaves named rooms, and switches their rate limits.

use nexus_contract::chat::GLOBAL;
use nexus_contract::rooms::{Action, RoomView, Rooms, RoomsInput};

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
  nexus meeting end backend  close a room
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
    /// Turn rate limits and loop protection for agents on or off
    #[command(alias = "gates")]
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
pub async fn run(args: RoomArgs, out: &mut Out) -> Result<Exit, Failure> {
    let (action, name) = match args.verb.unwrap_or(Verb::List) {
        Verb::List => (Action::List, None),
        Verb::Join { room } => (Action::Join, Some(room)),
        Verb::Leave { room } => (Action::Leave, Some(room)),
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

fn row(room: RoomView) -> Vec<String> {
    let names: Vec<_> = room.members.into_iter().map(|member| member.name).collect();
    let members = if room.name == GLOBAL { "everyone".to_owned() } else { names.join(", ") };
    let gates = if room.gates { "on" } else { "off" };
    vec![room.name, gates.to_owned(), room.messages.to_string(), members]
}
