//! The client of a server that an agent's terminals share. All clients of a session see its output,
//! and can steer it.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::{SinkExt as _, StreamExt as _};
use nexus_contract::agents::AgentKind;
use nexus_rt::CancellationToken;
use nexus_vendors::driver::{Event, Protocol, ServerRequest, SharedServer, parse_line};
use tokio::io::{AsyncWriteExt as _, DuplexStream};
use tokio::net::UnixStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

use super::exchange::{Exchange, Input};
use super::listening::{Controls, EndReason, Listener, Sources, TurnState, listen};
use super::process::Ended;
use super::{INPUTS_MAX, Limits, Shared};
use crate::programs::Programs;

/// Timeout for connecting, and for listing sessions.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for other requests.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for a terminal to reopen its session, and the interval for checking that.
const REOPEN_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const BUFFER_BYTES: usize = 64 * 1024;

/// A connection to a shared server.
#[derive(Debug)]
pub(super) struct Server(WebSocketStream<UnixStream>);

/// Sends a request about a session; returns true if the server has the session open.
pub(super) async fn send_request(
    programs: &Programs,
    agent: AgentKind,
    session: &str,
    what: ServerRequest<'_>,
) -> bool {
    let found = connect_if_open(programs, agent, session).await.zip(locate(programs, agent));
    let Some((server, (kind, _))) = found else { return false };
    server.call(kind.request(what), REQUEST_TIMEOUT).await;
    true
}

/// Unarchives a session, and waits briefly for its terminal to reopen it: a run would take it over
/// meanwhile. `None` if no terminal does.
pub(super) async fn reopen(programs: &Programs, agent: AgentKind, session: &str) -> Option<()> {
    let (kind, socket) = locate(programs, agent)?;
    let server = Server::connect(&socket).await?;
    server.call(kind.request(ServerRequest::Unarchive(session)), REQUEST_TIMEOUT).await;
    let opened = async {
        while !sessions(programs, agent).await?.contains(session) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Some(())
    };
    timeout(REOPEN_TIMEOUT, opened).await.ok()?
}

/// Forwards the approval requests of all terminals, for as long as the server runs.
pub(super) async fn forward_approvals(shared: &Shared, agent: AgentKind) {
    let stop = shared.jobs.token();
    while let Some((kind, socket)) = locate(&shared.programs, agent)
        && let Some(server) = Server::connect(&socket).await
        && !stop.is_cancelled()
    {
        let protocol = kind.request(ServerRequest::WatchApprovals);
        let (sender, mut inputs) = mpsc::channel(INPUTS_MAX);
        let (exchange, input) = Exchange::begin(agent, PathBuf::new(), protocol, sender);
        let Some(input) = input else { return };
        let mut listener = Terminals { shared, exchange, stop: stop.clone() };
        let controls = Controls { stop: &stop, inputs: &mut inputs };
        let until = Instant::now() + shared.limits.total;
        server.run(input, controls, (&shared.limits, until), &mut listener).await;
        // Avoids a busy loop if the server closes every connection at once.
        stop.run_until_cancelled(tokio::time::sleep(CONNECT_TIMEOUT)).await;
    }
}

/// Listens to all terminals.
struct Terminals<'a> {
    shared: &'a Shared,
    exchange: Exchange,
    stop: CancellationToken,
}

impl Listener for Terminals<'_> {
    fn line(&mut self, line: &str) -> TurnState {
        if let Some(line) = parse_line(line) {
            self.exchange.on_line(&line, self.shared, &self.stop);
        }
        // The next request can come at any time.
        TurnState::Waiting
    }

    fn input(&mut self, input: Input) {
        self.exchange.on_input(input);
    }

    fn stop(&mut self) -> bool {
        false
    }
}

/// Returns the agent's shared server and its socket, if the socket exists.
fn locate(programs: &Programs, agent: AgentKind) -> Option<(&'static dyn SharedServer, PathBuf)> {
    let homes = programs.homes();
    let server = homes.vendor(agent).driver()?.server()?;
    Some((server, server.socket(homes.of(agent))?))
}

/// Connects to the server that has a session open, if there is one.
pub(super) async fn connect_if_open(
    programs: &Programs,
    agent: AgentKind,
    session: &str,
) -> Option<Server> {
    sessions(programs, agent).await?.get(session)?;
    Server::connect(&locate(programs, agent)?.1).await
}

/// Returns the sessions that the server has open, if there is one.
pub(super) async fn sessions(programs: &Programs, agent: AgentKind) -> Option<BTreeSet<String>> {
    let (kind, socket) = locate(programs, agent)?;
    let server = Server::connect(&socket).await?;
    let open = server.call(kind.request(ServerRequest::ListOpen), CONNECT_TIMEOUT).await;
    let id = |event| if let Event::Session { id, .. } = event { Some(id) } else { None };
    Some(open.into_iter().filter_map(id).collect())
}

impl Server {
    /// Connects; `None` if no server listens.
    pub(super) async fn connect(socket: &Path) -> Option<Self> {
        let connecting = async {
            // The path is a link, because a socket's own path must be short.
            let stream = UnixStream::connect(socket.canonicalize().ok()?).await.ok()?;
            let opened = tokio_tungstenite::client_async("ws://localhost/", stream).await;
            opened.ok().map(|(socket, _)| Self(socket))
        };
        timeout(CONNECT_TIMEOUT, connecting).await.ok().flatten()
    }

    /// Runs a short request to its end, and returns its events.
    pub(super) async fn call(
        mut self,
        mut protocol: Box<dyn Protocol>,
        limit: Duration,
    ) -> Vec<Event> {
        let mut events = Vec::new();
        let round_trip = async {
            self.send_line(protocol.start()).await?;
            while let Some(Ok(message)) = self.0.next().await {
                let Some(line) = message.to_text().ok().and_then(parse_line) else { continue };
                for event in protocol.on_line(&line) {
                    if let Event::Send(line) = event {
                        self.send_line(Some(line)).await?;
                    } else if matches!(event, Event::Finished(_)) {
                        return Some(());
                    } else {
                        events.push(event);
                    }
                }
            }
            None
        };
        // A timeout counts as an empty answer.
        timeout(limit, round_trip).await.ok();
        events
    }

    async fn send_line(&mut self, line: Option<String>) -> Option<()> {
        self.0.send(Message::text(line?)).await.ok()
    }

    /// Listens to the server until the exchange ends. The server and its sessions keep running.
    pub(super) async fn run(
        self,
        input: mpsc::UnboundedReceiver<String>,
        controls: Controls<'_>,
        limits: (&Limits, Instant),
        listener: &mut impl Listener,
    ) -> Ended {
        let (output, writer) = tokio::io::duplex(BUFFER_BYTES);
        let sources =
            Sources { output, errors: tokio::io::empty(), exited: self.relay_lines(input, writer) };
        let (why, errors) = listen(sources, controls, limits, listener).await;
        Ended { why, code: (why == EndReason::Exited).then_some(0), errors }
    }

    /// Relays lines in both directions until either side closes.
    async fn relay_lines(
        mut self,
        mut input: mpsc::UnboundedReceiver<String>,
        mut output: DuplexStream,
    ) -> io::Result<()> {
        loop {
            tokio::select! {
                line = input.recv() => match line {
                    Some(line) => self.0.send(Message::text(line)).await.map_err(io::Error::other)?,
                    None => return self.0.close(None).await.map_err(io::Error::other),
                },
                message = self.0.next() => {
                    let Some(message) = message else { return Ok(()) };
                    if let Message::Text(text) = message.map_err(io::Error::other)? {
                        output.write_all(text.as_bytes()).await?;
                        output.write_all(b"\n").await?;
                    }
                }
            }
        }
    }
}
