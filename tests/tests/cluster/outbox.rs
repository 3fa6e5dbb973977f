//! Without a quorum, messages are queued on the sender's machine, and delivered once when the
//! quorum returns.

mod long_waits;

use nexus_tests::api::texts;
use nexus_tests::call::{CallError, Caller};
use nexus_tests::process::{Node, TIMEOUT, text, three_voters};
use nexus_tests::wait;
use nexus_tests::web::Session;
use reqwest::Method;
use serde_json::{Value, json};

fn codex(name: &str) -> Caller {
    Caller::Codex(name.to_owned())
}

async fn call(node: &Node, by: &Caller, tool: &str, args: Value, id: Option<&str>) -> Value {
    let answer = node.http().call_as(by, tool, args.clone(), id).await;
    answer.unwrap_or_else(|failed| panic!("{tool} {args} on {}: {failed}", node.name()))
}

async fn register(node: &Node, by: &Caller, name: &str) {
    call(node, by, "set_profile", json!({"name": name}), None).await;
}

/// Returns what became of a message, as its sender sees it on a node.
async fn receipt(node: &Node, sender: &Caller, message: &str) -> Value {
    call(node, sender, "receipts", json!({"messageId": message}), None).await["receipts"][0].clone()
}

/// Reads until that many messages have come, and returns their texts in order.
async fn read(node: &Node, by: &Caller, count: usize) -> Vec<String> {
    let mut seen = Vec::new();
    wait::until("the messages", TIMEOUT, async || {
        let read = call(node, by, "read", json!({}), None).await;
        if read.get("stale").is_none() {
            seen.extend(read["messages"].as_array().unwrap().iter().map(|one| text(&one["text"])));
        }
        if seen.len() >= count { Ok(()) } else { Err(format!("{seen:?}")) }
    })
    .await;
    seen
}

async fn warnings(node: &Node) -> String {
    node.status().await["warnings"].to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_majority_messages_wait_and_then_arrive_once_and_in_order() {
    let [mut one, mut two, mut three] = three_voters(["one", "two", "three"]).await;
    let a = codex("a");
    let b = codex("b");
    register(&one, &a, "a").await;
    register(&two, &b, "b").await;
    call(&two, &b, "send", json!({"to": "a", "text": "question"}), None).await;
    let question = text(&call(&one, &a, "read", json!({}), None).await["messages"][0]["messageId"]);
    two.kill();
    three.kill();

    let sent = call(&one, &a, "send", json!({"to": "b", "text": "first"}), Some("r-1")).await;
    assert_eq!((&sent["state"], &sent["to"]["id"]), (&json!("queued-local"), &json!(b.id())));
    let first = text(&sent["messageId"]);
    let again = call(&one, &a, "send", json!({"to": "b", "text": "first"}), Some("r-1")).await;
    assert_eq!(text(&again["messageId"]), first, "the same call is the same message");
    let other = one.http().call_as(&a, "send", json!({"to": "b", "text": "other"}), Some("r-1"));
    assert_eq!(other.await.unwrap_err().code(), "conflict", "and another one is none");
    let answer = json!({"messageId": question, "text": "second"});
    let sent = call(&one, &a, "reply", answer, None).await;
    assert_eq!((&sent["state"], &sent["to"]["name"]), (&json!("queued-local"), &json!("b")));
    let posted = call(&one, &a, "send_message", json!({"message": "to all"}), None).await;
    assert_eq!((&posted["ok"], &posted["state"]), (&json!(true), &json!("queued-local")));
    assert!(posted.get("messageId").is_none(), "{posted}");
    let notice = text(&posted["message"]);
    assert!(notice.contains("`nexus inbox --discard "), "{notice}");
    assert_eq!(receipt(&one, &a, &first).await["state"], "queued-local");
    assert!(warnings(&one).await.contains("3 messages queued on this machine"));

    // Nothing of it is lost with the process.
    one.kill();
    one.start(&[]).await;
    assert_eq!(one.status().await["queued"], 3);
    two.start(&[]).await;
    assert_eq!(read(&two, &b, 2).await, ["first", "second"]);
    wait::until("an empty outbox", TIMEOUT, async || {
        let status = one.status().await;
        if status["queued"] == 0 { Ok(()) } else { Err(status) }
    })
    .await;
    let receipt = receipt(&one, &a, &first).await;
    assert_ne!(text(&receipt["messageId"]), first, "it has got its place in the log");
    assert!(["taken", "seen"].contains(&text(&receipt["state"]).as_str()), "{receipt}");
    let chat = call(&two, &b, "read_messages", json!({"latest": true}), None).await;
    assert_eq!((&chat["count"], &chat["messages"][0]["text"]), (&json!(1), &json!("to all")));
    let again = call(&one, &a, "send", json!({"to": "b", "text": "first"}), Some("r-1")).await;
    assert_eq!(again["messageId"], receipt["messageId"], "and a late repetition finds it");
    let nothing = call(&two, &b, "read", json!({}), None).await;
    assert_eq!(nothing["messages"], json!([]), "none came twice");
}

#[tokio::test(flavor = "multi_thread")]
async fn sleep_without_notice_loses_no_message() {
    let one = Node::bootstrap("one").await;
    let two = Node::join("two", &one, &["--voter"]).await;
    let a = codex("a");
    let b = codex("b");
    register(&one, &a, "a").await;
    register(&two, &b, "b").await;
    let voter = if text(&one.status().await["leader"]) == "one" { &one } else { &two };
    let (there, sender, reader) =
        if voter.name() == "one" { (&two, &b, &a) } else { (&one, &a, &b) };
    voter.freeze();
    for number in 0..3 {
        let note = json!({"to": reader.id(), "text": number.to_string()});
        let id = format!("r-{number}");
        let sent = call(there, sender, "send", note, Some(&id)).await;
        assert_eq!(sent["state"], "queued-local", "{sent}");
    }
    voter.thaw();
    assert_eq!(read(voter, reader, 3).await, ["0", "1", "2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_that_cannot_be_queued_fail_without_quorum() {
    let mut one = Node::bootstrap("one").await;
    let mut two = Node::join("two", &one, &["--voter"]).await;
    let a = codex("a");
    register(&two, &a, "a").await;
    one.kill();
    for (tool, args) in [
        ("send", json!({"to": "nobody", "text": "x"})),
        ("reply", json!({"messageId": "dm-000000000999", "text": "x"})),
        ("send_message", json!({"message": "x", "meetingId": "m-unknown"})),
        ("set_profile", json!({"name": "other"})),
    ] {
        let refused = two.http().call_as(&a, tool, args, None).await;
        let code = refused.as_ref().err().map(|failed| failed.code().to_owned());
        let code = code.unwrap_or_default();
        assert!(["no_quorum", "unknown_outcome"].contains(&code.as_str()), "{tool}: {refused:?}");
    }
    two.kill();
    std::fs::write(two.data().join("settings.json"), r#"{"outbox": false}"#).unwrap();
    two.start(&[]).await;
    let refused = two.http().call_as(&a, "send_message", json!({"message": "x"}), None).await;
    assert!(matches!(&refused, Err(CallError::Refused { .. })), "{refused:?}");
    one.start(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn outbox_drains_after_a_thousand_request_ids() {
    let one = Node::bootstrap("one").await;
    let mut two = Node::join("two", &one, &["--voter"]).await;
    let a = codex("a");
    register(&two, &a, "a").await;
    for number in 0..1_000 {
        let id = format!("r-{number}");
        call(&two, &a, "send_message", json!({"message": "x"}), Some(&id)).await;
    }
    one.freeze();
    for number in 0..3 {
        let post = json!({"message": format!("late {number}")});
        let id = format!("late-{number}");
        let posted = call(&two, &a, "send_message", post, Some(&id)).await;
        assert_eq!(posted["state"], "queued-local", "{posted}");
    }
    one.thaw();
    wait::until("an empty outbox", TIMEOUT, async || {
        let status = two.status().await;
        if status["queued"] == 0 { Ok(()) } else { Err(status) }
    })
    .await;
    let history = two.http().history().await.unwrap();
    let late: Vec<String> = history[1_000..].iter().map(|message| text(&message["text"])).collect();
    assert_eq!(late, ["late 0", "late 1", "late 2"]);
    two.terminate().await;
}

/// Reports a hook event of a Codex session, and returns the answer as text.
async fn hook(node: &Node, session: &str, event: &str) -> String {
    let input = json!({"hook_event_name": event, "session_id": session, "cwd": "/app"});
    node.http().hook("codex", &input).await.unwrap().to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_on_the_remaining_machine_get_each_message_once() {
    let one = Node::bootstrap("one").await;
    let mut two = Node::join("two", &one, &["--learner"]).await;
    let a = codex("a");
    let b = codex("b");
    let new = codex("new");
    register(&two, &a, "a").await;
    register(&two, &b, "b").await;
    one.freeze();

    // The first message is on its way to the leader when it is queued.
    let waiter = json!({"client": "codex", "sessionId": "b", "kind": "idle", "waiter": "w"});
    let (woken, sent) = tokio::join!(
        two.http().post("/api/wait", &waiter),
        call(&two, &a, "send", json!({"to": "b", "text": "question"}), Some("s-1")),
    );
    assert!(text(&woken.unwrap()["text"]).contains("question"));
    let question = text(&sent["messageId"]);
    for (id, expected) in [("r-1", "question"), ("r-1", "question"), ("r-2", "")] {
        assert_eq!(texts(&call(&two, &b, "read", json!({}), Some(id)).await).join(" "), expected);
    }
    let answer = json!({"messageId": question, "text": "forty-two"});
    let replied = call(&two, &b, "reply", answer.clone(), Some("s-2")).await;
    assert!(hook(&two, "a", "UserPromptSubmit").await.contains("forty-two"));
    assert_eq!(receipt(&two, &a, &question).await["answeredBy"], replied["messageId"]);

    hook(&two, "new", "UserPromptSubmit").await;
    assert!(call(&two, &a, "peers", json!({}), None).await.to_string().contains("codex:new"));
    call(&two, &a, "send", json!({"to": "codex:new", "text": "welcome"}), Some("s-3")).await;
    assert!(hook(&two, "new", "PostToolUse").await.contains("welcome"));
    call(&two, &a, "send", json!({"to": "b", "text": "later"}), Some("s-4")).await;
    assert!(two.status().await["outage"]["works"].to_string().contains("direct messages"));

    two.kill();
    one.thaw();
    two.start(&[]).await;
    wait::until("an empty outbox", TIMEOUT, async || {
        let status = two.status().await;
        if status["queued"] == 0 && status["outage"].is_null() { Ok(()) } else { Err(status) }
    })
    .await;
    let news = hook(&two, "b", "UserPromptSubmit").await;
    assert!(news.contains("1 new direct message") && !news.contains("question"), "{news}");
    assert!(!hook(&two, "a", "UserPromptSubmit").await.contains("forty-two"));
    let next = call(&two, &b, "read", json!({"count": 1}), Some("r-3")).await;
    assert_eq!((texts(&next).join(" "), &next["remaining"]), ("later".into(), &json!(0)));
    assert_eq!(read(&two, &new, 1).await, ["welcome"]);
    let retried = call(&two, &b, "reply", answer, Some("s-2")).await;
    assert_eq!(receipt(&two, &a, &question).await["answeredBy"], retried["messageId"]);
    assert_eq!(read(&two, &a, 1).await, ["forty-two"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn web_ui_explains_an_outage_and_shows_local_messages() {
    let one = Node::bootstrap("one").await;
    let two = Node::join("two", &one, &["--learner"]).await;
    let a = codex("a");
    register(&two, &a, "a").await;
    drop(two.nexus(&["inbox", "--as", "anna"]).await.success());
    let link = two.nexus(&["open", "--as", "anna", "--json"]).await.success().json();
    let session = Session::sign_in(&text(&link["url"])).await;
    let wait_for_page = async |language: &str, parts: &[&str], is_shown: bool| {
        wait::until(&format!("{parts:?} shown: {is_shown}"), TIMEOUT, async || {
            let request = session.request(Method::GET, "/machines");
            let answer = request.header("accept-language", language).send().await.unwrap();
            let is_ok = answer.status().is_success();
            let page = answer.text().await.unwrap();
            let is_match = parts.iter().all(|part| page.contains(part) == is_shown);
            if is_ok && is_match { Ok(()) } else { Err(page) }
        })
        .await;
    };

    one.freeze();
    let message = |words: &str| json!({"to": "person:anna", "text": words});
    let sent = call(&two, &a, "send", message("sent-alone"), Some("s-1")).await;
    let english = ["people on this machine", "Still works", "Waits", "nexus recover --help"];
    wait_for_page("en", &english, true).await;
    wait_for_page("zh", &["仍可使用", "等待恢复"], true).await;
    let inbox = session.get("/").await.1;
    assert!(inbox.contains("sent-alone") && inbox.contains("on this machine still arrive"));

    one.thaw();
    wait_for_page("en", &english, false).await;
    wait::until("an empty outbox", TIMEOUT, async || {
        let status = two.status().await;
        if status["queued"] == 0 { Ok(()) } else { Err(status) }
    })
    .await;
    // A button from the time of the outage must not mark a later message as read.
    call(&two, &a, "send", message("sent-later"), None).await;
    let form = format!("do=read&upto={}", text(&sent["messageId"]));
    let (status, page) = session.post("/", &form).await;
    assert!(status < 400, "{page}");
    assert!(two.nexus(&["inbox", "--as", "anna"]).await.stdout.contains("sent-later"));
}
