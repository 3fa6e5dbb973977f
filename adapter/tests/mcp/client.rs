//! The HTTP client as the command line uses it: one attempt, and a typed result or error.

use crate::support::{Action, FakeNode, TIMEOUT};
use nexus_adapter::{ClientError, EndpointSource, LocalNode};
use nexus_contract::http::{Done, Health, PATH_HEALTH, ToolCall};
use nexus_contract::{ApiError, ErrorCode};
use nexus_rt::Jobs;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

#[tokio::test]
async fn results_and_errors_are_typed() {
    let data = tempfile::tempdir().unwrap();
    let node = LocalNode::new(EndpointSource::folder(data.path()));
    let away = node.get::<Done>("/health").await.unwrap_err();
    assert!(matches!(away, ClientError::NotReachable { maybe_executed: false, .. }), "{away}");

    let conflict = ApiError::new(ErrorCode::Conflict, "name is taken: give another");
    let actions = vec![Action::Refuse(conflict.clone()), Action::Result(json!({"profile": {}}))];
    let _fake = FakeNode::start(data.path(), actions).await;
    let done: Done = node.delete("/api/invites/i-1").await.unwrap();
    assert_eq!(done, Done::new("invite i-1 is withdrawn"));
    let call = ToolCall {
        tool: "set_profile".into(),
        args: json!({"name": "x"}),
        instance_id: Some("cli-user".into()),
        ..ToolCall::default()
    };
    match node.call(&call).await {
        Err(ClientError::Refused(error)) => assert_eq!(error, conflict),
        other => panic!("{other:?}"),
    }
    assert_eq!(node.call(&call).await.unwrap()["profile"], json!({}));
    assert!(node.get_text(PATH_HEALTH).await.unwrap().contains("nexus"));
    // A response without the fields of this version does not come from such a node.
    let odd = node.get::<Health>(PATH_HEALTH).await.unwrap_err();
    assert!(odd.to_string().contains("not a node of this version"), "{odd}");
}

/// Starts a program that is not a node: it reads a little from each connection, writes these bytes,
/// and closes.
async fn other_program(response: &'static [u8], jobs: &Jobs) -> EndpointSource {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let token = jobs.token();
    jobs.spawn("other program", async move {
        let serve = async {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut some = [0; 64];
                let read = stream.read(&mut some).await.unwrap();
                assert!(read > 0);
                // Closing with unread input resets the connection.
                stream.write_all(response).await.unwrap();
            }
        };
        token.run_until_cancelled(serve).await;
    });
    EndpointSource {
        endpoint: Some(address.to_string()),
        ..EndpointSource::folder(std::path::Path::new("/nowhere"))
    }
}

#[tokio::test]
async fn only_writes_have_an_unknown_outcome() {
    const HTML: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\n<html>";
    const JSON: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{\"a\": []}";
    const BARE: &[u8] = b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n";
    let jobs = Jobs::new();
    let unknown = ErrorCode::UnknownOutcome;
    let unreachable = ErrorCode::NodeUnreachable;
    for (response, words, write) in [
        // Like a node that dies during a call.
        (&b""[..], "", unknown),
        (b"SSH-2.0-OpenSSH_9.6\r\n", "is not a nexus node: it does not speak HTTP", unreachable),
        (b"220 mail.example ESMTP\r\n", "is not a nexus node: it does not speak HTTP", unreachable),
        (HTML, "is not a nexus node", unreachable),
        (BARE, "is not a nexus node (HTTP 404 Not Found)", unreachable),
        // Like a node of a future version.
        (JSON, "not a node of this version", unknown),
    ] {
        let node = LocalNode::new(other_program(response, &jobs).await);
        let tool = |tool: &str| ToolCall { tool: tool.into(), ..ToolCall::default() };
        let health = node.get::<Health>(PATH_HEALTH).await.unwrap_err();
        let events = node.call(&tool("list_events")).await.unwrap_err();
        let sent = node.call(&tool("send_message")).await.unwrap_err();
        for (error, code) in [(health, unreachable), (events, unreachable), (sent, write)] {
            let error = error.into_api_error(None);
            assert_eq!(error.code, code, "{error}");
            assert!(error.to_string().contains(words), "{error}");
            if code == unreachable {
                assert!(error.to_string().contains("--endpoint or NEXUS_ENDPOINT"), "{error}");
            }
        }
    }
    assert!(jobs.shutdown(TIMEOUT).await.is_empty());
}
