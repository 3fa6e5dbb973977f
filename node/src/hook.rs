//! The `nexus-hook` binary: `nexus hook` and the sandbox's helpers, without the node's code, which
//! takes longer to load than they take to run.

use std::process::ExitCode;

use nexus_adapter::hook;
use nexus_node_cli::sandbox_helper;

fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    if arguments.first().is_some_and(|verb| verb == sandbox_helper::ARGUMENT) {
        return sandbox_helper::main(hook::main);
    }
    hook::main(arguments)
}
