//! Converts a value to the schema's type where the intent is unambiguous.
//!
//! Models and scripts write `12` for `"12"`, `"5"` for `5`, `"True"` for `true`, `"Running"` for
//! `"running"`, an object or a list as JSON text, an id with a trailing newline, and base64 with
//! line breaks. Any other mismatch is left unchanged, and validation refuses it.
//!
//! A fraction never becomes a string, because `1.10` has already lost its last digit.

use serde_json::{Map, Number, Value};

use crate::json;
use crate::schema::BASE64;

/// Converts a value to a type that the schema has, if it has none of them and is unambiguous.
pub(crate) fn convert(schema: &Map<String, Value>, value: &mut Value) {
    convert_type(schema, value);
    if value.is_f64() && has_type(schema, "integer") {
        float_to_integer(value);
    }
}

fn convert_type(schema: &Map<String, Value>, value: &mut Value) {
    if fits(schema, value) {
        if let Value::String(text) = value {
            correct_text(schema, text);
        }
        return;
    }
    let converted = match value {
        // A float is not converted: `1.10` may be a version, and parsing has dropped its last
        // digit.
        Value::Number(number) if has_type(schema, "string") && !number.is_f64() => {
            (!schema.contains_key("enum")).then(|| Value::String(number.to_string()))
        }
        Value::String(text) => from_text(schema, text),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => {
            None
        }
    };
    if let Some(converted) = converted {
        *value = converted;
    }
}

/// Returns whether a value has one of the schema's types.
pub(crate) fn fits(schema: &Map<String, Value>, value: &Value) -> bool {
    let name = type_name(value);
    let mut allowed = types(schema).peekable();
    let matches = |allowed: &str| allowed == name || (allowed == "number" && name == "integer");
    allowed.peek().is_none() || allowed.any(matches)
}

/// Returns the names of the schema's types. A schema without any allows every type.
pub(crate) fn types(schema: &Map<String, Value>) -> impl Iterator<Item = &str> {
    let (one, many) = match schema.get("type") {
        Some(Value::Array(many)) => (None, many.as_slice()),
        Some(Value::String(one)) => (Some(one.as_str()), [].as_slice()),
        _ => (None, [].as_slice()),
    };
    one.into_iter().chain(many.iter().filter_map(Value::as_str))
}

fn has_type(schema: &Map<String, Value>, name: &str) -> bool {
    types(schema).any(|known| known == name)
}

fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// Corrects the case of an enum value, and removes white space around an id and in base64.
fn correct_text(schema: &Map<String, Value>, text: &mut String) {
    if let Some(words) = schema.get("enum").and_then(Value::as_array) {
        let words = words.iter().filter_map(Value::as_str);
        if let Some(word) = { words }.find(|word| word.eq_ignore_ascii_case(text.trim())) {
            word.clone_into(text);
        }
    } else if schema.contains_key("pattern") {
        // Editors put the byte order mark at the start of a file.
        let id = text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        if !id.is_empty() && id.len() < text.len() {
            *text = id.to_owned();
        }
    } else if schema.contains_key(BASE64) && !text.trim().is_empty() {
        text.retain(|letter| !letter.is_ascii_whitespace());
    }
}

fn from_text(schema: &Map<String, Value>, text: &str) -> Option<Value> {
    let text = text.trim();
    let is = |word: &str| text.eq_ignore_ascii_case(word);
    if has_type(schema, "boolean") && (is("true") || is("false")) {
        return Some(Value::Bool(is("true")));
    }
    if has_type(schema, "integer") || has_type(schema, "number") {
        return serde_json::from_str::<Number>(text).ok().map(Value::Number);
    }
    if !has_type(schema, "object") && !has_type(schema, "array") {
        return None;
    }
    json::parse(text.as_bytes()).ok().filter(|value| fits(schema, value))
}

/// Turns a float such as `10.0` into an integer. JSON does not distinguish the two.
fn float_to_integer(value: &mut Value) {
    if let Some(float) = value.as_f64()
        && type_name(value) == "number"
        && float.fract() == 0.0
        && float.abs() < 9.0e15
        && let Ok(integer) = format!("{float:.0}").parse::<i64>()
    {
        *value = integer.into();
    }
}
