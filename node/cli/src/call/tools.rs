//! The help of `nexus call`: the list of tools, and the arguments of one.

use std::collections::BTreeSet;

use nexus_contract::tool::ToolSpec;
use nexus_contract::{ApiError, catalog};
use serde_json::{Map, Value, json};

use crate::out::Out;

/// Lists the tools.
pub(super) fn list(out: &mut Out) {
    if out.is_json() {
        return out.value(&catalog::listed());
    }
    let row = |tool: &ToolSpec| vec![tool.name.to_owned(), tool.description.to_owned()];
    out.wrapped_table(&["TOOL", "DESCRIPTION"], catalog::all().iter().map(row).collect());
    out.hint("`nexus call TOOL --help` shows a tool's arguments");
}

/// Shows a tool and its arguments.
pub(super) fn describe(name: &str, out: &mut Out) -> Result<(), ApiError> {
    let tool = catalog::find(name).ok_or_else(|| ApiError::unknown_tool(name))?;
    if out.is_json() {
        out.value(&tool.listed());
        return Ok(());
    }
    out.line(&format!("{}: {}", tool.title, tool.description));
    out.line("");
    let schema = tool.listed_input();
    let arguments = arguments(&schema);
    if arguments.is_empty() {
        out.line("It takes no arguments.");
    } else {
        let row = |argument: &Argument<'_>| {
            vec![argument.name.to_owned(), kind(argument.schema), argument.meaning(tool)]
        };
        out.wrapped_table(
            &["ARGUMENT", "VALUE", "DESCRIPTION"],
            arguments.iter().map(row).collect(),
        );
    }
    out.line("");
    out.line(&format!("Example: {}", example(tool.name, &arguments)));
    Ok(())
}

/// One argument of a tool.
struct Argument<'a> {
    name: &'a str,
    schema: &'a Value,
    is_required: bool,
}

impl Argument<'_> {
    fn meaning(&self, tool: &ToolSpec) -> String {
        let described = tool.argument_description(self.name);
        let required = self.is_required.then_some("Required.");
        required.into_iter().chain(described).collect::<Vec<_>>().join(" ")
    }
}

/// Returns a minimal value that fits a schema.
fn sample(schema: &Value) -> Value {
    if let Some(first) = schema.pointer("/enum/0") {
        return first.clone();
    }
    match schema.get("type").and_then(Value::as_str) {
        Some("integer" | "number") => json!(1),
        Some("boolean") => json!(true),
        Some("array") => json!([]),
        Some("object") => {
            let fields = schema.as_object().map(arguments).unwrap_or_default();
            let needed = fields.iter().filter(|field| field.is_required);
            needed.map(|field| (field.name.to_owned(), sample(field.schema))).collect()
        }
        Some(_) | None => json!("..."),
    }
}

/// Returns a tool's arguments, required ones first.
fn arguments(schema: &Map<String, Value>) -> Vec<Argument<'_>> {
    let required = schema.get("required").and_then(Value::as_array).into_iter().flatten();
    let required: BTreeSet<&str> = required.filter_map(Value::as_str).collect();
    let fields = schema.get("properties").and_then(Value::as_object).into_iter().flatten();
    let mut arguments: Vec<Argument<'_>> = fields
        .map(|(name, schema)| {
            let is_required = required.contains(name.as_str());
            Argument { name, schema, is_required }
        })
        .collect();
    arguments.sort_by_key(|argument| !argument.is_required);
    arguments
}

/// Returns in words which values an argument takes.
fn kind(schema: &Value) -> String {
    if let Some(words) = schema.get("enum").and_then(Value::as_array) {
        return words.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(", ");
    }
    match schema.get("type").and_then(Value::as_str) {
        Some("string") => "text".to_owned(),
        Some("integer") => "whole number".to_owned(),
        Some("boolean") => "true or false".to_owned(),
        Some("array") => format!("list of {}", kind(schema.get("items").unwrap_or(&Value::Null))),
        Some("object") => "object".to_owned(),
        Some(other) => other.to_owned(),
        None => "any".to_owned(),
    }
}

/// Returns a command line with the arguments that the tool needs.
fn example(name: &str, arguments: &[Argument<'_>]) -> String {
    let needed = arguments.iter().filter(|argument| argument.is_required);
    let needed: Map<String, Value> =
        needed.map(|argument| (argument.name.to_owned(), sample(argument.schema))).collect();
    if needed.is_empty() {
        return format!("nexus call {name}");
    }
    format!("nexus call {name} '{}'", Value::Object(needed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn board_arguments_are_described_more_fully_than_in_the_tool_list() {
        let board = catalog::find("board").unwrap();
        let listed = board.listed_input();
        for argument in arguments(&listed) {
            assert!(board.argument_description(argument.name).is_some(), "{}", argument.name);
        }
        assert!(listed["properties"]["line"]["description"].is_string());
        assert_eq!(listed["properties"]["at"]["description"], "Due date, or 2h.");
        assert!(board.argument_description("at").unwrap().contains("tomorrow 9:00"));
    }

    /// A copied example must pass validation, or get an error that lists the valid values.
    #[test]
    fn examples_have_all_required_arguments() {
        for tool in catalog::all() {
            let schema = tool.listed_input();
            let line = example(tool.name, &arguments(&schema));
            let given = line.split_once('\'').map_or("{}", |(_, rest)| rest.trim_end_matches('\''));
            let given: Value = serde_json::from_str(given).unwrap();
            let error = nexus_contract::validate::arguments(tool, given).err();
            let error = error.map(|error| error.to_string()).unwrap_or_default();
            // Some values need an argument that others do not.
            let optional = arguments(&schema).into_iter().filter(|argument| !argument.is_required);
            let mut optional = optional.map(|argument| format!(" {}: is missing", argument.name));
            if optional.any(|missing| error.contains(&missing)) {
                continue;
            }
            assert!(
                !error.contains("is missing") && !error.contains("expected"),
                "{line}: {error}"
            );
        }
        let stance = catalog::find("stance").unwrap().listed_input();
        assert_eq!(
            example("stance", &arguments(&stance)),
            r#"nexus call stance '{"meetingId":"...","messageId":1,"stance":"endorse"}'"#
        );
    }
}
