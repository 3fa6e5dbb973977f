//! Checks that a table covers every kind of bad input for every field, so that a new tool or field
//! cannot go untested.

use nexus_contract::ErrorCode;
use nexus_contract::testing::{self, Place, Requirement};
use serde_json::Value;

use super::table::{Row, Table};

/// Characters that some row must try in each id.
const FORBIDDEN_IN_IDS: [&str; 6] = ["/", "\\", "&", "?", "#", "%"];
/// Ids that need not exist, and so have no row for an unknown id.
const NEW_IDS: [(&str, &str); 6] = [
    // The log may have forgotten a reader's last message.
    ("read", "confirm"),
    ("sync_project_assets", "manifest.id"),
    ("sync_project_assets", "manifest.relations[0].targetId"),
    ("update_project", "patch.relations[0].targetId"),
    ("rename_project", "newId"),
    ("sync_global_doc", "docId"),
];
/// Names that are stored without a lookup, because the agent or machine may be added later. No
/// well-formed one is refused: `task_with_an_unknown_agent_or_machine_waits` covers them.
const STORED_NAMES: [(&str, &str); 2] = [("create_task", "agent"), ("create_task", "machine")];
/// Ids of objects with states, some of which reject writes.
const STATEFUL_IDS: [&str; 2] = ["meetingId", "taskId"];
/// Tools that write, and are allowed in any state.
const IN_ANY_STATE: [&str; 2] = ["read_messages", "host_maintenance"];

/// Returns the kinds that a table leaves out, by tool and field.
pub(crate) fn missing(table: &Table) -> Vec<String> {
    let places = testing::places(table.spec);
    places.iter().flat_map(|place| missing_at(table, place)).collect()
}

fn missing_at(table: &Table, place: &Place) -> Vec<String> {
    let tool = table.spec.name;
    let path = place.path();
    let tried: Vec<(Value, &Row)> = table
        .rows
        .iter()
        .filter_map(|row| Some((place.find(&mut row.args.clone())?.clone(), row)))
        .collect();
    let has = |is: &dyn Fn(&Value, &Row) -> bool| tried.iter().any(|(value, row)| is(value, row));
    let has_text = |is: &dyn Fn(&str) -> bool| has(&|value, _| value.as_str().is_some_and(is));
    let is_left_out = || {
        let words = format!("{path}: is missing; give ");
        table.rows.iter().any(|row| row.words.iter().any(|word| word.contains(&words)))
    };
    let key = |key: &str| place.schema.get(key);
    let number = |name: &str| key(name).and_then(Value::as_f64);
    let mut kinds: Vec<(&str, bool)> = vec![(
        "of another type",
        has(&|value, row| row.code == ErrorCode::InvalidArguments && !fits(&place.schema, value)),
    )];
    if place.need == Requirement::Required {
        kinds.push(("left out", is_left_out()));
    }
    if let Some(words) = key("enum").and_then(Value::as_array) {
        let is_other = |text: &str| !words.iter().any(|word| word == text);
        kinds.push(("another word", has_text(&is_other)));
    } else if let Some(longest) = place.bound("maxLength") {
        let is_long = |text: &str| text.chars().count() > longest;
        kinds.push(("too long", has_text(&is_long)));
        kinds.push(("not ASCII", has_text(&|text| !text.is_ascii())));
        kinds.push(("with a control character", has_text(&|text| text.contains(char::is_control))));
    }
    if let Some(least) = number("minimum") {
        kinds.push(("below", has(&|value, _| value.as_f64().is_some_and(|is| is < least))));
    }
    if let Some(most) = number("maximum") {
        kinds.push(("above", has(&|value, _| value.as_f64().is_some_and(|is| is > most))));
    }
    if place.is_id() {
        let is_stored = STORED_NAMES.contains(&(tool, path.as_str()));
        let refused = FORBIDDEN_IN_IDS.into_iter().filter(|letters| !is_stored || *letters != "#");
        kinds.extend(refused.map(|letters| (letters, has_text(&|text| text.contains(letters)))));
        if !is_stored {
            kinds.push(("the folder above", has_text(&|text| text == "..")));
        }
        if !is_stored && !NEW_IDS.contains(&(tool, path.as_str())) {
            kinds.push(("unknown", has(&|_, row| row.code == ErrorCode::NotFound)));
        }
        let changes = !table.spec.hints.read_only && !IN_ANY_STATE.contains(&tool);
        if changes && STATEFUL_IDS.contains(&path.as_str()) {
            kinds.push(("in a wrong state", has(&|_, row| row.code == ErrorCode::Conflict)));
        }
    }
    let missing = kinds.into_iter().filter(|(_, is_there)| !is_there);
    missing.map(|(kind, _)| format!("{tool}.{path}: {kind}")).collect()
}

/// Returns whether a value is of a type that the schema takes.
fn fits(schema: &Value, value: &Value) -> bool {
    if let Some(choices) = schema.get("anyOf").and_then(Value::as_array) {
        return choices.iter().any(|choice| fits(choice, value));
    }
    let Some(name) = schema.get("type").and_then(Value::as_str) else { return true };
    match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::Number(_) => name == "number" || name == "integer",
        Value::String(_) => name == "string",
        Value::Array(_) => name == "array",
        Value::Object(_) => name == "object",
    }
}
