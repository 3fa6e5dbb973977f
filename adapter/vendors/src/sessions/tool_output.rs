//! Recognises lines that hold only tool output, without parsing them.
//!
//! Tool output is most of a session file and is never searched. Every marker contains an unescaped
//! quote, which cannot occur inside a JSON string, or only forces a line to be parsed.

use aho_corasick::packed::Searcher;

/// The byte patterns that identify tool output in one agent's format.
#[derive(Debug)]
pub(crate) struct ToolOutput {
    /// `None` on processors without SIMD, where parsing is as fast.
    markers: Option<Searcher>,
}

impl ToolOutput {
    /// A line is tool output if it has `output`, has `record` exactly once, and has none of
    /// `messages`. `record` detects two records on one line, as a crash leaves them.
    pub(super) fn new(output: &str, record: &str, messages: &[&str]) -> Self {
        Self { markers: Searcher::new([output, record].iter().chain(messages)) }
    }

    /// Returns true only if the line certainly has no message.
    pub(super) fn is_all_of(&self, line: &[u8]) -> bool {
        let (mut has_output, mut records) = (false, 0);
        for found in self.markers.iter().flat_map(|markers| markers.find_iter(line)) {
            match found.pattern().as_usize() {
                0 => has_output = true,
                1 => records += 1,
                _ => return false,
            }
        }
        has_output && records == 1
    }
}

#[cfg(test)]
mod tests {
    use nexus_contract::agents::AgentKind;
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use crate::drivers;
    use crate::sessions::lines::walk;
    use crate::sessions::notes::Notes;

    fn is_skipped(agent: AgentKind, line: &str) -> bool {
        drivers::of(agent).reader().tool_output().is_some_and(|it| it.is_all_of(line.as_bytes()))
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
                walk(agent, line.as_bytes(), 0, &mut Notes::default(), |_, said| {
                    texts.push_str(&said.text);
                    true
                });
                prop_assert_eq!(texts, "", "{}", line);
            }
        }
    }
}
