//! Tests of approval requests, and of messages during a turn.

use std::pin::Pin;
use std::sync::Arc;

use nexus_agents::runs::{ApprovalHandler, ApprovalPrompt, Decision};
use nexus_contract::agents::AgentKind;
use serde_json::{Value, json};

use crate::runs::support::{Machine, assert_done, request};

/// Saves its prompt, requests an approval, and saves the decision.
const ASKS: &str = r#"
printf '%s\n' "$message" > message
begin s-1
echo '{"type":"control_request","request_id":"r-1","request":{"subtype":"can_use_tool",
"tool_name":"Bash","input":{"command":"make"}}}' | tr -d '\n'; echo
read -r answer
printf '%s\n' "$answer" > answer
say done
success
read -r nothing || echo closed > closed
"#;

#[derive(Debug)]
struct FixedDecision(Decision);

impl ApprovalHandler for FixedDecision {
    fn answer(&self, prompt: ApprovalPrompt) -> Pin<Box<dyn Future<Output = Decision> + Send>> {
        assert_eq!((prompt.tool.as_str(), prompt.session_id.as_str()), ("Bash", "s-1"));
        assert_eq!(prompt.input, json!({"command": "make"}));
        let decision = self.0.clone();
        Box::pin(async move { decision })
    }
}

#[tokio::test]
async fn agent_receives_the_approval_decision() {
    let allowed = json!({"behavior": "allow", "updatedInput": {"command": "make"}});
    let denied = json!({"behavior": "deny", "message": "not now"});
    for (decision, received) in [
        (Decision::Allow(json!({"command": "make"})), allowed),
        (Decision::Deny("not now".to_owned()), denied),
    ] {
        let machine = Machine::new(ASKS);
        machine.runs.set_approval_handler(Arc::new(FixedDecision(decision)));
        let run = machine.finish(request(AgentKind::Claude, "-x\n\"mend\" it")).await;
        assert_done(&run, "done");
        let message: Value = serde_json::from_str(&machine.written("message").await).unwrap();
        assert_eq!(message["message"]["content"], "-x\n\"mend\" it");
        let answer: Value = serde_json::from_str(&machine.written("answer").await).unwrap();
        assert_eq!(answer["response"]["response"], received);
        assert_eq!(answer["response"]["request_id"], "r-1");
        // Standard input closes after the turn, so that the agent can exit.
        machine.written("closed").await;
    }
}

#[tokio::test]
async fn approval_is_denied_without_a_handler() {
    let machine = Machine::new(ASKS);
    assert_done(&machine.finish(request(AgentKind::Claude, "mend it")).await, "done");
    assert!(machine.written("answer").await.contains("Nobody can answer approval requests"));
}

/// Echoes each message when it starts to work on it, and accepts a second one during its turn.
const JOINS: &str = r#"
again() { echo '{"type":"user","isReplay":true}'; }
begin s-1; again
read -r second
printf '%s\n' "$second" > second
success
again; say both; success
read -r nothing || echo closed > closed
"#;

#[tokio::test]
async fn message_joins_the_current_turn() {
    let machine = Machine::new(JOINS);
    let run = machine.runs.start(request(AgentKind::Claude, "first")).unwrap();
    machine.until(&run.id, |run| run.session_id == "s-1").await;
    assert_eq!(machine.runs.add(AgentKind::Claude, "s-2", "x").await, None);
    let joined = machine.runs.add(AgentKind::Claude, "s-1", "second").await.unwrap();
    assert_eq!(joined.id, run.id);
    let second: Value = serde_json::from_str(&machine.written("second").await).unwrap();
    assert_eq!(second["message"]["content"], "second");
    let run = machine.ended(&run.id).await;
    assert_done(&run, "both");
    assert!(run.steps.contains(&"added prompt: second".to_owned()), "{run:?}");
    assert_eq!(machine.runs.add(AgentKind::Claude, "s-1", "x").await, None);
}

#[tokio::test]
async fn add_returns_none_if_the_agent_cannot_be_steered() {
    let machine = Machine::new("begin s-1; until test -e go; do sleep 0.01; done; say a; success");
    let run = machine.runs.start(request(AgentKind::Cursor, "first")).unwrap();
    machine.until(&run.id, |run| run.session_id == "s-1").await;
    assert_eq!(machine.runs.add(AgentKind::Cursor, "s-1", "second").await, None);
    std::fs::write(machine.home("go"), "").unwrap();
    machine.ended(&run.id).await;
}
