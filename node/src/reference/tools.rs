//! The reference of tools and error codes, from the catalog.

use nexus_contract::catalog::{self, ToolSet};
use nexus_contract::{ErrorCode, ToolSpec};
use serde_json::Value;

use super::markdown_table;

pub(super) fn page() -> String {
    let tools = catalog::all().iter().map(|tool| {
        let core = if ToolSet::Core.contains(tool.name) { " (core)" } else { "" };
        [format!("`{}`{core}", tool.name), tool.description.to_owned(), parameters(tool)]
    });
    let tools = markdown_table(["Tool", "Description", "Parameters"], tools);
    let errors = ErrorCode::ALL.iter().map(|code| {
        let transient = if code.is_retryable() { " (transient)" } else { "" };
        let name = format!("`{}`{transient}", code.as_str());
        [name, code.status().to_string(), code.advice().to_owned()]
    });
    let errors = markdown_table(["Code", "HTTP status", "What to do"], errors);
    format!(
        "# Tools

Required parameters are **bold**. `nexus call TOOL --help` explains each parameter.
With `--tools core`, an agent gets only the tools marked core.

{tools}

## Error codes

{errors}
"
    )
}

/// Returns the names of a tool's parameters: the required ones first, each group sorted.
fn parameters(tool: &ToolSpec) -> String {
    let required = tool.input_schema.get("required").and_then(Value::as_array);
    let is_required =
        |name: &str| required.is_some_and(|all| all.iter().any(|it| it.as_str() == Some(name)));
    let properties = tool.input_schema.get("properties").and_then(Value::as_object);
    let mut names: Vec<(bool, &str)> = properties
        .into_iter()
        .flatten()
        .map(|(name, _)| (!is_required(name), name.as_str()))
        .collect();
    names.sort_unstable();
    let marked = names.into_iter().map(|(is_optional, name)| {
        if is_optional { format!("`{name}`") } else { format!("**`{name}`**") }
    });
    marked.collect::<Vec<_>>().join(", ")
}
