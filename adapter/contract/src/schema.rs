//! Generates JSON Schemas from types, reduced to what is checked, and further to what clients need.
//!
//! The list of tools is in the context of every model, so every conversation pays for each byte.
//! The `$schema`, `title` and `format` of schemars tell a model nothing and are removed. A
//! documented enum becomes one `enum`, optional fields need no `null`, and results have no
//! descriptions.
//!
//! Clients see less than what is checked. Of a part marked by [`brief`] they see only the type and
//! description, and of a result only the names and types of its top-level fields: a model reads the
//! result itself, and a client can still check it against this shorter schema.

use std::borrow::Cow;

use schemars::generate::{Contract, SchemaSettings};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Map, Value, json};

use crate::limits;

/// Marks a part of which clients see only the types, the description and the default.
const BRIEF: &str = "x-brief";

/// Marks a schema as [`BRIEF`], to be used as `transform`.
pub(crate) fn brief(schema: &mut Schema) {
    schema.insert(BRIEF.into(), true.into());
}

/// The key of the hint that an error adds if a text is too long.
pub(crate) const TOO_LONG_HINT: &str = "x-beyond";

/// Adds a hint on how to send a file that is too long for a text.
pub(crate) fn suggest_streaming(schema: &mut Schema) {
    schema.insert(TOO_LONG_HINT.into(), crate::http::STREAMING_HINT.into());
}

/// Marks a text as base64, in which white space is ignored.
pub(crate) const BASE64: &str = "x-base64";

/// Marks a schema as [`BASE64`].
pub(crate) fn base64(schema: &mut Schema) {
    schema.insert(BASE64.into(), true.into());
}

/// Marks an optional text in which `""` has a meaning. In others, it counts as omitted.
pub(crate) const MAY_BE_EMPTY: &str = "x-may-be-empty";

/// Marks a schema as [`MAY_BE_EMPTY`].
pub(crate) fn may_be_empty(schema: &mut Schema) {
    schema.insert(MAY_BE_EMPTY.into(), true.into());
}

/// The key of the text that replaces a field's description in the list of tools; empty for none.
/// `nexus call TOOL --help` shows the full description.
const LISTED_AS: &str = "x-listed";

/// Leaves the description of a field whose name says enough out of the list of tools.
pub(crate) fn no_description(schema: &mut Schema) {
    schema.insert(LISTED_AS.into(), "".into());
}

/// Returns a transform that gives a field a shorter description in the list of tools.
pub(crate) fn listed_as(text: &'static str) -> impl FnMut(&mut Schema) {
    move |schema: &mut Schema| {
        schema.insert(LISTED_AS.into(), text.into());
    }
}

/// The schema of an id that the caller has seen before. Clients are not shown its rules, since
/// callers only copy it.
pub(crate) enum KnownId {}

/// The schema of the id of a project or document.
pub(crate) enum ProjectId {}

/// The schema of a precondition: the modification time that the caller last read.
pub(crate) enum ReadAt {}

/// The schema of a text whose limit is not shown to clients.
pub(crate) enum ShortText<const CHARS_MAX: u32> {}

impl JsonSchema for KnownId {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "KnownId".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "string",
            "minLength": 1,
            "maxLength": limits::ID_CHARS_MAX,
            "pattern": limits::ID_PATTERN,
            BRIEF: true,
        })
    }
}

impl JsonSchema for ProjectId {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "ProjectId".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "string",
            "minLength": 1,
            "maxLength": limits::PROJECT_ID_CHARS_MAX,
            "pattern": limits::PROJECT_ID_PATTERN,
            BRIEF: true,
        })
    }
}

impl JsonSchema for ReadAt {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "ReadAt".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let max = limits::ID_CHARS_MAX;
        json_schema!({"type": "string", "minLength": 1, "maxLength": max, BRIEF: true})
    }
}

impl<const CHARS_MAX: u32> JsonSchema for ShortText<CHARS_MAX> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        format!("ShortText{CHARS_MAX}").into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "maxLength": CHARS_MAX, BRIEF: true})
    }
}

/// The side of a schema, arguments or results, which decides the parts that are removed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Input,
    Output,
}

/// Returns the schema of an argument type.
pub(crate) fn input<T: JsonSchema>() -> Map<String, Value> {
    generate::<T>(Contract::Deserialize, Side::Input)
}

/// Returns the schema of a result type.
pub(crate) fn output<T: JsonSchema>() -> Map<String, Value> {
    generate::<T>(Contract::Serialize, Side::Output)
}

/// Adds the `offset` argument, with which read-only tools continue a long result.
pub(crate) fn add_offset(schema: &mut Map<String, Value>) {
    let properties = schema.entry("properties").or_insert_with(|| json!({}));
    if let Some(properties) = properties.as_object_mut() {
        let offset = json!({
            "type": "integer",
            "minimum": 0,
            "description": "The position at which to continue a long result.",
            LISTED_AS: "Continues a long result.",
        });
        properties.insert(crate::tool::OFFSET.into(), offset);
    }
}

/// Returns the part of an argument schema that clients see.
pub(crate) fn listed_input(schema: &Map<String, Value>) -> Map<String, Value> {
    let mut listed = schema.clone();
    shorten(&mut listed);
    listed
}

/// Returns the part of a result schema that clients see.
pub(crate) fn listed_output(schema: &Map<String, Value>) -> Map<String, Value> {
    let properties = schema.get("properties").and_then(Value::as_object).into_iter().flatten();
    let mut fields: Map<_, _> =
        properties.map(|(name, schema)| (name.clone(), only_types(schema))).collect();
    // A result shows the type of its items by itself.
    for items in fields.values_mut().filter_map(|field| field.get_mut("items")) {
        *items = json!({});
    }
    let mut listed = Map::new();
    listed.insert("type".into(), "object".into());
    listed.insert("properties".into(), Value::Object(fields));
    listed
}

/// Returns a schema with only its type, and that of its items. Gemini's API refuses the whole
/// request if one array lacks `items`.
fn only_types(schema: &Value) -> Value {
    // An enum has no type of its own.
    let values = schema.get("enum").and_then(Value::as_array);
    let is_nullable = values.is_some_and(|values| values.contains(&Value::Null));
    let enum_type = if is_nullable { json!(["string", "null"]) } else { json!("string") };
    let own_type = schema.get("type").cloned().unwrap_or(enum_type);
    match schema.get("items") {
        Some(items) if items.get("type").or(items.get("enum")).is_some() => {
            json!({"type": own_type, "items": only_types(items)})
        }
        Some(_) => json!({"type": own_type, "items": {}}),
        None => json!({"type": own_type}),
    }
}

/// Removes what clients need not see.
fn shorten(fields: &mut Map<String, Value>) {
    if let Some(listed) = fields.remove(LISTED_AS) {
        if listed == "" {
            fields.remove("description");
        } else {
            fields.insert("description".into(), listed);
        }
    }
    if fields.remove(BRIEF).is_some() {
        fields
            .retain(|key, _| matches!(key.as_str(), "type" | "items" | "description" | "default"));
        if let Some(items) = fields.get_mut("items") {
            *items = only_types(items);
        }
        return;
    }
    // Clients need no warning against negative numbers, empty texts or lists of thousands, and they
    // expect optional flags to be false.
    fields.retain(|key, value| match key.as_str() {
        "maxItems" | MAY_BE_EMPTY => false,
        "minLength" | "minimum" => value.as_u64().is_none_or(|min| min > 1),
        "default" => *value != Value::Bool(false),
        "additionalProperties" => *value != Value::Bool(true),
        _ => true,
    });
    let properties = fields.get_mut("properties").and_then(Value::as_object_mut);
    properties
        .into_iter()
        .flat_map(Map::values_mut)
        .filter_map(Value::as_object_mut)
        .for_each(shorten);
    for key in ["items", "additionalProperties"] {
        fields.get_mut(key).into_iter().for_each(shorten_part);
    }
    let choices = fields.get_mut("anyOf").and_then(Value::as_array_mut);
    choices.into_iter().flatten().for_each(shorten_part);
}

/// Shortens an unnamed part. Its description is that of its type, which is for readers of the code.
fn shorten_part(schema: &mut Value) {
    if let Some(fields) = schema.as_object_mut() {
        fields.remove("description");
        shorten(fields);
    }
}

fn generate<T: JsonSchema>(contract: Contract, side: Side) -> Map<String, Value> {
    let mut settings = SchemaSettings::draft2020_12();
    settings.meta_schema = None;
    settings.inline_subschemas = true;
    settings.contract = contract;
    let mut value = settings.into_generator().into_root_schema_for::<T>().to_value();
    simplify(&mut value, side);
    let mut root = match value {
        Value::Object(root) => root,
        // The schema `true` allows anything. As a root, that means an object with any fields.
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
            Map::new()
        }
    };
    // Tools have their own description. The comment of the type is for readers of the code.
    root.remove("description");
    root.insert("type".into(), "object".into());
    if side == Side::Input {
        // Some clients refuse an object schema without `properties`, even if there are no fields.
        root.entry("properties").or_insert_with(|| json!({}));
    }
    root
}

/// Simplifies a schema, and removes what is not checked.
fn simplify(schema: &mut Value, side: Side) {
    let Some(fields) = schema.as_object_mut() else { return };
    for key in ["$schema", "title", "format"] {
        fields.remove(key);
    }
    if side == Side::Output {
        for key in ["description", "minimum", "maximum", "minLength", "maxLength", "pattern"] {
            fields.remove(key);
        }
        fields.remove("maxItems");
        fields.remove(BRIEF);
        fields.remove(MAY_BE_EMPTY);
        fields.remove(LISTED_AS);
    }
    collapse_enum(fields);
    let required: Vec<Value> =
        fields.get("required").and_then(Value::as_array).cloned().unwrap_or_default();
    if let Some(properties) = fields.get_mut("properties").and_then(Value::as_object_mut) {
        for (name, property) in properties {
            simplify(property, side);
            // An optional field is left out instead of being null.
            if !required.iter().any(|required| required == name.as_str()) {
                drop_null(property);
            }
        }
    }
    for key in ["items", "additionalProperties"] {
        if let Some(inner) = fields.get_mut(key) {
            simplify(inner, side);
        }
    }
    for key in ["anyOf", "oneOf"] {
        for inner in fields.get_mut(key).and_then(Value::as_array_mut).into_iter().flatten() {
            simplify(inner, side);
        }
    }
    if side == Side::Output {
        // The values of an enum imply the type.
        if fields.contains_key("enum") {
            fields.remove("type");
        }
        null_into_enum(fields);
    }
}

/// Turns "one of these values, or null" into one `enum`.
fn null_into_enum(fields: &mut Map<String, Value>) {
    let Some([Value::Object(first), second]) =
        fields.get("anyOf").and_then(Value::as_array).map(Vec::as_slice)
    else {
        return;
    };
    let Some(Value::Array(values)) = first.get("enum") else { return };
    if first.len() == 1 && second == &json!({"type": "null"}) {
        let mut values = values.clone();
        values.push(Value::Null);
        fields.remove("anyOf");
        fields.insert("enum".into(), Value::Array(values));
    }
}

/// Turns the `oneOf` of documented variants into one `enum`.
fn collapse_enum(fields: &mut Map<String, Value>) {
    let mut values = Vec::new();
    for variant in fields.get("oneOf").and_then(Value::as_array).into_iter().flatten() {
        match (variant.get("const"), variant.get("enum").and_then(Value::as_array)) {
            (Some(value), _) if value.is_string() => values.push(value.clone()),
            (None, Some(more)) => values.extend(more.iter().cloned()),
            _ => return,
        }
    }
    if !values.is_empty() {
        fields.remove("oneOf");
        fields.insert("type".into(), "string".into());
        fields.insert("enum".into(), Value::Array(values));
    }
}

/// Removes `null` from the schema of an optional field. It can be left out instead, and a `null`
/// argument is still read as left out.
fn drop_null(property: &mut Value) {
    let Some(fields) = property.as_object_mut() else { return };
    if let Some(types) = fields.get_mut("type").and_then(Value::as_array_mut) {
        types.retain(|name| name != "null");
        if let [only] = types.as_slice() {
            let only = only.clone();
            fields.insert("type".into(), only);
        }
    }
    if let Some(values) = fields.get_mut("enum").and_then(Value::as_array_mut) {
        values.retain(|value| !value.is_null());
    }
    let mut choices = match fields.get("anyOf") {
        Some(Value::Array(choices)) => choices.clone(),
        _ => return,
    };
    choices.retain(|choice| choice.get("type").is_none_or(|name| name != "null"));
    if let [Value::Object(only)] = choices.as_slice() {
        fields.remove("anyOf");
        // The comment of the field is for clients, that of its type for readers of the code.
        for (key, value) in only.iter().filter(|(key, _)| *key != "description") {
            fields.entry(key.clone()).or_insert_with(|| value.clone());
        }
    }
}
