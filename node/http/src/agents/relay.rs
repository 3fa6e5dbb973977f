//! Passes a token's request to a machine that has the key of its direct messages.
//!
//! Each request has a stream of its own on the cluster connection, so a client that leaves also
//! ends its wait on the other machine. That machine checks the token again. The relaying node has
//! the texts only in memory.
//!
//! A request or a response is a frame with its head, the frames of its body, and an empty frame.
//! The relaying node confirms the response with one more frame.

use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{ConnectInfo, Request};
use axum::http::header::{CONNECTION, CONTENT_LENGTH, EXPECT, TRANSFER_ENCODING};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use axum::response::Response;
use futures::future::BoxFuture;
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::presence::NodeState;
use nexus_domain::{NodeId, conversations};
use nexus_node_core::Context;
use nexus_node_core::agent_tokens::Channel;
use nexus_raft::StreamHandler;
use nexus_raft::transport::{Duplex, FrameReceiver, FrameSender};
use tower::ServiceExt as _;

use super::AgentServer;
use crate::socket::ClientConnection;

/// The timeout for a machine to accept a stream. A hook has two seconds for its whole request.
const OPEN_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for a relayed request to arrive, and for the confirmation of its response.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval at which a pending request checks that its machine is still online.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum size of a frame of a body.
const FRAME_BYTES_MAX: usize = 256 * 1024;
/// The maximum size of a body, far above that of any call or result.
const BODY_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The status with which a machine declines a request, because it lacks the key too.
pub(super) const LACKS_KEY: StatusCode = StatusCode::MISDIRECTED_REQUEST;

/// The mark of a request that another node has relayed. It is never relayed again.
#[derive(Debug, Clone, Copy)]
pub(super) struct Relayed;

/// A request or a response.
struct Message {
    /// The path and query of a request, or the status of a response.
    line: String,
    headers: HeaderMap,
    body: Bytes,
}

impl Message {
    async fn send(&self, sender: &mut FrameSender) -> Option<()> {
        let of_connection = [CONNECTION, CONTENT_LENGTH, EXPECT, TRANSFER_ENCODING];
        let headers = self.headers.iter().filter(|(name, _)| !of_connection.contains(name));
        let headers: Vec<(&str, &str)> = headers
            .filter_map(|(name, value)| Some((name.as_str(), value.to_str().ok()?)))
            .collect();

        let mut frames = vec![Bytes::from(serde_json::to_vec(&(&self.line, headers)).ok()?)];
        frames.extend(self.body.chunks(FRAME_BYTES_MAX).map(|part| self.body.slice_ref(part)));
        frames.push(Bytes::new());
        sender.send_all(&frames).await.ok()
    }

    async fn receive(receiver: &mut FrameReceiver) -> Option<Self> {
        let head = receiver.recv().await?.ok()?;
        let (line, pairs): (String, Vec<(String, String)>) = serde_json::from_slice(&head).ok()?;
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            let name = HeaderName::try_from(name).ok()?;
            headers.try_append(name, HeaderValue::try_from(value).ok()?).ok()?;
        }

        let mut body = Vec::new();
        while body.len() <= BODY_BYTES_MAX {
            let frame = receiver.recv().await?.ok()?;
            if frame.is_empty() {
                return Some(Self { line, headers, body: body.into() });
            }
            body.extend_from_slice(&frame);
        }
        None
    }
}

/// Sends a `POST` to the first of `hosts` that takes it; `None` if none does.
///
/// # Errors
/// `unknown_outcome` if a machine has got the request, and does not answer.
pub(super) async fn forward(
    context: &Context,
    hosts: &[NodeId],
    parts: &Parts,
    body: &Bytes,
) -> Result<Option<Response>, ApiError> {
    let line = parts.uri.to_string();
    let request = Message { line, headers: parts.headers.clone(), body: body.clone() };
    let lost = || {
        let text = "the machine of this token's owner stopped answering, and the request may or \
                    may not have been done: repeat it with the same request id";
        ApiError::new(ErrorCode::UnknownOutcome, text)
    };

    for &host in hosts {
        let Ok(stream) = context.cluster.open_token_stream(host, OPEN_TIMEOUT).await else {
            continue;
        };
        let response = tokio::select! {
            response = exchange(stream, &request) => response.ok_or_else(lost)?,
            () = wait_until_offline(context, host) => return Err(lost()),
        };
        if response.status() != LACKS_KEY {
            return Ok(Some(response));
        }
    }
    Ok(None)
}

async fn exchange(mut stream: Duplex, request: &Message) -> Option<Response> {
    request.send(&mut stream.sender).await?;
    let Message { line, headers, body } = Message::receive(&mut stream.receiver).await?;
    // Without the confirmation, the other machine only offers the same messages again.
    stream.sender.send(Bytes::new()).await.ok();

    let mut response = Response::new(Body::from(body));
    *response.status_mut() = line.parse().ok()?;
    *response.headers_mut() = headers;
    Some(response)
}

/// Waits until the log says that a machine is offline. A sleeping one closes no stream.
async fn wait_until_offline(context: &Context, host: NodeId) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let state = context.cluster.read_local(|view| conversations::node_state(view, host));
        if !matches!(state, Ok(NodeState::Up)) {
            return;
        }
    }
}

/// The handler for relayed requests. The reference is weak because the server holds the cluster,
/// which holds this. A cycle would keep the databases open.
#[derive(Debug)]
pub(super) struct Handler(pub(super) Weak<AgentServer>);

impl StreamHandler for Handler {
    fn serve(&self, from: NodeId, stream: Duplex) -> BoxFuture<'static, ()> {
        let server = self.0.upgrade();
        Box::pin(async move {
            if let Some(server) = server
                && Box::pin(answer(server, stream)).await.is_none()
            {
                tracing::debug!(from = from.0, "a relayed request of an agent token ended early");
            }
        })
    }
}

async fn answer(server: Arc<AgentServer>, mut stream: Duplex) -> Option<()> {
    let receiving = Message::receive(&mut stream.receiver);
    let Message { line, headers, body } =
        tokio::time::timeout(TRANSFER_TIMEOUT, receiving).await.ok()??;

    let client = ClientConnection::relayed();
    let mut request = Request::new(Body::from(body));
    *request.method_mut() = Method::POST;
    *request.uri_mut() = line.parse().ok()?;
    *request.headers_mut() = headers;
    request.extensions_mut().insert(ConnectInfo(client.clone()));
    request.extensions_mut().insert(Relayed);

    // The relaying node has checked that the token may use the channel of its client.
    let serving = server.router(Channel::Socket).oneshot(request);
    let response = tokio::select! {
        response = serving => response.ok()?,
        _ended = stream.receiver.recv() => return None,
    };

    let (parts, body) = response.into_parts();
    let body = to_bytes(body, BODY_BYTES_MAX).await.ok()?;
    let response = Message { line: parts.status.as_str().to_owned(), headers: parts.headers, body };
    response.send(&mut stream.sender).await?;

    tokio::time::timeout(TRANSFER_TIMEOUT, stream.receiver.recv()).await.ok()??.ok()?;
    client.unwritten.mark_written();
    Some(())
}
