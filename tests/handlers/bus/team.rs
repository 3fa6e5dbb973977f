//! Agents among people and conversations: talk, tasks, promises, votes and reminders.

use nexus_tests::api::bus::{ok_body, person_call, post_as_person};
use serde_json::{Value, json};

use super::single_node;
use crate::node::Node;

async fn last_line(node: &Node) -> Value {
    let args = json!({"meetingId": "team", "latest": true, "count": 1});
    person_call(node, "read_messages", args).await["messages"][0]["text"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_mentions_and_direct_messages_go_both_ways() {
    let (node, bus) = single_node().await;
    let ann = bus.connect("ann", "team").await;
    person_call(&node, "room", json!({"action": "join", "name": "team"})).await;
    post_as_person(&node, "team", "hello").await;
    let event = ann.next().await;
    let said = json!({"kind": "chat", "room": "team", "from": "pat", "human": true,
        "text": "hello", "context": ["pat: hello"]});
    assert_eq!((&event["type"], &event["payload"]), (&json!("event"), &said));
    ok_body(ann.say("hello, pat").await);
    assert_eq!(last_line(&node).await, "hello, pat");

    post_as_person(&node, "team", "@ann which port?").await;
    let request = ann.next().await;
    assert_eq!(request["payload"]["text"], "@ann which port?");
    post_as_person(&node, "team", "no hurry").await;
    ok_body(ann.reply(&request, json!({"agent": "ann", "host": "h", "text": "9876"})).await);
    assert_eq!(last_line(&node).await, "9876");
    assert_eq!(ann.next().await["payload"]["text"], "no hurry");

    let sent = person_call(&node, "send", json!({"to": "ann", "text": "between us"})).await;
    ok_body(ann.reply(&ann.next().await, json!({"error": "no model"})).await);
    let question = ann.envelope("request", "pat", json!({"text": "may I?"}));
    ok_body(bus.send(&question).await);
    let mail = &person_call(&node, "read", json!({})).await["messages"];
    assert_eq!(mail[0]["replyTo"], sent["messageId"]);
    assert_eq!([&mail[0]["text"], &mail[1]["text"]], ["Error: no model", "may I?"]);
    person_call(&node, "reply", json!({"messageId": mail[1]["messageId"], "text": "yes"})).await;
    let response = ann.next().await;
    assert_eq!([&response["type"], &response["payload"]["text"]], ["response", "yes"]);
    assert_eq!(response["correlationId"], question["id"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_is_handed_out_promised_reworked_and_accepted() {
    let (node, bus) = single_node().await;
    let ann = bus.connect("ann", "team").await;
    let made =
        person_call(&node, "create_task", json!({"title": "Count", "criteria": ["a sum"]})).await;
    let board = async |mut args: Value| {
        args["taskId"] = made["task_id"].clone();
        person_call(&node, "board", args).await
    };
    let show = async || board(json!({"action": "show"})).await;
    let submit = |evidence: &str| json!({"kind": "task", "action": "submit", "evidence": evidence});
    let first = ann.next().await;
    let assigned = json!({"kind": "task", "action": "assign", "taskId": "task-00000001",
        "room": "team", "title": "Count", "acceptance": ["a sum"]});
    assert_eq!((&first["from"], &first["payload"]), (&json!("web-gateway"), &assigned));
    post_as_person(&node, "team", "lunch?").await;
    assert!(ann.poll().await.is_empty(), "it is in focus");
    for (confirm, state) in [(false, "void"), (true, "confirmed")] {
        board(json!({"action": "promise", "owner": "ann", "at": "2h"})).await;
        let asked = ann.next().await;
        assert_eq!(asked["payload"]["taskTitle"], "Count");
        ok_body(ann.reply(&asked, json!({"kind": "promise", "confirm": confirm})).await);
        assert_eq!(show().await["task"]["board"]["promise"]["state"], state);
    }
    ok_body(ann.reply(&first, submit("will do")).await);
    let again = ann.next().await;
    assert_eq!(again["payload"]["action"], "rework");
    ok_body(ann.reply(&again, submit("the sum is 41")).await);
    assert_eq!(show().await["evidence"]["output"], "the sum is 41");
    assert_eq!(ann.next().await["payload"]["text"], "lunch?");

    board(json!({"action": "return", "text": "one is missing"})).await;
    let rework = ann.next().await;
    assert_eq!(rework["payload"]["note"], "one is missing");
    assert_eq!(ann.reply(&first, submit("the sum is 40")).await.0, 409, "that epoch is over");
    let bob = bus.connect("bob", "team").await;
    assert_eq!(bob.reply(&rework, submit("the sum is 0")).await.0, 404, "it was not asked");
    ok_body(ann.reply(&rework, json!({"action": "failed", "error": "no engine"})).await);
    ok_body(bob.reply(&bob.next().await, submit("the sum is 42")).await);
    assert_eq!(show().await["evidence"]["output"], "the sum is 42");
    let done = board(json!({"action": "accept", "text": "that is the sum"})).await;
    assert_eq!(done["task"]["stage"], "done");
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_vote_in_their_round_and_are_reminded() {
    let (node, bus) = single_node().await;
    let ann = bus.connect("ann", "team").await;
    let motion =
        json!({"action": "open", "room": "team", "question": "Which?", "options": ["a", "b"]});
    person_call(&node, "decide", motion).await;
    let decided = async || {
        person_call(&node, "decide", json!({"action": "list"})).await["decisions"][0]["decided"]
            .clone()
    };
    let asked = ann.next().await;
    let vote = json!({"kind": "decision", "action": "vote", "decisionId": "dec-00000001",
        "question": "Which?", "options": ["a", "b"], "criterion": ""});
    assert_eq!(asked["payload"], vote);
    ok_body(ann.reply(&asked, json!({"option": ""})).await);
    assert_eq!(ann.reply(&asked, json!({"option": "c"})).await.0, 400);
    ok_body(ann.reply(&asked, json!({"option": "b", "rationale": "shorter"})).await);
    assert_eq!(decided().await, "b");
    ann.poll().await;
    person_call(&node, "decide", json!({"action": "reopen", "id": 1, "text": "b is slow"})).await;
    assert_eq!(ann.reply(&asked, json!({"option": "b"})).await.0, 409);
    ok_body(ann.reply(&ann.next().await, json!({"option": "a"})).await);
    assert_eq!(decided().await, "a");
    ann.poll().await;

    let bob = bus.connect("bob", "team").await;
    for (prompt, ok) in [(" ", false), ("look at the build", true)] {
        let reminder = json!({"kind": "reminder", "room": "team", "agent": "bob",
            "prompt": prompt, "at": 1});
        let request = ann.envelope("request", "web-gateway", reminder);
        for _ in 0..2 {
            ok_body(bus.send(&request).await);
        }
        let response = ann.next().await;
        assert_eq!(
            (&response["correlationId"], &response["payload"]["ok"]),
            (&request["id"], &json!(ok))
        );
    }
    let due = bob.next().await;
    assert_eq!(due["payload"]["text"], "Reminder from ann: look at the build");
    ok_body(bob.reply(&due, json!({"text": "it is green"})).await);
    assert_eq!(last_line(&node).await, "it is green");
}
