//! `nexus version`.

use nexus_node_config::VERSION;
use serde_json::json;

use crate::Exit;
use crate::out::Out;

/// Arguments of `nexus version`.
#[derive(Debug, clap::Args)]
pub struct VersionArgs {
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Prints the version.
pub fn run(args: &VersionArgs, out: &mut Out) -> Exit {
    if args.json {
        let contract = nexus_contract::CONTRACT_VERSION;
        out.value(&json!({"name": "nexus", "version": VERSION, "contractVersion": contract}));
    } else {
        out.line(&format!("nexus {VERSION}"));
    }
    Exit::Done
}
