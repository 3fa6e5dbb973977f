//! The pages of a cluster that has hostile text in every field.

use nexus_tests::agent::{self, SESSION};
use nexus_tests::api::{call, codex};
use nexus_tests::call::Caller;
use nexus_tests::process::{Node, text};
use nexus_tests::skip;
use nexus_tests::web::Session;
use serde_json::{Value, json};

use super::crawl::crawl;
use super::inspector::{Inspector, Stop};
use super::link;

/// A text with HTML, quotes and a bidirectional override, which every page must escape.
const MARKUP: &str = "<script>alert(1)</script><img src=x onerror=alert(1)> \u{202e}drow & \"q\" '";

/// Fills a cluster with something of everything; returns the meeting.
async fn fill(node: &Node) -> String {
    let one = codex("one");
    let two = codex("two");
    let anna = Caller::Other("person:anna".to_owned());
    call(node, &one, "set_profile", json!({"name": "codex@shop", "note": MARKUP})).await;
    call(node, &two, "set_profile", json!({"title": "Rate limits"})).await;
    call(node, &anna, "set_profile", json!({"note": "here"})).await;
    let long = format!("{MARKUP}\n\n{}", "x".repeat(31_000));
    for text in ["Shall I change the test? See https://example.com/a.", &long] {
        call(node, &one, "send", json!({"to": "Anna", "text": text})).await;
    }
    call(node, &one, "send_message", json!({"message": MARKUP, "meetingId": "global"})).await;
    let meeting = call(node, &one, "start_meeting", json!({"topic": MARKUP})).await;
    let meeting = text(&meeting["meetingId"]);
    for other in [&two, &anna] {
        call(node, other, "join_meeting", json!({"meetingId": meeting})).await;
    }
    let draft = json!({"message": MARKUP, "meetingId": meeting, "draft": true});
    call(node, &one, "send_message", draft).await;
    let task = json!({"title": MARKUP, "text": MARKUP, "metadata": {"assignee": "anna"}});
    call(node, &one, "create_task", task).await;
    let document = format!("# Title\n\n{MARKUP}\n\n- [x] done\n\n| a |\n| - |\n| b |\n");
    call(node, &one, "update_global_strategy", json!({"content": document})).await;
    let document = json!({"docId": "doc", "title": MARKUP, "content": document});
    call(node, &one, "sync_global_doc", document).await;
    for (id, needs) in [("lib_money", json!([])), ("web_shop", json!(["lib_money"]))] {
        let needs = needs.as_array().unwrap().iter();
        let relations: Vec<Value> =
            needs.map(|id| json!({"targetId": id, "type": "dependency"})).collect();
        let manifest = json!({
            "id": id, "name": MARKUP, "description": MARKUP, "techStack": ["Rust"],
            "relations": relations, "repositoryUrl": "javascript:alert(1)", "localPath": "",
            "endpoints": [], "apiSpec": [{"method": "GET", "path": "/", "summary": MARKUP}],
        });
        let project = json!({"manifest": manifest, "internalDocs": MARKUP});
        call(node, &one, "sync_project_assets", project).await;
    }
    let file = json!({"projectId": "web_shop", "fileName": "a b#ü.txt", "base64Content": "TWFu"});
    call(node, &one, "upload_project_asset", file).await;
    meeting
}

/// Adds a room with a held message, a decision, and tasks with evidence and a lesson.
async fn fill_team(node: &Node) {
    let one = codex("one");
    let two = codex("two");
    call(node, &one, "room", json!({"action": "join", "name": "dev"})).await;
    let said = json!({"message": MARKUP, "meetingId": "dev"});
    call(node, &one, "send_message", said.clone()).await;
    node.http().call_as(&one, "send_message", said, None).await.unwrap_err();
    let asked =
        json!({"action": "open", "room": "dev", "question": MARKUP, "options": [MARKUP, "b"]});
    call(node, &one, "decide", asked).await;
    for id in ["2", "3"] {
        let task = json!({"title": MARKUP, "criteria": [MARKUP], "owner": two.id()});
        call(node, &one, "create_task", task).await;
        let done = json!({"action": "hand_in", "taskId": id, "diff": MARKUP, "files": [MARKUP]});
        call(node, &two, "board", done).await;
    }
    call(node, &one, "board", json!({"action": "accept", "taskId": "3", "text": MARKUP})).await;
    let lesson = json!({"action": "learn", "taskId": "3", "text": MARKUP});
    call(node, &two, "principles", lesson).await;
}

/// Starts a node with all of that, a session and a run. Returns it with the meeting.
async fn start(home: &agent::Home) -> (Node, String) {
    let shop = home.path().join("shop");
    agent::repository(&shop).await;
    std::fs::write(shop.join("cart.rs"), format!("fn total() {{}}\n// {MARKUP}\n")).unwrap();
    home.write_session(&shop, MARKUP, MARKUP);
    let mut node = Node::with("desk", home.setup());
    node.start(&[]).await;
    let meeting = fill(&node).await;
    fill_team(&node).await;
    let run = ["runs", "start", "claude", "hello", "--folder", shop.to_str().unwrap()];
    let _ran = node.nexus(&run).await.success();
    (node, meeting)
}

#[tokio::test(flavor = "multi_thread")]
async fn hostile_text_is_escaped_and_fits_on_every_page() {
    let mut inspector = match Inspector::start().await {
        Ok(inspector) => inspector,
        Err(why) => return skip("hostile text on the pages", why),
    };
    let home = agent::Home::new();
    let (node, meeting) = Box::pin(start(&home)).await;
    inspector.sign_in(&link(&node, "anna").await);
    inspector.visit(&Stop::page("hostile-inbox", "/").opens(".inbox-item > details"));
    let meeting = format!("/chat/meetings/{meeting}");
    let session = format!("/agents/claude:{SESSION}@desk");
    let changes = format!("{session}/changes");
    for (name, path) in [
        ("agents", "/agents"),
        ("agent", "/agents/codex:one"),
        ("session", session.as_str()),
        ("changes", changes.as_str()),
        ("chat", "/chat"),
        ("direct", "/chat/with/codex:one"),
        ("room", "/chat/dev"),
        ("meetings", "/chat?view=meetings"),
        ("meeting", meeting.as_str()),
        ("votes", "/chat?view=votes"),
        ("board", "/tasks"),
        ("tasks", "/tasks?status=pending"),
        ("to-do", "/tasks/1"),
        ("task", "/tasks/2"),
        ("review", "/tasks/2/review"),
        ("documents", "/documents"),
        ("document", "/documents/doc"),
        ("strategy", "/documents?view=strategy"),
        ("principles", "/documents?view=principles"),
        ("projects", "/projects?q=shop"),
        ("project", "/projects/web_shop"),
        ("activity", "/activity"),
        ("search", "/search?q=alert"),
    ] {
        inspector.visit(&Stop::page(&format!("hostile-{name}"), path));
    }
    inspector.finish();
}

#[tokio::test(flavor = "multi_thread")]
async fn every_link_of_a_filled_cluster_leads_to_a_page() {
    let home = agent::Home::new();
    let (node, _meeting) = Box::pin(start(&home)).await;
    let mut found = crawl(&Session::sign_in(&link(&node, "anna").await).await).await;
    found.require(&[
        "/changes",
        "/files/",
        "/tasks/2",
        "/meetings/",
        "/chat/dev",
        "/documents/doc",
    ]);
    for (path, page) in found.pages.iter().filter(|(_, page)| page.starts_with("<!DOCTYPE")) {
        if path.ends_with("/changes") && !page.contains("cart.rs") {
            found.findings.push(format!("{path} does not show cart.rs"));
        }
        if page.contains("<script>alert") || page.contains("<img src=x") {
            found.findings.push(format!("{path} has markup that is not escaped"));
        }
    }
    assert!(found.findings.is_empty(), "{:#?}", found.findings);
}
