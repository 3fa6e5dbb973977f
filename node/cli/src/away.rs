//! `nexus away`: lets one of two machines work alone on a trip.

use std::time::Duration;

use nexus_contract::http::{Done, PATH_AWAY};
use nexus_rt::boxed;
use serde_json::json;

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, hint_restart_if_outdated};

/// Longer than the node's own waits, so that its account of a failure arrives.
const TIMEOUT: Duration = Duration::from_secs(60);

const AFTER_HELP: &str = "\
In a cluster of two, only the machine with the vote can write alone. Run this on a laptop before it
leaves. It keeps the vote across sleeps and restarts, and gives it back after the machines have met
again. Meanwhile the other machine can read, and queues your changes.";

/// Arguments of `nexus away`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct AwayArgs {
    /// End the trip now, or call it off
    #[arg(long, alias = "back")]
    cancel: bool,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable, or the vote cannot move.
#[boxed]
pub async fn run(args: AwayArgs, out: &mut Out) -> Result<Exit, Failure> {
    let node = args.local.node()?.with_timeout(TIMEOUT);
    let done: Result<Done, _> = if args.cancel {
        node.delete(PATH_AWAY).await
    } else {
        node.post(PATH_AWAY, &json!({})).await
    };
    let done = done.map_err(hint_restart_if_outdated)?;
    if out.is_json() {
        out.value(&done);
    } else {
        out.paragraph(&done.message, 0);
    }
    Ok(Exit::Done)
}
