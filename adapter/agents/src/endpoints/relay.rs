//! The model relay: a loopback HTTP server that Codex uses as its model provider during one run.
//!
//! It accepts only requests with the run's token, one per connection, and forwards them to the
//! endpoint. Every response ends with the model's last event or with a `response.failed` event.

use std::convert::Infallible;
use std::ffi::OsString;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::channel::mpsc;
use futures::stream::{self, BoxStream, FuturesUnordered};
use futures::{FutureExt as _, SinkExt as _, StreamExt as _};
use http_body_util::{BodyExt as _, Limited, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use nexus_contract::catalog::{self, ToolSet};
use nexus_contract::endpoints::Api;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::call::{Call, CallError};
use super::chat::{Reply, text};
use super::client::{self, process_variable};
use super::{ALL_TOOLS_TOKENS_MIN, Endpoint};

/// The variable in which Codex finds the token.
pub(crate) const ENV_TOKEN: &str = "NEXUS_RELAY_TOKEN";
/// The limit of concurrent requests, which come from subagents of Codex. Further ones wait.
const REQUESTS_MAX: usize = 16;
/// The size limits of a request, which may contain images.
const HEAD_BYTES_MAX: usize = 64 * 1024;
const BODY_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The timeout for reading a request's head, and then its body.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay after `accept` has failed, for example because too many files are open.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

type Body = StreamBody<BoxStream<'static, Result<Frame<Bytes>, Infallible>>>;

/// The relay of one run.
pub(crate) struct Relay {
    handler: Arc<Handler>,
    listener: TcpListener,
    pub(crate) port: u16,
}

/// The state that all connections of a relay share.
struct Handler {
    endpoint: Endpoint,
    client: reqwest::Client,
    token: String,
}

impl Relay {
    pub(crate) async fn open(endpoint: &Endpoint) -> io::Result<Self> {
        let client = client::build(&endpoint.view.url, &process_variable)
            .map_err(|error| io::Error::other(endpoint.failure(&error)))?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let secret = ring::rand::generate(&ring::rand::SystemRandom::new());
        let secret = secret.map_err(|_unspecified| io::Error::other("cannot get random bytes"))?;
        let token = format!("{:032x}", u128::from_ne_bytes(secret.expose()));
        let handler = Arc::new(Handler { endpoint: endpoint.clone(), client, token });
        Ok(Self { handler, port: listener.local_addr()?.port(), listener })
    }

    pub(super) fn token(&self) -> &str {
        &self.handler.token
    }

    /// Returns the environment variables that a program needs to reach the relay.
    pub(crate) fn environment(&self) -> [(OsString, OsString); 3] {
        let hosts = client::direct_hosts(&process_variable);
        [("no_proxy", hosts.as_str()), ("NO_PROXY", hosts.as_str()), (ENV_TOKEN, self.token())]
            .map(|(name, value)| (name.into(), value.into()))
    }

    /// Serves requests until `work` is done.
    pub(crate) async fn during<T>(&self, work: impl Future<Output = T>) -> T {
        tokio::select! {
            done = work => done,
            never = self.serve() => match never {},
        }
    }

    async fn serve(&self) -> Infallible {
        let mut connections = FuturesUnordered::new();
        loop {
            tokio::select! {
                // A connection fails only if Codex has gone, which the run notices.
                Some(_result) = connections.next() => {}
                next = self.listener.accept(), if connections.len() < REQUESTS_MAX => match next {
                    Ok((stream, _)) => connections.push(self.serve_connection(stream)),
                    Err(_) => sleep(ACCEPT_RETRY_DELAY).await,
                },
            }
        }
    }

    async fn serve_connection(&self, stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let handler = Arc::clone(&self.handler);
        let service = service_fn(move |request| Arc::clone(&handler).respond(request).boxed());
        let connection = http1::Builder::new()
            .keep_alive(false)
            .max_buf_size(HEAD_BYTES_MAX)
            .timer(TokioTimer::new())
            .header_read_timeout(READ_TIMEOUT)
            .serve_connection(TokioIo::new(stream), service)
            .boxed();
        connection.await.map_err(io::Error::other)
    }
}

impl Handler {
    async fn respond(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> hyper::http::Result<Response<Body>> {
        let Ok(Some(request)) = timeout(READ_TIMEOUT, self.read(request)).await else {
            let empty = StreamBody::new(stream::empty().boxed());
            return Response::builder().status(StatusCode::BAD_REQUEST).body(empty);
        };
        // The body owns the call. When Codex interrupts a turn, hyper drops both, and the model
        // stops generating.
        let (mut events, received) = mpsc::channel(0);
        let call = async move {
            if let Err(error) = self.forward(&request, &mut events).await {
                send(&mut events, vec![self.failed_event(&error)]).await;
            }
            None
        };
        let call = stream::once(call).filter_map(std::future::ready);
        let frames = stream::select(received, call).map(|bytes| Ok(Frame::data(bytes)));
        let body = StreamBody::new(frames.boxed());
        Response::builder().header(CONTENT_TYPE, "text/event-stream").body(body)
    }

    /// Returns the body of a valid request, adapted to the endpoint.
    async fn read(&self, request: Request<Incoming>) -> Option<Value> {
        let token = request.headers().get(AUTHORIZATION)?.to_str().ok()?.strip_prefix("Bearer ")?;
        if token != self.token || request.method() != Method::POST || request.uri() != "/responses"
        {
            return None;
        }
        let body = Limited::new(request.into_body(), BODY_BYTES_MAX).collect().await.ok()?;
        let mut request: serde_json::Map<_, _> = serde_json::from_slice(&body.to_bytes()).ok()?;
        // A session keeps the model name with which it began, which may have changed since.
        request.insert("model".to_owned(), json!(self.endpoint.view.model));
        let mut request = Value::Object(request);
        if self.endpoint.context_tokens.is_some_and(|tokens| tokens < ALL_TOOLS_TOKENS_MIN) {
            keep_core_tools(&mut request);
        }
        Some(request)
    }

    async fn forward(
        &self,
        request: &Value,
        events: &mut mpsc::Sender<Bytes>,
    ) -> Result<(), CallError> {
        let mut call = Call::begin(&self.client, &self.endpoint, request).await?;
        if self.endpoint.view.api == Api::Chat {
            let mut reply = Reply::to(request);
            while let Some(chunk) = call.next().await? {
                send(events, reply.push_chunk(&chunk)?).await;
            }
            send(events, Vec::from_iter(reply.partial_text())).await;
            send(events, reply.end()?).await;
            return Ok(());
        }
        while let Some(event) = call.next().await? {
            // Codex would retry an incomplete response, with the same result.
            let reason = text(&event, "/response/incomplete_details/reason");
            if let Some(error) = CallError::from_finish_reason(reason) {
                return Err(error);
            }
            let is_last =
                matches!(text(&event, "/type"), "response.completed" | "response.incomplete");
            send(events, vec![event]).await;
            if is_last {
                return Ok(());
            }
        }
        Err(CallError::Truncated)
    }

    fn failed_event(&self, error: &CallError) -> Value {
        // The code tells Codex whether to retry.
        let code = if error.is_transient() { "server_error" } else { "invalid_prompt" };
        let error = json!({"code": code, "message": self.endpoint.failure(error)});
        json!({"type": "response.failed", "response": {"error": error}})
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

async fn send(to: &mut mpsc::Sender<Bytes>, events: Vec<Value>) {
    let text: String = events.iter().map(|event| format!("data: {event}\n\n")).collect();
    if !text.is_empty() {
        // The receiver is only dropped together with this future.
        to.send(text.into()).await.ok();
    }
}
