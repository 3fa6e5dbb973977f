//! A fake node with scripted answers, and a client that writes and reads raw JSON-RPC lines.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use nexus_adapter::stdio::{self, Options};
use nexus_adapter::{EndpointSource, proof};
use nexus_contract::catalog::ToolSet;
use nexus_contract::{ApiError, ErrorCode};
use nexus_rt::Jobs;
use nexus_vendors::hooks::Environment;
use serde_json::{Value, json};
use tokio::io::{
    AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream, Lines, ReadHalf, WriteHalf,
};
use tokio::net::TcpListener;
use tokio::sync::Notify;

/// The timeout for any wait in a test.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);
/// The token of the test's data folder.
pub(crate) const TOKEN: &str = "right-token";

/// The fake node's response to a call. The last one in its script is repeated.
#[derive(Clone, Debug)]
pub(crate) enum Action {
    /// Returns this result.
    Result(Value),
    /// Refuses with this error.
    Refuse(ApiError),
    /// Accepts the call and never answers.
    Hang,
    /// Answers like a program that is not a node.
    Foreign,
}

#[derive(Debug)]
struct Script {
    actions: Vec<Action>,
    calls: Vec<Value>,
}

/// The HTTP interface of a node, on a port of its own. Dropping it is like killing the node.
#[derive(Debug)]
pub(crate) struct FakeNode {
    script: Arc<(Mutex<Script>, Notify)>,
    runtime: Option<tokio::runtime::Runtime>,
}

impl FakeNode {
    /// Starts the fake node, and writes its address into the data folder.
    pub(crate) async fn start(data: &Path, actions: Vec<Action>) -> Self {
        Self::start_with(data, actions, true).await
    }

    /// Starts a fake node of a version that cannot prove itself.
    pub(crate) async fn start_older(data: &Path, actions: Vec<Action>) -> Self {
        Self::start_with(data, actions, false).await
    }

    async fn start_with(data: &Path, actions: Vec<Action>, proves: bool) -> Self {
        let script = Arc::new((Mutex::new(Script { actions, calls: Vec::new() }), Notify::new()));
        // With a runtime of its own, dropping it cuts every connection, as a kill does.
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let mut router = Router::new()
            .route("/api/tools/call", post(call))
            .route("/health", get(|| async { Json(json!({"ok": true, "name": "nexus"})) }))
            .route("/api/invites/{id}", axum::routing::delete(removed))
            .fallback(no_token)
            .with_state(script.clone());
        let (sender, address) = tokio::sync::oneshot::channel();
        runtime.spawn(async move {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            sender.send(listener.local_addr().unwrap()).unwrap();
            if proves {
                let url = format!("http://{}", listener.local_addr().unwrap());
                router =
                    router.route(proof::PATH, get(move |query| async move { prove(&url, query) }));
            }
            axum::serve(listener, router).await.unwrap();
        });
        let address = address.await.unwrap();
        let file = json!({"address": format!("http://{address}"), "pid": 1, "startedAt": 1});
        std::fs::write(data.join("endpoint.json"), file.to_string()).unwrap();
        std::fs::write(data.join("token"), TOKEN).unwrap();
        Self { script, runtime: Some(runtime) }
    }

    /// Returns the calls that came so far.
    pub(crate) fn calls(&self) -> Vec<Value> {
        self.script.0.lock().unwrap().calls.clone()
    }

    /// Waits until this many calls have come.
    pub(crate) async fn wait_for_calls(&self, count: usize) {
        let wait = async {
            while self.calls().len() < count {
                self.script.1.notified().await;
            }
        };
        if tokio::time::timeout(TIMEOUT, wait).await.is_err() {
            panic!("expected {count} calls, got {:?}", self.calls());
        }
    }
}

impl Drop for FakeNode {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // Only a thread outside tokio may block until every socket is closed.
            std::thread::spawn(move || drop(runtime)).join().unwrap();
        }
    }
}

fn prove(url: &str, Query(query): Query<BTreeMap<String, String>>) -> Json<proof::Answer> {
    Json(proof::Answer::new(TOKEN, &query["nonce"], url))
}

/// Refuses unknown paths as a real node does, which checks the token first.
async fn no_token() -> Response {
    refusal(&ApiError::new(ErrorCode::Unauthorized, "token is missing"))
}

async fn removed(axum::extract::Path(id): axum::extract::Path<String>) -> Json<Value> {
    Json(json!({"ok": true, "message": format!("invite {id} is withdrawn")}))
}

async fn call(
    State(script): State<Arc<(Mutex<Script>, Notify)>>,
    headers: HeaderMap,
    Json(body): Json<Value>,
) -> Response {
    let given = headers.get(header::AUTHORIZATION).map(|value| value.as_bytes().to_vec());
    if given != Some(format!("Bearer {TOKEN}").into_bytes()) {
        return refusal(&ApiError::new(ErrorCode::Unauthorized, "token is missing or wrong"));
    }
    let action = {
        let mut script = script.0.lock().unwrap();
        script.calls.push(body);
        if script.actions.len() > 1 { script.actions.remove(0) } else { script.actions[0].clone() }
    };
    // Unlike `notify_waiters`, this also wakes a test that begins to wait later.
    script.1.notify_one();
    match action {
        Action::Result(result) => Json(json!({"ok": true, "result": result})).into_response(),
        Action::Refuse(error) => refusal(&error),
        Action::Hang => std::future::pending().await,
        Action::Foreign => (StatusCode::NOT_FOUND, "<html>no such page</html>").into_response(),
    }
}

fn refusal(error: &ApiError) -> Response {
    let status = StatusCode::from_u16(error.status()).unwrap();
    (status, Json(error.to_json())).into_response()
}

/// Returns options for a server that looks for its node in this data folder.
pub(crate) fn options(data: &Path) -> Options {
    Options {
        endpoint: EndpointSource::folder(data),
        id: None,
        cwd: "/src/app".into(),
        retry_for: TIMEOUT,
        tool_set: ToolSet::All,
        environment: Environment::default(),
    }
}

/// A client that writes and reads raw lines.
#[derive(Debug)]
pub(crate) struct RawClient {
    write: Option<WriteHalf<DuplexStream>>,
    lines: Lines<BufReader<ReadHalf<DuplexStream>>>,
    /// Responses that nobody has asked for yet.
    unclaimed: Vec<Value>,
    last_id: u64,
    jobs: Jobs,
}

impl RawClient {
    /// Starts a server and connects to it.
    pub(crate) fn start(options: Options) -> Self {
        let (near, far) = tokio::io::duplex(1 << 20);
        let (input, output) = tokio::io::split(far);
        let jobs = Jobs::new();
        jobs.spawn("mcp server", async move {
            stdio::serve_on(options, input, output).await.unwrap();
        });
        let (read, write) = tokio::io::split(near);
        let lines = BufReader::new(read).lines();
        Self { write: Some(write), lines, unclaimed: Vec::new(), last_id: 0, jobs }
    }

    /// Starts a server and does the handshake of the older protocol.
    pub(crate) async fn initialized(options: Options, version: &str) -> Self {
        let mut client = Self::start(options);
        let answer = client
            .ask(
                "initialize",
                json!({"protocolVersion": version, "capabilities": {},
                       "clientInfo": {"name": "codex-mcp-client", "version": "1"}}),
            )
            .await;
        assert_eq!(answer["result"]["protocolVersion"], version, "{answer}");
        client.line(r#"{"jsonrpc":"2.0","method":"notifications/initialized"}"#).await;
        client
    }

    /// Writes a line unchanged.
    pub(crate) async fn line(&mut self, line: &str) {
        let write = self.write.as_mut().unwrap();
        write.write_all(format!("{line}\n").as_bytes()).await.unwrap();
        write.flush().await.unwrap();
    }

    /// Writes a request and returns its id.
    pub(crate) async fn send(&mut self, method: &str, params: Value) -> u64 {
        self.last_id += 1;
        let request =
            json!({"jsonrpc": "2.0", "id": self.last_id, "method": method, "params": params});
        self.line(&request.to_string()).await;
        self.last_id
    }

    /// Waits for the response to a request. Every line must be JSON-RPC.
    pub(crate) async fn answer(&mut self, id: impl Into<Value>) -> Value {
        let id = id.into();
        loop {
            if let Some(at) = self.unclaimed.iter().position(|answer| answer["id"] == id) {
                return self.unclaimed.remove(at);
            }
            let read = tokio::time::timeout(TIMEOUT, self.lines.next_line()).await;
            let line = match read {
                Ok(line) => line.unwrap().expect("the server closed its output"),
                Err(_elapsed) => panic!("no answer to {id}, but {:?}", self.unclaimed),
            };
            let answer: Value = serde_json::from_str(&line).unwrap();
            assert_eq!(answer["jsonrpc"], "2.0", "{line}");
            self.unclaimed.push(answer);
        }
    }

    /// Sends a request and returns the response.
    pub(crate) async fn ask(&mut self, method: &str, params: Value) -> Value {
        let id = self.send(method, params).await;
        self.answer(id).await
    }

    /// Calls a tool with the older protocol and returns the result.
    pub(crate) async fn call(&mut self, name: &str, arguments: Value) -> Value {
        let answer = self.ask("tools/call", json!({"name": name, "arguments": arguments})).await;
        answer.get("result").unwrap_or_else(|| panic!("no result: {answer}")).clone()
    }

    /// Closes the input and waits until the server has ended.
    pub(crate) async fn close(mut self) {
        drop(self.write.take());
        // The halves share one stream, which closes only when both are dropped.
        drop(self.lines);
        let left = self.jobs.shutdown(TIMEOUT).await;
        assert!(left.is_empty(), "the server still runs");
    }
}

/// Returns the `_meta` that the stateless protocol requires, with additional fields.
pub(crate) fn meta(additional: &Value) -> Value {
    let mut meta = json!({
        "io.modelcontextprotocol/protocolVersion": "2026-07-28",
        "io.modelcontextprotocol/clientCapabilities": {},
        "io.modelcontextprotocol/clientInfo": {"name": "claude-code", "version": "2"},
    });
    for (key, value) in additional.as_object().unwrap() {
        meta[key] = value.clone();
    }
    meta
}
