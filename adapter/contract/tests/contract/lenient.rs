//! Lenient argument parsing: unambiguous values are converted, and ignored fields are reported.

use nexus_contract::documents::SyncGlobalDoc;
use nexus_contract::http::{Body as _, InviteRequest, ToolCall};
use nexus_contract::tasks::{CreateTask, GetTask};
use nexus_contract::testing::{self, Place};
use nexus_contract::{Tool, catalog, validate};
use proptest::prelude::*;
use serde_json::{Value, json};

fn clean(tool: &str, arguments: Value) -> Value {
    validate::arguments(catalog::find(tool).unwrap(), arguments).unwrap()
}

fn note<T: Tool>(arguments: Value) -> Option<String> {
    validate::input::<T>(arguments).unwrap().note
}

/// Returns a value in an alternative form that models, scripts or files produce.
fn alternative_form(place: &Place, value: &Value) -> Value {
    let has = |key: &str| place.schema.get(key).is_some();
    match value {
        Value::Bool(true) => json!("True"),
        Value::Bool(false) => json!(" false"),
        Value::Number(number) => json!(format!("{number}\n")),
        Value::Array(_) | Value::Object(_) => json!(value.to_string()),
        Value::String(text) if has("enum") || has("anyOf") => json!(text.to_lowercase()),
        Value::String(text) if has("pattern") => {
            text.parse().map_or_else(|_| json!(format!("\u{feff}{text}\r\n")), |id: u64| json!(id))
        }
        Value::String(_) | Value::Null => value.clone(),
    }
}

proptest! {
    /// Each bit selects whether a place gets the alternative form.
    #[test]
    fn alternative_forms_convert_to_the_same_call(bits in any::<u64>(), upper in any::<bool>()) {
        for (tool, valid) in testing::valid_calls() {
            let spec = catalog::find(tool).unwrap();
            let mut call = valid.clone();
            // Inner places come first, because the enclosing value is turned into a string.
            for (at, place) in testing::places(spec).iter().enumerate().rev() {
                if bits >> (at % 64) & 1 == 1 && let Some(value) = place.find(&mut call) {
                    *value = alternative_form(place, value);
                }
            }
            if upper {
                let fields = call.as_object().unwrap().clone().into_iter();
                call = fields.map(|(key, value)| (key.to_uppercase(), value)).collect();
            }
            let outcome = validate::arguments(spec, call.clone());
            prop_assert_eq!(outcome, Ok(valid), "{}: {}", tool, call);
        }
    }

    #[test]
    fn any_text_is_kept_or_refused_and_has_no_codes(
        parts in proptest::collection::vec(part(), 0..12),
    ) {
        let text = parts.concat();
        let spec = catalog::find("send_message").unwrap();
        if let Ok(clean) = validate::arguments(spec, json!({"message": text})) {
            let kept = clean["message"].as_str().unwrap();
            prop_assert!(!kept.contains(['\u{1b}', '\u{7}']), "{:?}", kept);
            let had_code = text.contains('\u{1b}');
            prop_assert!(had_code || kept == text);
            prop_assert_eq!(validate::arguments(spec, clean.clone()), Ok(clean));
        }
    }
}

/// Generates a piece of text that may be part of an escape sequence.
fn part() -> impl Strategy<Value = String> {
    const CODES: &[&str] =
        &["\u{1b}", "[", "]", "P", "(", "31", ";", "m", "\\", "\u{7}", "\n", "\u{c}"];
    prop_oneof![proptest::sample::select(CODES).prop_map(str::to_owned), "\\PC{0,3}"]
}

#[test]
fn unambiguous_values_are_converted() {
    assert_eq!(clean("get_task", json!({"taskId": 12})), json!({"taskId": "12"}));
    assert_eq!(clean("get_task", json!({"task_id": "12\r\n"})), json!({"taskId": "12"}));
    assert_eq!(clean("list_events", json!({"action": "", "limit": "5"}))["limit"], 5);
    assert_eq!(clean("search_projects", json!({"query": ""})), json!({"query": ""}));
    assert_eq!(clean("peers", json!("{\"includeOffline\": \"true\"}"))["includeOffline"], true);
    let wrapped = "TWFuTWFu\r\nTWFu\n";
    let file = json!({"projectId": "a", "fileName": "f", "base64Content": wrapped});
    assert_eq!(clean("upload_project_asset", file)["base64Content"], "TWFuTWFuTWFu");
    let log = "\u{1b}[32mok\u{1b}[0m\u{c}next\r\n";
    assert_eq!(clean("send_message", json!({"message": log}))["message"], "ok\u{c}next\r\n");
    let metadata = json!({"metadata": {"log": [{"text": log}]}});
    assert_eq!(clean("create_task", metadata)["metadata"]["log"][0]["text"], "ok\u{c}next\r\n");

    let call = json!({"tool": "x", "arguments": {"a": 1}, "instance_id": 7});
    let call = ToolCall::read(call).unwrap();
    assert_eq!((call.args, call.instance_id.as_deref()), (json!({"a": 1}), Some("7")));
    let invite = InviteRequest::read(json!({"role": "Voter", "ttlSeconds": "60"})).unwrap();
    assert_eq!(invite.ttl_seconds, Some(60));
}

#[test]
fn ambiguous_values_are_refused() {
    for (tool, arguments) in [
        ("get_task", json!({"taskId": 1.5})),
        ("get_task", json!({"taskId": true})),
        ("read_messages", json!({"latest": 1})),
        ("read_messages", json!({"count": "ten"})),
        ("create_task", json!({"metadata": "[1]"})),
        ("create_task", json!({"metadata": "{\"a\": 1, \"a\": 2}"})),
    ] {
        let spec = catalog::find(tool).unwrap();
        assert!(validate::arguments(spec, arguments.clone()).is_err(), "{tool} {arguments}");
    }
}

#[test]
fn unknown_fields_are_reported() {
    let takes = "It takes agent, approver, branch, criteria, depends_on, every, issue, key, \
                 lease, machine, max_tokens, metadata, model, needs, owner, plan, priority, \
                 profile, project, risk, source_meeting_id, stack, start, text, time_zone, \
                 title, ttl.";
    assert_eq!(
        note::<CreateTask>(json!({"subject": "x", "metdata": {}})).unwrap(),
        format!(
            "Ignored, because create_task has no such field: metdata (did you mean metadata?), \
             subject. {takes}"
        )
    );
    let many: Value = (0..100).map(|at| (format!("x{at}"), json!(at))).collect();
    let actual = note::<CreateTask>(many).unwrap();
    assert!(actual.contains(" and 95 more. It takes "), "{actual}");
    assert_eq!(note::<GetTask>(json!({"task_id": 7})), None);
    let text = json!({"docId": "a", "title": "t", "content": "\u{1b}[1mA\u{1b}[0m"});
    assert_eq!(
        note::<SyncGlobalDoc>(text).unwrap(),
        "Colours and other terminal codes were removed from content."
    );
    // A missing field may have been given under another name, so the error names unknown ones.
    let spec = catalog::find("get_task").unwrap();
    let error = validate::arguments(spec, json!({"id": "7"})).unwrap_err().to_string();
    assert!(error.starts_with("Invalid arguments for get_task: taskId: is missing; "), "{error}");
    assert!(error.ends_with("; there is no field id"), "{error}");
}

#[test]
fn global_true_means_the_global_chat() {
    for given in [json!(true), json!("True")] {
        let sent = clean("send_message", json!({"message": "x", "global": given}));
        assert_eq!(sent, json!({"message": "x", "meetingId": "global"}));
        assert_eq!(clean("read_messages", json!({"global": given}))["meetingId"], "global");
    }
    let sent = clean("send_message", json!({"message": "x", "global": false}));
    assert_eq!(sent, json!({"message": "x"}));
    for wrong in [json!({"global": true, "meetingId": "m-1"}), json!({"global": "maybe"})] {
        let error = validate::arguments(catalog::find("read_messages").unwrap(), wrong);
        assert!(error.unwrap_err().to_string().contains(": global"));
    }
}
