//! Invitations: whom a name means, what an invitee is told, and what the meeting waits for.

use nexus_tests::api::delivery::{Conversation, assert_no_news};
use nexus_tests::api::meetings::{draft, get_meeting, say, stance};
use nexus_tests::api::{call, codex, refused};
use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::{Node, three_voters};
use crate::task_pages::sign_in;

fn anna() -> Caller {
    Caller::Other("person:anna".to_owned())
}

/// Starts a meeting for Anna, and returns its id and its short id.
async fn convene(node: &Node, with: &str, within: &str) -> (String, String) {
    let args =
        json!({"topic": "Cart API", "with": [with], "question": "REST or RPC?", "within": within});
    let id = text(&call(node, &anna(), "start_meeting", args).await["meetingId"]);
    (id.clone(), id.rsplit('-').next().unwrap().to_owned())
}

async fn wait_for_reason(node: &Node, meeting: &str, why: &str) {
    wait::until(why, TIMEOUT, async || {
        let waiting = get_meeting(node, meeting).await["waitingFor"].take();
        if waiting[0]["why"] == why { Ok(()) } else { Err(waiting) }
    })
    .await;
}

async fn inbox(node: &Node) -> Vec<Value> {
    wait::until("an Inbox item", TIMEOUT, async || {
        let inbox = node.http().get("/api/inbox?by=person:anna").await.unwrap();
        inbox["items"].as_array().filter(|items| !items.is_empty()).cloned().ok_or(inbox)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn invitees_on_other_machines_are_told_each_turn_and_the_decision_reaches_the_inbox() {
    let [desk, lap, mini] = three_voters(["desk", "lap", "mini"]).await;
    let a = Conversation::start(&lap, "a").await;
    let b = Conversation::start(&mini, "b").await;
    let (told, (id, short)) =
        tokio::join!(b.wait("idle", "w", json!({})), convene(&desk, "@A, b", "5m"));
    for part in ["anna has invited", "The question: \"REST or RPC?\"", "agent's position", &short] {
        assert!(text(&told["text"]).contains(part), "{part}: {told}");
    }
    b.wait("idle", "w", json!({"shown": told["number"]})).await;
    say(&mini, &codex("b"), &short.to_uppercase(), "RPC").await;
    let posted = a.call("send_message", json!({"meetingId": short, "message": "REST"})).await;
    assert!(text(&posted["message"]).contains("waits for this agent's draft"), "{posted}");
    assert_no_news(b.wait("idle", "x", json!({}))).await;

    let number = draft(&lap, &codex("a"), &short, "Use REST.").await;
    let briefing = b.call("join_meeting", json!({"meetingId": short})).await["meeting"].take();
    assert_eq!([&briefing["topic"], &briefing["question"]], ["Cart API", "REST or RPC?"]);
    assert_eq!(briefing["members"], json!(["a", "b", "anna"]));
    assert_eq!([&briefing["recent"][2]["text"], &briefing["draft"]["text"]], ["RPC", "Use REST."]);
    assert!(text(&briefing["nextStep"]).contains(&format!("messageId {number}")), "{briefing}");
    assert_eq!(stance(&mini, &codex("b"), &short, number, "endorse").await["decided"], true);

    let [item] = inbox(&desk).await.try_into().unwrap();
    let title =
        format!("Meeting {short} (Cart API) has a decision: Use REST. Endorsed by a and b.");
    assert_eq!(item["title"], title);
    assert!(text(&item["link"]).starts_with(&format!("/chat/meetings/{id}")), "{item}");
}

#[tokio::test(flavor = "multi_thread")]
async fn meeting_says_why_a_member_has_not_answered() {
    let node = Node::bootstrap("desk").await;
    let a = Conversation::start(&node, "a").await;
    a.event("Stop", json!({})).await;
    let (id, _) = convene(&node, "a", "5m").await;
    wait_for_reason(&node, &id, "next-prompt").await;
    assert!(a.prompt().await.contains("has invited this agent"));
    wait_for_reason(&node, &id, "thinking").await;
    assert!(a.hook_text("Stop").await.contains("waits for this agent's position"));
    assert_eq!(a.hook_text("Stop").await, "");
    wait_for_reason(&node, &id, "no-answer").await;
    a.event("SessionEnd", json!({})).await;
    wait_for_reason(&node, &id, "ended").await;
    let remove = json!({"meetingId": id, "remove": ["a"]});
    assert_eq!(call(&node, &anna(), "invite_to_meeting", remove).await["waitingFor"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn time_limit_ends_in_one_inbox_item() {
    let node = Node::bootstrap("desk").await;
    Conversation::start(&node, "a").await;
    let (id, _) = convene(&node, "a", "1s").await;
    let [item] = inbox(&node).await.try_into().unwrap();
    assert!(text(&item["title"]).ends_with("the time ran out. - a did not answer."), "{item}");
    let meeting = get_meeting(&node, &id).await;
    assert_eq!([&meeting["endReason"], &meeting["agenda"]["limit"]], ["manual", "time"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_invitee_or_lost_majority_starts_no_meeting() {
    let [desk, lap, mini] = three_voters(["desk", "lap", "mini"]).await;
    for (node, session) in [(&lap, "a"), (&mini, "b")] {
        let agent = Conversation { node, session: session.to_owned() };
        agent.event("SessionStart", json!({"source": "startup"})).await;
        agent.call("set_profile", json!({"note": "here"})).await;
    }
    let start = |with: &str| json!({"topic": "API", "with": [with]});
    for (with, code, words) in [
        ("codex@app", "conflict", "is ambiguous; use codex@app@lap or codex@app@mini"),
        ("codex@app@lap,codex@apq", "not_found", "did you mean"),
        ("#12", "not_found", "task 12 does not exist"),
        (" , ", "invalid_arguments", "has 0 names"),
        (&"a,".repeat(17), "invalid_arguments", "has 17 names"),
    ] {
        let error = refused(&desk, &anna(), "start_meeting", start(with)).await;
        assert!(error.0 == code && error.1.contains(words), "{with}: {error:?}");
    }
    mini.disconnect();
    let error = refused(&mini, &anna(), "start_meeting", start("codex@app@lap")).await;
    assert_eq!(error.0, "no_quorum", "{error:?}");
    assert_eq!(call(&desk, &anna(), "list_meetings", json!({})).await["count"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn web_ui_starts_a_meeting_and_turns_its_decision_into_a_task() {
    let node = Node::bootstrap("desk").await;
    Conversation::start(&node, "a").await;
    let session = sign_in(&node, "anna").await;
    let form = "do=start&topic=API&question=%3Cb%3EWhich%3F&with-codex%3Aa=on";
    session.post("/chat?view=meetings", form).await;
    let id = text(&call(&node, &anna(), "list_meetings", json!({})).await["activeMeetingId"]);
    let path = format!("/chat/meetings/{id}");
    let (_, page) = session.get(&format!("/chat/meetings/{}", &id[id.len() - 4..])).await;
    assert!(page.contains("to state a position") && !page.contains("<b>Which"), "{page}");

    draft(&node, &codex("a"), &id, "Use REST.").await;
    assert!(session.get("/").await.1.contains("Create a task from the decision"));
    session.post(&path, "do=task").await;
    let (_, task) = session.get("/tasks/1").await;
    assert!(task.contains("Use REST.") && task.contains(&path), "{task}");
    assert!(session.get(&path).await.1.contains("Open task 1"));
}
