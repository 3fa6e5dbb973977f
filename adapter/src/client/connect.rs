//! A connector that authenticates the node on each new connection.
//!
//! The proof belongs to the connection and not to the address: if a node dies, the next connection
//! to its port may reach another program. So the check is a layer of reqwest's connector, between
//! connecting and the first request.

use std::io::{Error, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;
use tower::{BoxError, Layer, Service};

use crate::endpoint::{Endpoint, EndpointSource};
use crate::proof::Question;

/// The connect timeout. It is short, because the node is on this machine or nearby.
const CONNECT_LIMIT: Duration = Duration::from_secs(2);
/// The timeout for the proof: long enough for a busy node, but shorter than the request's timeout,
/// so that the error can say that nothing was sent.
const PROOF_LIMIT: Duration = Duration::from_secs(10);

/// The layer that adds the proof to a connector.
#[derive(Debug, Clone)]
pub(super) struct Proved {
    endpoint: Arc<Endpoint>,
    source: Arc<EndpointSource>,
}

impl Proved {
    /// Creates the layer for an endpoint that was resolved from `source`.
    pub(super) fn new(endpoint: Endpoint, source: EndpointSource) -> Self {
        Self { endpoint: Arc::new(endpoint), source: Arc::new(source) }
    }

    async fn check<S>(&self, stream: &mut S) -> Result<(), BoxError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let Some(question) = Question::new(&self.source, &self.endpoint) else { return Ok(()) };
        stream.write_all(question.request().as_bytes()).await?;
        let mut answer = Vec::with_capacity(512);
        while !question.is_answered(&answer)? {
            if stream.read_buf(&mut answer).await? == 0 {
                let text = "the connection was closed without an answer";
                return Err(Error::new(ErrorKind::UnexpectedEof, text).into());
            }
        }
        Ok(())
    }
}

impl<S> Layer<S> for Proved {
    type Service = Connector<S>;

    fn layer(&self, inner: S) -> Connector<S> {
        Connector { inner, proved: self.clone() }
    }
}

/// A connector that returns only authenticated connections.
#[derive(Debug, Clone)]
pub(super) struct Connector<S> {
    inner: S,
    proved: Proved,
}

impl<S, R> Service<R> for Connector<S>
where
    S: Service<R, Error = BoxError>,
    S::Future: Send + 'static,
    S::Response: Send + 'static,
    TokioIo<S::Response>: AsyncRead + AsyncWrite + Unpin,
{
    type Response = S::Response;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<S::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: R) -> Self::Future {
        let (proved, connecting) = (self.proved.clone(), self.inner.call(request));
        Box::pin(async move {
            let connected = timeout(CONNECT_LIMIT, connecting).await;
            let connected = connected.map_err(|_late| too_late("connection", CONNECT_LIMIT))?;
            let mut stream = TokioIo::new(connected?);
            let checked = timeout(PROOF_LIMIT, proved.check(&mut stream)).await;
            checked.map_err(|_late| too_late("answer", PROOF_LIMIT))??;
            Ok(stream.into_inner())
        })
    }
}

fn too_late(what: &str, limit: Duration) -> Error {
    Error::new(ErrorKind::TimedOut, format!("no {what} within {} s", limit.as_secs()))
}
