//! The `nexus-hook` binary: `nexus hook` without the node's code, which takes longer to load than
//! the hook takes to run.

use std::process::ExitCode;

fn main() -> ExitCode {
    nexus_adapter::hook::main()
}
