//! Valid calls of every tool, and invalid ones made from them, for the tests of this crate and of
//! running nodes.
//!
//! The invalid calls are generated from each tool's schema, with one error each, so a new field is
//! tested at once. Rules that a schema cannot express have tests of their own.

mod calls;

use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use crate::tool::ToolSpec;
use crate::{ApiError, ErrorCode, Hint, Listing, Reason, Violation, limits};

pub use calls::{manifest, valid_calls};

/// Returns a tool that has only the schemas which clients see.
pub fn as_listed(spec: &ToolSpec) -> ToolSpec {
    let mut output_schema: LazyLock<Map<String, Value>> = LazyLock::new(Map::new);
    *output_schema = spec.listed_output().unwrap_or_default();
    ToolSpec { input_schema: spec.listed_input(), output_schema, ..*spec }
}

/// A place in a tool's arguments, with the schema of its value.
#[derive(Debug, Clone)]
pub struct Place {
    steps: Vec<Step>,
    /// The schema of the value.
    pub schema: Value,
    /// The requirement for a value here.
    pub need: Requirement,
}

/// The requirement for a value at a place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requirement {
    /// A required field.
    Required,
    /// An optional field.
    Optional,
    /// An item of a list or a value of a map, which cannot be null.
    Part,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Step {
    Key(String),
    First,
}

/// A call with one error.
#[derive(Debug, Clone)]
pub struct InvalidCall {
    /// The path of the invalid place.
    pub path: String,
    /// The arguments.
    pub arguments: Value,
    /// The expected start of the error, after the tool's name.
    pub error_start: String,
}

impl Place {
    /// Returns the place of the arguments as a whole.
    #[must_use]
    pub fn root(spec: &ToolSpec) -> Self {
        let schema = Value::Object(spec.input_schema.clone());
        Self { steps: Vec::new(), schema, need: Requirement::Required }
    }

    /// Returns the path by which errors name the place.
    #[must_use]
    pub fn path(&self) -> String {
        let mut path = String::new();
        for step in &self.steps {
            match step {
                Step::Key(key) if path.is_empty() => path.push_str(key),
                Step::Key(key) => path = format!("{path}.{key}"),
                Step::First => path.push_str("[0]"),
            }
        }
        path
    }

    /// Returns a limit of its schema.
    #[must_use]
    pub fn bound(&self, key: &str) -> Option<usize> {
        self.schema.get(key)?.as_u64()?.try_into().ok()
    }

    /// Returns the value at this place, if these arguments have one.
    pub fn find<'a>(&self, arguments: &'a mut Value) -> Option<&'a mut Value> {
        self.steps.iter().try_fold(arguments, |value, step| match step {
            Step::Key(key) => value.get_mut(key),
            Step::First => value.get_mut(0),
        })
    }

    /// Returns the enclosing object, and the key of this place in it.
    fn parent(&self) -> Option<(Self, &str)> {
        let (last, parent) = self.steps.split_last()?;
        let Step::Key(key) = last else { return None };
        let steps = parent.to_vec();
        Some((Self { steps, schema: Value::Null, need: Requirement::Required }, key))
    }

    /// Returns whether the value is an id.
    #[must_use]
    pub fn is_id(&self) -> bool {
        self.is_project_id()
            || self.schema.get("pattern").is_some_and(|is| is == limits::ID_PATTERN)
    }

    /// Returns whether an invalid `""` or 0 counts as omitted here.
    fn ignores_placeholder(&self) -> bool {
        self.need == Requirement::Optional && !self.path().starts_with("patch.")
    }

    fn is_project_id(&self) -> bool {
        self.schema.get("pattern").is_some_and(|is| is == limits::PROJECT_ID_PATTERN)
    }

    fn has_type(&self, name: &str) -> bool {
        self.schema.get("type").is_some_and(|given| given == name)
    }
}

/// Returns every place in a tool's arguments, outer ones before inner ones.
#[must_use]
pub fn places(spec: &ToolSpec) -> Vec<Place> {
    let mut found = Vec::new();
    add_inner_places(&spec.input_schema, &[], &mut found);
    found
}

fn add_inner_places(schema: &Map<String, Value>, steps: &[Step], found: &mut Vec<Place>) {
    let required = |key: &str| {
        let names = schema.get("required").and_then(Value::as_array);
        names.is_some_and(|names| names.iter().any(|name| name == key))
    };
    let properties = schema.get("properties").and_then(Value::as_object);
    for (key, schema) in properties.into_iter().flatten() {
        let need = if required(key) { Requirement::Required } else { Requirement::Optional };
        add_place(schema, steps, Step::Key(key.clone()), need, found);
    }
    if let Some(items) = schema.get("items") {
        add_place(items, steps, Step::First, Requirement::Part, found);
    }
    if let Some(values @ Value::Object(_)) = schema.get("additionalProperties") {
        // These keys are the ones that the valid calls use.
        let key = match steps {
            [.., Step::Key(key)] if key == "apiDependencies" => "lib_money",
            _ => "cart",
        };
        add_place(values, steps, Step::Key(key.into()), Requirement::Part, found);
    }
}

fn add_place(
    schema: &Value,
    steps: &[Step],
    step: Step,
    need: Requirement,
    found: &mut Vec<Place>,
) {
    let steps: Vec<Step> = steps.iter().cloned().chain([step]).collect();
    found.push(Place { steps: steps.clone(), schema: schema.clone(), need });
    if let Some(schema) = schema.as_object() {
        add_inner_places(schema, &steps, found);
    }
}

/// Returns invalid calls made from a valid one. Each has one error, in a place where the valid call
/// has a value, or is not an object.
#[must_use]
pub fn invalid_calls(spec: &ToolSpec, valid: &Value) -> Vec<InvalidCall> {
    let mut calls = Vec::new();
    for place in places(spec) {
        add_invalid_calls(&place, valid, &mut calls);
    }
    for arguments in [json!([1]), json!("x"), json!(7), json!(true)] {
        let error_start = "arguments: is ".to_owned();
        calls.push(InvalidCall { path: String::new(), arguments, error_start });
    }
    calls
}

fn add_invalid_calls(place: &Place, valid: &Value, calls: &mut Vec<InvalidCall>) {
    let path = place.path();
    if place.find(&mut valid.clone()).is_none() {
        return;
    }
    for (value, problem) in bad_values(place) {
        let mut arguments = valid.clone();
        // A list that has nothing but `""` would be a placeholder.
        if value == ""
            && let Some((Step::First, steps)) = place.steps.split_last()
            && let list = (Place { steps: steps.to_vec(), ..place.clone() })
            && let Some(Value::Array(items)) = list.find(&mut arguments)
            && items.len() == 1
        {
            items.extend_from_within(..);
        }
        if let Some(target) = place.find(&mut arguments) {
            *target = value;
        }
        let error_start = format!("{path}: {problem}");
        calls.push(InvalidCall { path: path.clone(), arguments, error_start });
    }
    if place.need == Requirement::Required
        && let Some((parent, key)) = place.parent()
    {
        let mut arguments = valid.clone();
        if let Some(fields) = parent.find(&mut arguments).and_then(Value::as_object_mut) {
            fields.remove(key);
        }
        let error_start = format!("{path}: is missing; give ");
        calls.push(InvalidCall { path: path.clone(), arguments, error_start });
    }
    if place.schema.get("additionalProperties") == Some(&Value::Bool(false)) {
        let mut arguments = valid.clone();
        if let Some(fields) = place.find(&mut arguments).and_then(Value::as_object_mut) {
            fields.insert("unknownKey".into(), json!(1));
        }
        let error_start = format!("{path}.unknownKey: is not a known field; give any of ");
        calls.push(InvalidCall { path, arguments, error_start });
    }
}

/// An invalid value, and how the description of the problem begins.
type BadValue = (Value, &'static str);

/// Returns values that are invalid in a place.
fn bad_values(place: &Place) -> Vec<BadValue> {
    let mut bad = wrong_types(place);
    if place.need != Requirement::Optional {
        bad.push((Value::Null, "is null"));
    }
    if place.schema.get("enum").is_some() {
        bad.extend(["no such word", "ä"].map(|word| (json!(word), "is the string")));
        if !place.ignores_placeholder() {
            bad.push((json!(""), "is the string"));
        }
    } else if place.has_type("string") {
        bad.extend(bad_texts(place));
    } else if place.has_type("integer") || place.has_type("number") {
        bad.extend(bad_numbers(place));
    } else if place.has_type("array") {
        // Every list must have a limit. One without fails the test here.
        let max = place.bound("maxItems").unwrap_or_default();
        bad.push((json!(vec![Value::Null; max.saturating_add(1)]), "has "));
    }
    bad
}

fn bad_texts(place: &Place) -> Vec<BadValue> {
    let mut bad = Vec::new();
    if place.bound("minLength").is_some_and(|min| min > 0) && !place.ignores_placeholder() {
        bad.push((json!(""), "is empty"));
    }
    // Every text must have a limit, too.
    let long = place.bound("maxLength").unwrap_or_default().saturating_add(1);
    bad.extend(["x", "ä"].map(|letter| (json!(letter.repeat(long)), "has ")));
    if place.schema.get("pattern").is_some() {
        let letters = ["/", "\\", "&", "?", "%", " ", "ä", "\n", "\u{0}", "\u{1b}"];
        // Unlike others, the ids of projects and documents are used in paths.
        let hash = place.is_project_id().then_some("#");
        for letter in letters.into_iter().chain(hash) {
            bad.push((json!(format!("a{letter}b")), "contains "));
        }
        return bad;
    }
    for letter in ["\u{0}", "\u{7}", "\u{7f}", "\u{85}"] {
        bad.push((json!(format!("a{letter}b")), "contains the control character U+"));
    }
    for blank in [" ", "\n", "\t", "\u{a0}", "\u{200b}"] {
        bad.push((json!(blank), "is only white space"));
    }
    bad
}

fn bad_numbers(place: &Place) -> Vec<BadValue> {
    let bound = |key: &str| place.schema.get(key).and_then(Value::as_f64);
    let mut bad = vec![(json!(1e300), "is ")];
    if place.bound("minimum") == Some(1) && place.ignores_placeholder() {
        bad.push((json!(-1), "is "));
    } else {
        bad.extend(bound("minimum").map(|min| (json!(min - 1.0), "is ")));
    }
    bad.extend(bound("maximum").map(|max| (json!(max + 1.0), "is ")));
    if place.has_type("integer") {
        bad.push((json!(1.5), "is 1.5"));
    }
    bad
}

/// Returns a value of each type that is invalid in a place.
fn wrong_types(place: &Place) -> Vec<BadValue> {
    let choices = place.schema.get("anyOf").and_then(Value::as_array).cloned();
    let choices = choices.unwrap_or_else(|| vec![place.schema.clone()]);
    let allowed = |name: &str| {
        let is_number = |name: &str| name == "integer" || name == "number";
        choices
            .iter()
            .filter_map(|choice| choice.get("type").and_then(Value::as_str))
            .any(|one| one == name || (is_number(one) && is_number(name)))
    };
    // A whole number is accepted in place of free text.
    let is_text = allowed("string") && place.schema.get("enum").is_none();
    let all = [
        ("boolean", json!(true), "is true"),
        ("integer", json!(7), "is 7"),
        ("string", json!("x"), "is the string \"x\""),
        ("array", json!([1, 2]), "is an array of 2"),
        ("object", json!({"a": 1}), "is an object"),
    ];
    let others =
        all.into_iter().filter(|(name, _, _)| !(allowed(name) || is_text && *name == "integer"));
    others.map(|(_, value, is)| (value, is)).collect()
}

/// Returns one error of each shape, for the snapshots of the MCP, CLI and web UI renderings.
pub fn sample_errors() -> [ApiError; 8] {
    let missing = |field, text| ApiError::new(ErrorCode::NotFound, text).with_field(field);
    [
        missing("taskId", "task 7 does not exist").with_hint(Listing::Tasks),
        missing("depends_on", "board task 9 does not exist").with_hint(Listing::BoardTasks),
        ApiError::invalid_arguments("create_task", Violation::new("criteria[1]", "is empty"))
            .with_violations([Violation::new("title", "is missing")]),
        ApiError::because(Reason::NotAllowed, "you may not steer the agents of desk")
            .with_field("node")
            .with_hint(Hint::GrantSteer { to: "laptop".to_owned() })
            .with_code(ErrorCode::Busy),
        ApiError::new(ErrorCode::UnknownOutcome, "no answer came in time")
            .with_hint(Hint::Repeat { request_id: "r-1".to_owned() })
            .with_request_id("r-1"),
        ApiError::new(ErrorCode::NoQuorum, "no majority of the machines is reachable")
            .with_retry_after(2)
            .with_request_id("r-2"),
        ApiError::because(Reason::NotSupported, "desk runs an older nexus")
            .with_hint(Hint::Upgrade { machine: "desk".to_owned() }),
        ApiError::rate_limit(3),
    ]
}
