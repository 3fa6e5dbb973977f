//! `nexus machine lan off`: closes the LAN that an invite opened, if no other machine has joined.

use nexus_contract::http::{Done, PATH_LAN};
use nexus_rt::boxed;

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs};

/// Arguments of `nexus machine lan`.
#[derive(Debug, clap::Args)]
pub(super) struct LanArgs {
    #[command(subcommand)]
    verb: LanVerb,
}

#[derive(Debug, clap::Subcommand)]
enum LanVerb {
    /// Stop listening and announcing on the LAN until the next invite or join
    Off(OffArgs),
}

#[derive(Debug, clap::Args)]
struct OffArgs {
    #[command(flatten)]
    local: LocalArgs,
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub(super) async fn run(args: LanArgs, out: &mut Out) -> Result<Exit, Failure> {
    let LanVerb::Off(args) = args.verb;
    let done: Done = args.local.node()?.delete(PATH_LAN).await?;
    if out.is_json() {
        out.value(&done);
    } else {
        out.line(&done.message);
    }
    Ok(Exit::Done)
}
