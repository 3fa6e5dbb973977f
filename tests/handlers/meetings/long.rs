//! Meetings with more messages than one read returns.

use nexus_tests::api::{call, meetings};
use nexus_tests::call::Caller;
use nexus_tests::process::text;
use serde_json::json;

use crate::node::Node;
use crate::task_pages::sign_in;

#[tokio::test(flavor = "multi_thread")]
async fn draft_after_500_messages_has_its_number() {
    let node = Node::bootstrap("desk").await;
    let session = sign_in(&node, "anna").await;
    let anna = Caller::Other("person:anna".to_owned());
    let started = call(&node, &anna, "start_meeting", json!({"topic": "Refunds"})).await;
    let id = text(&started["meetingId"]);
    meetings::draft(&node, &anna, &id, "Refund half.").await;
    for number in 0..500 {
        meetings::say(&node, &anna, &id, &format!("Remark {number}.")).await;
    }
    meetings::draft(&node, &anna, &id, "Refund all.").await;
    let page = session.get(&format!("/chat/meetings/{id}")).await.1;
    assert!(page.contains("Draft 2"), "{page}");
}
