//! The names and lists of the web UI.

use nexus_tests::process::{Node, text};
use nexus_tests::web::Session;
use serde_json::Value;

use crate::team::{anna, assert_has, desk};

async fn sign_in(node: &Node) -> Session {
    let link: Value = anna(node, &["open", "--json"]).await.parse().unwrap();
    Session::sign_in(&text(&link["url"])).await
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_are_named_after_what_they_list() {
    let node = desk().await;
    let session = sign_in(&node).await;
    assert_has(&session.get("/agents").await.1, "<h1><bdi>Agents</bdi></h1>");
    let inbox = session.get("/").await.1;
    let (_, welcome) = inbox.split_once("id=\"welcome\"").unwrap();
    assert_has(welcome.split_once("nexus demo").unwrap().0, "href=\"/agents#start\"");
}

#[tokio::test(flavor = "multi_thread")]
async fn welcome_page_stops_offering_the_steps_that_are_done() {
    let node = desk().await;
    let session = sign_in(&node).await;
    let offered = async || {
        let page = session.get("/").await.1;
        let steps = page.split_once("welcome-steps").unwrap().1.split_once("</ol>").unwrap().0;
        ["#new-meeting", "#invite", "#add"].map(|link| steps.contains(link))
    };
    assert_eq!(offered().await, [true, true, true]);
    let _started = node.nexus(&["meeting", "start", "Cart API"]).await.success();
    let _lap = Node::join("lap", &node, &[]).await;
    assert_eq!(offered().await, [false, false, true]);
}

#[tokio::test(flavor = "multi_thread")]
async fn meetings_page_does_not_list_rooms() {
    let node = desk().await;
    anna(&node, &["room", "join", "backend"]).await;
    anna(&node, &["meeting", "start", "Release plan"]).await;
    let page = sign_in(&node).await.get("/chat?view=meetings").await.1;
    let (_rooms, list) = page.split_once("id=\"meetings\"").unwrap();
    assert!(list.contains("Release plan") && !list.contains("/chat/backend"), "{page}");
}
