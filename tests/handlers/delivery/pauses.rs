//! While a person's work is paused, messages reach their agents, but wake none of them.

use nexus_tests::api::delivery::{Conversation, assert_no_news};
use nexus_tests::api::{call, instance, texts, wait_for_status};
use nexus_tests::call::Caller;
use nexus_tests::process::text;
use serde_json::json;

use crate::node::Node;
use crate::task_pages::sign_in;

const PAUSE: &str = "do=pause-work&paused=true";
const RESUME: &str = "do=pause-work&paused=false";

async fn owner_of(node: &Node) -> String {
    text(&node.http().get("/api/cluster").await.unwrap()["members"][0]["owner"])
}

#[tokio::test(flavor = "multi_thread")]
async fn button_holds_wake_ups_back_until_the_work_is_resumed() {
    let node = Node::bootstrap("desk").await;
    let asker = Conversation::start(&node, "asker").await;
    let idle = Conversation::start(&node, "idle").await;
    let session = sign_in(&node, &owner_of(&node).await).await;
    assert!(session.get("/machines").await.1.contains("id=\"pause-work\""));

    session.post("/", PAUSE).await;
    let page = session.get("/machines").await.1;
    assert!(page.contains("id=\"resume-work\"") && !page.contains("id=\"pause-work\""), "{page}");

    let mut waiting = Box::pin(idle.wait("idle", "waiter", json!({})));
    let send = async {
        idle.wait_for_status("listening").await;
        asker.send("idle", "Which fee applies?", json!({})).await
    };
    let sent = tokio::select! {
        news = &mut waiting => panic!("the agent was woken: {news}"),
        sent = send => sent,
    };
    assert!(sent.to_string().contains("nexus resume"), "{sent}");
    assert_no_news(&mut waiting).await;

    session.post("/", RESUME).await;
    let news = waiting.await;
    assert!(text(&news["text"]).contains("Which fee applies?"), "{news}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pause_of_another_person_holds_nothing_back() {
    let node = Node::bootstrap("desk").await;
    let asker = Conversation::start(&node, "asker").await;
    let idle = Conversation::start(&node, "idle").await;
    let guest = sign_in(&node, "guest").await;
    guest.post("/", PAUSE).await;
    assert!(guest.get("/").await.1.contains("id=\"resume-work\""));

    asker.send("idle", "Which fee applies?", json!({})).await;
    let news = idle.wait("idle", "waiter", json!({})).await;
    assert!(text(&news["text"]).contains("Which fee applies?"), "{news}");
}

#[tokio::test(flavor = "multi_thread")]
async fn bot_that_waits_gets_its_messages_and_turns_only_after_the_pause() {
    let node = Node::bootstrap("desk").await;
    let bot = instance("bot");
    let wait =
        async |seconds: u32| call(&node, &bot, "read", json!({"waitSeconds": seconds})).await;
    let asker = Conversation::start(&node, "asker").await;
    let session = sign_in(&node, &owner_of(&node).await).await;
    let id = text(&call(&node, &bot, "set_profile", json!({"name": "bot"})).await["profile"]["id"]);

    // The pause begins during the wait.
    let mut waiting = Box::pin(wait(50));
    let send = async {
        wait_for_status(&node, &id, "listening").await;
        session.post("/", PAUSE).await;
        let start = json!({"topic": "Pages", "question": "Cursors?", "with": ["bot"]});
        call(&node, &Caller::Other("person:guest".to_owned()), "start_meeting", start).await;
        asker.send("bot", "Which fee applies?", json!({})).await
    };
    let sent = tokio::select! {
        read = &mut waiting => panic!("the bot was not held: {read}"),
        sent = send => sent,
    };
    assert!(text(&sent["delivery"]).contains("nexus resume"), "{sent}");
    let is_paused =
        async || asker.call("receipts", json!({})).await["receipts"][0]["paused"] == true;
    assert!(is_paused().await);
    assert_no_news(&mut waiting).await;
    drop(waiting);

    let held = wait(1).await;
    assert!(text(&held["note"]).starts_with("Your user has paused all work"), "{held}");
    assert!(texts(&held).is_empty() && held["turns"].is_null(), "{held}");
    assert!(!held.to_string().contains("Which fee"), "{held}");

    let mut waiting = Box::pin(wait(50));
    assert_no_news(&mut waiting).await;
    session.post("/", RESUME).await;
    let read = waiting.await;
    assert!(texts(&read).contains(&"Which fee applies?".to_owned()), "{read}");
    assert_eq!(read["turns"][0]["step"], "position", "{read}");
    assert!(!is_paused().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn hook_after_a_held_wait_announces_nothing_until_the_next_prompt() {
    let node = Node::bootstrap("desk").await;
    let asker = Conversation::start(&node, "asker").await;
    let agent = Conversation::start(&node, "agent").await;
    agent.prompt().await;
    sign_in(&node, &owner_of(&node).await).await.post("/", PAUSE).await;
    asker.send("agent", "Which fee applies?", json!({})).await;

    assert!(texts(&agent.call("read", json!({"waitSeconds": 1})).await).is_empty());
    let after_tool = agent.event("PostToolUse", json!({})).await.to_string();
    assert!(!after_tool.contains("Which fee"), "{after_tool}");
    assert!(agent.prompt().await.contains("Which fee applies?"));
}

#[tokio::test(flavor = "multi_thread")]
async fn person_who_waits_is_not_held_by_their_pause() {
    let node = Node::bootstrap("desk").await;
    let asker = Conversation::start(&node, "asker").await;
    let owner = owner_of(&node).await;
    sign_in(&node, &owner).await.post("/", PAUSE).await;
    asker.send(&owner, "May I go ahead?", json!({})).await;

    let person = Caller::Other(format!("person:{owner}"));
    let read = call(&node, &person, "read", json!({"waitSeconds": 10})).await;
    assert_eq!(texts(&read), ["May I go ahead?"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn notice_names_the_agents_that_the_pause_cannot_stop() {
    let node = Node::bootstrap("desk").await;
    Conversation::start(&node, "resting").await;
    Conversation::start(&node, "busy").await.prompt().await;
    wait_for_status(&node, "codex:busy", "working").await;
    call(&node, &instance("poller"), "read", json!({})).await;
    let owner = owner_of(&node).await;
    let session = sign_in(&node, &owner).await;
    session.post("/", PAUSE).await;

    let work = node.http().get(&format!("/api/pause?by=person:{owner}")).await.unwrap();
    assert_eq!(work["workingAgents"], json!(["busy"]), "{work}");
    assert_eq!(work["unpausedAgents"], json!(["poller"]), "{work}");
    let page = session.get("/machines").await.1;
    assert!(page.contains("cannot stop these agents") && page.contains("busy, poller"), "{page}");
}
