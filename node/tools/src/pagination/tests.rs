//! Tests that the parts of a result add up to the whole, in order and without duplicates.

use nexus_contract::catalog;
use serde_json::json;

use super::*;

const BYTES_MAX: usize = 30_000;

fn cut(tool: &str, result: &Value, offset: usize) -> Map<String, Value> {
    let spec = catalog::find(tool).unwrap();
    part(spec, result.as_object().unwrap().clone(), offset, Some(BYTES_MAX))
}

/// Reads all parts of a result, and checks the length of each part.
fn all_parts(tool: &str, result: &Value) -> Vec<Map<String, Value>> {
    let mut parts = Vec::new();
    let mut offset = 0;
    loop {
        let part = cut(tool, result, offset);
        let size = json!(part).to_string().len();
        assert!(size <= BYTES_MAX * 3 / 2 + 500, "{size} bytes at {offset}");
        let next = part.get("nextOffset").and_then(Value::as_u64);
        parts.push(part);
        let Some(next) = next else { return parts };
        let next = usize::try_from(next).unwrap();
        assert!(next > offset, "{next} after {offset}");
        offset = next;
    }
}

#[test]
fn short_result_is_unchanged() {
    let result = json!({"count": 2, "events": [{"action": "a"}, {"action": "b"}]});
    assert_eq!(json!(cut("list_events", &result, 0)), result);
}

#[test]
fn long_text_is_split_without_loss() {
    for line in ["Zeile mit \"ü\" und 字\n", "no end of line "] {
        let text = line.repeat(600_000 / line.len());
        let result = json!({"docId": "spec", "title": "Spec", "content": text});
        let parts = all_parts("get_global_doc", &result);
        assert!((10..40).contains(&parts.len()), "{}", parts.len());
        let read: String = parts.iter().map(|part| part["content"].as_str().unwrap()).collect();
        assert!(read == text, "the parts are not the text");
        assert!(parts.iter().all(|part| part["docId"] == "spec"));
        let next = parts[0]["next"].as_str().unwrap();
        let offset = &parts[0]["nextOffset"];
        assert_eq!(
            next,
            format!(
                "There is more: call get_global_doc again with the same arguments and offset \
                 {offset}."
            )
        );
        assert!(!parts.last().unwrap().contains_key("next"));
    }
}

#[test]
fn every_item_is_in_one_part() {
    let event = |at: usize| json!({"action": format!("a.{at}"), "detail": "d".repeat(at % 900)});
    let result = json!({"count": 500, "events": (0..500).map(event).collect::<Vec<_>>()});
    let parts = all_parts("list_events", &result);
    let read: Vec<&Value> =
        parts.iter().flat_map(|part| part["events"].as_array().unwrap()).collect();
    assert_eq!(json!(read), result["events"]);
    assert_eq!(parts[0]["count"], parts[0]["events"].as_array().unwrap().len());
    // Projects are listed by id.
    let project = |at: usize| (format!("web_{at:04}"), json!({"summary": "s".repeat(300)}));
    let projects: Map<String, Value> = (0..400).map(project).collect();
    let result = json!({"mode": "list", "summary": {"totalProjects": 400}, "projects": projects});
    let parts = all_parts("get_global_topology", &result);
    let read: Map<String, Value> =
        parts.iter().flat_map(|part| part["projects"].as_object().unwrap().clone()).collect();
    assert_eq!(json!(read), result["projects"]);
}

#[test]
fn lists_continue_after_the_last_id() {
    let task = |at: usize| json!({"id": at.to_string(), "metadata": "m".repeat(1_000)});
    let result = json!({"count": 50, "tasks": (0..50).rev().map(task).collect::<Vec<_>>()});
    let part = cut("list_tasks", &result, 0);
    let last = &part["tasks"].as_array().unwrap().last().unwrap()["id"];
    let next =
        format!("There is more: call list_tasks again with before {}.", last.as_str().unwrap());
    assert_eq!((&part["next"], &part["more"]), (&json!(next), &json!(true)));
    let message = |at: usize| json!({"id": at, "text": "m".repeat(20_000)});
    let result = json!({"mode": "history", "messages": [message(7), message(8)], "count": 2});
    let part = cut("read_messages", &result, 0);
    let next = "There is more: call read_messages again with afterId 7, without latest.";
    assert_eq!((&part["next"], &part["count"]), (&json!(next), &json!(1)));
}

#[test]
fn oversized_message_is_continued() {
    let text = "字".repeat(32_000);
    for (tool, mode, message, next) in [
        (
            "read",
            None,
            json!({"messageId": "dm-000000000012", "text": text}),
            "The message continues: call read with messageId dm-000000000012 and offset ",
        ),
        (
            "read_messages",
            Some("unread"),
            json!({"id": 9, "text": text}),
            "The message continues: call read_messages with afterId 8, count 1 and offset ",
        ),
    ] {
        let result = json!({"mode": mode, "messages": [message], "remaining": 0});
        let mut read = String::new();
        let mut offset = 0;
        loop {
            let part = cut(tool, &result, offset);
            read.push_str(part["messages"][0]["text"].as_str().unwrap());
            let Some(said) = part.get("next").and_then(Value::as_str) else { break };
            let at = said.strip_prefix(next).unwrap().strip_suffix('.').unwrap();
            offset = at.parse().unwrap();
        }
        assert!(read == text, "the parts are not the text");
    }
}

#[test]
fn messages_that_were_taken_are_never_left_out() {
    let message = json!({"messageId": "dm-1", "text": "m".repeat(30_000)});
    let result = json!({"messages": [message, message], "remaining": 0});
    assert_eq!(json!(cut("read", &result, 0)), result);
    let items = ["m".repeat(9_000), "m".repeat(9_000), "m".repeat(20_000)];
    assert_eq!(fitting(&items, BYTES_MAX), Some(2));
    assert_eq!(fitting(&items[..2], BYTES_MAX), None);
    assert_eq!(fitting(&items, 100), Some(1));
}

#[test]
fn a_project_is_read_with_its_notes_and_files() {
    let file = |at: usize| json!({"fileName": format!("{at}.png"), "sha256": "0".repeat(64)});
    let result = json!({
        "manifest": {"id": "web", "techStack": ["rust"], "apiSpec": vec!["GET /"; 3_000]},
        "internalDocs": "notes\n".repeat(20_000),
        "assets": (0..1_000).map(file).collect::<Vec<_>>(),
    });
    let parts = all_parts("get_project", &result);
    let notes = parts.iter().filter_map(|part| part.get("internalDocs")?.as_str());
    assert!(notes.collect::<String>() == result["internalDocs"], "the notes differ");
    let files = parts.iter().filter_map(|part| part.get("assets")?.as_array()).flatten();
    assert_eq!(json!(files.collect::<Vec<_>>()), result["assets"]);
    assert!(parts.iter().all(|part| part["manifest"]["techStack"] == json!(["rust"])));
}

#[test]
fn offset_accepts_whole_floats() {
    for (given, expected) in [
        (json!({"offset": 12}), 12),
        (json!({"offset": 12.0}), 12),
        (json!({"offset": null}), 0),
        (json!({"offset": -1}), 0),
        (json!({}), 0),
        (Value::Null, 0),
    ] {
        assert_eq!(offset(&given), expected, "{given}");
    }
}
