//! Edits JSON settings through a syntax tree that keeps formatting and comments.

use jsonc_parser::cst::{CstInputValue, CstNode, CstObject, CstRootNode};
use jsonc_parser::{ParseOptions, json as input};
use serde_json::Value;

use super::files::EditError;

/// Comments and trailing commas are allowed, because some agents accept them.
const OPTIONS: ParseOptions = ParseOptions {
    allow_comments: true,
    allow_trailing_commas: true,
    allow_loose_object_property_names: false,
    allow_missing_commas: false,
    allow_single_quoted_strings: false,
    allow_hexadecimal_numbers: false,
    allow_unary_plus_numbers: false,
    allow_bare_decimal_point_numbers: false,
    allow_non_finite_numbers: false,
    allow_extended_string_escapes: false,
};

/// Changes the object in a text; an empty text is an empty object.
pub(crate) fn edit(
    text: &str,
    change: impl FnOnce(&CstObject) -> Result<(), EditError>,
) -> Result<String, EditError> {
    let root = parse(text)?;
    let is_empty = root.value().is_none();
    if is_empty {
        root.set_value(input!({}));
    }
    let object =
        root.object_value().ok_or_else(|| EditError::new("the file is not a JSON object"))?;
    change(&object)?;
    let is_still_empty = is_empty && object.properties().is_empty();
    Ok(if is_still_empty { text.to_owned() } else { root.to_string() })
}

/// Parses a text into a value.
pub(crate) fn read(text: &str) -> Result<Value, EditError> {
    Ok(parse(text)?.to_serde_value().unwrap_or_default())
}

/// Parses a text into a syntax tree.
pub(crate) fn parse(text: &str) -> Result<CstRootNode, EditError> {
    CstRootNode::parse(text, &OPTIONS).map_err(|error| {
        let at = Some((error.line_display(), error.column_display()));
        EditError::at(at, format!("invalid JSON: {}", error.kind()))
    })
}

/// Returns the object with this key, and creates it if it is missing.
pub(crate) fn object(parent: &CstObject, name: &str) -> Result<CstObject, EditError> {
    let found = parent.object_value_or_create(name);
    found.ok_or_else(|| EditError::new(format!("{name:?} is not an object")))
}

/// Removes an object if it is empty.
pub(crate) fn remove_if_empty(parent: &CstObject, name: &str) {
    let found = parent.get(name);
    let is_empty = |object: CstObject| object.properties().is_empty();
    if let Some(found) = found.filter(|found| found.object_value().is_some_and(is_empty)) {
        found.remove();
    }
}

/// Copies a value for insertion into another text, in the same order and without comments.
pub(crate) fn copied(node: &CstNode) -> Option<CstInputValue> {
    if let Some(object) = node.as_object() {
        let entries = object.properties().into_iter();
        let entries = entries.map(|entry| Some((entry.decoded_name()?, copied(&entry.value()?)?)));
        return Some(CstInputValue::Object(entries.collect::<Option<_>>()?));
    }
    if let Some(array) = node.as_array() {
        let elements = array.elements();
        return Some(CstInputValue::Array(elements.iter().map(copied).collect::<Option<_>>()?));
    }
    Some(match node.to_serde_value()? {
        Value::Null => CstInputValue::Null,
        Value::Bool(value) => CstInputValue::Bool(value),
        Value::Number(value) => CstInputValue::Number(value.to_string()),
        Value::String(value) => CstInputValue::String(value),
        Value::Array(_) | Value::Object(_) => return None,
    })
}
