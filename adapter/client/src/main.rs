//! The `nexus-client` binary: connects agents to a cluster with an agent token, and runs no node.

use std::process::ExitCode;

fn main() -> ExitCode {
    nexus_client::main()
}
