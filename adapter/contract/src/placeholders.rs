//! Placeholders: the `""`, `[""]`, `0` or `{}` that some models and gateways put into every
//! optional argument.
//!
//! A model cannot correct a value that its gateway adds, so a placeholder counts as omitted. The
//! exceptions are the texts that are marked with `may_be_empty`, such as a note that `""` clears.
//! The other values are placeholders only where they are invalid, because 0 is often meant.

use serde_json::{Map, Value, json};

use crate::error::ApiError;
use crate::schema::MAY_BE_EMPTY;
use crate::tool::Tool;
use crate::validate::{self, ValueKind, Violation};

/// Returns whether a field of an object with this schema is optional, and has a placeholder.
fn is_placeholder(object: &Map<String, Value>, key: &str, value: &Value) -> bool {
    if !is_empty(value) {
        return false;
    }

    let Some(schema) = object.get("properties").and_then(|known| known.get(key)) else {
        return false;
    };
    let required = object.get("required").and_then(Value::as_array);
    if required.is_some_and(|names| names.iter().any(|name| name == key)) {
        return false;
    }

    match value {
        Value::Object(_) => schema.get("required").is_some(),
        Value::Number(_) => schema.get("minimum").and_then(Value::as_u64) > Some(0),
        Value::Array(_) => schema.get("items").is_some(),
        Value::String(_) | Value::Bool(_) | Value::Null => schema.get(MAY_BE_EMPTY).is_none(),
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::String(text) => text.is_empty(),
        Value::Number(number) => number.as_u64() == Some(0),
        Value::Array(items) => items.as_slice() == [""],
        Value::Object(fields) => fields.is_empty(),
        Value::Bool(_) | Value::Null => false,
    }
}

/// Removes the placeholders from the fields of an object. In a patch, an empty value is an attempt
/// to clear a field, and ignoring it would look like success.
///
/// Returns the fields that had a number or a list, since the caller may have meant those.
pub(crate) fn remove(schema: &Map<String, Value>, fields: &mut Map<String, Value>) -> Vec<String> {
    let mut doubtful = Vec::new();
    let is_patch = schema.get("additionalProperties") == Some(&Value::Bool(false));
    fields.retain(|key, value| {
        let is_removed = !is_patch && is_placeholder(schema, key, value);
        if is_removed && (value.is_number() || value.is_array()) {
            doubtful.push(key.clone());
        }
        !is_removed
    });
    doubtful
}

/// Checks the empty arguments of a command or a form. Those come from an unset variable or an
/// emptied field, so a person would not want them to be ignored.
///
/// # Errors
/// `invalid_arguments`, if an argument that would count as omitted is not a valid value.
pub fn refuse<T: Tool>(arguments: &Value) -> Result<(), ApiError> {
    let Some(spec) = crate::catalog::find(T::NAME) else { return Ok(()) };
    for (key, value) in arguments.as_object().into_iter().flatten() {
        if !is_placeholder(&spec.input_schema, key, value) {
            continue;
        }
        if value.is_array() {
            let violation = Violation::new(key, "is empty; give a value, or leave it out");
            return Err(ApiError::invalid_arguments(T::NAME, violation));
        }

        let field = spec.input_schema.get("properties").and_then(|known| known.get(key));
        let schema = Map::from_iter([
            ("properties".to_owned(), json!({key: field})),
            ("required".to_owned(), json!([key])),
        ]);
        validate::check_and_clean(ValueKind::Arguments, &schema, &mut json!({key: value}), key)
            .map_err(|error| error.with_tool(T::NAME))?;
    }
    Ok(())
}
