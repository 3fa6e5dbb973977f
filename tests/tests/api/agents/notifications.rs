//! Notifications about approvals and access requests, which the agents' own machine sends.

use nexus_tests::webhook::Webhook;

use crate::agents::{Desk, sofa};

#[tokio::test(flavor = "multi_thread")]
async fn approval_is_sent_without_its_command_to_those_who_may_answer() {
    let desk = Desk::start().await;
    let sofa = sofa(&desk.node).await;
    let anna = Webhook::start(&[]).await;
    let ben = Webhook::start(&[]).await;
    let _added = desk.node.nexus(&["notify", "add", &anna.url, "--as", "anna"]).await.success();
    let _added = sofa.nexus(&["notify", "add", &ben.url, "--as", "ben"]).await.success();
    let folder = desk.home.path().to_str().unwrap();
    let start = ["runs", "start", "claude", "ask", "--detach", "--folder", folder, "--as", "anna"];
    let _started = desk.node.nexus(&start).await.success();
    let sent = anna.wait_for(1).await[0].json();
    assert!(sent["kind"] == "approval" && sent["urgent"] == true, "{sent}");
    assert!(!sent.to_string().contains("make"), "{sent}");

    let _refused = sofa.nexus(&["sessions", "--on", "desk", "--as", "ben"]).await;
    assert_eq!(anna.wait_for(2).await[1].json()["kind"], "access_request");
    let _sent = desk.node.nexus(&["send", "ben", "hello", "--as", "anna"]).await.success();
    assert_eq!(ben.texts(1).await, ["hello"]);

    sofa.trust_all().await;
    let _removed = desk.node.nexus(&["node", "remove", "sofa"]).await.success();
    let inbox = desk.node.http().get("/api/inbox?by=person:anna").await.unwrap();
    let items = inbox["items"].as_array().unwrap();
    assert!(items.iter().all(|item| item["kind"] != "access_request"), "{inbox}");
}
