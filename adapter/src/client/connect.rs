//! A connector that authenticates the node on each new connection.
//!
//! The proof belongs to the connection and not to the address: if a node dies, the next connection
//! to its port may reach another program. So the check is a layer of reqwest's connector, between
//! connecting and the first request.
//!
//! The proof also has the node's version. A node that is older than its client is refused here, so
//! that no request needs a fallback for it.

use std::io::{Error, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;
use tower::{BoxError, Layer, Service};

use super::LocalNode;
use crate::endpoint::{Endpoint, EndpointSource};
use crate::proof::Challenge;

/// The connect timeout. It is short, because the node is on this machine or nearby.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for the proof: long enough for a busy node, but shorter than the request's timeout,
/// so that the error can say that nothing was sent.
const PROOF_TIMEOUT: Duration = Duration::from_secs(10);

impl LocalNode {
    /// Returns a client that also accepts an older node, in order to inspect, stop or replace it.
    #[must_use]
    pub fn of_any_version(self) -> Self {
        Self { accepts_older: true, pool: Arc::default(), ..self }
    }
}

/// The layer that adds the proof to a connector.
#[derive(Debug, Clone)]
pub(super) struct ProofLayer {
    endpoint: Arc<Endpoint>,
    source: Arc<EndpointSource>,
    accepts_older: bool,
}

impl ProofLayer {
    /// Creates the layer for an endpoint that was resolved by `node`.
    pub(super) fn new(endpoint: Endpoint, node: &LocalNode) -> Self {
        let source = Arc::new(node.source.clone());
        Self { endpoint: Arc::new(endpoint), source, accepts_older: node.accepts_older }
    }

    async fn check<S>(&self, stream: &mut S) -> Result<(), BoxError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let Some(challenge) = Challenge::new(&self.source, &self.endpoint) else { return Ok(()) };
        let challenge = if self.accepts_older { challenge } else { challenge.refusing_older() };
        stream.write_all(challenge.request().as_bytes()).await?;
        let mut answer = Vec::with_capacity(512);
        while !challenge.check_answer(&answer)? {
            if stream.read_buf(&mut answer).await? == 0 {
                let text = "the connection was closed without an answer";
                return Err(Error::new(ErrorKind::UnexpectedEof, text).into());
            }
        }
        Ok(())
    }
}

impl<S> Layer<S> for ProofLayer {
    type Service = Connector<S>;

    fn layer(&self, inner: S) -> Connector<S> {
        Connector { inner, layer: self.clone() }
    }
}

/// A connector that returns only authenticated connections.
#[derive(Debug, Clone)]
pub(super) struct Connector<S> {
    inner: S,
    layer: ProofLayer,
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
        let layer = self.layer.clone();
        let connecting = self.inner.call(request);
        Box::pin(async move {
            let connected = timeout(CONNECT_TIMEOUT, connecting).await;
            let connected =
                connected.map_err(|_elapsed| timed_out("connection", CONNECT_TIMEOUT))?;
            let mut stream = TokioIo::new(connected?);
            let checked = timeout(PROOF_TIMEOUT, layer.check(&mut stream)).await;
            checked.map_err(|_elapsed| timed_out("answer", PROOF_TIMEOUT))??;
            Ok(stream.into_inner())
        })
    }
}

fn timed_out(what: &str, limit: Duration) -> Error {
    Error::new(ErrorKind::TimedOut, format!("no {what} within {} s", limit.as_secs()))
}
