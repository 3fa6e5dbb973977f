//! While a person's work is paused, messages reach their agents, but wake none of them.

use nexus_tests::api::delivery::{Conversation, assert_no_news};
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
