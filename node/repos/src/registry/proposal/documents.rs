//! Parses JSON and TOML into one kind of value. An invalid document becomes null.

use std::collections::BTreeMap;

use serde_json::Value;
use toml::de::{DeTable, DeValue};

pub(super) fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_default()
}

/// Parses TOML. Numbers and dates become null.
pub(super) fn toml(text: &str) -> Value {
    DeTable::parse(text).map_or(Value::Null, |table| from_toml(&DeValue::Table(table.into_inner())))
}

fn from_toml(value: &DeValue<'_>) -> Value {
    match value {
        DeValue::String(text) => text.as_ref().into(),
        DeValue::Boolean(flag) => (*flag).into(),
        DeValue::Array(items) => items.iter().map(|item| from_toml(item.get_ref())).collect(),
        DeValue::Table(table) => table
            .iter()
            .map(|(key, it)| (key.get_ref().as_ref(), from_toml(it.get_ref())))
            .collect(),
        DeValue::Integer(_) | DeValue::Float(_) | DeValue::Datetime(_) => Value::Null,
    }
}

/// Returns the value at a JSON pointer, or null.
pub(super) fn at<'a>(value: &'a Value, pointer: &str) -> &'a Value {
    value.pointer(pointer).unwrap_or(&Value::Null)
}

/// Returns the entries of a map, sorted by key whichever features `serde_json` has.
pub(super) fn fields(value: &Value) -> BTreeMap<&str, &Value> {
    value.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value)).collect()
}

/// Returns the items of a list.
pub(super) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Returns a string, or the strings in a list.
pub(super) fn strings(value: &Value) -> impl Iterator<Item = &str> {
    value.as_str().into_iter().chain(items(value).filter_map(Value::as_str))
}
