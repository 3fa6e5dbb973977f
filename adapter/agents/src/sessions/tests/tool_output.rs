//! The search skips tool output, and never a message.

use nexus_contract::agents::AgentKind;
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::sessions::lines::walk;
use nexus_vendors::sessions::{Metadata, SessionReader};

fn reader(agent: AgentKind) -> &'static dyn SessionReader {
    nexus_vendors::of(agent).unwrap().sessions()
}

fn is_skipped(agent: AgentKind, line: &str) -> bool {
    reader(agent).tool_output().is_some_and(|it| it.is_all_of(line.as_bytes()))
}

/// Returns records of both agents; the first two are plain tool output.
fn records(text: &str) -> Vec<Value> {
    let result = json!({"type": "tool_result", "tool_use_id": "1", "content": text});
    let refusal = json!({"type": "tool_result", "is_error": true,
        "content": format!("No: the user said:\n{text}")});
    let claude =
        |kind: &str, content: Value| json!({"type": kind, "message": {"content": content}});
    let codex = |payload: Value| json!({"type": "response_item", "payload": payload});
    let mut answered = claude("user", json!([result]));
    answered["toolUseResult"] = json!({"questions": [], "answers": {"Why?": text}});
    vec![
        claude("user", json!([result])),
        codex(json!({"type": "function_call_output", "output": text})),
        claude("user", json!(text)),
        claude("user", json!([result, {"type": "text", "text": text}])),
        claude("user", json!([refusal])),
        claude("assistant", json!([{"type": "tool_use", "name": text, "input": result}])),
        answered,
        json!({"type": "attachment", "attachment": {"type": "queued_command", "prompt": text}}),
        codex(json!({"type": "message", "role": "user", "content": text})),
        json!({"type": "message", "role": "user", "content": text}),
    ]
}

#[test]
fn plain_tool_output_is_skipped() {
    let records = records("a \"text\" and a \"message\"");
    assert!(is_skipped(AgentKind::Claude, &records[0].to_string()));
    assert!(is_skipped(AgentKind::Codex, &records[1].to_string()));
}

proptest! {
    #[test]
    fn a_line_with_a_message_is_never_skipped(
        text in r#"(walrus|"type":"tool_result"|tool_result|function_call_output|"| ){1,4}"#,
        chosen in proptest::collection::vec(0..10_usize, 1..3),
    ) {
        let records = records(&text);
        let line: String = chosen.iter().map(|at| records[*at].to_string()).collect();
        for agent in AgentKind::ALL.into_iter().filter(|agent| is_skipped(*agent, &line)) {
            let mut texts = String::new();
            walk(reader(agent), line.as_bytes(), 0, &mut Metadata::default(), |_, record| {
                texts.push_str(&record.text);
                true
            });
            prop_assert_eq!(texts, "", "{}", line);
        }
    }
}
