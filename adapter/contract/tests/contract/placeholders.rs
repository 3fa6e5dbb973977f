//! Placeholders in the optional arguments of all tools.

use std::collections::BTreeSet;

use nexus_contract::board::Board;
use nexus_contract::mail::Read;
use nexus_contract::tasks::CreateTask;
use nexus_contract::testing::{self, Requirement};
use nexus_contract::{catalog, placeholders, validate};
use serde_json::{Value, json};

#[test]
fn empty_text_counts_as_omitted_unless_it_has_a_meaning() {
    let mut kept = BTreeSet::new();
    for (tool, arguments) in testing::valid_calls() {
        let spec = catalog::find(tool).unwrap();
        for place in testing::places(spec) {
            if place.need != Requirement::Optional || place.path().starts_with("patch.") {
                continue;
            }
            let check = |value: Value| {
                let mut call = arguments.clone();
                *place.find(&mut call)? = value;
                Some(validate::arguments(spec, call))
            };

            let empty = check(json!(""));
            if empty != check(Value::Null) {
                assert_eq!(place.find(&mut empty.unwrap().unwrap()), Some(&mut json!("")));
                kept.insert(format!("{tool}.{}", place.path()));
            }
        }
    }
    let expected = [
        "board.agent",
        "board.details",
        "board.machine",
        "board.model",
        "board.profile",
        "board.project",
        "set_profile.note",
        "set_profile.title",
        "sync_project_assets.manifest.gatewayCompatibility",
        "sync_project_assets.manifest.lastUpdated",
        "update_task.error_message",
        "update_task.result_uri",
        "update_task.text",
    ];
    assert_eq!(Vec::from_iter(kept), expected);
}

#[test]
fn valid_call_stays_valid_with_a_placeholder_in_every_other_argument() {
    for (tool, mut arguments) in testing::valid_calls() {
        let spec = catalog::find(tool).unwrap();
        for key in spec.input_schema["properties"].as_object().unwrap().keys() {
            arguments.as_object_mut().unwrap().entry(key).or_insert(json!(""));
        }
        let checked = validate::arguments(spec, arguments.clone());
        assert!(checked.is_ok(), "{tool} {arguments}: {checked:?}");
    }
}

#[test]
fn other_spellings_and_empty_objects_are_placeholders_but_a_patch_has_none() {
    let check = |tool, arguments| validate::arguments(catalog::find(tool).unwrap(), arguments);
    assert_eq!(check("read", json!({"message_id": ""})), Ok(json!({})));
    assert_eq!(check("read_messages", json!({"global": ""})), Ok(json!({})));
    let global = check("read_messages", json!({"global": true, "meetingId": ""}));
    assert_eq!(global, Ok(json!({"meetingId": "global"})));

    let mut sync = json!({"manifest": testing::manifest(), "internalDocs": ""});
    sync["manifest"]["billing"] = json!({});
    assert_eq!(check("sync_project_assets", sync).unwrap()["manifest"].get("billing"), None);
    let replace = json!({"taskId": "1", "metadata": {}});
    assert_eq!(check("update_task", replace.clone()), Ok(replace));

    let patch = check("update_project", json!({"projectId": "a", "patch": {"name": ""}}));
    assert!(patch.unwrap_err().to_string().contains("patch.name: is empty"));
}

#[test]
fn zero_and_a_list_of_an_empty_text_count_as_omitted_only_where_they_are_invalid() {
    let check = |tool, arguments| validate::arguments(catalog::find(tool).unwrap(), arguments);
    let read = check("read_messages", json!({"count": 0, "afterId": 0}));
    assert_eq!(read, Ok(json!({"afterId": 0})));
    let start = check("start_meeting", json!({"topic": "Fees", "with": [""]}));
    assert_eq!(start, Ok(json!({"topic": "Fees"})));

    assert!(placeholders::refuse::<Board>(&json!({"action": "edit", "needs": [""]})).is_err());
    assert!(placeholders::refuse::<Read>(&json!({"count": 0})).is_err());
}

#[test]
fn result_names_a_number_or_a_list_that_counted_as_omitted() {
    let note = |arguments| validate::input::<CreateTask>(arguments).unwrap().note;
    let doubtful = note(json!({"title": "Add a cart", "max_tokens": 0, "depends_on": [""]}));
    let doubtful = doubtful.unwrap();
    assert!(doubtful.contains("max_tokens") && doubtful.contains("depends_on"), "{doubtful}");
    assert_eq!(note(json!({"title": "Add a cart", "text": ""})), None);
}

#[test]
fn everyday_call_stays_valid_with_zero_in_every_other_number() {
    for (tool, mut arguments) in [
        ("read", json!({})),
        ("read_messages", json!({})),
        ("send", json!({"to": "ada", "text": "Hello."})),
        ("send_message", json!({"message": "Hello."})),
        ("remind", json!({"at": "in 20m", "text": "Look again."})),
        ("receipts", json!({})),
        ("list_tasks", json!({})),
        ("create_task", json!({"title": "Add a cart"})),
    ] {
        let spec = catalog::find(tool).unwrap();
        for (key, schema) in spec.input_schema["properties"].as_object().unwrap() {
            let placeholder = if schema["type"] == "integer" { json!(0) } else { json!("") };
            arguments.as_object_mut().unwrap().entry(key).or_insert(placeholder);
        }
        let checked = validate::arguments(spec, arguments.clone());
        assert!(checked.is_ok(), "{tool} {arguments}: {checked:?}");
    }
}

#[test]
fn command_or_form_may_not_pass_an_invalid_empty_value() {
    let error = placeholders::refuse::<Read>(&json!({"messageId": ""})).unwrap_err().to_string();
    assert!(error.starts_with("Invalid arguments for read: messageId: is empty; give "), "{error}");

    let edit = |field: &str| json!({"action": "edit", "taskId": "1", field: ""});
    assert!(placeholders::refuse::<Board>(&edit("title")).is_err());
    assert_eq!(placeholders::refuse::<Board>(&edit("machine")), Ok(()));
}
