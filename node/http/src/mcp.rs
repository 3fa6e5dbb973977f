//! `/mcp`: MCP over Streamable HTTP, served by the node itself.
//!
//! # Rationale (decision 56)
//!
//! Clients lose an MCP session whenever the server restarts, and many do not notice. Without
//! sessions, any request may go to any node, and the caller comes from `_meta`, the URL or the
//! client's address. Nothing can be pushed to a client there, and the conformance tests that need a
//! session are expected to fail (`tests/clients/conformance-*.yaml`).

use std::net::IpAddr;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::rejection::BytesRejection;
use axum::extract::{ConnectInfo, FromRequest as _, Request, State};
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use futures::FutureExt as _;
use http_body::{Frame, SizeHint};
use nexus_adapter::streamable::{self, DeliveryGuard, McpHttpServer, Node, Sender};
use nexus_contract::ApiError;
use nexus_contract::http::ToolCall;
use nexus_node_core::agent_tokens::Bearer;
use serde_json::{Map, Value};

use crate::respond::{ErrorResponse, panicked};
use crate::socket::{ClientConnection, UnwrittenResponses};
use crate::{Shared, query};

/// The server of `/mcp`.
pub(super) type Mcp = McpHttpServer<ThisNode>;

/// This node, as the MCP server sees it.
#[derive(Debug)]
pub(super) struct ThisNode {
    pub(super) shared: Arc<Shared>,
    /// The agent token for which the server acts, if any.
    pub(super) bearer: Option<Bearer>,
}

impl Node for ThisNode {
    async fn call(&self, call: ToolCall, from: IpAddr) -> Result<Map<String, Value>, ApiError> {
        // rmcp serves a call in its own task, and would wait forever for one that panicked.
        let called = self.shared.call_as(call, from, self.bearer.as_ref());
        let served = AssertUnwindSafe(called).catch_unwind();
        served.await.unwrap_or_else(|panic| Err(panicked(&*panic)))
    }

    fn note_undelivered(&self, call: &ToolCall) {
        let node = &self.shared.node;
        let Some(bearer) = &self.bearer else { return node.tools.note_cancelled(call) };
        if let Ok(call) = bearer.scope_call(&node.context, call.clone()) {
            node.tools.note_cancelled(&call);
        }
    }
}

/// `POST /mcp`.
pub(super) async fn post(
    State(mcp): State<Arc<Mcp>>,
    ConnectInfo(client): ConnectInfo<ClientConnection>,
    request: Request,
) -> Response {
    let instance = match instance(request.uri()) {
        Ok(instance) => instance,
        Err(error) => return ErrorResponse(error).into_response(),
    };
    let sender = Sender { address: client.address.ip(), instance };

    let (parts, body) = request.into_parts();
    let whole = Request::from_parts(parts.clone(), body);
    let body: Result<Bytes, BytesRejection> = Bytes::from_request(whole, &()).await;
    let (response, delivery) = match body {
        Ok(body) => {
            let (response, delivery) = mcp.handle(parts, &body, sender).await;
            (response, Some(delivery))
        }
        Err(error) if error.status() == StatusCode::PAYLOAD_TOO_LARGE => {
            (streamable::body_too_large(), None)
        }
        Err(_incomplete) => (streamable::body_incomplete(), None),
    };

    // If the response is dropped before it is written to the socket, its guard records it as lost.
    response.map(|body| Body::new(ResponseBody { body, delivery, unwritten: client.unwritten }))
}

/// Returns the instance that a URL names, as in `/mcp?instance=builder`. Clients may add other
/// parameters. Naming two instances is an error.
fn instance(uri: &Uri) -> Result<Option<String>, ApiError> {
    let mut given = query::pairs(uri)?.into_iter().filter(|(name, _)| name == "instance");
    match (given.next(), given.next()) {
        (_, Some(_)) => Err(query::bad_query("instance is given twice in the query: give it once")),
        (given, None) => Ok(given.map(|(_, id)| id)),
    }
}

/// The body of a response. It hands over the [`DeliveryGuard`] once hyper has the last byte.
struct ResponseBody {
    body: streamable::Body,
    delivery: Option<DeliveryGuard>,
    unwritten: UnwrittenResponses,
}

impl HttpBody for ResponseBody {
    type Data = Bytes;
    type Error = std::convert::Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if frame.is_none() || self.body.is_end_stream() {
            // hyper has the last byte now.
            if let Some(delivery) = self.delivery.take() {
                self.unwritten.add(delivery);
            }
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
