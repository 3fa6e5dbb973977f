//! A node for tests: see `conformance_main`.

use std::process::ExitCode;

fn main() -> ExitCode {
    nexus_node::conformance_main()
}
