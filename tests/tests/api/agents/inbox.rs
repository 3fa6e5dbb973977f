//! `nexus inbox` lists the same items as the web UI, until they are settled.

use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use nexus_tests::web::Session;
use serde_json::json;

use crate::agents::Desk;

#[tokio::test(flavor = "multi_thread")]
async fn the_inbox_lists_approvals_and_reviews() {
    let desk = Desk::start().await;
    let anna = async |words: &[&str]| {
        desk.node.nexus(&[words, &["--as", "anna"]].concat()).await.success()
    };
    let agent = Caller::Codex("one".to_owned());
    let call = async |tool: &str, args| {
        desk.node.http().call_as(&agent, tool, args, None).await.unwrap();
    };
    call("set_profile", json!({"name": "one"})).await;
    let _added = anna(&["task", "add", "Add a cart", "-c", "it works", "--assignee", "one"]).await;
    call("board", json!({"action": "hand_in", "taskId": "1", "files": ["cart.rs"]})).await;
    let folder = desk.home.path().to_str().unwrap();
    let _started = anna(&["runs", "start", "claude", "ask", "--detach", "--folder", folder]).await;
    let inbox = wait::until("the approval", TIMEOUT, async || {
        let inbox = anna(&["inbox", "--json"]).await.json();
        if inbox["pending"]["approvals"][0].is_null() { Err(inbox) } else { Ok(inbox) }
    });
    let inbox = inbox.await;
    assert!(inbox["messages"].is_array(), "{inbox}");
    assert_eq!(inbox["pending"]["approvals"][0]["input"]["command"], "make");
    assert_eq!(inbox["pending"]["tasks"][0]["stage"], "review");

    let shown = anna(&["inbox"]).await;
    for part in ["Waiting for you: 2", "make", "Add a cart (task 1, in review)"] {
        assert!(shown.stdout.contains(part), "{part}: {shown}");
    }
    let session = Session::sign_in(&text(&anna(&["open", "--json"]).await.json()["url"])).await;
    assert!(session.get("/").await.1.contains("<span class=\"count\">2</span>"));
}
