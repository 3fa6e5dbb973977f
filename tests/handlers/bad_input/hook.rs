//! Invalid hook requests, and unknown events, which are ignored.

use nexus_tests::call::{CallError, Http};
use serde_json::{Value, json};

use super::CheckedNode;
use super::http::Case;

fn hook(http: &Http) -> reqwest::RequestBuilder {
    http.client().post(format!("{}/api/hook", http.url()))
}

fn stop() -> Value {
    json!({"client": "claude", "input": {"hook_event_name": "Stop", "session_id": "a"}})
}

/// Hook requests that are rejected whatever their event is.
pub(super) const HOOKS: &[Case] = &[
    Case {
        name: "a hook that says nothing",
        request: |http| hook(http).bearer_auth(http.token()).json(&json!({})),
        status: 400,
        code: "bad_request",
        words: &["body is invalid: client: is missing", "input: is missing", "hook_event_name"],
    },
    Case {
        name: "a hook of a program that is none",
        request: |http| {
            let body = json!({"client": "vim", "input": stop()["input"]});
            hook(http).bearer_auth(http.token()).json(&body)
        },
        status: 400,
        code: "bad_request",
        words: &["client: is the string \"vim\"; give one of claude, codex"],
    },
    Case {
        name: "a hook that says too much",
        request: |http| {
            let mut body = stop();
            body["input"]["tool_response"] = "x".repeat(1 << 20).into();
            hook(http).bearer_auth(http.token()).json(&body)
        },
        status: 413,
        code: "too_large",
        words: &["body is over 1048576 bytes", "send less"],
    },
    Case {
        name: "a hook without a token",
        request: |http| hook(http).json(&stop()),
        status: 401,
        code: "unauthorized",
        words: &["token is missing"],
    },
    Case {
        name: "a hook from a web page",
        request: |http| {
            let request = hook(http).bearer_auth(http.token()).json(&stop());
            request.header("origin", "https://evil.example")
        },
        status: 403,
        code: "foreign_origin",
        words: &["Origin", "not from a web page"],
    },
    Case {
        name: "a hook that is to be deleted",
        request: |http| {
            let request = http.client().delete(format!("{}/api/hook", http.url()));
            request.bearer_auth(http.token())
        },
        status: 405,
        code: "method_not_allowed",
        words: &["/api/hook does not take DELETE"],
    },
];

/// Returns invalid values of `input`, each with a name and the expected error.
fn inputs() -> Vec<(String, Value, String)> {
    let good = json!({
        "hook_event_name": "PreToolUse", "session_id": "a", "cwd": "/src/app",
        "stop_hook_active": false, "tool_use_id": "toolu_1", "tool_name": "mcp__n2n-nexus__read",
        "source": "startup", "reason": "other", "title": "x",
    });
    let mut all = Vec::new();
    let mut add = |field: &str, value: Option<Value>, says: String| {
        let mut input = good.clone();
        let fields = input.as_object_mut().unwrap();
        let name = format!("{field} as {value:?}");
        match value {
            Some(value) => fields.insert(field.to_owned(), value),
            None => fields.remove(field),
        };
        all.push((name, input, format!("input.{field}: {says}")));
    };
    for field in ["hook_event_name", "session_id"] {
        add(field, None, "is missing; give a string".to_owned());
        add(field, Some(Value::Null), "is null; give a string".to_owned());
    }
    for field in good.as_object().unwrap().keys() {
        let right = if field == "stop_hook_active" { "true or false" } else { "a string" };
        add(field, Some(json!({})), format!("is an object; give {right}"));
        add(field, Some(json!([])), format!("is an array of 0; give {right}"));
    }
    add("stop_hook_active", Some(json!("yes")), "is the string \"yes\"; give true or".to_owned());
    for bad in ["/", "\\", "&", "?", "#\u{7}", "%", " ", "\n", "\u{0}", "ü"] {
        let shown = bad.chars().last().unwrap();
        let says = format!("contains {shown:?}; give 1 to 200");
        add("session_id", Some(json!(format!("a{bad}b"))), says);
    }
    add("session_id", Some(json!("")), "is empty; give 1 to 200".to_owned());
    // The limit includes the `claude:` prefix.
    add("session_id", Some(json!("x".repeat(194))), "has 201 bytes; give 1 to 200".to_owned());
    add("session_id", Some(json!("x".repeat(5000))), "has 5000 bytes; give 1 to 200".to_owned());
    add("tool_use_id", Some(json!("")), "is empty; give 1 to 200 bytes".to_owned());
    add("tool_use_id", Some(json!("x".repeat(201))), "has 201 bytes; give 1 to 200".to_owned());
    for bad in ["\u{7}", "\n", "\u{0}"] {
        add("tool_use_id", Some(json!(format!("t{bad}"))), "contains ".to_owned());
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn hook_errors_name_the_invalid_field() {
    let mut intact = CheckedNode::new().await;
    for (name, input, says) in inputs() {
        let answer = intact.node.http().hook("claude", &input).await;
        let Err(CallError::Refused { status: 400, body }) = &answer else {
            panic!("{name}: {answer:?}");
        };
        let error = body["error"].as_str().unwrap();
        assert_eq!(body["code"], "bad_request", "{name}: {body}");
        assert!(error.contains("body is invalid: "), "{name}: {error}");
        assert!(error.contains(&says), "{name}: {says:?} is not in {error:?}");
    }
    // None of them bound a tool use or registered a conversation.
    intact.check("hooks that were refused").await;
    let kept = std::fs::read_to_string(intact.node.data().join("local/presence.json"));
    let kept = kept.unwrap_or_default();
    assert!(!kept.contains("toolu_1") && !kept.contains("claude:"), "{kept}");
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_hook_events_are_ignored() {
    let mut intact = CheckedNode::new().await;
    for event in ["SubagentStop", "Notification", "stop", "", "\u{7}", &"x".repeat(9_000)] {
        let input = json!({
            "hook_event_name": event, "session_id": "a", "tool_use_id": "toolu_1",
            "agent_id": 7, "more": {"deep": [1, 2]},
        });
        let answer = intact.node.http().hook("claude", &input).await;
        assert_eq!(answer.unwrap(), json!({"output": null}), "{event:?}");
    }
    intact.check("events that are not known").await;
}
