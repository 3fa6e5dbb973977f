//! An agent that waits for an approval, in the lists that people read.

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use nexus_tests::web::Session;
use serde_json::{Value, json};

use crate::team::{Agent, anna, assert_has, desk};

#[tokio::test(flavor = "multi_thread")]
async fn agent_that_needs_approval_is_named_and_marked() {
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    let started = one.call("start_meeting", json!({"topic": "Plan"})).await;
    anna(&node, &["meeting", "join", "plan"]).await;
    let draft = json!({"meetingId": started["meetingId"], "message": "Friday.", "draft": true});
    one.call("send_message", draft).await;
    anna(&node, &["task", "add", "Plan it", "-c", "it has a date", "--assignee", "one"]).await;
    let link: Value = anna(&node, &["open", "--json"]).await.parse().unwrap();
    let session = Session::sign_in(&text(&link["url"])).await;

    let meta = json!({
        "codex_approval_kind": "mcp_tool_call", "tool_name": "end_meeting",
        "tool_params": {"summary": "later"},
    });
    let ask = json!({
        "id": "a1", "agent": "codex", "sessionId": "one", "tool": "n2n-nexus",
        "input": {"_meta": meta, "serverName": "n2n-nexus"},
    });
    let person = async {
        wait::until("the status", TIMEOUT, async || {
            let peers = node.nexus(&["peers"]).await.success().stdout;
            if peers.contains("waiting for you") { Ok(()) } else { Err(peers) }
        })
        .await;
        let request = "one on desk asks to use the nexus tool end_meeting:\n  summary: later\n";
        assert_has(&anna(&node, &["inbox"]).await, request);
        assert_has(&anna(&node, &["task", "show", "1"]).await, "Its agent needs approval");
        let shown = node.nexus(&["meeting", "show", "plan"]).await.success();
        assert_has(&shown.stdout, "for one to endorse or object: it needs approval to continue");
        assert_has(&session.get("/").await.1, "the nexus tool end_meeting");
        assert_has(&session.get("/agents").await.1, "id=\"agents-waiting\"");
        anna(&node, &["agents", "answer", "a1", "no"]).await;
    };
    let http = node.http();
    let (answer, ()) = tokio::join!(http.post("/api/ask", &ask), person);
    assert_eq!(answer.unwrap()["ended"], true);
    let peers = node.nexus(&["peers"]).await.success().stdout;
    assert!(!peers.contains("waiting for you"), "{peers}");
}
