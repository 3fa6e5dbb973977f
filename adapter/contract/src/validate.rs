//! Checks arguments and results against their schemas.
//!
//! The schema is generated from the type, so validation matches what clients were shown. Unknown
//! keys are dropped, as clients of all versions expect, unless the object forbids them; the result
//! names them. An optional argument that is `null` or a placeholder counts as omitted, and a value
//! of another type is converted if that is unambiguous (`conversion.rs`). Texts must not be blank
//! or contain control characters ([`text`]). The error names every invalid field, its problem and
//! the expected value. Nothing is executed before all arguments are valid.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::error::{ApiError, ErrorCode, Hint};
use crate::keywords::Keywords;
use crate::limits::{ID_PATTERN, NAME_PATTERN, PROJECT_ID_PATTERN, VIOLATIONS_SHOWN_MAX};
use crate::remarks::Remarks;
use crate::schema::TOO_LONG_HINT;
use crate::tool::{Tool, ToolSpec};
use crate::{conversion, placeholders, spelling, text};

/// An invalid field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// The field's path, such as `manifest.relations[2].type`.
    pub field: String,
    /// The problem and its fix.
    pub message: String,
}

impl Violation {
    /// Checks that a field which the call's action requires is present.
    pub(crate) fn unless(is_given: bool, field: &str) -> Result<(), Self> {
        if is_given { Ok(()) } else { Err(Self::new(field, "is missing for this action; give it")) }
    }

    /// Returns the violation of a field.
    pub fn new(field: impl Into<String>, message: impl Into<String>) -> Self {
        Self { field: field.into(), message: message.into() }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.field, self.message)
    }
}

/// The arguments of a call, checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checked<T> {
    /// The tool's input.
    pub input: T,
    /// A note for the caller about the arguments, for example that one was ignored.
    pub note: Option<String>,
}

/// Checks the arguments of a call and returns them without unknown fields.
///
/// # Errors
/// `invalid_arguments`, with the text `Invalid arguments for TOOL: FIELD: PROBLEM; give EXPECTED`
/// and all invalid fields.
pub fn arguments(spec: &ToolSpec, arguments: Value) -> Result<Value, ApiError> {
    let (clean, _note) = check_schema(spec, arguments)?;
    (spec.check_rules)(clean.clone())?;
    Ok(clean)
}

/// Checks the arguments of a call and returns them as the tool's input.
///
/// # Errors
/// As [`arguments`].
pub fn input<T: Tool>(arguments: Value) -> Result<Checked<T::Input>, ApiError> {
    let spec = crate::catalog::find(T::NAME)
        .ok_or_else(|| ApiError::internal(format!("{} is not in the catalogue", T::NAME)))?;
    let (clean, note) = check_schema(spec, arguments)?;
    Ok(Checked { input: parse::<T>(clean)?, note })
}

/// Checks a result against the tool's schema, whether clients see that schema or not.
///
/// # Errors
/// All violations.
pub fn result(spec: &ToolSpec, result: &Value) -> Result<(), Vec<Violation>> {
    let mut checker = Checker::new(ValueKind::Result);
    checker.root(&spec.output_schema, &mut result.clone(), "result");
    if checker.found.is_empty() { Ok(()) } else { Err(checker.found) }
}

/// Turns arguments that match the schema into the tool's input, and checks the tool's own rules.
pub(crate) fn parse<T: Tool>(arguments: Value) -> Result<T::Input, ApiError> {
    // The schema is generated from the same type, so this fails only if schema and serde disagree.
    let input: T::Input = serde_json::from_value(arguments)
        .map_err(|error| ApiError::invalid(error).with_tool(T::NAME))?;
    T::check(&input).map_err(|violation| ApiError::invalid_arguments(T::NAME, violation))?;
    Ok(input)
}

/// Returns the arguments without unknown fields, and a note for the caller.
fn check_schema(
    spec: &ToolSpec,
    mut arguments: Value,
) -> Result<(Value, Option<String>), ApiError> {
    if arguments.is_null() {
        arguments = Value::Object(Map::new());
    }
    conversion::convert(&Keywords::of(&spec.input_schema), &mut arguments);
    if let Some(fields) = arguments.as_object_mut() {
        (spec.expand_aliases)(fields)
            .map_err(|violation| ApiError::invalid_arguments(spec.name, violation))?;
    }
    let remarks =
        check_and_clean(ValueKind::Arguments, &spec.input_schema, &mut arguments, "arguments")
            .map_err(|error| error.with_tool(spec.name))?;
    let known = spec.input_schema.get("properties").and_then(Value::as_object);
    let note = known.and_then(|known| remarks.note(spec.name, known));
    Ok((arguments, note))
}

/// Checks a value against a schema and removes unknown fields. `name` stands for the whole value in
/// errors.
///
/// # Errors
/// `invalid_arguments`, with the first violations.
pub(crate) fn check_and_clean(
    kind: ValueKind,
    schema: &Map<String, Value>,
    value: &mut Value,
    name: &str,
) -> Result<Remarks, ApiError> {
    let mut checker = Checker::new(kind);
    checker.root(schema, value, name);
    let Checker { found, remarks, .. } = checker;
    let hidden = found.len().saturating_sub(VIOLATIONS_SHOWN_MAX);
    let mut shown = found.into_iter().take(VIOLATIONS_SHOWN_MAX);
    let Some(Violation { field, message }) = shown.next() else { return Ok(remarks) };
    let error = ApiError::of_field(ErrorCode::InvalidArguments, &field, message);
    let error = error.with_violations(shown);
    let more = (hidden > 0).then(|| format!("and {hidden} more"));
    // A missing field may have been given under another name.
    let unknown = remarks.unknown_fields().map(|fields| format!("there is no field {fields}"));
    let notes: Vec<String> = more.into_iter().chain(unknown).collect();
    Err(if notes.is_empty() { error } else { error.with_hint(Hint::text(notes.join("; "))) })
}

/// The kind of value that is checked, which decides how strict the check is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ValueKind {
    /// The arguments of a tool. The check is lenient and cleans them. People and models write their
    /// texts, so these are checked too.
    Arguments,
    /// A body of the HTTP interface. The check is lenient and cleans it. Its texts are checked
    /// where they are used.
    Body,
    /// A result. nexus produced it, so the check is strict.
    Result,
}

/// Walks through a value and its schema, and collects the violations.
struct Checker {
    kind: ValueKind,
    found: Vec<Violation>,
    remarks: Remarks,
}

impl Checker {
    fn new(kind: ValueKind) -> Self {
        Self { kind, found: Vec::new(), remarks: Remarks::default() }
    }

    fn root(&mut self, schema: &Map<String, Value>, value: &mut Value, name: &str) {
        if self.is_lenient() {
            conversion::convert(&Keywords::of(schema), value);
        }
        if let Some(fields) = value.as_object_mut() {
            self.fields(schema, fields, "");
        } else {
            self.report(name, &shown(value), "an object");
        }
    }

    /// Returns whether the value comes from outside, so that the check is lenient.
    fn is_lenient(&self) -> bool {
        self.kind != ValueKind::Result
    }

    fn report(&mut self, path: &str, problem: &str, expected: &str) {
        self.found.push(Violation::new(path, format!("{problem}; give {expected}")));
    }

    fn value(&mut self, schema: &Value, value: &mut Value, path: &str) {
        let Some(schema) = schema.as_object() else { return };
        let keywords = Keywords::of(schema);
        if let Some(choices) = keywords.any_of {
            return self.any_of(schema, choices, value, path);
        }
        if let Some(choices) = keywords.one_of {
            return self.one_of(choices, value, path);
        }
        if self.is_lenient() {
            conversion::convert(&keywords, value);
        }
        if !conversion::fits(&keywords, value) {
            return self.report(path, &shown(value), &expected(schema));
        }
        if let Some(words) = keywords.words
            && !words.contains(value)
        {
            return self.report(path, &shown(value), &expected(schema));
        }
        if value.is_string() && keywords.pattern.is_none() {
            self.clean_texts(value, path);
        }
        match value {
            Value::Object(fields) => self.fields(schema, fields, path),
            Value::Array(items) => self.items(schema, items, path),
            Value::String(text) => self.text(schema, &keywords, text, path),
            Value::Number(_) => self.number(schema, value, path),
            Value::Null | Value::Bool(_) => {}
        }
    }

    fn any_of(
        &mut self,
        schema: &Map<String, Value>,
        choices: &[Value],
        value: &mut Value,
        path: &str,
    ) {
        // A choice that fits as it is takes precedence over one that needs a conversion.
        let mut choices: Vec<&Value> = choices.iter().collect();
        choices.sort_by_key(|choice| {
            !choice.as_object().is_some_and(|choice| conversion::fits(&Keywords::of(choice), value))
        });
        for choice in choices {
            let mut copy = value.clone();
            let mut checker = Checker::new(self.kind);
            checker.value(choice, &mut copy, path);
            if checker.found.is_empty() {
                self.remarks.append(checker.remarks);
                *value = copy;
                return;
            }
        }
        self.report(path, &shown(value), &expected(schema));
    }

    /// Checks an object that can be of several kinds. One of its fields, the tag, says which.
    fn one_of(&mut self, choices: &[Value], value: &mut Value, path: &str) {
        let tag = choices.first().and_then(|choice| tag_of(choice)).map(|(key, _)| key.to_owned());
        let Some(tag) = tag else { return };
        let Some(fields) = value.as_object_mut() else {
            return self.report(path, &shown(value), "an object");
        };
        let given = fields.get(&tag);
        let matches = |choice: &&Value| tag_of(choice).is_some_and(|(_, word)| Some(word) == given);
        if let Some(schema) = choices.iter().find(matches).and_then(Value::as_object) {
            return self.fields(schema, fields, path);
        }
        let problem = given.map_or("is missing".to_owned(), shown);
        let words = choices.iter().filter_map(tag_of).filter_map(|(_, word)| word.as_str());
        let words = words.collect::<Vec<_>>().join(", ");
        self.report(&format!("{path}.{tag}"), &problem, &format!("one of {words}"));
    }

    fn fields(&mut self, schema: &Map<String, Value>, fields: &mut Map<String, Value>, path: &str) {
        let path_of = |key: &str| {
            if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
        };
        let empty = Map::new();
        let known = schema.get("properties").and_then(Value::as_object).unwrap_or(&empty);
        let others = schema.get("additionalProperties");
        let required_names = schema.get("required").and_then(Value::as_array);
        let required = |key: &str| required_names.is_some_and(|all| all.iter().any(|it| it == key));
        let is_regular =
            fields.iter().all(|(key, value)| !value.is_null() && known.contains_key(key));
        if self.is_lenient() && !is_regular {
            spelling::correct_keys(known, fields);
            // For an optional field, null means the same as leaving it out. In a patch, however,
            // null is an attempt to remove something, and ignoring it would look like success.
            let is_patch = others == Some(&Value::Bool(false));
            fields.retain(|key, value| {
                let is_left_out = value.is_null() && known.contains_key(key) && !required(key);
                if is_left_out && is_patch {
                    let expected = "a value, or leave the field out: a patch cannot remove fields";
                    self.report(&path_of(key), "is null", expected);
                }
                !is_left_out
            });
            if others.is_none() && schema.contains_key("properties") {
                fields.retain(|key, _| {
                    let is_known = known.contains_key(key);
                    if !is_known && self.kind == ValueKind::Arguments {
                        self.remarks.ignored(path_of(&shorten_key(key)), key, known);
                    }
                    is_known
                });
            }
        }
        if self.kind == ValueKind::Arguments {
            for key in placeholders::remove(schema, fields) {
                self.remarks.omitted(path_of(&key));
            }
        }
        for (key, schema) in known {
            match fields.get_mut(key) {
                Some(value) => self.value(schema, value, &path_of(key)),
                None if required(key) => {
                    let expected = schema.as_object().map_or("a value".into(), expected);
                    self.report(&path_of(key), "is missing", &expected);
                }
                None => {}
            }
        }
        if is_regular {
            return;
        }
        for (key, value) in fields.iter_mut().filter(|(key, _)| !known.contains_key(*key)) {
            match others {
                Some(Value::Bool(false)) => {
                    let names = known.keys().cloned().collect::<Vec<_>>().join(", ");
                    self.report(
                        &path_of(&shorten_key(key)),
                        "is not a known field",
                        &format!("any of {names}"),
                    );
                }
                Some(Value::Bool(true)) => self.clean_texts(value, &path_of(&shorten_key(key))),
                Some(schema) => self.value(schema, value, &path_of(&shorten_key(key))),
                None => {}
            }
        }
    }

    fn items(&mut self, schema: &Map<String, Value>, items: &mut [Value], path: &str) {
        let count = u64::try_from(items.len()).unwrap_or(u64::MAX);
        let bound = |key: &str| schema.get(key).and_then(Value::as_u64);
        if !is_within(bound("minItems"), bound("maxItems"), count) {
            return self.report(path, &format!("has {count} items"), &expected(schema));
        }
        if let Some(schema) = schema.get("items") {
            for (index, item) in items.iter_mut().enumerate() {
                self.value(schema, item, &format!("{path}[{index}]"));
            }
        }
    }

    /// Removes terminal codes from a text, or from all texts in a value without a schema.
    fn clean_texts(&mut self, value: &mut Value, path: &str) {
        match value {
            Value::String(text) => {
                if self.kind == ValueKind::Arguments && text::remove_terminal_codes(text) {
                    self.remarks.cleaned(path);
                }
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.clean_texts(item, path)),
            Value::Object(fields) => {
                fields.values_mut().for_each(|value| self.clean_texts(value, path));
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    fn text(
        &mut self,
        schema: &Map<String, Value>,
        keywords: &Keywords<'_>,
        text: &str,
        path: &str,
    ) {
        let count = u64::try_from(text.chars().count()).unwrap_or(u64::MAX);
        if !is_within(keywords.min_length, keywords.max_length, count) {
            let problem =
                if count == 0 { "is empty".into() } else { format!("has {count} characters") };
            let hint =
                if count > 0 { schema.get(TOO_LONG_HINT).and_then(Value::as_str) } else { None };
            let hint = hint.map(|text| format!("; {text}")).unwrap_or_default();
            return self.report(path, &problem, &format!("{}{hint}", expected(schema)));
        }
        let Some(pattern) = keywords.pattern else {
            if self.kind == ValueKind::Arguments
                && let Err(error) = text::check(text)
            {
                let expected = format!("{} {}", expected(schema), error.expected);
                self.report(path, &error.problem, &expected);
            }
            return;
        };
        match alphabet(pattern) {
            Some(alphabet) => {
                if let Some(bad) = text.chars().find(|c| !(alphabet.allows)(*c)) {
                    self.report(path, &format!("contains {bad:?}"), &expected(schema));
                }
            }
            // A test checks that every pattern of a tool has an alphabet.
            None => self.report(path, "cannot be checked", &format!("text of {pattern}")),
        }
    }

    fn number(&mut self, schema: &Map<String, Value>, value: &Value, path: &str) {
        let number = value.as_f64().unwrap_or(0.0);
        let bound = |key: &str| schema.get(key).and_then(Value::as_f64);
        let too_small = bound("minimum").is_some_and(|min| number < min);
        let too_large = bound("maximum").is_some_and(|max| number > max);
        if too_small || too_large {
            self.report(path, &shown(value), &expected(schema));
        }
    }
}

/// Returns the name of the tag that identifies a kind of object, and its value for this kind.
fn tag_of(choice: &Value) -> Option<(&str, &Value)> {
    let fields = choice.get("properties")?.as_object()?;
    fields.iter().find_map(|(key, schema)| Some((key.as_str(), schema.get("const")?)))
}

/// The characters that a pattern allows, in code and in words.
struct Alphabet {
    allows: fn(char) -> bool,
    words: &'static str,
}

/// Returns the characters that one of our patterns allows.
fn alphabet(pattern: &str) -> Option<Alphabet> {
    match pattern {
        NAME_PATTERN => Some(Alphabet {
            allows: |c| c.is_ascii_alphanumeric() || "._@#-".contains(c),
            words: "A-Z a-z 0-9 . _ @ # -",
        }),
        ID_PATTERN => Some(Alphabet {
            allows: |c| c.is_ascii_alphanumeric() || "._:@#+=~-".contains(c),
            words: "A-Z a-z 0-9 . _ : @ # + = ~ -",
        }),
        PROJECT_ID_PATTERN => Some(Alphabet {
            allows: |c| c.is_ascii_alphanumeric() || "._-".contains(c),
            words: "A-Z a-z 0-9 . _ -",
        }),
        _ => None,
    }
}

/// Returns whether a count is within two optional bounds.
fn is_within(min: Option<u64>, max: Option<u64>, count: u64) -> bool {
    min.is_none_or(|min| count >= min) && max.is_none_or(|max| count <= max)
}

/// Returns a key that the caller chose, shortened and escaped.
fn shorten_key(key: &str) -> String {
    key.chars().take(48).flat_map(char::escape_debug).collect()
}

/// Describes a value briefly, so that no error repeats a whole body.
fn shown(value: &Value) -> String {
    let shorten = |text: &str| -> String {
        let mut short: String = text.chars().take(40).collect();
        if short.len() < text.len() {
            short.push('…');
        }
        short
    };
    match value {
        Value::Null => "is null".into(),
        Value::Bool(_) | Value::Number(_) => format!("is {value}"),
        Value::String(text) => format!("is the string {:?}", shorten(text)),
        Value::Array(items) => format!("is an array of {}", items.len()),
        Value::Object(_) => "is an object".into(),
    }
}

/// Describes what a schema expects.
fn expected(schema: &Map<String, Value>) -> String {
    if let Some(words) = schema.get("enum").and_then(Value::as_array) {
        let words: Vec<&str> = words.iter().filter_map(Value::as_str).collect();
        return format!("one of {}", words.join(", "));
    }
    if let Some(choices) = schema.get("anyOf").and_then(Value::as_array) {
        let choices: Vec<String> =
            choices.iter().filter_map(Value::as_object).map(expected).collect();
        return choices.join(" or ");
    }
    let range = |min: &str, max: &str, unit: &str| match (schema.get(min), schema.get(max)) {
        (Some(min), Some(max)) => format!("{min} to {max}{unit}"),
        (Some(min), None) => format!("at least {min}{unit}"),
        (None, Some(max)) => format!("at most {max}{unit}"),
        (None, None) => String::new(),
    };
    let kinds: Vec<String> = Keywords::of(schema)
        .types()
        .map(|name| match name {
            "string" => {
                let length = range("minLength", "maxLength", " characters");
                let text = if length.is_empty() {
                    "a string".into()
                } else {
                    format!("a string of {length}")
                };
                match schema.get("pattern").and_then(Value::as_str).and_then(alphabet) {
                    Some(alphabet) => format!("{text} from {}", alphabet.words),
                    None => text,
                }
            }
            "integer" | "number" => {
                let kind = if name == "integer" { "an integer" } else { "a number" };
                let bounds = range("minimum", "maximum", "");
                if bounds.is_empty() { kind.into() } else { format!("{kind}, {bounds}") }
            }
            "boolean" => "true or false".into(),
            "array" => {
                let size = range("minItems", "maxItems", " items");
                if size.is_empty() { "an array".into() } else { format!("an array of {size}") }
            }
            "object" => "an object".into(),
            other => other.to_owned(),
        })
        .collect();
    if kinds.is_empty() { "a value".into() } else { kinds.join(" or ") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn patterns(schema: &Value, found: &mut Vec<String>) {
        match schema {
            Value::Object(fields) => {
                found.extend(fields.get("pattern").and_then(Value::as_str).map(str::to_owned));
                fields.values().for_each(|inner| patterns(inner, found));
            }
            Value::Array(items) => items.iter().for_each(|inner| patterns(inner, found)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }

    #[test]
    fn every_pattern_can_be_checked() {
        for tool in crate::catalog::all() {
            let mut found = Vec::new();
            patterns(&Value::Object(tool.input_schema.clone()), &mut found);
            for pattern in found {
                assert!(alphabet(&pattern).is_some(), "{}: {pattern}", tool.name);
            }
        }
    }

    #[test]
    fn nested_closed_open_and_listed_objects() {
        let schema = json!({
            "type": "object",
            "properties": {
                "patch": {"type": "object", "properties": {"name": {"type": "string"}},
                          "additionalProperties": false},
                "links": {"type": "array", "maxItems": 2, "items": {
                    "type": "object", "properties": {"to": {"type": "string"}},
                    "required": ["to"]}},
                "since": {"anyOf": [{"type": "integer", "minimum": 0},
                                    {"type": "string", "enum": ["latest"]}]},
                "meta": {"type": "object", "additionalProperties": true},
            },
        });
        let schema = schema.as_object().unwrap();
        let run = |mut value: Value| {
            let mut checker = Checker::new(ValueKind::Arguments);
            checker.root(schema, &mut value, "all");
            (value, checker.found.iter().map(Violation::to_string).collect::<Vec<_>>())
        };
        let good = json!({"patch": {"name": "n"}, "links": [{"to": "a", "x": 1}], "since": 4.0,
                          "meta": {"anything": [1]}, "unknown": 1});
        let (clean, found) = run(good);
        assert_eq!(found, Vec::<String>::new());
        assert_eq!(
            clean,
            json!({"patch": {"name": "n"}, "links": [{"to": "a"}], "since": 4,
                   "meta": {"anything": [1]}})
        );
        let (_, found) =
            run(json!({"patch": {"id": 1}, "links": [{}, {"to": true}], "since": "x"}));
        assert_eq!(
            found,
            [
                "links[0].to: is missing; give a string",
                "links[1].to: is true; give a string",
                "patch.id: is not a known field; give any of name",
                "since: is the string \"x\"; give an integer, at least 0 or one of latest",
            ]
        );
        let (_, found) = run(json!({"links": [{}, {}, {}]}));
        assert_eq!(found, ["links: has 3 items; give an array of at most 2 items"]);
    }
}
