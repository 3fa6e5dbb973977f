//! Repeats the reads that a release has answered, and compares today's answers with its own.
//!
//! Today's answer may have more fields. Every old field must have its old value, and every list its
//! old items in their order, except for [`NOT_COMPARED`].

use nexus_tests::api::{call, codex};
use nexus_tests::process::{Node, text};
use serde_json::{Value, json};

use super::fixture::Fixture;

/// The fields that are not stored data, as `READ.PATH`, where `*` stands for every read. A path
/// leaves out the positions in lists, and may omit its start.
const NOT_COMPARED: &[&str] = &[
    // Sentences that each release words anew.
    "*.result.message",
    "*.board.waiting",
    "list_events.events.detail",
    "list_meetings.proposal.undecided",
    // Later releases offer further actions.
    "*.actions",
    // A lease starts again after a time in which the cluster did not run.
    "*.board.until",
    // The owner's clone is not in the fixture.
    "repositories.environment",
    "repositories.problems",
    // A restored cluster has a new authority.
    "tokens.ca",
];

/// Asserts that a node gives all the answers of a fixture.
pub(super) async fn check(fixture: &Fixture, node: &Node) {
    compare(fixture, node, reads(fixture)).await;
}

/// Like [`check`], for a restored backup. Its answers are those after the release's own restore.
pub(super) async fn check_restored(fixture: &Fixture, node: &Node) {
    check_new_cluster(fixture, node, reads(fixture)).await;
}

/// Like [`check`], after `nexus recover`. The machine has a new identity, so it is the only member,
/// and nothing that the old ones were permitted still holds.
pub(super) async fn check_recovered(fixture: &Fixture, node: &Node) {
    let mut reads = reads(fixture);
    for read in &mut reads {
        let name = text(&read["name"]);
        let Some(items) = read["answer"].get_mut(&name).and_then(Value::as_array_mut) else {
            continue;
        };
        match name.as_str() {
            "members" => items.retain(|member| member["name"] == node.name()),
            "grants" => items.clear(),
            "tokens" => set(items, &json!({"state": "revoked", "machine": "node 1"})),
            "profiles" => set(items, &json!({"trusted": false, "authors": ["person:anna@node 1"]})),
            _ => {}
        }
    }
    check_new_cluster(fixture, node, reads).await;
}

/// Gives each item the values of these fields.
fn set(items: &mut [Value], fields: &Value) {
    for item in items {
        item.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    }
}

/// Checks a cluster that was founded anew from old data, which has ended all sessions.
async fn check_new_cluster(fixture: &Fixture, node: &Node, mut reads: Vec<Value>) {
    let peers = reads.iter().position(|read| read["name"] == "peers").unwrap();
    let mut peers = reads.remove(peers);
    for read in &mut reads {
        forget_times_of_the_restore(&mut read["answer"]);
    }
    compare(fixture, node, reads).await;

    // Someone who is offline is listed only for a day, so all return first. The person has.
    for old in peers["answer"]["peers"].as_array_mut().unwrap() {
        if let Some(session) = text(&old["id"]).strip_prefix("codex:") {
            call(node, &codex(session), "peers", json!({})).await;
        }
        old["node"] = node.name().into();
        old["status"] = "idle".into();
        old.as_object_mut().unwrap().remove("lastActiveAt");
    }
    compare(fixture, node, vec![peers]).await;
}

fn reads(fixture: &Fixture) -> Vec<Value> {
    let reads = fixture.expected["reads"].as_array().unwrap();
    assert!(!reads.is_empty(), "{fixture} has no answers");
    reads.clone()
}

async fn compare(fixture: &Fixture, node: &Node, reads: Vec<Value>) {
    let mut all = Vec::new();
    for read in reads {
        let path = text(&read["path"]);
        let http = node.http();
        let body = &read["body"];
        let answer =
            if body.is_null() { http.get(&path).await } else { http.post(&path, body).await };
        let answer = answer.unwrap_or_else(|error| panic!("{fixture}: {}: {error}", read["body"]));

        let comparison = Comparison { read: &text(&read["name"]), grows: read["grows"] == true };
        let mut old = read["answer"].clone();
        move_stages(&mut old);
        for difference in comparison.differences("", &old, &answer) {
            all.push(format!("{}{difference} ({})", comparison.read, read["body"]["args"]));
        }
    }
    assert!(all.is_empty(), "{fixture} has changed:\n{}", all.join("\n"));
}

/// Moves each task's `board.stage` to `stage`, which is its only place since 0.29.
fn move_stages(answer: &mut Value) {
    let board = answer.get_mut("board").and_then(Value::as_object_mut);
    if let Some(stage) = board.and_then(|board| board.remove("stage")) {
        answer["stage"] = stage;
    }
    if let Value::Array(items) = answer {
        items.iter_mut().for_each(move_stages);
    } else if let Value::Object(fields) = answer {
        fields.values_mut().for_each(move_stages);
    }
}

/// Removes the times of the notices that a restore writes, because it ends all sessions.
fn forget_times_of_the_restore(answer: &mut Value) {
    let messages = answer.pointer_mut("/result/messages").and_then(Value::as_array_mut);
    for message in messages.into_iter().flatten() {
        if text(&message["text"]).contains("has stopped without answering") {
            message.as_object_mut().unwrap().remove("createdAt");
            // Today's notice also quotes the start of the question.
            let old = text(&message["text"]);
            message["text"] = old.replace("question.", "question: Unread, with 中文 and").into();
        }
    }
}

/// The comparison of the answers to one read.
struct Comparison<'a> {
    /// The name of the tool or the route.
    read: &'a str,
    /// True if lists may have gained items, as the events do at each start.
    grows: bool,
}

impl Comparison<'_> {
    /// Returns a line for each old value that is missing or has changed.
    fn differences(&self, path: &str, old: &Value, new: &Value) -> Vec<String> {
        if self.is_exempt(path) {
            return Vec::new();
        }

        match (old, new) {
            (Value::Object(old), Value::Object(_)) => old
                .iter()
                .flat_map(|(key, old)| self.differences(&format!("{path}.{key}"), old, &new[key]))
                .collect(),
            (Value::Array(old), Value::Array(new)) if self.grows => old
                .iter()
                .filter(|old| !new.iter().any(|new| self.differences(path, old, new).is_empty()))
                .map(|old| format!("{path}: {old} is missing in {}", json!(new)))
                .collect(),
            (Value::Array(old), Value::Array(new)) if old.len() == new.len() => old
                .iter()
                .zip(new)
                .flat_map(|(old, new)| self.differences(path, old, new))
                .collect(),
            // The length of such a list.
            _ if self.grows && path == ".result.count" => Vec::new(),
            _ if old == new => Vec::new(),
            _ => vec![format!("{path}: {old} is now {new}")],
        }
    }

    fn is_exempt(&self, path: &str) -> bool {
        NOT_COMPARED.iter().any(|field| {
            let (read, end) = field.split_at(field.find('.').unwrap());
            (read == "*" || read == self.read) && path.ends_with(end)
        })
    }
}

#[test]
fn comparison_finds_lost_changed_and_doubled_data() {
    let old = json!({"messages": [{"text": "a"}, {"text": "b"}]});
    let count = |grows, new: Value| {
        Comparison { read: "read", grows }.differences("", &old, &json!({"messages": new})).len()
    };

    assert_eq!(count(false, json!([{"text": "a", "new": 1}, {"text": "b"}])), 0);
    assert_eq!(count(false, json!([{"text": "a"}, {"text": "c"}])), 1);
    assert_eq!(count(false, json!([{"text": "a"}, {}])), 1);
    assert_eq!(count(false, json!([{"text": "b"}, {"text": "a"}])), 2);
    assert_eq!(count(false, json!([{"text": "a"}])), 1);
    assert_eq!(count(false, json!([{"text": "a"}, {"text": "b"}, {"text": "b"}])), 1);
    assert_eq!(count(false, Value::Null), 1);

    assert_eq!(count(true, json!([{"text": "c"}, {"text": "a"}, {"text": "b"}])), 0);
    assert_eq!(count(true, json!([{"text": "c"}, {"text": "a"}])), 1);
}
