//! The threads between agents in Chat, without a browser.

use nexus_contract::rights::PATH_RIGHTS;
use nexus_tests::api::mail::{register, state};
use nexus_tests::api::{call, codex};
use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use reqwest::Method;
use serde_json::json;

use crate::node::{Node, three_colleagues};
use crate::task_pages::sign_in;

const THREAD: &str = "/chat/threads/codex:a?with=codex:b";
const LIST: &str = "/chat?view=threads";

async fn send(node: &Node, by: &Caller, to: &str, words: &str) -> String {
    text(&call(node, by, "send", json!({"to": to, "text": words})).await["messageId"])
}

#[tokio::test(flavor = "multi_thread")]
async fn thread_is_shown_only_to_the_owners_of_its_agents() {
    let [desk, lap, guest] = three_colleagues(["desk", "lap", "guest"]).await;
    register(&lap, &codex("b"), "b").await;
    send(&desk, &codex("a"), "b", "zeppelin").await;
    for (node, name) in [(&desk, "ann"), (&lap, "ben")] {
        assert!(sign_in(node, name).await.get(THREAD).await.1.contains("zeppelin"));
    }

    desk.http().post(PATH_RIGHTS, &json!({"who": "guest", "rights": ["read"]})).await.unwrap();
    let session = sign_in(&guest, "mei").await;
    for path in [THREAD.to_owned(), format!("{THREAD}&before=99"), format!("{THREAD}&q=zep")] {
        let (status, page) = session.get(&path).await;
        assert_eq!((status, page.contains("zeppelin")), (404, false), "{path}");
    }
    assert!(!session.get(LIST).await.1.contains("/chat/threads/"));
}

#[tokio::test(flavor = "multi_thread")]
async fn thread_is_live_paged_and_read_only() {
    let node = Node::bootstrap("desk").await;
    let a = codex("a");
    let b = codex("b");
    register(&node, &b, "b").await;
    let first = send(&node, &a, "b", "zeppelin").await;
    let session = sign_in(&node, "anna").await;
    let request = session.request(Method::GET, &format!("{THREAD}&live=0"));
    let mut stream = request.header("accept", "text/event-stream").send().await.unwrap();
    let mut received = Vec::new();
    for word in ["zeppelin", "balloon"] {
        while !String::from_utf8_lossy(&received).contains(word) {
            let chunk = tokio::time::timeout(TIMEOUT, stream.chunk()).await.unwrap();
            received.extend_from_slice(&chunk.unwrap().unwrap());
        }
        send(&node, &b, "codex:a", "balloon").await;
    }
    drop(stream);
    for _ in 0..50 {
        send(&node, &a, "b", "more").await;
    }
    let newest = session.get(THREAD).await.1;
    assert!(newest.contains("before=4") && !newest.contains("zeppelin"), "{newest}");
    assert!(session.get(&format!("{THREAD}&before=4")).await.1.contains("zeppelin"));
    let found = session.get(&format!("{THREAD}&q=ZEPPELIN")).await.1;
    assert!(found.contains(&format!("message-{first}")) && !found.contains("balloon"), "{found}");
    assert_eq!(session.post(THREAD, "do=send&text=hi").await.0, 404);
    assert_eq!(state(&node, &a, &first).await, "accepted");
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_of_people_and_broadcasts_are_not_threads() {
    let node = Node::bootstrap("desk").await;
    register(&node, &codex("b"), "b").await;
    call(&node, &codex("a"), "broadcast", json!({"text": "hi"})).await;
    send(&node, &Caller::Other("person:ben".into()), "b", "hi").await;
    send(&node, &codex("b"), "person:ben", "hi").await;
    let session = sign_in(&node, "anna").await;
    assert!(session.get(LIST).await.1.contains("No threads yet"));
    for path in [THREAD, "/chat/threads/codex:b?with=person:ben", "/chat/threads/codex:b"] {
        assert_eq!(session.get(path).await.0, 404, "{path}");
    }
}
