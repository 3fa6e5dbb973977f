//! The summary at the top of the Inbox, and usage by model.

use nexus_tests::api::bus::person_call;
use nexus_tests::process::TIMEOUT;
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::{Node, three_voters};
use crate::task_code::{add, claim, submit};
use crate::task_pages::sign_in;

async fn summary(node: &Node, query: &str) -> Value {
    node.http().get(&format!("/api/inbox?by={query}")).await.unwrap()["summary"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn visit_is_replicated_and_the_summary_survives_a_reload_and_a_lost_quorum() {
    let [desk, lap, _pi] = three_voters(["desk", "lap", "pi"]).await;
    let anna = sign_in(&desk, "anna").await;
    assert!(!anna.get("/").await.1.contains("inbox-summary"));
    add(&desk, json!({})).await;
    claim(&desk).await;
    submit(&desk, "+a\n").await;
    person_call(&desk, "board", json!({"action": "accept", "taskId": "1"})).await;

    // Neither a page that nobody reads nor a script makes a visit.
    assert!(anna.get("/").await.1.contains("id=\"finished-1\""));
    assert_eq!(summary(&desk, "person:anna").await["finished"], 1);
    let shown = summary(&desk, "person:bob&visit=true").await;
    assert_eq!(shown["tasks"], json!([{"id": "1", "title": "Add a cart"}]));
    wait::until("the visit", TIMEOUT, async || lap.last_visit("person:bob").ok_or("none")).await;
    assert_eq!(lap.last_visit("person:anna"), None);
    assert_eq!(summary(&lap, "person:bob&visit=true").await, shown);
    assert!(desk.http().get("/api/inbox?by=person:bob&visit=maybe").await.is_err());

    lap.disconnect();
    assert_eq!(summary(&lap, "person:anna&visit=true").await["finished"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn usage_page_groups_by_model() {
    let node = Node::bootstrap("desk").await;
    let (status, page) = sign_in(&node, "anna").await.get("/usage?per=model").await;
    assert!(status == 200 && page.contains("aria-current=\"true\">Model<"), "{page}");
}
