//! Converts a value to the schema's type where the intent is unambiguous.
//!
//! Models and scripts write `12` for `"12"`, `"5"` for `5`, `"True"` for `true`, `"Running"` for
//! `"running"`, an object or a list as JSON text, an id with a trailing newline, and base64 with
//! line breaks. Any other mismatch is left unchanged, and validation refuses it.
//!
//! A fraction never becomes a string, because `1.10` has already lost its last digit.

use serde_json::{Number, Value};

use crate::json;
use crate::keywords::Keywords;

/// Converts a value to a type that the schema has, if it has none of them and is unambiguous.
pub(crate) fn convert(schema: &Keywords<'_>, value: &mut Value) {
    convert_type(schema, value);
    if value.is_f64() && schema.has_type("integer") {
        float_to_integer(value);
    }
}

fn convert_type(schema: &Keywords<'_>, value: &mut Value) {
    if fits(schema, value) {
        if let Value::String(text) = value {
            correct_text(schema, text);
        }
        return;
    }
    let converted = match value {
        // A float is not converted: `1.10` may be a version, and parsing has dropped its last
        // digit.
        Value::Number(number) if schema.has_type("string") && !number.is_f64() => {
            schema.words.is_none().then(|| Value::String(number.to_string()))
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
pub(crate) fn fits(schema: &Keywords<'_>, value: &Value) -> bool {
    let name = type_name(value);
    let mut allowed = schema.types().peekable();
    let matches = |allowed: &str| allowed == name || (allowed == "number" && name == "integer");
    allowed.peek().is_none() || allowed.any(matches)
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
fn correct_text(schema: &Keywords<'_>, text: &mut String) {
    if let Some(words) = schema.words {
        let words = words.iter().filter_map(Value::as_str);
        if let Some(word) = { words }.find(|word| word.eq_ignore_ascii_case(text.trim())) {
            word.clone_into(text);
        }
    } else if schema.pattern.is_some() {
        // Editors put the byte order mark at the start of a file.
        let id = text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        if !id.is_empty() && id.len() < text.len() {
            *text = id.to_owned();
        }
    } else if schema.is_base64 && !text.trim().is_empty() {
        text.retain(|letter| !letter.is_ascii_whitespace());
    }
}

fn from_text(schema: &Keywords<'_>, text: &str) -> Option<Value> {
    let text = text.trim();
    let is = |word: &str| text.eq_ignore_ascii_case(word);
    if schema.has_type("boolean") && (is("true") || is("false")) {
        return Some(Value::Bool(is("true")));
    }
    if schema.has_type("integer") || schema.has_type("number") {
        return serde_json::from_str::<Number>(text).ok().map(Value::Number);
    }
    if !schema.has_type("object") && !schema.has_type("array") {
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
