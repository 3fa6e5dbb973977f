//! Every tool of meetings, on the leader, on followers and on a learner: the same results.

use nexus_tests::api::meetings::get_meeting;
use nexus_tests::api::{call, codex, instance};
use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use serde_json::{Value, json};

use crate::node::{Node, converge, every_role};

#[tokio::test(flavor = "multi_thread")]
async fn every_tool_of_meetings_works_from_every_role() {
    let nodes = every_role(["one", "two", "three", "four"]).await;
    let mut scenarios = Vec::new();
    for node in &nodes {
        scenarios.push(scenario(node, &nodes).await);
    }
    let first = scenarios[0].clone();
    for (node, scenario) in nodes.iter().zip(&scenarios) {
        assert_eq!(scenario.len(), first.len());
        for (own, of_first) in scenario.iter().zip(&first) {
            assert_eq!(own, of_first, "on {} otherwise than on one", node.name());
        }
    }
    let all: Vec<&Node> = nodes.iter().collect();
    converge(&all, TIMEOUT).await;
    let mut lists = Vec::new();
    for node in &nodes {
        lists.push(call(node, &Caller::Anonymous, "list_meetings", json!({})).await);
    }
    assert!(lists.iter().all(|list| *list == lists[0]), "{lists:#?}");
    assert_eq!((&lists[0]["count"], lists[0].get("more")), (&json!(4), None), "{}", lists[0]);
}

/// Takes a meeting through its whole life cycle on one node, and returns the normalized results.
async fn scenario(node: &Node, all: &[Node]) -> Vec<Value> {
    let own = |name: &str| format!("{name}-{}", node.name());
    let a = codex(&own("a"));
    let b = codex(&own("b"));
    let tool = instance(&own("tool"));
    for (by, name) in [(&a, "anna"), (&b, "bert")] {
        call(node, by, "set_profile", json!({"name": own(name)})).await;
    }
    let mut seen = vec![call(node, &a, "start_meeting", json!({"topic": "plan"})).await];
    let id = text(&seen[0]["meetingId"]);
    let with = |fields: Value| {
        let mut args = fields;
        args["meetingId"] = json!(id);
        args
    };
    let mut on = vec![
        (&b, "join_meeting", with(json!({"since": "beginning"}))),
        (&tool, "join_meeting", with(json!({"mode": "async", "since": 0}))),
        (&a, "send_message", json!({"message": "hello, ü"})),
        (&a, "send_message", with(json!({"message": "one", "draft": true}))),
        (&b, "read_messages", with(json!({}))),
        (&tool, "read_messages", with(json!({"count": 1}))),
        (&tool, "read_messages", with(json!({}))),
        (&b, "stance", with(json!({"messageId": 2, "stance": "object", "note": "why?"}))),
        (&a, "send_message", json!({"message": "two", "draft": true})),
        (&tool, "stance", with(json!({"messageId": 4, "stance": "endorse"}))),
        (&b, "stance", with(json!({"messageId": 4, "stance": "endorse", "note": "well"}))),
        (&a, "read_messages", with(json!({"afterId": 1, "count": 2}))),
        (&a, "stance", with(json!({"messageId": 4, "stance": "endorse"}))),
        (&a, "read_messages", with(json!({"latest": true}))),
        (&tool, "leave_meeting", with(json!({}))),
        (&a, "archive_meeting", with(json!({}))),
        (&b, "reopen_meeting", with(json!({}))),
        (&b, "end_meeting", json!({"summary": "enough"})),
    ];
    for (by, tool, args) in on.drain(..) {
        let result = call(node, by, tool, args).await;
        if tool == "stance" {
            // Every other node shows the stance at once.
            let number = result["messageId"].as_u64().unwrap();
            for other in all {
                let meeting = get_meeting(other, &id).await;
                if meeting["proposal"]["messageId"] == number {
                    let approvals = result["approvals"].as_object().unwrap();
                    for (field, value) in approvals {
                        assert_eq!(&meeting["proposal"][field], value, "on {}", other.name());
                    }
                }
            }
        }
        seen.push(result);
    }
    seen.push(get_meeting(node, &id).await);
    seen.iter().map(|result| normalize(result, &id, node.name())).collect()
}

/// Takes out of a result what differs from node to node: the meeting's id, names, times.
fn normalize(value: &Value, id: &str, node: &str) -> Value {
    match value {
        Value::String(text) if text.ends_with('Z') && text.starts_with("20") => json!("TIME"),
        Value::String(text) => {
            json!(text.replace(id, "MEETING").replace(&format!("-{node}"), "-NODE"))
        }
        Value::Array(items) => items.iter().map(|item| normalize(item, id, node)).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(key, value)| (key.clone(), normalize(value, id, node))).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
    }
}
