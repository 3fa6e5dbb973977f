//! Tests of uncommon output lines, and how a run shows them.

use nexus_contract::agents::{AgentKind, Run};
use serde_json::{Value, json};

use crate::runs::support::{Machine, assert_done, assert_failed, request};

async fn run_of(agent: AgentKind, lines: &[Value]) -> Run {
    let machine = Machine::new("cat lines");
    let lines: Vec<_> = lines.iter().map(Value::to_string).collect();
    std::fs::write(machine.home("lines"), lines.join("\n")).unwrap();
    machine.finish(request(agent, "x")).await
}

fn says(kind: &str, texts: &[&str]) -> Value {
    let blocks: Vec<_> = texts.iter().map(|text| json!({"type": "text", "text": text})).collect();
    json!({"type": kind, "message": {"content": blocks}})
}

#[tokio::test]
async fn text_blocks_are_joined_and_other_lines_ignored() {
    let kinds = ["user", "thinking", "retry", "connection", "rate_limit_event", "system", "new"];
    let mut lines = kinds.map(|kind| says(kind, &["no"])).to_vec();
    lines.extend([says("interaction_query", &["no"]), json!([says("assistant", &["no"])])]);
    lines.push(says("assistant", &["tea", "pot"]));
    for agent in [AgentKind::Claude, AgentKind::Cursor] {
        assert_done(&run_of(agent, &lines).await, "teapot");
    }
}

#[tokio::test]
async fn a_message_of_five_megabytes_leaves_both_ends_and_names_the_rest() {
    let text = format!("start{}end", "x".repeat(5_000_000));
    let run = run_of(AgentKind::Claude, &[says("assistant", &[&text])]).await;
    let texts = [
        (run.output.as_str(), 200_000, "omitted"),
        (run.answer(), 1_000_000, "dropped. The limit is 1,000,000 bytes"),
    ];
    for (kept, bytes, word) in texts {
        assert_eq!(kept.len(), bytes);
        assert!(kept.starts_with("start") && kept.ends_with("end"));
        assert!(kept.contains(&format!("characters {word}. The agent's session has all of it.]")));
    }
}

#[tokio::test]
async fn an_oversized_response_fails_the_run_and_an_oversized_notification_is_skipped() {
    let large = "x".repeat(17 << 20);
    let run = run_of(AgentKind::Codex, &[json!({"id": 2, "result": large})]).await;
    assert!(run.error.contains("over the limit of 16 MiB"), "{}", run.error);
    let notification = json!({"method": "item/completed", "params": {"id": 1, "text": large}});
    assert_done(
        &run_of(AgentKind::Claude, &[notification, says("assistant", &["ok"])]).await,
        "ok",
    );
}

#[tokio::test]
async fn cursor_names_its_chat_its_tools_and_its_end_in_several_ways() {
    let uses = |name: &str, arguments: Value| {
        let call = json!({name: {"args": arguments}});
        json!({"type": "tool_call", "subtype": "started", "tool_call": call})
    };
    let lines = [
        json!({"type": "system", "subtype": "init", "chat_id": "c-7"}),
        uses("web_fetchToolCall", json!({"url": "ä".repeat(4_002)})),
        uses("grepToolCall", json!({"pattern": "lid", "path": "src"})),
        uses("planToolCall", json!({})),
        json!({"type": "result", "subtype": null, "result": "Found."}),
    ];
    let run = run_of(AgentKind::Cursor, &lines).await;
    assert_done(&run, "Found.");
    assert_eq!((run.session_id.as_str(), run.tools), ("c-7", 3));
    assert_eq!(
        run.steps,
        [
            &format!("web fetch: {} [2 more characters not shown]", "ä".repeat(4_000)),
            "grep: src",
            "plan"
        ]
    );
    let error = json!({"type": "result", "is_error": true, "result": "no credit"});
    assert_failed(&run_of(AgentKind::Cursor, &[error]).await, "no credit");
    let named = json!({"type": "result", "subtype": "aborted", "is_error": false});
    assert_failed(&run_of(AgentKind::Cursor, &[named]).await, "aborted");
}

#[tokio::test]
async fn codex_reasoning_is_hidden_and_a_failed_turn_fails_the_run() {
    let item = |kind| json!({"type": "item.completed", "item": {"type": kind, "text": "no"}});
    let mut lines = ["reasoning", "todo_list", "plan", "error"].map(item).to_vec();
    lines.push(json!({"type": "turn.failed", "error": {"message": "no credit"}}));
    let run = run_of(AgentKind::Codex, &lines).await;
    assert_failed(&run, "no credit");
    assert_eq!((run.output.as_str(), run.tools), ("", 0));
}
