//! Tests of timelines: order, tool results and paging.

use nexus_contract::agents::AgentKind;
use nexus_contract::timeline::{Anchor, Content, Entry, FileEdit, Timeline, ToolStatus, ToolUse};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::{Home, claude, codex, lines, now};

const CLAUDE_FILE: &str = ".claude/projects/-w/a.jsonl";

fn read(home: &Home, anchor: Anchor) -> Timeline {
    home.sessions.timeline(AgentKind::Claude, "a", anchor, now()).unwrap()
}

fn call(id: &str, name: &str, input: &Value) -> Value {
    claude("assistant", json!([{"type": "tool_use", "id": id, "name": name, "input": input}]))
}

fn result(id: &str, output: &str, is_error: bool) -> Value {
    let block =
        json!({"type": "tool_result", "tool_use_id": id, "content": output, "is_error": is_error});
    claude("user", json!([block]))
}

fn tool(entry: &Entry) -> &ToolUse {
    let Content::Tool(call) = &entry.content else { panic!("{entry:?}") };
    call
}

#[test]
fn claude_calls_have_their_output_exit_code_and_edits() {
    let home = Home::new();
    let mut prompt = claude("user", "fix it");
    prompt["cwd"] = json!("/w");
    prompt["gitBranch"] = json!("cart");
    prompt["timestamp"] = json!("2026-03-02T10:00:00.000Z");
    let mut edited = result("2", "updated", false);
    edited["toolUseResult"] = json!({"filePath": "/w/a.rs", "structuredPatch": [
        {"oldStart": 4, "oldLines": 1, "newStart": 4, "newLines": 1, "lines": ["-a", "+b"]}]});
    let all = [
        prompt,
        call("1", "Bash", &json!({"command": "make test"})),
        call("2", "Edit", &json!({"file_path": "/w/a.rs", "old_string": "a", "new_string": "b"})),
        edited,
        result("1", "Exit code 3\nFAILED", true),
        call("3", "mcp__plugin_nexus_n2n-nexus__reply", &json!({"text": "Done."})),
        result("3", r#"{"to": {"name": "mara"}}"#, false),
        claude("user", "[nexus] 1 new direct message"),
    ];
    home.write(CLAUDE_FILE, lines(&all), 0);
    let Timeline { session, entries, earlier, later, .. } = read(&home, Anchor::Latest);
    assert_eq!((session.branch.as_deref(), earlier, later), (Some("cart"), None, None));
    assert_eq!((entries.len(), entries[0].at), (5, Some(1_772_445_600.0)));
    let failed = tool(&entries[1]);
    assert_eq!((failed.status, failed.exit_code), (ToolStatus::Failed, Some(3)));
    assert_eq!((&*failed.input, &*failed.output), ("make test", "FAILED"));
    assert!(tool(&entries[2]).is_partial && tool(&entries[2]).summary == "a.rs");
    let whole = read(&home, Anchor::Entry { position: entries[2].position, index: 0 }).entries;
    let hunks = "@@ -4,1 +4,1 @@\n-a\n+b\n".to_owned();
    assert_eq!(tool(&whole[0]).edits, [FileEdit::Patch { path: "a.rs".to_owned(), hunks }]);
    assert_eq!((&*tool(&entries[3]).recipient, &*tool(&entries[3]).summary), ("mara", "Done."));
    assert_eq!(entries[4].content, Content::Notice("1 new direct message".to_owned()));
    for position in [1, u64::MAX] {
        assert_eq!(read(&home, Anchor::Entry { position, index: 0 }).entries, []);
    }
}

#[test]
fn codex_commands_stand_before_the_answer_and_appear_once() {
    let home = Home::new();
    let done = |item: Value| codex("event_msg", &json!({"type": "item_completed", "item": item}));
    let arguments = json!({"cmd": "make"}).to_string();
    let output = "Chunk ID: 1\nProcess running with session ID 7\nOutput:\n";
    let all = [
        codex("session_meta", &json!({"cwd": "/w", "history_mode": "paginated"})),
        done(json!({"type": "UserMessage", "content": "go"})),
        codex(
            "response_item",
            &json!({"type": "function_call", "call_id": "1", "arguments": arguments}),
        ),
        codex(
            "response_item",
            &json!({"type": "function_call_output", "call_id": "1", "output": output}),
        ),
        done(json!({"type": "AgentMessage", "content": "All tests pass."})),
        done(json!({"type": "CommandExecution", "id": "1", "command": ["sh", "-c", "make"],
            "aggregated_output": "FAILED", "exit_code": 2})),
    ];
    home.write(".codex/sessions/rollout-a.jsonl", lines(&all), 0);
    let found = home.sessions.timeline(AgentKind::Codex, "rollout-a", Anchor::Latest, now());
    let entries = found.unwrap().entries;
    assert_eq!(entries.len(), 3, "{entries:?}");
    let failed = tool(&entries[1]);
    assert_eq!((&*failed.summary, &*failed.output, failed.exit_code), ("make", "FAILED", Some(2)));
    assert_eq!(entries[2].content, Content::Agent("All tests pass.".to_owned()));
}

#[test]
fn huge_and_damaged_output_is_shortened_and_repaired() {
    let home = Home::new();
    let long = format!("first{}last", "ü".repeat(1 << 20));
    let all = [claude("user", "go"), call("1", "Bash", &json!({})), result("1", &long, false)];
    let mut file = lines(&all).into_bytes();
    let inside = file.len() / 2;
    file[inside] = 0xFF;
    home.write(CLAUDE_FILE, file, 0);
    let entries = read(&home, Anchor::Latest).entries;
    let shown = tool(entries.last().unwrap());
    assert!(shown.is_partial && shown.output.len() < 3_000, "{shown:?}");
    assert!(shown.output.starts_with("first") && shown.output.ends_with("last"));
    assert!(shown.output.contains("characters omitted. Open this call"), "{shown:?}");
}

#[test]
fn huge_edit_is_counted_where_it_is_left_out() {
    let home = Home::new();
    let edit =
        json!({"file_path": "/w/a.rs", "old_string": "a", "new_string": "b".repeat(200_000)});
    home.write(CLAUDE_FILE, lines(&[claude("user", "go"), call("1", "Edit", &edit)]), 0);
    let position = read(&home, Anchor::Latest).entries.last().unwrap().position;
    let entries = read(&home, Anchor::Entry { position, index: 0 }).entries;
    let shown = tool(&entries[0]);
    assert!(shown.output.contains("Edits omitted: 1. The session's file"), "{}", shown.output);
}

#[test]
fn huge_message_says_how_much_is_missing() {
    let home = Home::new();
    home.write(CLAUDE_FILE, lines(&[claude("user", "#".repeat(600_000))]), 0);
    let entries = read(&home, Anchor::Latest).entries;
    let Content::User(text) = &entries[0].content else { panic!("the entry is no prompt") };
    let note = nexus_text::notes(text).next().unwrap();
    assert_eq!(note.count + text.matches('#').count(), 600_000);
    assert!(note.source.contains("The session's file"), "{note:?}");
}

#[test]
fn link_to_earlier_turns_is_stable_while_a_session_grows() {
    let home = Home::new();
    let all: Vec<_> = (0..10_000).map(|turn| claude("user", turn.to_string())).collect();
    home.write(CLAUDE_FILE, lines(&all[..9_999]), 1);
    let before = read(&home, Anchor::Latest);
    home.write(CLAUDE_FILE, lines(&all), 0);
    let after = read(&home, Anchor::Latest);
    assert!(after.entries.len() < 50 && after.entries.len() == before.entries.len() + 1);
    assert_eq!(after.earlier, before.earlier);
    let middle = read(&home, Anchor::Message(5_000));
    assert_eq!(middle.entries[0].content, Content::User("5000".to_owned()));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]
    #[test]
    fn pages_have_every_call_once_with_its_result(
        sizes in proptest::collection::vec(prop_oneof![40 => 0..9_usize, 1 => Just(1 << 19)], 1..90)
    ) {
        let home = Home::new();
        let mut all = vec![claude("user", "go")];
        for (number, size) in sizes.iter().enumerate() {
            let id = number.to_string();
            all.push(call(&id, "Bash", &json!({"command": id})));
            all.extend((*size == 1).then(|| claude("user", "meanwhile")));
            all.push(result(&id, &"x".repeat(*size), false));
        }
        home.write(CLAUDE_FILE, lines(&all), 0);
        let mut backwards = Vec::new();
        let mut anchor = Some(Anchor::Latest);
        while let Some(page) = anchor.map(|anchor| read(&home, anchor)) {
            anchor = page.earlier.map(Anchor::Before);
            backwards.splice(..0, page.entries);
        }
        let mut forwards = Vec::new();
        let mut anchor = Some(Anchor::Message(0));
        while let Some(page) = anchor.map(|anchor| read(&home, anchor)) {
            anchor = page.later.map(Anchor::After);
            forwards.extend(page.entries);
        }
        prop_assert_eq!(&backwards, &forwards);
        forwards.retain(|entry| matches!(entry.content, Content::Tool(_)));
        prop_assert_eq!(forwards.len(), sizes.len());
        for (number, entry) in forwards.iter().enumerate() {
            prop_assert_eq!(&tool(entry).summary, &number.to_string());
            prop_assert_eq!(tool(entry).status, ToolStatus::Succeeded);
        }
    }
}
