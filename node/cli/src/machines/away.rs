//! `nexus machine away`: lets a machine work alone on a trip.

use std::time::Duration;

use nexus_contract::http::{Done, PATH_AWAY, TripRequest};
use nexus_node_config::value;
use nexus_rt::boxed;

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs};

/// Longer than the node's own waits, so that its account of a failure arrives.
const TIMEOUT: Duration = Duration::from_secs(60);

const AFTER_HELP: &str = "\
Only a machine with the only vote can write alone. Run this on a laptop before it leaves. It keeps
the vote across sleeps and restarts, and gives it back when the machines meet after the trip's time.
While it is away, the other machines can read, and queue your changes.

Examples:
  nexus machine away            Keep the vote for a day, or until you are back if that is later
  nexus machine away --for 3d   The same for three days
  nexus machine away --cancel   Give the vote back earlier";

/// Arguments of `nexus machine away`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct AwayArgs {
    /// Keep the vote at least this long, such as 8h or 3d [default: 1d]
    #[arg(long = "for", value_name = "DURATION", value_parser = value::seconds)]
    #[arg(conflicts_with = "cancel")]
    seconds: Option<u64>,
    /// End the trip now, or call it off
    #[arg(long)]
    cancel: bool,
    #[command(flatten)]
    local: LocalArgs,
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable, or the vote cannot move.
#[boxed]
pub(super) async fn run(args: AwayArgs, out: &mut Out) -> Result<Exit, Failure> {
    let node = args.local.node()?.with_timeout(TIMEOUT);
    let done: Result<Done, _> = if args.cancel {
        node.delete(PATH_AWAY).await
    } else {
        node.post(PATH_AWAY, &TripRequest { seconds: args.seconds }).await
    };
    let done = done?;
    if out.is_json() {
        out.value(&done);
    } else {
        out.paragraph(&done.message, 0);
    }
    Ok(Exit::Done)
}
