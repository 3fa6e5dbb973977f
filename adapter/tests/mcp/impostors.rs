//! Node authentication: another program on the node's port gets neither the token nor the call.

use std::path::Path;
use std::sync::{Arc, Mutex};

use crate::support::{Action, FakeNode, TIMEOUT, TOKEN};
use nexus_adapter::{ClientError, EndpointSource, LocalNode, proof};
use nexus_contract::ErrorCode;
use nexus_contract::http::ToolCall;
use nexus_rt::Jobs;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

/// A server that is not a node. It records its input, and responds to each request.
struct Impostor {
    address: String,
    received: Arc<Mutex<Vec<u8>>>,
    jobs: Jobs,
}

/// The behaviour of an [`Impostor`].
#[derive(Clone)]
enum Behaviour {
    /// Sends this response to every request.
    Fixed(String),
    /// Relays everything to the node at this address.
    Relay(String),
}

impl Impostor {
    async fn start(at: &str, behaviour: Behaviour) -> Self {
        let listener = TcpListener::bind(at).await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let received = Arc::<Mutex<Vec<u8>>>::default();
        let jobs = Jobs::new();
        let recorded = Arc::clone(&received);
        let token = jobs.token();
        jobs.spawn("stranger", async move {
            let serve = async {
                loop {
                    let (mut client, _) = listener.accept().await.unwrap();
                    serve(&mut client, &behaviour, &recorded).await;
                }
            };
            token.run_until_cancelled(serve).await;
        });
        Self { address, received, jobs }
    }

    /// Stops the server, and returns everything that it received.
    async fn end(self) -> String {
        assert!(self.jobs.shutdown(TIMEOUT).await.is_empty());
        String::from_utf8(self.received.lock().unwrap().clone()).unwrap()
    }
}

async fn serve(client: &mut TcpStream, behaviour: &Behaviour, recorded: &Mutex<Vec<u8>>) {
    let mut node = match behaviour {
        Behaviour::Fixed(_) => None,
        Behaviour::Relay(node) => Some(TcpStream::connect(node).await.unwrap()),
    };
    let mut request = vec![0; 4096];
    let mut response = vec![0; 4096];
    loop {
        let count = client.read(&mut request).await.unwrap_or(0);
        if count == 0 {
            return;
        }
        recorded.lock().unwrap().extend_from_slice(&request[..count]);
        let answer = match (&mut node, behaviour) {
            (Some(node), _) => {
                node.write_all(&request[..count]).await.unwrap();
                let count = node.read(&mut response).await.unwrap();
                &response[..count]
            }
            (None, Behaviour::Fixed(words)) => words.as_bytes(),
            (None, Behaviour::Relay(_)) => unreachable!(),
        };
        client.write_all(answer).await.unwrap();
    }
}

fn answer(status: &str, body: &str) -> Behaviour {
    let length = body.len();
    Behaviour::Fixed(format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\n\r\n{body}"))
}

fn call() -> ToolCall {
    let args = json!({"message": "a secret"});
    ToolCall { tool: "send_message".into(), args, ..ToolCall::default() }
}

/// Writes the files that a node at this address leaves behind when it crashes.
fn write_stale_files(data: &Path, address: &str) {
    let file = json!({"address": format!("http://{address}"), "pid": 1, "startedAt": 1});
    std::fs::write(data.join("endpoint.json"), file.to_string()).unwrap();
    std::fs::write(data.join("token"), TOKEN).unwrap();
    std::fs::write(data.join("lock"), r#"{"pid":1,"since":1}"#).unwrap();
}

#[tokio::test]
async fn impostor_on_a_stale_port_gets_no_token_or_call() {
    let data = tempfile::tempdir().unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    // The same token, as after a start on another port.
    let _node = FakeNode::start(elsewhere.path(), vec![Action::Result(json!({}))]).await;
    let real = EndpointSource::folder(elsewhere.path()).resolve().unwrap().url;
    let real = real.trim_start_matches("http://").to_owned();
    let unauthorized = r#"{"ok":false,"code":"unauthorized","error":"token is missing"}"#;
    let wrong = proof::Answer::new("another", "00", "http://x");
    let wrong = serde_json::to_string(&wrong).unwrap();
    let unreachable = ErrorCode::NodeUnreachable;
    let refused = ErrorCode::Unauthorized;
    for (behaviour, code, words) in [
        (answer("200 OK", "<html>"), unreachable, "not a nexus node (HTTP 200 OK)"),
        (answer("404 Not Found", ""), unreachable, "not a nexus node (HTTP 404 Not Found)"),
        (Behaviour::Fixed("SSH-2.0-OpenSSH_9.6\r\n".into()), unreachable, "does not speak HTTP"),
        (
            answer("401 Unauthorized", unauthorized),
            unreachable,
            "does not prove that it is the node",
        ),
        (answer("200 OK", &wrong), refused, "was not sent"),
        (Behaviour::Relay(real), refused, "was not sent"),
    ] {
        let impostor = Impostor::start("127.0.0.1:0", behaviour).await;
        write_stale_files(data.path(), &impostor.address);
        let node = LocalNode::new(EndpointSource::folder(data.path()));
        let error = node.call(&call()).await.unwrap_err().into_api_error(None);
        assert_eq!(error.code, code, "{error}");
        assert!(error.to_string().contains(words), "{words}: {error}");
        let received = impostor.end().await;
        assert!(received.starts_with("GET /api/proof?nonce="), "{received}");
        assert!(!received.contains(TOKEN) && !received.contains("secret"), "{received}");
        assert_eq!(received.matches("HTTP/1.1").count(), 1, "{received}");
    }
}

#[tokio::test]
async fn each_connection_is_authenticated() {
    let data = tempfile::tempdir().unwrap();
    let first = FakeNode::start(data.path(), vec![Action::Result(json!({}))]).await;
    let node = LocalNode::new(EndpointSource::folder(data.path()));
    for _ in 0..3 {
        node.call(&call()).await.unwrap();
    }
    let address = node.source().resolve().unwrap().url;
    drop(first);
    let impostor = Impostor::start(address.trim_start_matches("http://"), answer("200 OK", "{}"));
    let impostor = impostor.await;
    // The client may not have noticed yet that its old connection is gone, and try that first.
    node.call(&call()).await.unwrap_err();
    let error = node.call(&call()).await.unwrap_err();
    let unsent = matches!(error, ClientError::NotReachable { maybe_executed: false, .. });
    assert!(unsent, "{error}");
    let received = impostor.end().await;
    assert!(!received.contains(TOKEN) && !received.contains("secret"), "{received}");
}

#[tokio::test]
async fn explicit_address_may_be_a_port_forward() {
    let data = tempfile::tempdir().unwrap();
    let _node = FakeNode::start(data.path(), vec![Action::Result(json!({}))]).await;
    let real = EndpointSource::folder(data.path()).resolve().unwrap().url;
    let real = real.trim_start_matches("http://").to_owned();
    let forward = Impostor::start("127.0.0.1:0", Behaviour::Relay(real)).await;
    let given = |token: &str| EndpointSource {
        endpoint: Some(forward.address.clone()),
        token: Some(token.to_owned()),
        ..EndpointSource::folder("/nowhere")
    };
    LocalNode::new(given(TOKEN)).call(&call()).await.unwrap();
    let error = LocalNode::new(given("another")).call(&call()).await.unwrap_err();
    assert!(error.to_string().contains("token is wrong"), "{error}");
    assert!(!forward.end().await.contains("another"));
}

#[tokio::test]
async fn an_older_node_is_recognised_by_its_lock() {
    let data = tempfile::tempdir().unwrap();
    let fake = FakeNode::start_older(data.path(), vec![Action::Result(json!({}))]).await;
    let client = || LocalNode::new(EndpointSource::folder(data.path()));
    let node = client().of_any_version();
    let lock = std::fs::File::create(data.path().join("lock")).unwrap();
    lock.lock().unwrap();
    let holds = |text: &str| std::fs::write(data.path().join("lock"), text).unwrap();
    holds(r#"{"pid":1,"since":1,"http":null}"#);
    node.call(&call()).await.unwrap();
    let error = client().call(&call()).await.unwrap_err().to_string();
    assert!(error.contains("run `nexus restart`"), "{error}");
    // Another process holds the lock, and has not written its address yet.
    holds(r#"{"pid":2,"since":2}"#);
    let node = client().of_any_version();
    let error = node.call(&call()).await.unwrap_err().to_string();
    assert!(error.contains("older version"), "{error}");
    holds(r#"{"pid":1,"since":1}"#);
    node.call(&call()).await.unwrap();
    // The node has crashed.
    drop(lock);
    client().of_any_version().call(&call()).await.unwrap_err();
    assert_eq!(fake.calls().len(), 2);
}
