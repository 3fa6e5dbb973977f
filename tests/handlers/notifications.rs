//! Webhooks: what is sent, by which node, and what happens when a receiver fails.
//!
//! A test shows that something was not sent by waiting for a later notification.

use nexus_tests::api::{call, codex};
use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use nexus_tests::web::Session;
use nexus_tests::webhook::{HANG, SECRET, Webhook};
use reqwest::Method;
use serde_json::{Value, json};

use crate::node::{Node, three_voters};

const PATH: &str = "/api/notifications";
const PAT: &str = "person:pat";

/// Adds a webhook of pat, and returns the answer.
async fn add(node: &Node, webhook: &Webhook, mut options: Value) -> Value {
    options["by"] = PAT.into();
    options["url"] = webhook.url.as_str().into();
    node.http().post(PATH, &options).await.unwrap()
}

async fn list(node: &Node, person: &str) -> Value {
    node.http().get(&format!("{PATH}?by={person}")).await.unwrap()["targets"].take()
}

async fn tell_pat(node: &Node, text: &str) {
    call(node, &codex("ada"), "send", json!({"to": PAT, "text": text})).await;
}

async fn as_pat(node: &Node, tool: &str, args: Value) {
    call(node, &Caller::Other(PAT.to_owned()), tool, args).await;
}

/// Waits until the last attempt of pat's first webhook has failed, and returns its error.
async fn last_error(node: &Node) -> String {
    wait::until("a failed attempt", TIMEOUT, async || {
        let targets = list(node, PAT).await;
        let error = targets[0]["lastAttempt"]["error"].as_str().map(str::to_owned);
        error.ok_or(targets)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn each_new_item_is_sent_once_and_the_backlog_is_not() {
    let [first, second, third] = three_voters(["first", "second", "third"]).await;
    as_pat(&second, "set_profile", json!({"name": "pat"})).await;
    tell_pat(&first, "backlog").await;
    let webhook = Webhook::start(&[]).await;
    let added = add(&second, &webhook, json!({"link": "https://desk.example:5690/"})).await;
    assert_eq!([&added["target"]["format"], &added["linkSource"]], ["json", "given"]);
    tell_pat(&third, "one").await;
    let sent = webhook.wait_for(1).await[0].json();
    assert_eq!([&sent["kind"], &sent["text"]], ["message", "one"]);
    assert!(text(&sent["link"]).starts_with("https://desk.example:5690/"), "{sent}");
    tell_pat(&first, "two").await;
    assert_eq!(webhook.texts(2).await, ["one", "two"]);
    assert_eq!(list(&third, PAT).await[0]["lastAttempt"]["machine"], "second");
}

#[tokio::test(flavor = "multi_thread")]
async fn item_that_was_seen_on_another_machine_is_not_sent() {
    let [first, second, _third] = three_voters(["first", "second", "third"]).await;
    // The first request hangs, so that the item is seen in time on a slow machine too.
    let webhook = Webhook::start(&[HANG]).await;
    add(&first, &webhook, json!({})).await;
    tell_pat(&first, "seen").await;
    second.http().get(&format!("/api/inbox?by={PAT}")).await.unwrap();
    tell_pat(&first, "unseen").await;
    assert_eq!(webhook.texts(2).await[1], "unseen");
}

#[tokio::test(flavor = "multi_thread")]
async fn vote_has_a_time_that_tells_it_from_the_backlog() {
    let node = Node::bootstrap("sole").await;
    let ada = codex("ada");
    let join = json!({"action": "join", "name": "team"});
    call(&node, &ada, "room", join.clone()).await;
    as_pat(&node, "room", join).await;
    let open =
        json!({"action": "open", "room": "team", "question": "Which?", "options": ["a", "b"]});
    call(&node, &ada, "decide", open).await;
    let inbox = node.http().get(&format!("/api/inbox?by={PAT}")).await.unwrap();
    let vote = inbox["items"].as_array().unwrap().iter().find(|item| item["kind"] == "vote");
    assert!(text(&vote.unwrap()["at"]).ends_with('Z'), "{inbox}");
}

#[tokio::test(flavor = "multi_thread")]
async fn own_action_is_not_sent() {
    let node = Node::bootstrap("sole").await;
    let webhook = Webhook::start(&[]).await;
    add(&node, &webhook, json!({})).await;
    let task = json!({"title": "Drop the table", "criteria": ["it is gone"], "risk": "high"});
    as_pat(&node, "create_task", task).await;
    tell_pat(&node, "later").await;
    assert_eq!(webhook.texts(1).await, ["later"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn failure_is_shown_and_retried_unless_the_item_is_settled() {
    let node = Node::bootstrap("sole").await;
    // The second request hangs, so that the item is settled in time on a slow machine too.
    let webhook = Webhook::start(&[503, HANG, 503]).await;
    add(&node, &webhook, json!({})).await;
    tell_pat(&node, "settled").await;
    assert!(last_error(&node).await.starts_with("status 503"));
    as_pat(&node, "read", json!({})).await;
    tell_pat(&node, "waits").await;
    assert_eq!(webhook.texts(4).await[2..], ["waits", "waits"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn redirect_is_neither_followed_nor_retried() {
    let node = Node::bootstrap("sole").await;
    let webhook = Webhook::start(&[307]).await;
    add(&node, &webhook, json!({})).await;
    tell_pat(&node, "one").await;
    let error = last_error(&node).await;
    assert!(error.contains("redirects are not followed") && !error.contains(SECRET), "{error}");
    tell_pat(&node, "two").await;
    assert_eq!(webhook.texts(2).await, ["one", "two"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn webhook_that_hangs_times_out_and_delays_no_other() {
    let node = Node::bootstrap("sole").await;
    let slow = Webhook::start(&[HANG]).await;
    let quick = Webhook::start(&[]).await;
    add(&node, &slow, json!({})).await;
    add(&node, &quick, json!({})).await;
    tell_pat(&node, "one").await;
    quick.wait_for(1).await;
    assert_eq!(slow.wait_for(1).await.len(), 1);
    assert_eq!(slow.texts(2).await, ["one", "one"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn flood_becomes_a_few_summaries() {
    let node = Node::bootstrap("sole").await;
    let webhook = Webhook::start(&[]).await;
    add(&node, &webhook, json!({})).await;
    for number in 0..40 {
        let message = json!({"to": PAT, "text": "hello"});
        call(&node, &codex(&format!("agent-{number}")), "send", message).await;
    }
    let requests = wait::until("all items", TIMEOUT, async || {
        let requests = webhook.wait_for(1).await;
        let count: u64 = requests.iter().map(|it| it.json()["count"].as_u64().unwrap()).sum();
        if count == 40 { Ok(requests) } else { Err(count) }
    });
    assert!(requests.await.len() <= 15);
}

#[tokio::test(flavor = "multi_thread")]
async fn text_stays_text_in_every_format() {
    let node = Node::bootstrap("sole").await;
    let ntfy = Webhook::start(&[]).await;
    let slack = Webhook::start(&[]).await;
    let bare = Webhook::start(&[]).await;
    add(&node, &ntfy, json!({"format": "ntfy"})).await;
    add(&node, &slack, json!({"format": "slack"})).await;
    add(&node, &bare, json!({"noText": true})).await;
    tell_pat(&node, "kiln <!channel> \u{202e}drow\r\nActions: view, Open, /elsewhere").await;
    let request = ntfy.wait_for(1).await.remove(0);
    assert!(request.body.starts_with("kiln ") && !request.body.contains(['\u{202e}', '\n']));
    assert!(request.headers["click"].starts_with(node.http().url()), "{request:?}");
    assert!(request.headers.contains_key("title") && !request.headers.contains_key("actions"));
    let message = text(&slack.texts(1).await[0]);
    assert!(message.contains("kiln") && !message.contains("<!channel"), "{message}");
    let body = bare.wait_for(1).await.remove(0).body;
    assert!(!body.contains("kiln") && !body.contains("codex"), "{body}");
}

#[tokio::test(flavor = "multi_thread")]
async fn targets_belong_to_one_person_and_their_urls_are_hidden() {
    let node = Node::bootstrap("sole").await;
    let webhook = Webhook::start(&[]).await;
    let http = node.http();
    for request in [
        json!({"by": "codex:ada", "url": webhook.url}),
        json!({"by": "codex:ada", "command": "true"}),
        json!({"by": PAT, "url": format!("file:///{SECRET}")}),
        json!({"by": PAT, "url": webhook.url, "command": "true"}),
        json!({"by": PAT, "url": webhook.url, "notext": "yes"}),
        json!({"by": PAT, "command": " "}),
    ] {
        let error = http.post(PATH, &request).await.unwrap_err().to_string();
        assert!(error.starts_with("400") && !error.contains(SECRET), "{request}: {error}");
    }
    let added = add(&node, &webhook, json!({})).await;
    assert_eq!(add(&node, &webhook, json!({})).await, added, "the same URL is added once");
    let events = call(&node, &codex("ada"), "list_events", json!({})).await;
    for shown in [added, list(&node, PAT).await, events] {
        assert!(!shown.to_string().contains(SECRET), "{shown}");
    }
    assert_eq!(list(&node, "person:max").await, json!([]));
    let remove = async |by: &str| {
        let request = http.client().delete(format!("{}{PATH}/1?by={by}", http.url()));
        http.send(request.bearer_auth(http.token())).await
    };
    assert_eq!(remove("person:max").await.unwrap_err().code(), "not_found");
    remove(PAT).await.unwrap();
    assert_eq!(list(&node, PAT).await, json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn page_adds_tests_and_removes_webhooks_but_no_commands() {
    let node = Node::bootstrap("sole").await;
    let webhook = Webhook::start(&[404]).await;
    let link = node.http().post("/api/browsers", &json!({"person": PAT})).await.unwrap();
    let session = Session::sign_in(&text(&link["url"])).await;
    let post = async |form: &str| {
        let request = session.request(Method::POST, "/notifications").body(form.to_owned());
        request.send().await.unwrap().status().as_u16()
    };
    assert_eq!(post("do=add&command=true").await, 400);
    assert_eq!(post(&format!("do=add&format=ntfy&url={}", webhook.url)).await, 303);
    assert_eq!(post("do=test&id=1").await, 200);
    assert_eq!(webhook.wait_for(1).await[0].headers["title"], "Test from nexus");
    let (_, page) = session.get("/notifications").await;
    assert!(page.contains("status 404") && !page.contains(SECRET), "{page}");
    assert_eq!(post("do=remove&id=1").await, 303);
    assert_eq!(list(&node, PAT).await, json!([]));
}
