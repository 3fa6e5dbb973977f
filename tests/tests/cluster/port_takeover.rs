//! Another program takes a crashed node's port, and gets neither the token nor a message.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use nexus_tests::command::Running;
use nexus_tests::process::{Node, TIMEOUT};
use serde_json::json;

/// Answers every request with 401, as an older node does, and records what it receives.
fn listen(listener: TcpListener) -> Arc<Mutex<String>> {
    let received = Arc::<Mutex<String>>::default();
    let notes = Arc::clone(&received);
    // The thread ends with the test.
    std::thread::spawn(move || {
        let body = r#"{"ok":false,"code":"unauthorized","error":"token is missing"}"#;
        let head = format!("HTTP/1.1 401 Unauthorized\r\ncontent-length: {}\r\n\r\n", body.len());
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let notes = Arc::clone(&notes);
            let answer = format!("{head}{body}");
            std::thread::spawn(move || {
                let mut bytes = [0; 4096];
                while let Ok(count @ 1..) = stream.read(&mut bytes) {
                    notes.lock().unwrap().push_str(&String::from_utf8_lossy(&bytes[..count]));
                    stream.write_all(answer.as_bytes()).ok();
                }
            });
        }
    });
    received
}

#[tokio::test(flavor = "multi_thread")]
async fn process_on_a_crashed_nodes_port_gets_no_secrets() {
    let mut node = Node::bootstrap("crashed").await;
    let url = node.http().url().to_owned();
    let token = node.http().token();
    node.kill();
    let received = listen(TcpListener::bind(url.strip_prefix("http://").unwrap()).unwrap());
    let message = r#"{"message": "a secret"}"#;
    for (arguments, words) in [
        (&["status"][..], "crashed or was killed"),
        (&["down"], "does not prove that it is the node"),
        (&["call", "send_message", message], "does not prove that it is the node"),
    ] {
        let ended = node.nexus(arguments).await;
        assert_eq!(ended.code(), 3, "{arguments:?}: {ended}");
        assert!(ended.stderr.contains(words), "{ended}");
    }
    // A hook says nothing when it fails.
    let event = json!({"hook_event_name": "UserPromptSubmit", "session_id": "c", "prompt": "x"});
    let hook = node.command(&["hook", "claude"]);
    let ended = Running::with_stdin(hook, event.to_string().as_bytes()).wait(TIMEOUT).await;
    assert_eq!((ended.code(), ended.stdout.as_str()), (0, ""), "{ended}");
    let received = received.lock().unwrap().clone();
    // `down` makes two calls, the first for the forecast.
    assert_eq!(received.matches("GET /api/proof?nonce=").count(), 5, "{received}");
    assert_eq!(received.matches("HTTP/1.1").count(), 5, "{received}");
    assert!(!received.contains(&token) && !received.contains("secret"), "{received}");
    // Once the node is back, on another port, everything works again.
    node.start(&[]).await;
    let _told = node.nexus(&["status"]).await.success();
}
