//! The text of `settings.json`: JSON that may have comments and trailing commas, or be empty.

use jsonc_parser::cst::{CstInputValue, CstRootNode};
use jsonc_parser::tokens::Token;
use jsonc_parser::{ParseOptions, Scanner, ScannerOptions};
use nexus_contract::json::{self, JsonError};
use serde_json::{Map, Value};

/// Parses the file. One without content is an empty object.
pub(super) fn parse(bytes: &[u8]) -> Result<Value, JsonError> {
    let decoded = json::decode(bytes);
    let Ok(text) = std::str::from_utf8(&decoded) else { return json::parse(bytes) };
    let strict = to_strict_json(text);
    if strict.trim_ascii().is_empty() { Ok(Map::new().into()) } else { json::parse(&strict) }
}

/// Overwrites comments and trailing commas with spaces, so that errors keep their positions.
fn to_strict_json(text: &str) -> Vec<u8> {
    let mut strict = text.as_bytes().to_vec();
    let mut blank = |range: std::ops::Range<usize>| {
        let bytes = strict.get_mut(range).into_iter().flatten();
        bytes.filter(|byte| **byte != b'\n').for_each(|byte| *byte = b' ');
    };
    let mut scanner = Scanner::new(text, &ScannerOptions::default());
    let mut comma = None;
    let mut is_after_value = false;
    // The strict parser reports whatever stops the scanner.
    while let Ok(Some(token)) = scanner.scan() {
        let range = scanner.token_start()..scanner.token_end();
        if matches!(token, Token::CommentLine(_) | Token::CommentBlock(_)) {
            blank(range);
            continue;
        }
        if let (Some(comma), Token::CloseBrace | Token::CloseBracket) = (comma.take(), &token) {
            blank(comma);
        }
        comma = (token == Token::Comma && is_after_value).then_some(range);
        is_after_value =
            !matches!(token, Token::OpenBrace | Token::OpenBracket | Token::Comma | Token::Colon);
    }
    strict
}

/// Returns the file with keys set, or removed if they are null. Comments and layout are kept.
/// Returns `None` if the file has no layout to keep, or cannot be edited in place.
pub(super) fn edit(bytes: &[u8], changes: &[(&str, Value)]) -> Option<String> {
    let decoded = json::decode(bytes);
    let text = std::str::from_utf8(&decoded).ok().filter(|text| !text.trim().is_empty())?;
    let root = CstRootNode::parse(text, &ParseOptions::default()).ok()?;
    let object = root.object_value_or_set();
    for (key, value) in changes {
        match (object.get(key), value.is_null()) {
            (Some(property), true) => property.remove(),
            (Some(property), false) => property.set_value(to_input(value)),
            (None, false) => drop(object.append(key, to_input(value))),
            (None, true) => {}
        }
    }
    Some(root.to_string())
}

fn to_input(value: &Value) -> CstInputValue {
    match value {
        Value::Null => CstInputValue::Null,
        Value::Bool(value) => CstInputValue::Bool(*value),
        Value::Number(number) => CstInputValue::Number(number.to_string()),
        Value::String(text) => CstInputValue::String(text.clone()),
        Value::Array(items) => CstInputValue::Array(items.iter().map(to_input).collect()),
        Value::Object(fields) => CstInputValue::Object(
            fields.iter().map(|(key, value)| (key.clone(), to_input(value))).collect(),
        ),
    }
}
