//! The arguments and results of every tool.
//!
//! Invalid arguments are generated from each tool's schema and a valid call with every field, so
//! that a new field is tested at once. A test checks that none is left out.

mod inputs;
mod results;
mod rules;

use nexus_contract::{ToolSpec, catalog};

fn spec(name: &str) -> &'static ToolSpec {
    let found = catalog::all().iter().find(|tool| tool.name == name);
    found.unwrap_or_else(|| panic!("no tool {name}"))
}
