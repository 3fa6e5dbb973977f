//! What Codex takes for the model during one run: a port on loopback that passes its requests on.
//!
//! It serves only who has the run's token, one request for each connection. Every answer ends: with
//! the model's last word, or with the cause.

use std::convert::Infallible;
use std::ffi::OsString;
use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_contract::catalog::{self, ToolSet};
use nexus_contract::endpoints::Api;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::call::{Call, Trouble, without_proxy};
use super::chat::{Reply, text};
use super::{ALL_TOOLS_TOKENS_MIN, Endpoint};

/// Where Codex finds the token.
pub(crate) const ENV_TOKEN: &str = "NEXUS_RELAY_TOKEN";
/// How many requests are served at once, for agents that Codex starts; others wait.
const REQUESTS_MAX: usize = 16;
/// How long a request is at most, with pictures, and how long it may take; else it is refused.
const HEAD_BYTES_MAX: u64 = 64 * 1024;
const BODY_BYTES_MAX: u64 = 64 * 1024 * 1024;
const REQUEST_LIMIT: Duration = Duration::from_secs(10);
/// The pause after a connection could not be taken, as when too many files are open.
const AGAIN: Duration = Duration::from_millis(100);

const REFUSED: &[u8] = b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n";
const STREAM: &[u8] =
    b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nConnection: close\r\n\r\n";

/// The port of one run.
pub(crate) struct Relay<'a> {
    endpoint: &'a Endpoint,
    listener: TcpListener,
    pub(crate) port: u16,
    pub(super) token: String,
}

impl<'a> Relay<'a> {
    pub(crate) async fn open(endpoint: &'a Endpoint) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let secret = ring::rand::generate(&ring::rand::SystemRandom::new());
        let secret = secret.map_err(|_unspecified| io::Error::other("there is no randomness"))?;
        let token = format!("{:032x}", u128::from_ne_bytes(secret.expose()));
        Ok(Self { endpoint, port: listener.local_addr()?.port(), listener, token })
    }

    /// Returns the variables with which a program reaches it.
    pub(crate) fn environment(&self) -> impl Iterator<Item = (OsString, OsString)> {
        let all = without_proxy().into_iter().chain([(ENV_TOKEN, self.token.clone())]);
        all.map(|(name, value)| (name.into(), value.into()))
    }

    /// Serves as long as some work takes.
    pub(crate) async fn during<T>(&self, work: impl Future<Output = T>) -> T {
        tokio::select! {
            done = work => done,
            never = self.serve() => match never {},
        }
    }

    async fn serve(&self) -> Infallible {
        let mut open = FuturesUnordered::new();
        loop {
            tokio::select! {
                // It fails only if Codex has gone, which the run notices.
                Some(_served) = open.next() => {}
                taken = self.listener.accept(), if open.len() < REQUESTS_MAX => match taken {
                    Ok((stream, _)) => open.push(self.answer(stream)),
                    Err(_) => sleep(AGAIN).await,
                },
            }
        }
    }

    async fn answer(&self, mut stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let (mut from, mut to) = stream.split();
        let Ok(Some(request)) = timeout(REQUEST_LIMIT, self.read(&mut from)).await else {
            return to.write_all(REFUSED).await;
        };
        to.write_all(STREAM).await?;
        let passed = tokio::select! {
            // The turn was interrupted: the model need not go on.
            _closed = from.read_u8() => Ok(()),
            passed = self.pass(&request, &mut to) => passed,
        };
        let Err(trouble) = passed else { return Ok(()) };
        let (name, cause) = (&self.endpoint.view.name, self.endpoint.cause(&trouble));
        // By these codes Codex knows whether to ask again.
        let code = if trouble.may_pass() { "server_error" } else { "invalid_prompt" };
        let error = json!({"code": code, "message": format!("the endpoint of {name} {cause}")});
        send(&mut to, &[json!({"type": "response.failed", "response": {"error": error}})]).await
    }

    async fn read(&self, from: &mut ReadHalf<'_>) -> Option<Value> {
        let (mut from, mut head) = (BufReader::new(from).take(HEAD_BYTES_MAX), String::new());
        while from.read_line(&mut head).await.ok()? > "\r\n".len() {}
        let header = |wanted: &str| {
            let mut all = head.lines().filter_map(|line| line.split_once(':'));
            all.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, value)| value.trim())
        };
        let token = header("authorization")?.strip_prefix("Bearer ")?;
        if token != self.token || !head.starts_with("POST /responses ") {
            return None;
        }
        from.set_limit(BODY_BYTES_MAX.min(header("content-length")?.parse().ok()?));
        let mut body = Vec::new();
        from.read_to_end(&mut body).await.ok()?;
        let mut request: serde_json::Map<_, _> = serde_json::from_slice(&body).ok()?;
        // A session remembers the name that the model had where and when it began.
        request.insert("model".to_owned(), json!(self.endpoint.view.model));
        let mut request = Value::Object(request);
        if self.endpoint.context_tokens.is_some_and(|tokens| tokens < ALL_TOOLS_TOKENS_MIN) {
            keep_core_tools(&mut request);
        }
        Some(request)
    }

    async fn pass(&self, request: &Value, to: &mut WriteHalf<'_>) -> Result<(), Trouble> {
        let mut call = Call::begin(self.endpoint, request).await?;
        if self.endpoint.view.api == Api::Chat {
            let mut reply = Reply::to(request);
            while let Some(chunk) = call.next().await? {
                send(to, &reply.hear(&chunk)?).await?;
            }
            send(to, reply.partial_text().as_slice()).await?;
            return Ok(send(to, &reply.end()?).await?);
        }
        while let Some(event) = call.next().await? {
            // Codex would retry an incomplete response, with the same result.
            let reason = text(&event, "/response/incomplete_details/reason");
            if let Some(trouble) = Trouble::of_finish(reason) {
                return Err(trouble);
            }
            let is_last =
                matches!(text(&event, "/type"), "response.completed" | "response.incomplete");
            send(to, &[event]).await?;
            if is_last {
                return Ok(());
            }
        }
        Err(Trouble::BrokenOff)
    }
}

/// Removes the tools of nexus that are not in the core set from a request.
fn keep_core_tools(request: &mut Value) {
    let groups = request.get_mut("tools").and_then(Value::as_array_mut).into_iter().flatten();
    for group in groups.filter(|group| text(group, "/name").ends_with("nexus")) {
        if let Some(tools) = group.get_mut("tools").and_then(Value::as_array_mut) {
            tools.retain(|tool| {
                let name = text(tool, "/name");
                ToolSet::Core.contains(name) || catalog::find(name).is_none()
            });
        }
    }
}

async fn send(to: &mut WriteHalf<'_>, events: &[Value]) -> io::Result<()> {
    let frames: String = events.iter().map(|event| format!("data: {event}\n\n")).collect();
    to.write_all(frames.as_bytes()).await
}
