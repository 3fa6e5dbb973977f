//! The message box on a task's page, and its images.

use nexus_tests::api::bus::person_call;
use nexus_tests::api::{call, codex};
use nexus_tests::web::Session;
use serde_json::json;

use crate::node::Node;
use crate::task_code::{add, board, claim, submit};
use crate::task_pages::sign_in;

const DIFF: &str = "diff --git a/cart.py b/cart.py\n@@ -1 +1 @@\n-old\n+new\n";

async fn assert_page_has(session: &Session, texts: &[&str]) {
    let page = session.get("/tasks/1").await.1;
    assert!(texts.iter().all(|text| page.contains(text)), "{texts:?}: {page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn message_has_the_effect_that_the_box_announces() {
    let node = Node::bootstrap("desk").await;
    add(&node, json!({})).await;
    let anna = sign_in(&node, "anna").await;
    assert_page_has(&anna, &["reads this when it starts"]).await;
    claim(&node).await;
    assert_page_has(&anna, &["gets this by its next turn", "id=\"conversation\""]).await;
    assert_eq!(anna.message_agent("1", "Use+cents").await.0, 303);
    let mail = call(&node, &codex("owner"), "read", json!({})).await.to_string();
    assert!(mail.contains("Use cents"), "{mail}");

    submit(&node, DIFF).await;
    assert_page_has(&anna, &["Returns the task", "id=\"changes\"", "value=\"accept\""]).await;
    assert_eq!(anna.post("/tasks/1", "do=say&effect=comment&text=Hm").await.0, 303);
    assert_eq!(board(&node, "show").await["task"]["stage"], "review");
    assert_eq!(anna.message_agent("1", "Round+down").await.0, 303);
    assert_eq!(board(&node, "show").await["task"]["stage"], "in_progress");

    submit(&node, DIFF).await;
    for (effect, status) in [("return:1", 409), ("retry:1", 409), ("return", 400), ("x:2", 400)] {
        let form = format!("do=say&effect={effect}&text=Late");
        assert_eq!(anna.post("/tasks/1", &form).await.0, status, "{effect}");
    }
    assert_eq!(board(&node, "show").await["task"]["stage"], "review");
    assert!(!anna.get("/tasks/1").await.1.contains("id=\"request-changes\""));

    // The page still showed "Send" when the agent submitted.
    assert_eq!(anna.post("/tasks/1", "do=say&effect=send:2&text=Add+tax").await.0, 303);
    assert_eq!(board(&node, "show").await["task"]["stage"], "in_progress");

    // Comments alone are enough to request changes.
    submit(&node, DIFF).await;
    assert_eq!(anna.message_agent("1", "").await.0, 400);
    assert_eq!(anna.post("/tasks/1", "do=say&effect=comment&text=Rename").await.0, 303);
    assert_eq!(anna.message_agent("1", "").await.0, 303);
    assert_eq!(board(&node, "show").await["task"]["stage"], "in_progress");
}

#[tokio::test(flavor = "multi_thread")]
async fn to_do_takes_valid_images_and_keeps_them_when_it_starts() {
    let node = Node::bootstrap("desk").await;
    person_call(&node, "create_task", json!({"title": "Add a cart"})).await;
    let anna = sign_in(&node, "anna").await;
    let image = |bytes: usize| [b"\x89PNG".to_vec(), vec![0; bytes - 4]].concat();
    for (content, reason) in
        [(Vec::new(), "PNG"), (b"<svg/>".to_vec(), "PNG"), (image((3 << 20) + 1), "3 MiB")]
    {
        let (status, text) = anna.upload_image("1", &content).await;
        assert!(status == 400 && text.contains(reason), "{status} {text}");
    }
    assert_eq!(anna.upload_image("9", &image(8)).await.0, 404);
    let (status, line) = anna.upload_image("1", &image(2 << 20)).await;
    assert_eq!(status, 200, "{line}");
    assert_eq!(anna.message_agent("1", &line).await.0, 303);

    let ten_more: Vec<_> = (0..10).map(|number| format!("{line}{number}")).collect();
    let (status, page) = anna.message_agent("1", &ten_more.join("%0A")).await;
    assert!(status == 400 && page.contains("at most 10 images"), "{status} {page}");

    assert_page_has(&anna, &["popovertarget=\"start\""]).await;
    assert_eq!(anna.post("/tasks/1", "do=start").await.0, 303);
    let file = format!("/projects/doc_attachments/files/{}", line.rsplit_once('/').unwrap().1);
    assert_page_has(&anna, &[&file]).await;
    assert_eq!(anna.get(&file).await.0, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn attachments_follow_the_text_and_are_a_message_alone() {
    let node = Node::bootstrap("desk").await;
    add(&node, json!({})).await;
    let anna = sign_in(&node, "anna").await;
    let line = anna.upload_image("1", b"\x89PNG....").await.1;
    for (text, expected) in [("Look", format!("Look\n{line}")), ("", line.clone())] {
        let form = format!("do=say&effect=comment&text={text}&attachments={line}");
        assert_eq!(anna.post("/tasks/1", &form).await.0, 303);
        let shown = board(&node, "show").await;
        assert_eq!(shown["steps"].as_array().unwrap().last().unwrap()["text"], expected);
    }
    assert_eq!(anna.post("/tasks/1", "do=say&effect=comment&text=&attachments=").await.0, 400);
}
