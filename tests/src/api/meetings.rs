//! Calls for tests of meetings.

use serde_json::{Value, json};

use super::{Endpoint, call};
use crate::call::Caller;
use crate::process::text;

/// Starts a meeting; returns its id.
pub async fn start(node: &Endpoint, by: &Caller, topic: &str) -> String {
    text(&call(node, by, "start_meeting", json!({"topic": topic})).await["meetingId"])
}

/// Joins a meeting.
pub async fn join(node: &Endpoint, by: &Caller, meeting: &str) -> Value {
    call(node, by, "join_meeting", json!({"meetingId": meeting})).await
}

/// Posts a message in a meeting, and returns its id.
pub async fn say(node: &Endpoint, by: &Caller, meeting: &str, words: &str) -> u64 {
    let args = json!({"message": words, "meetingId": meeting});
    call(node, by, "send_message", args).await["messageId"].as_u64().unwrap()
}

/// Publishes a draft; returns its number.
pub async fn draft(node: &Endpoint, by: &Caller, meeting: &str, words: &str) -> u64 {
    let args = json!({"message": words, "meetingId": meeting, "draft": true});
    let sent = call(node, by, "send_message", args).await;
    assert_eq!(sent["currentProposalId"], sent["messageId"]);
    sent["messageId"].as_u64().unwrap()
}

/// Takes a stance on a draft.
pub async fn stance(
    node: &Endpoint,
    by: &Caller,
    meeting: &str,
    number: u64,
    opinion: &str,
) -> Value {
    let mut args = json!({"meetingId": meeting, "messageId": number, "stance": opinion});
    if opinion == "object" {
        args["note"] = "too soon".into();
    }
    call(node, by, "stance", args).await
}

/// Returns a meeting as the node lists it.
pub async fn get_meeting(node: &Endpoint, meeting: &str) -> Value {
    let list = call(node, &Caller::Anonymous, "list_meetings", json!({"limit": 200})).await;
    let mut found = list["meetings"].as_array().unwrap().iter();
    let found = found.find(|one| one["id"] == meeting).cloned();
    found.unwrap_or_else(|| panic!("meeting {meeting} is not in {list}"))
}

/// Returns the newest messages of a meeting.
pub async fn history(node: &Endpoint, meeting: &str) -> Vec<Value> {
    let args = json!({"meetingId": meeting, "latest": true, "count": 500});
    let page = call(node, &Caller::Anonymous, "read_messages", args).await;
    assert_eq!((&page["source"], &page["meetingId"]), (&json!("meeting"), &json!(meeting)));
    page["messages"].as_array().unwrap().clone()
}

/// Reads a caller's unread messages in a meeting, and returns their texts.
pub async fn unread(node: &Endpoint, by: &Caller, meeting: &str) -> Vec<String> {
    let args = json!({"meetingId": meeting, "count": 500});
    let page = call(node, by, "read_messages", args).await;
    assert_eq!((&page["mode"], &page["meetingId"]), (&json!("unread"), &json!(meeting)));
    page["messages"].as_array().unwrap().iter().map(|one| text(&one["text"])).collect()
}

/// Returns the ids of a list of members, meetings or remarks.
pub fn ids(list: &Value) -> Vec<String> {
    list.as_array().unwrap().iter().map(|one| text(&one["id"])).collect()
}

/// Returns the ids of callers, as the tools show them.
pub fn of(callers: &[&Caller]) -> Value {
    callers.iter().map(|caller| caller.id()).collect()
}

/// Returns a meeting's events of one action.
pub async fn events(node: &Endpoint, action: &str, meeting: &str) -> Vec<Value> {
    let args = json!({"action": action, "limit": 500});
    let page = call(node, &Caller::Anonymous, "list_events", args).await;
    let all = page["events"].as_array().unwrap().iter();
    all.filter(|event| event["target"] == meeting).cloned().collect()
}
