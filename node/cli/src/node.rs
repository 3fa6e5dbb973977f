//! `nexus node`: removes members from the cluster.

use nexus_contract::http::{Done, PATH_MEMBERS};
use nexus_node_config::value;
use nexus_rt::boxed;

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs};

/// Arguments of `nexus node`.
#[derive(Debug, clap::Args)]
#[command(after_help = "To list the machines, run `nexus status`.")]
pub struct NodeArgs {
    #[command(subcommand)]
    verb: NodeVerb,
}

#[derive(Debug, clap::Subcommand)]
enum NodeVerb {
    /// Remove a machine from the cluster permanently
    Remove(RemoveArgs),
}

#[derive(Debug, clap::Args)]
struct RemoveArgs {
    /// Name of the machine, or its id from `nexus status --verbose`
    #[arg(value_parser = value::member)]
    name: String,
    /// Remove the machine even if it has the only copy of the key that lets machines join
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

impl NodeArgs {
    /// Returns whether the answer is JSON.
    pub fn json(&self) -> bool {
        let NodeVerb::Remove(args) = &self.verb;
        args.json
    }
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: NodeArgs, out: &mut Out) -> Result<Exit, Failure> {
    let NodeVerb::Remove(args) = args.verb;
    let name = crate::percent_encoded(&args.name);
    let force = if args.force { "?force=true" } else { "" };
    let path = format!("{PATH_MEMBERS}/{name}{force}");
    let done: Done = args.local.node()?.delete(&path).await?;
    if out.is_json() {
        out.value(&done);
    } else {
        out.line(&done.message);
    }
    Ok(Exit::Done)
}
