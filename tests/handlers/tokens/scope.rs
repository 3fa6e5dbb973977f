//! The tasks, rooms and meetings that a token sees.

use nexus_tests::api::tokens::{TokenClient, assert_refused, url_of};
use nexus_tests::api::{call, codex};
use nexus_tests::call::Caller;
use nexus_tests::process::text;
use serde_json::{Value, json};

use super::client;
use crate::node::Node;
use crate::search::search_as_agent;
use crate::task_code::{Shop, add};

/// The word in every text that a token must not get.
const MARK: &str = "walrus";
const CANNOT: &str = "an agent token cannot";

fn pia() -> Caller {
    Caller::Other("person:pia".to_owned())
}

async fn client_with(node: &Node, request: Value) -> TokenClient {
    let made = node.http().post("/api/tokens", &request).await.unwrap();
    TokenClient::connect(node.data(), &url_of(&made).token).await
}

/// Adds task 1, to-do 2, the room `walrus` with vote 1, and a meeting, whose id it returns.
async fn plant(node: &Node) -> String {
    let vote = json!({
        "action": "open", "room": MARK, "question": MARK, "options": ["a", "b"], "default": "a",
    });
    for (tool, args) in [
        ("create_task", json!({"title": MARK, "criteria": ["it works"], "key": "nightly"})),
        ("create_task", json!({"title": MARK})),
        ("room", json!({"action": "join", "name": MARK})),
        ("send_message", json!({"meetingId": MARK, "message": MARK})),
        ("decide", vote),
    ] {
        call(node, &pia(), tool, args).await;
    }
    text(&call(node, &pia(), "start_meeting", json!({"topic": MARK})).await["meetingId"])
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_of_both_kinds_reach_no_task_room_or_meeting_of_others() {
    let node = Node::bootstrap("desk").await;
    let meeting = plant(&node).await;
    let (_, secret) = node.issue_run_token(None).await;
    let agent = codex("s");
    for token in [client(&node, "ci").await, TokenClient::connect(node.data(), &secret).await] {
        for (tool, args) in [
            ("list_tasks", json!({})),
            ("board", json!({"action": "list"})),
            ("room", json!({"action": "list"})),
            ("list_meetings", json!({})),
            ("decide", json!({"action": "list"})),
            ("send_message", json!({"message": "hello"})),
        ] {
            let answer = call(&token, &agent, tool, args).await.to_string();
            assert!(!answer.contains(MARK) && !answer.contains(&meeting), "{tool}: {answer}");
        }
        let query = json!({"query": MARK});
        assert_ne!(search_as_agent(node.http(), &query).await["hits"], json!([]));
        assert_eq!(call(&token, &agent, "search", query).await["hits"], json!([]));

        for (tool, args) in [
            ("get_task", json!({"taskId": "1"})),
            ("board", json!({"action": "show", "taskId": "1"})),
            ("board", json!({"action": "claim", "taskId": "1"})),
            ("update_task", json!({"taskId": "2", "status": "running"})),
            ("create_task", json!({"title": "A", "criteria": ["b"], "key": "nightly"})),
            ("create_task", json!({"title": "A", "criteria": ["b"], "depends_on": ["1"]})),
            ("room", json!({"action": "join", "name": MARK})),
            ("read_messages", json!({"meetingId": MARK, "latest": true})),
            ("read_messages", json!({"meetingId": meeting})),
            ("send_message", json!({"meetingId": MARK, "message": "hello"})),
            ("send_message", json!({"message": "a plan", "draft": true})),
            ("join_meeting", json!({"meetingId": meeting})),
            ("list_meetings", json!({"meetingId": meeting})),
            ("decide", json!({"action": "list", "id": 1})),
            ("decide", json!({"action": "vote", "id": 1, "option": "a"})),
        ] {
            assert_refused(
                token.http().call_as(&agent, tool, args, None).await,
                "conflict",
                CANNOT,
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn token_sees_its_rooms_and_their_tasks_and_meetings_after_an_invitation() {
    let node = Node::bootstrap("desk").await;
    let meeting = plant(&node).await;
    let ci = client_with(&node, json!({"name": "ci", "rooms": [MARK]})).await;
    let agent = codex("s");
    call(&ci, &agent, "room", json!({"action": "join", "name": MARK})).await;
    let posts =
        call(&ci, &agent, "read_messages", json!({"meetingId": MARK, "latest": true})).await;
    assert_ne!(posts["messages"], json!([]));

    let offered = json!({"title": "Ours", "criteria": ["it works"], "source_meeting_id": MARK});
    call(&node, &pia(), "create_task", offered).await;
    let listed = call(&ci, &agent, "list_tasks", json!({})).await;
    assert_eq!((&listed["count"], &listed["tasks"][0]["title"]), (&json!(1), &json!("Ours")));

    // The list of meetings has named rooms too.
    let meetings = async || {
        let listed = call(&ci, &agent, "list_meetings", json!({})).await;
        Vec::from_iter(listed["meetings"].as_array().unwrap().iter().map(|it| text(&it["id"])))
    };
    assert_eq!(meetings().await, [MARK]);
    call(&node, &pia(), "invite_to_meeting", json!({"meetingId": meeting, "with": ["ci"]})).await;
    assert_eq!(meetings().await, [meeting.as_str(), MARK]);
    call(&ci, &agent, "read_messages", json!({"meetingId": meeting, "latest": true})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn token_answers_a_question_in_a_room_that_it_cannot_read() {
    let node = Node::bootstrap("desk").await;
    let ci = client(&node, "ci").await;
    let agent = codex("s");
    call(&ci, &agent, "peers", json!({})).await;
    call(&node, &pia(), "room", json!({"action": "join", "name": "dev"})).await;
    call(&node, &pia(), "send_message", json!({"meetingId": "dev", "message": "@ci done?"})).await;

    let read = json!({"meetingId": "dev", "latest": true});
    let read = ci.http().call_as(&agent, "read_messages", read, None).await;
    assert_refused(read, "conflict", CANNOT);
    let answer = json!({"meetingId": "dev", "message": "Yes."});
    let held = ci.http().call_as(&agent, "send_message", answer.clone(), None).await;
    let held = held.unwrap_err().to_string();
    assert!(held.contains("send it again") && !held.contains("done?"), "{held}");
    call(&ci, &agent, "send_message", answer.clone()).await;
    assert_refused(
        ci.http().call_as(&agent, "send_message", answer, None).await,
        "conflict",
        CANNOT,
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn token_and_run_see_the_tasks_of_their_repository() {
    let shop = Shop::new().await;
    let node = &shop.node;
    add(node, json!({"project": "shop"})).await;
    add(node, json!({"project": "shop"})).await;
    call(node, &pia(), "create_task", json!({"title": MARK})).await;

    let workspace = format!("/data/{}/task-1", nexus_domain::tasks::WORKTREES);
    let (_, secret) = node.issue_run_token_in(&workspace, None).await;
    for (token, count) in [
        (client_with(node, json!({"name": "box", "repos": ["shop"]})).await, 2),
        (TokenClient::connect(node.data(), &secret).await, 2),
        (client(node, "plain").await, 0),
    ] {
        assert_eq!(call(&token, &codex("s"), "list_tasks", json!({})).await["count"], count);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn run_reads_only_the_room_or_meeting_in_which_it_answers() {
    let node = Node::bootstrap("desk").await;
    let meeting = plant(&node).await;
    call(&node, &pia(), "send_message", json!({"meetingId": meeting, "message": MARK})).await;
    for (own, other) in [(MARK, meeting.as_str()), (meeting.as_str(), MARK)] {
        let token = TokenClient::connect(node.data(), &node.issue_reply_token(own).await).await;
        let agent = codex(if own == MARK { "mentioned" } else { "invited" });
        let read = |room: &str| json!({"meetingId": room, "afterId": 0});
        let posts = call(&token, &agent, "read_messages", read(own)).await;
        assert!(posts["messages"].to_string().contains(MARK), "{posts}");
        let refused = token.http().call_as(&agent, "read_messages", read(other), None).await;
        assert_refused(refused, "conflict", CANNOT);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn token_sees_no_folder_of_an_unrelated_agent() {
    let node = Node::bootstrap("desk").await;
    nexus_tests::api::hooks::start(&node, "ada").await;
    let seen = call(&node, &pia(), "peers", json!({})).await;
    assert!(seen["peers"].to_string().contains("/src/app"), "{seen}");

    let token = client(&node, "ci").await;
    let seen = call(&token, &codex("s"), "peers", json!({})).await;
    let peers = seen["peers"].to_string();
    assert!(peers.contains(":ada") && !peers.contains("/src/app"), "{peers}");
}
