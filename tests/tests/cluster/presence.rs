//! The presence of conversations while their machines go offline and return.

use std::time::Duration;

use nexus_tests::call::Caller;
use nexus_tests::process::{Node, TIMEOUT, every_role, text};
use nexus_tests::wait;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::Instant;

fn codex(name: &str) -> Caller {
    Caller::Codex(name.to_owned())
}

async fn call(node: &Node, by: &Caller, tool: &str, args: Value) -> Value {
    let answer = node.http().call_as(by, tool, args.clone(), None).await;
    answer.unwrap_or_else(|failed| panic!("{tool} {args} on {}: {failed}", node.name()))
}

/// Returns a conversation's entry in `/api/peers`, or null.
async fn shown(node: &Node, id: &str) -> Value {
    let path = "/api/peers?includeOffline=true";
    let list = node.http().get(path).await.unwrap_or_else(|failed| panic!("peers: {failed}"));
    let mut peers = list["peers"].as_array().unwrap().iter();
    peers.find(|peer| peer["id"] == id).cloned().unwrap_or(Value::Null)
}

/// Waits until a conversation has a status on all of these nodes.
async fn status(nodes: &[&Node], by: &Caller, wanted: &str) {
    for node in nodes {
        wait::until(&format!("{} {wanted}", by.id()), TIMEOUT, async || {
            let shown = shown(node, &by.id()).await;
            if shown["status"] == wanted { Ok(()) } else { Err(shown) }
        })
        .await;
    }
}

/// Watches a node for so long; nothing may be written meanwhile.
async fn quiet(node: &Node, span: Duration) {
    let applied =
        async || node.http().get("/api/digest").await.unwrap()["now"]["index"].as_u64().unwrap();
    let since = Instant::now();
    let before = applied().await;
    wait::until("the end of a quiet time", TIMEOUT, async || {
        assert_eq!(applied().await, before, "an idle cluster writes");
        if since.elapsed() >= span { Ok(()) } else { Err("still quiet") }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn conversations_go_offline_and_return_with_their_machine() {
    let [one, mut two, three, four] = every_role(["one", "two", "three", "four"]).await;
    let stays = codex("stays");
    let goes = codex("goes");
    call(&one, &stays, "set_profile", json!({"name": "stays"})).await;
    call(&two, &goes, "set_profile", json!({"name": "goes"})).await;
    status(&[&one, &three, &four], &goes, "idle").await;
    two.kill();
    status(&[&one, &three, &four], &goes, "offline").await;
    // The exact delay is tested without a clock, in `raft/src/membership/nodes.rs`.
    status(&[&one, &three, &four], &stays, "idle").await;
    // An offline conversation keeps its name and gets mail, and the sender sees its status.
    let sent = call(&one, &stays, "send", json!({"to": "goes", "text": "for later"})).await;
    assert_eq!(sent["to"], json!({"id": goes.id(), "name": "goes", "status": "offline"}));

    // Nothing changes any more, so nothing is written.
    quiet(&one, Duration::from_secs(3)).await;

    two.start(&[]).await;
    status(&[&one, &two, &three, &four], &goes, "idle").await;
    let read = call(&two, &goes, "read", json!({})).await;
    assert_eq!(text(&read["messages"][0]["text"]), "for later");
}

/// Begins a waiting read on a connection of its own.
async fn begin_read(node: &Node, id: &str) -> TcpStream {
    let address = node.http().url().trim_start_matches("http://");
    let body = json!({"tool": "read", "args": {"waitSeconds": 50}, "conversation": id}).to_string();
    let request = format!(
        "POST /api/tools/call HTTP/1.1\r\nhost: {address}\r\nauthorization: Bearer {}\r\n\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        node.http().token(),
        body.len(),
    );
    let mut connection = TcpStream::connect(address).await.unwrap();
    connection.write_all(request.as_bytes()).await.unwrap();
    connection
}

#[tokio::test(flavor = "multi_thread")]
async fn many_waiting_reads_leave_room_for_other_clients() {
    const READERS: usize = 600;
    nexus_rt::platform::raise_open_file_limit().unwrap();
    let node = Node::bootstrap("desk").await;
    let mut connections = Vec::new();
    for number in 0..READERS {
        connections.push(begin_read(&node, &format!("bot{number}:a")).await);
    }

    wait::until("all readers", TIMEOUT, async || {
        let list = node.nexus(&["peers", "--json"]).await.success().json();
        let peers = list["peers"].as_array().unwrap();
        let count = peers.iter().filter(|peer| peer["status"] == "listening").count();
        if count == READERS { Ok(()) } else { Err(count) }
    })
    .await;
    let sent = node.nexus(&["send", "bot599", "Still there?"]).await.success();
    assert!(sent.stdout.contains("at once"), "{sent}");
}
