//! `nexus room`: lists, joins and leaves named rooms, and switches their rate limits.

use nexus_contract::chat::GLOBAL;
use nexus_contract::rooms::{Action, RoomView, Rooms, RoomsInput};

use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

const AFTER_HELP: &str = "\
Examples:
  nexus room                       the rooms and their members
  nexus room join backend          opens it if it is not there
  nexus chat --room backend \"@codex@shop are the tests green?\"
  nexus room gates on              hold endless chatter in the chat of all and in meetings, too";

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
    /// Join a room, which is opened if it is not there
    Join {
        /// Its name
        room: String,
    },
    /// Leave one
    Leave {
        /// Its name
        room: String,
    },
    /// Say whether messages of agents can be held
    Gates {
        /// Whether they can
        #[arg(value_parser = ["on", "off"], ignore_case = true)]
        state: String,
        /// The room or meeting; meetings follow global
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
        Verb::Gates { state, room } if state.eq_ignore_ascii_case("on") => {
            (Action::GatesOn, Some(room))
        }
        Verb::Gates { room, .. } => (Action::GatesOff, Some(room)),
    };
    args.caller
        .call::<Rooms>(&RoomsInput { action, name, wake: false }, out, |found, out| {
            if action != Action::List {
                return out.line(&found.message);
            }
            out.table(
                &["ROOM", "GATES", "MESSAGES", "MEMBERS"],
                found.rooms.into_iter().map(row).collect(),
            );
        })
        .await
}

fn row(room: RoomView) -> Vec<String> {
    let names: Vec<_> = room.members.into_iter().map(|member| member.name).collect();
    let members = if room.name == GLOBAL { "everybody".to_owned() } else { names.join(", ") };
    let gates = if room.gates { "on" } else { "off" };
    vec![room.name, gates.to_owned(), room.messages.to_string(), members]
}
