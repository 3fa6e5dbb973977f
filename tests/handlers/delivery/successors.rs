//! A new session takes the address of the one that it replaces in its terminal.

use nexus_tests::api::delivery::Conversation;
use nexus_tests::api::hooks::{bind_tool_use, get_peer, hook, wait_for_field};
use nexus_tests::api::{call, texts};
use nexus_tests::process::text;
use serde_json::{Value, json};

use crate::node::Node;

/// Returns the fields of an event from a process that this node cannot see.
fn of_process(number: u32, mut fields: Value) -> Value {
    fields["process"] = json!(format!("elsewhere/{number}/1"));
    fields
}

async fn begin(node: &Node, session: &str, process: u32, source: &str) -> String {
    let fields = of_process(process, json!({"source": source}));
    hook(node, session, "SessionStart", fields).await.to_string()
}

async fn end(node: &Node, session: &str, process: u32, reason: &str) {
    hook(node, session, "SessionEnd", of_process(process, json!({"reason": reason}))).await;
}

async fn call_in(node: &Node, session: &str, tool: &str, input: Value) -> Value {
    call(node, &bind_tool_use(node, session).await, tool, input).await
}

/// Starts the session `old` in process 1, under the name `billing`.
async fn start_billing(node: &Node) {
    begin(node, "old", 1, "startup").await;
    call_in(node, "old", "set_profile", json!({"name": "billing"})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cleared_session_answers_the_open_question_and_takes_the_turn() {
    let node = Node::bootstrap("desk").await;
    start_billing(&node).await;
    let asker = Conversation::start(&node, "shop").await;
    let start = json!({"topic": "Pages", "question": "Cursors?", "with": ["billing"]});
    asker.call("start_meeting", start).await;
    let sent = asker.send("billing", "Which fee?", json!({})).await;
    call_in(&node, "old", "read", json!({})).await;

    end(&node, "old", 1, "clear").await;
    let introduction = begin(&node, "new", 1, "clear").await;
    assert!(introduction.contains("This agent is called billing (claude:new)"), "{introduction}");
    wait_for_field(&[&node], "new", "name", "billing").await;
    wait_for_field(&[&node], "old", "status", "offline").await;

    let read = call_in(&node, "new", "read", json!({"waitSeconds": 10})).await;
    assert_eq!(
        (texts(&read), &read["turns"][0]["step"]),
        (vec!["Which fee?".into()], &json!("position"))
    );
    let reply = json!({"messageId": read["messages"][0]["messageId"], "text": "200"});
    call_in(&node, "new", "reply", reply).await;
    let answer = asker.call("read", json!({})).await;
    assert_eq!(texts(&answer), ["200"], "the asker is not told that billing has stopped");
    assert_eq!(answer["messages"][0]["replyTo"], sent["messageId"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn posts_of_cleared_sessions_keep_the_name_until_another_agent_takes_it() {
    let node = Node::bootstrap("desk").await;
    start_billing(&node).await;
    let reader = Conversation::start(&node, "shop").await;
    let start = json!({"topic": "Pages", "question": "Cursors?", "with": ["billing"]});
    let meeting = reader.call("start_meeting", start).await["meetingId"].clone();
    let authors = async || {
        let read = reader.call("read_messages", json!({"meetingId": meeting, "afterId": 0})).await;
        let posts = read["messages"].as_array().unwrap().iter().filter(|it| it["text"] == "Yes.");
        Vec::from_iter(posts.map(|post| text(&post["senderName"])))
    };

    for (previous, next) in [("old", "new"), ("new", "newest")] {
        let post = json!({"meetingId": meeting, "message": "Yes."});
        call_in(&node, previous, "send_message", post).await;
        end(&node, previous, 1, "clear").await;
        begin(&node, next, 1, "clear").await;
        wait_for_field(&[&node], next, "name", "billing").await;
    }
    assert_eq!(authors().await, ["billing", "billing"]);

    call_in(&node, "newest", "set_profile", json!({"name": "refunds"})).await;
    Conversation::start(&node, "billing").await;
    assert_eq!(authors().await, ["claude:old", "claude:new"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn resumed_session_gets_its_name_back() {
    let node = Node::bootstrap("desk").await;
    start_billing(&node).await;
    begin(&node, "new", 1, "clear").await;
    wait_for_field(&[&node], "new", "name", "billing").await;

    end(&node, "new", 1, "resume").await;
    begin(&node, "old", 1, "resume").await;
    wait_for_field(&[&node], "new", "status", "offline").await;
    wait_for_field(&[&node], "old", "status", "idle").await;
    assert_eq!(get_peer(&node, "old").await["name"], "billing");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_restart_in_the_same_folder_and_in_a_terminal_takes_the_address() {
    let node = Node::bootstrap("desk").await;
    start_billing(&node).await;
    let writer = Conversation::start(&node, "shop").await;
    writer.send("billing", "The fee has changed.", json!({})).await;
    begin(&node, "beside", 2, "startup").await;

    end(&node, "old", 1, "prompt_input_exit").await;
    let script = of_process(3, json!({"source": "startup", "unattended": true}));
    hook(&node, "script", "SessionStart", script).await;
    let elsewhere = of_process(4, json!({"source": "startup", "cwd": "/src/other"}));
    hook(&node, "elsewhere", "SessionStart", elsewhere).await;
    begin(&node, "restarted", 5, "startup").await;

    wait_for_field(&[&node], "restarted", "name", "billing").await;
    let read = call_in(&node, "restarted", "read", json!({})).await;
    assert_eq!(texts(&read), ["The fee has changed."]);
    for other in ["beside", "script", "elsewhere"] {
        assert!(text(&get_peer(&node, other).await["name"]).starts_with("claude@"), "{other}");
    }
}
