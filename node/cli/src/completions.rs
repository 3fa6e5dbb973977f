//! `nexus completions`: the script that lets a shell complete the command line.

use clap::builder::{PossibleValue, PossibleValuesParser};
use clap_complete::Shell;
use nexus_contract::catalog;

use crate::Exit;
use crate::out::Out;

/// Arguments of `nexus completions`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  nexus completions bash > /etc/bash_completion.d/nexus")]
pub struct CompletionsArgs {
    /// The shell
    shell: Shell,
}

/// Prints the completions, including the names of the tools.
pub fn run(args: &CompletionsArgs, command: clap::Command, out: &mut Out) -> Exit {
    let tools = catalog::all().iter().map(|tool| PossibleValue::new(tool.name).help(tool.title));
    let tools = PossibleValuesParser::new(tools);
    let mut command = command
        .mut_subcommand("call", |call| call.mut_arg("tool", |tool| tool.value_parser(tools)));
    let mut text = Vec::new();
    clap_complete::generate(args.shell, &mut command, "nexus", &mut text);
    out.line(String::from_utf8_lossy(&text).trim_end());
    Exit::Done
}
