//! The stdio transport: lines of JSON-RPC between a client's pipe and rmcp.
//!
//! rmcp speaks both versions of MCP, but ignores much that a client can get wrong: a line that is
//! not JSON, an id that it cannot read, a notification before the handshake. So every line is
//! parsed here first (`wire/jsonrpc.rs`). What rmcp can handle is passed on, and everything else is
//! answered here, under the request's own id. Notifications and responses never get a reply:
//! otherwise two programs that misunderstand each other would never stop talking.

mod envelope;
pub(crate) mod jsonrpc;

use std::collections::VecDeque;
use std::io;

use nexus_contract::catalog::ToolSet;
use nexus_contract::limits;
use rmcp::RoleServer;
use rmcp::model::{
    ClientJsonRpcMessage, ClientRequest, ErrorCode, GetMeta as _, JsonRpcMessage, ProtocolVersion,
    ServerJsonRpcMessage,
};
use rmcp::transport::Transport;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::sync::{mpsc, watch};

use envelope::Envelope;
use jsonrpc::Parsed;

/// The bytes of one line: more than a node accepts as the body of a call, so that the node reports
/// what is too large. A longer line is dropped and refused.
const LINE_BYTES_MAX: usize = limits::CALL_BYTES_MAX + 2 * 1024 * 1024;
/// The bytes kept from the end of an oversized line, to find its id: far more than an id and the
/// fields that clients put after it.
const LINE_END_BYTES: usize = 64 * 1024;
/// The capacity of the output queue. While it is full, nothing more is read from the client.
const QUEUED_LINES_MAX: usize = 64;

/// Creates the transport for rmcp, and the writer of what rmcp and the transport send.
pub(crate) fn open<R, W>(
    input: R,
    output: W,
    tool_set: ToolSet,
) -> (LineTransport<R>, LineWriter<W>)
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    let (sender, lines) = mpsc::channel(QUEUED_LINES_MAX);
    let transport = LineTransport {
        input: BufReader::new(input),
        line: Vec::new(),
        too_long: None,
        ended: false,
        end: Some(watch::Sender::new(())),
        replies: VecDeque::new(),
        negotiated: false,
        tool_set,
        output: Some(sender),
    };
    (transport, LineWriter { lines, output })
}

/// The transport from which rmcp receives messages, and to which it sends responses.
#[derive(Debug)]
pub(crate) struct LineTransport<R> {
    input: BufReader<R>,
    /// The part of the current line that has been read. rmcp drops the future of `receive` whenever
    /// it has something to send, so partial input must not live in that future.
    line: Vec<u8>,
    /// The envelope of the current line, if the line is too long. Only its end is kept then.
    too_long: Option<Envelope>,
    /// True if the input has ended.
    ended: bool,
    /// Dropped after the last message, which closes its receivers.
    end: Option<watch::Sender<()>>,
    /// Replies of the transport itself that are not yet queued for writing.
    replies: VecDeque<Value>,
    /// True if the client has chosen a protocol version: by `initialize`, or by a stateless request
    /// with the required `_meta`.
    negotiated: bool,
    /// The tools that error messages name.
    tool_set: ToolSet,
    output: Option<mpsc::Sender<Vec<u8>>>,
}

impl<R> LineTransport<R> {
    /// Returns a channel that closes when the input has ended.
    pub(crate) fn watch_end(&self) -> watch::Receiver<()> {
        self.end.as_ref().map_or_else(|| watch::channel(()).1, watch::Sender::subscribe)
    }
}

/// Writes the queued lines, until the transport is closed.
#[derive(Debug)]
pub(crate) struct LineWriter<W> {
    lines: mpsc::Receiver<Vec<u8>>,
    output: W,
}

impl<W: AsyncWrite + Unpin> LineWriter<W> {
    /// Writes line after line, each in one piece.
    ///
    /// # Errors
    /// Fails if the client has closed its end.
    pub(crate) async fn run(mut self) -> io::Result<()> {
        while let Some(line) = self.lines.recv().await {
            self.output.write_all(&line).await?;
            if self.lines.is_empty() {
                self.output.flush().await?;
            }
        }
        self.output.shutdown().await
    }
}

impl<R: AsyncRead + Unpin> LineTransport<R> {
    /// Reads one line into `self.line`. Returns `false` at the end of the input. For a line over
    /// the limit, an error reply is queued instead.
    async fn read_line(&mut self) -> io::Result<bool> {
        loop {
            let buffer = self.input.fill_buf().await?;
            let end = buffer.iter().position(|byte| *byte == b'\n');
            let part = buffer.get(..end.unwrap_or(buffer.len())).unwrap_or_default();
            let at_end_of_input = buffer.is_empty();
            self.line.extend_from_slice(part);
            let used = part.len().saturating_add(usize::from(end.is_some()));
            self.input.consume(used);
            if self.too_long.is_none() && self.line.len() > LINE_BYTES_MAX {
                self.too_long = Some(Envelope::of(&self.line));
            }
            if self.too_long.is_some() && self.line.len() > 2 * LINE_END_BYTES {
                self.line.drain(..self.line.len() - LINE_END_BYTES);
            }
            if end.is_some() || at_end_of_input {
                self.ended = at_end_of_input;
                if let Some(envelope) = self.too_long.take() {
                    self.refuse_long_line(envelope);
                }
                return Ok(!at_end_of_input || !self.line.is_empty());
            }
        }
    }

    /// Queues the reply to a line over the limit, of which only the end was kept.
    fn refuse_long_line(&mut self, mut envelope: Envelope) {
        if envelope.id.is_none() {
            envelope.read_end(&self.line);
        }
        self.line.clear();
        let text = format!("line is over {LINE_BYTES_MAX} bytes: send less in one request");
        let id = envelope.id.unwrap_or_default();
        self.replies.push_back(jsonrpc::error(&id, ErrorCode::INVALID_REQUEST, &text));
    }

    /// Queues the transport's own replies for writing. Returns `false` when the writer is gone.
    async fn send_replies(&mut self) -> bool {
        let Some(output) = &self.output else { return false };
        while !self.replies.is_empty() {
            // The slot is reserved first, so that nothing is lost if this future is dropped.
            let Ok(slot) = output.reserve().await else { return false };
            if let Some(reply) = self.replies.pop_front() {
                slot.send(with_newline(reply.to_string().into_bytes()));
            }
        }
        true
    }

    /// Returns the message if rmcp may have it. Until the client has chosen a version of the
    /// protocol, rmcp would end the session over most messages, so those are answered here.
    fn check_handshake(&mut self, message: ClientJsonRpcMessage) -> Option<ClientJsonRpcMessage> {
        if self.negotiated {
            return Some(message);
        }
        let JsonRpcMessage::Request(envelope) = &message else {
            tracing::debug!("a notification or response before the handshake is ignored");
            return None;
        };
        let request = &envelope.request;
        if matches!(request, ClientRequest::InitializeRequest(_)) {
            self.negotiated = true;
            return Some(message);
        }
        if matches!(request, ClientRequest::PingRequest(_) | ClientRequest::DiscoverRequest(_)) {
            return Some(message);
        }
        let meta = request.get_meta();
        if !meta.missing_required_keys(&ProtocolVersion::V_2026_07_28).is_empty() {
            let text = jsonrpc::before_handshake(request.method());
            let id = json!(envelope.id);
            self.replies.push_back(jsonrpc::error(&id, ErrorCode::INVALID_PARAMS, &text));
            return None;
        }
        // rmcp refuses an unknown version, and the client may still choose another one.
        let version = meta.protocol_version();
        self.negotiated = version.is_some_and(|it| ProtocolVersion::KNOWN_VERSIONS.contains(&it));
        Some(message)
    }
}

impl<R: AsyncRead + Unpin + Send> Transport<RoleServer> for LineTransport<R> {
    type Error = io::Error;

    fn send(
        &mut self,
        mut item: ServerJsonRpcMessage,
    ) -> impl Future<Output = Result<(), io::Error>> + Send + 'static {
        if let JsonRpcMessage::Error(response) = &mut item
            && response.error.code == ErrorCode::METHOD_NOT_FOUND
        {
            // rmcp gives only the method's name.
            response.error.message = jsonrpc::method_not_found(&response.error.message).into();
        }
        let output = self.output.clone();
        async move {
            let text = serde_json::to_vec(&item)?;
            let gone = || io::Error::new(io::ErrorKind::BrokenPipe, "the client's pipe is closed");
            let output = output.ok_or_else(gone)?;
            output.send(with_newline(text)).await.map_err(|_closed| gone())
        }
    }

    async fn receive(&mut self) -> Option<ClientJsonRpcMessage> {
        loop {
            if !self.send_replies().await || self.ended {
                self.end = None;
                return None;
            }
            match self.read_line().await {
                Ok(true) => {}
                Ok(false) => continue,
                Err(error) => {
                    tracing::error!(%error, "standard input cannot be read");
                    return None;
                }
            }
            let parsed = jsonrpc::parse(&self.line, self.tool_set, false);
            self.line.clear();
            match parsed {
                Parsed::Message(message) => {
                    if let Some(message) = self.check_handshake(*message) {
                        return Some(message);
                    }
                }
                Parsed::Replies(replies) => self.replies.extend(replies),
            }
        }
    }

    async fn close(&mut self) -> Result<(), io::Error> {
        self.output = None;
        Ok(())
    }
}

fn with_newline(mut text: Vec<u8>) -> Vec<u8> {
    text.push(b'\n');
    text
}

#[cfg(test)]
mod tests;
