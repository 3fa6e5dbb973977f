//! Arguments with one error: the message names the field and what would be right.

use std::collections::BTreeSet;

use nexus_contract::testing::{self, InvalidCall, Place, Requirement};
use nexus_contract::{ErrorCode, ToolSpec, catalog, validate};
use serde_json::{Value, json};

use crate::families::spec;

/// Fields with a format of their own, which `rules.rs` tests.
const FORMATTED: [(&str, &str); 3] = [
    ("upload_project_asset", "base64Content"),
    ("update_task", "expected_updated_at"),
    ("cancel_task", "expected_updated_at"),
];

fn refusal(spec: &ToolSpec, arguments: &Value) -> String {
    let error = validate::arguments(spec, arguments.clone())
        .expect_err(&format!("{} accepts {arguments:.300}", spec.name));
    assert_eq!(error.code, ErrorCode::InvalidArguments);
    let start = format!("Invalid arguments for {}: ", spec.name);
    error.to_string().strip_prefix(&start).unwrap_or_else(|| panic!("{error}")).to_owned()
}

#[test]
fn the_examples_give_every_field_of_every_tool() {
    let calls = testing::valid_calls();
    for spec in catalog::all() {
        let mut own = calls.iter().filter(|(tool, _)| *tool == spec.name).peekable();
        assert!(own.peek().is_some(), "{} has no example", spec.name);
        let own: Vec<&Value> = own.map(|(_, arguments)| arguments).collect();
        for place in testing::places(spec) {
            let given = own.iter().any(|call| place.find(&mut (*call).clone()).is_some());
            assert!(given, "no example of {} gives {}", spec.name, place.path());
        }
    }
}

#[test]
fn a_valid_call_is_unchanged_and_fits_the_listed_schema() {
    for (tool, arguments) in testing::valid_calls() {
        let spec = spec(tool);
        assert_eq!(validate::arguments(spec, arguments.clone()).unwrap(), arguments, "{tool}");
        validate::arguments(&testing::as_listed(spec), arguments.clone()).unwrap();
    }
}

#[test]
fn unknown_keys_are_dropped() {
    for (tool, arguments) in testing::valid_calls() {
        let spec = spec(tool);
        let mut places = testing::places(spec);
        places.push(Place::root(spec));
        for place in places {
            let open = place.schema.get("properties").is_some()
                && place.schema.get("additionalProperties").is_none();
            let mut call = arguments.clone();
            let fields = place.find(&mut call).and_then(Value::as_object_mut);
            if let (true, Some(fields)) = (open, fields) {
                fields.insert("unknownKey".into(), json!({"a": [1]}));
                let clean = validate::arguments(spec, call).unwrap();
                assert_eq!(clean, arguments, "{tool} {}", place.path());
            }
        }
    }
}

#[test]
fn optional_fields_may_be_null() {
    let mut needed = Vec::new();
    for (tool, arguments) in testing::valid_calls() {
        let spec = spec(tool);
        for place in
            testing::places(spec).into_iter().filter(|place| place.need == Requirement::Optional)
        {
            let mut call = arguments.clone();
            let Some(value) = place.find(&mut call) else { continue };
            *value = Value::Null;
            match validate::arguments(spec, call) {
                Ok(mut clean) => {
                    assert!(place.find(&mut clean).is_none(), "{tool} {}", place.path());
                }
                // A patch with null in it would do less than it says.
                Err(_) if place.path().starts_with("patch.") => {}
                Err(_) => needed.push((tool, place.path())),
            }
        }
    }
    let needed: Vec<_> = needed.iter().map(|(tool, path)| (*tool, path.as_str())).collect();
    // These are required by the other arguments of the call.
    let expected = [
        ("read", "messageId"),
        ("coding_agents", "agent"),
        ("coding_agents", "text"),
        ("coding_agents", "profile"),
        ("coding_agents", "text"),
        ("read_messages", "afterId"),
        ("stance", "note"),
        ("host_maintenance", "count"),
        ("host_maintenance", "meetingId"),
        ("board", "taskId"),
        ("board", "taskId"),
        ("create_task", "every"),
        ("room", "name"),
        ("decide", "question"),
        ("remind", "at"),
        ("remind", "text"),
        ("principles", "taskId"),
    ];
    assert_eq!(needed, expected);
}

#[test]
fn every_invalid_place_is_refused_by_name() {
    let mut tried = BTreeSet::new();
    let mut count = 0_usize;
    for (tool, arguments) in testing::valid_calls() {
        let spec = spec(tool);
        for InvalidCall { path, arguments, error_start } in testing::invalid_calls(spec, &arguments)
        {
            let actual = refusal(spec, &arguments);
            assert!(
                actual.starts_with(&error_start),
                "{tool}: {actual:.300}, and not {error_start}"
            );
            assert!(actual.contains("; give "), "{tool}: {actual:.300}");
            assert!(actual.len() < 1_000, "{tool}: {actual:.300}");
            tried.insert((tool, path));
            count += 1;
        }
    }
    println!("{count} invalid calls in {} places", tried.len());
    // The arguments as a whole are a place, too.
    let places: usize = catalog::all().iter().map(|spec| testing::places(spec).len() + 1).sum();
    assert_eq!(tried.len(), places, "every place is tried");
}

#[test]
fn long_and_non_ascii_texts_are_accepted_up_to_the_limit() {
    for (tool, arguments) in testing::valid_calls() {
        let spec = spec(tool);
        for place in testing::places(spec) {
            let path = place.path();
            let free = place.schema["type"] == "string"
                && path != "expectedUpdatedAt"
                && place.schema.get("pattern").is_none()
                && place.schema.get("enum").is_none()
                && !FORMATTED.contains(&(tool, path.as_str()));
            if !free {
                continue;
            }
            let max = place.bound("maxLength").unwrap();
            for text in ["ü 👍 \u{202e}".to_owned(), "x".repeat(max)] {
                let mut call = arguments.clone();
                let Some(value) = place.find(&mut call) else { continue };
                *value = json!(text);
                assert_eq!(validate::arguments(spec, call.clone()).unwrap(), call, "{tool} {path}");
            }
        }
    }
}
