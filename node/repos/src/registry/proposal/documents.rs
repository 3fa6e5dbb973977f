//! Parses JSON, TOML and YAML into one kind of value. An invalid document becomes null.

use std::collections::BTreeMap;

use saphyr_parser::{Event, Parser};
use serde_json::{Map, Value};
use toml::de::{DeTable, DeValue};

/// The maximum nesting of a YAML document.
const DEPTH_MAX: usize = 32;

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

/// Parses the first YAML document. Scalars stay strings. Aliases become null, because expanding
/// them can take exponential memory.
pub(super) fn yaml(text: &str) -> Value {
    let mut open: Vec<Vec<Value>> = Vec::new();
    for (event, _) in Parser::new_from_str(text).map_while(Result::ok) {
        let value = match event {
            Event::SequenceStart(..) | Event::MappingStart(..) if open.len() == DEPTH_MAX => break,
            Event::SequenceStart(..) | Event::MappingStart(..) => {
                open.push(Vec::new());
                continue;
            }
            Event::SequenceEnd => open.pop().unwrap_or_default().into(),
            Event::MappingEnd => {
                let mut items = open.pop().unwrap_or_default().into_iter();
                let mut map = Map::new();
                while let (Some(key), Some(value)) = (items.next(), items.next()) {
                    map.insert(key.as_str().unwrap_or_default().to_owned(), value);
                }
                map.into()
            }
            Event::Scalar(text, ..) => text.into(),
            Event::Alias(_) => Value::Null,
            Event::Nothing | Event::StreamStart | Event::DocumentStart(_) => continue,
            Event::DocumentEnd | Event::StreamEnd => break,
        };
        match open.last_mut() {
            Some(items) => items.push(value),
            None => return value,
        }
    }
    Value::Null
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
