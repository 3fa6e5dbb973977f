//! A person's actions on a machine that is cut off from the majority.

use nexus_tests::api::{call, codex};
use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::{Node, three_voters};
use crate::task_code::{add, board, claim, submit};
use crate::task_pages::sign_in;

const ANSWERED: &str = "Your answer is queued";

async fn inbox(node: &Node, name: &str) -> Value {
    node.http().get(&format!("/api/inbox?by=person:{name}")).await.unwrap()
}

fn has_review(inbox: &Value) -> bool {
    inbox["items"].as_array().unwrap().iter().any(|item| item["kind"] == "review")
}

#[tokio::test(flavor = "multi_thread")]
async fn review_is_queued_from_the_web_ui_and_the_inbox_does_not_ask_again() {
    let [desk, lap, _pi] = three_voters(["desk", "lap", "pi"]).await;
    add(&desk, json!({})).await;
    claim(&desk).await;
    submit(&desk, "+a\n").await;
    let pat = sign_in(&lap, "pat").await;
    assert!(has_review(&inbox(&lap, "pat").await));
    lap.disconnect();
    let request_changes = async |request: &str| {
        let form = format!("do=return&revision=1&text=More&request={request}");
        let (status, page) = pat.post("/tasks/1/review?submission=1", &form).await;
        assert!(status == 200 && page.contains("Queued. It is applied"), "{status} {page}");
    };

    request_changes("first").await;
    let (own, other, (_, page)) =
        tokio::join!(inbox(&lap, "pat"), inbox(&lap, "bob"), pat.get("/"));
    assert!(!has_review(&own) && own["queuedAnswers"][0]["text"] == "More", "{own}");
    assert!(other["queuedAnswers"].is_null(), "{other}");
    assert!(page.contains(ANSWERED) && !page.contains("id=\"review-1-"), "{page}");
    assert_eq!(board(&desk, "show").await["task"]["stage"], "review");

    // Without the answer, the Inbox asks again.
    assert_eq!(pat.post("/", "do=discard_action&id=1").await.0, 303);
    let page = pat.get("/").await.1;
    assert!(!page.contains(ANSWERED) && page.contains("id=\"review-1-"), "{page}");

    request_changes("second").await;
    lap.reconnect_all();
    let shown = wait::until("the request for changes", TIMEOUT, async || {
        let shown = board(&desk, "show").await;
        if shown["task"]["stage"] == "review" { Err(shown) } else { Ok(shown) }
    })
    .await;
    assert_eq!(shown["steps"].to_string().matches("More").count(), 1, "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn message_with_a_queued_reply_has_no_reply_field() {
    let [desk, lap, _pi] = three_voters(["desk", "lap", "pi"]).await;
    // The first write registers pat.
    add(&desk, json!({})).await;
    let mut ids = Vec::new();
    for question in ["Which tax rate?", "Which currency?"] {
        let input = json!({"to": "person:pat", "text": question});
        ids.push(text(&call(&desk, &codex("a"), "send", input).await["messageId"]));
    }
    let pat = sign_in(&lap, "pat").await;
    assert!(inbox(&lap, "pat").await["queuedReplies"].is_null());
    lap.disconnect();

    let caller = Caller::Other("person:pat".to_owned());
    let reply = json!({"messageId": ids[0], "text": "19"});
    lap.http().call_as(&caller, "reply", reply, Some("r-1")).await.unwrap();
    assert_eq!(inbox(&lap, "pat").await["queuedReplies"], json!([ids[0]]));
    let page = pat.get("/").await.1;
    let has_field = |id: &str| page.contains(&format!("id=\"reply-{id}\""));
    assert!(page.contains(ANSWERED) && !has_field(&ids[0]) && has_field(&ids[1]), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn clone_without_a_majority_says_why_it_fails_and_what_to_do() {
    let [_desk, lap, _pi] = three_voters(["desk", "lap", "pi"]).await;
    let clone = async || lap.http().post("/api/repos/shop/clone", &json!({})).await.unwrap_err();
    assert_eq!(clone().await.code(), "not_found");
    lap.disconnect();
    let error = clone().await;
    assert_eq!(error.code(), "no_quorum");
    for part in ["cannot confirm", "wake the other machines", "`nexus status`"] {
        assert!(error.to_string().contains(part), "{error}");
    }
}
