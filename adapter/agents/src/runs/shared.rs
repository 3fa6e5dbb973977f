//! A program's server that its terminals share: whoever works in a session there is heard by all,
//! and several can steer it together.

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

use super::conversation::{Conversation, Word};
use super::listening::{Listener, Others, Sources, Turn, Why, listen};
use super::process::Ended;
use super::{Limits, Shared, WORDS_MAX};
use crate::programs::Programs;

/// How long a server may take to say which sessions it has.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);
/// How long it may take to do something with one.
const ORDER_LIMIT: Duration = Duration::from_secs(10);
/// How long a terminal may take to open its session again, and how often to look.
const REOPEN_LIMIT: Duration = Duration::from_secs(5);
const LOOK: Duration = Duration::from_millis(100);
const BUFFER_BYTES: usize = 64 * 1024;

/// A connection to such a server.
#[derive(Debug)]
pub(super) struct Server(WebSocketStream<UnixStream>);

/// Has the server do something with a session; returns whether it had that open.
pub(super) async fn order(
    programs: &Programs,
    agent: AgentKind,
    session: &str,
    what: ServerRequest<'_>,
) -> bool {
    let found = holding(programs, agent, session).await.zip(locate(programs, agent));
    let Some((server, (kind, _))) = found else { return false };
    server.ask(kind.request(what), ORDER_LIMIT).await;
    true
}

/// Gives the server a session back that it has let go, and its terminal a moment to open it again:
/// a run would take it away meanwhile. `None` if none does.
pub(super) async fn take_up(programs: &Programs, agent: AgentKind, session: &str) -> Option<()> {
    let (kind, socket) = locate(programs, agent)?;
    let server = Server::connect(&socket).await?;
    server.ask(kind.request(ServerRequest::Unarchive(session)), ORDER_LIMIT).await;
    let opened = async {
        while !sessions(programs, agent).await?.contains(session) {
            tokio::time::sleep(LOOK).await;
        }
        Some(())
    };
    timeout(REOPEN_LIMIT, opened).await.ok()?
}

/// Has others answer what agents ask in terminals, for as long as their server runs.
pub(super) async fn forward_approvals(shared: &Shared, agent: AgentKind) {
    let stop = shared.jobs.token();
    while let Some((kind, socket)) = locate(&shared.programs, agent)
        && let Some(server) = Server::connect(&socket).await
        && !stop.is_cancelled()
    {
        let protocol = kind.request(ServerRequest::WatchApprovals);
        let (sender, mut words) = mpsc::channel(WORDS_MAX);
        let (conversation, input) = Conversation::begin(agent, PathBuf::new(), protocol, sender);
        let Some(input) = input else { return };
        let mut ear = Terminals { shared, conversation, stop: stop.clone() };
        let others = Others { stop: &stop, words: &mut words };
        let until = Instant::now() + shared.limits.whole;
        server.live(input, others, (&shared.limits, until), &mut ear).await;
        // One that ends each connection at once is not asked for ever.
        stop.run_until_cancelled(tokio::time::sleep(ANSWER_LIMIT)).await;
    }
}

/// Listens to all terminals.
struct Terminals<'a> {
    shared: &'a Shared,
    conversation: Conversation,
    stop: CancellationToken,
}

impl Listener for Terminals<'_> {
    fn line(&mut self, line: &str) -> Turn {
        if let Some(line) = parse_line(line) {
            self.conversation.hear(&line, self.shared, &self.stop);
        }
        // Nobody knows when the next one asks something.
        Turn::Waits
    }

    fn word(&mut self, word: Word) {
        self.conversation.say(word);
    }

    fn stop(&mut self) -> bool {
        false
    }
}

/// Returns the agent's shared server and its socket, if the socket exists.
fn locate(programs: &Programs, agent: AgentKind) -> Option<(&'static dyn SharedServer, PathBuf)> {
    let homes = programs.homes();
    let server = homes.vendor(agent).driver().server()?;
    Some((server, server.socket(homes.of(agent))?))
}

/// Connects to the server that has a session open, if there is one.
pub(super) async fn holding(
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
    let open = server.ask(kind.request(ServerRequest::ListOpen), ANSWER_LIMIT).await;
    let id = |said| if let Event::Session { id, .. } = said { Some(id) } else { None };
    Some(open.into_iter().filter_map(id).collect())
}

impl Server {
    /// Connects; nothing if no server is there.
    pub(super) async fn connect(socket: &Path) -> Option<Self> {
        let connecting = async {
            // It is a link, since the path of a socket has to be short and a home's may not be.
            let stream = UnixStream::connect(socket.canonicalize().ok()?).await.ok()?;
            let opened = tokio_tungstenite::client_async("ws://localhost/", stream).await;
            opened.ok().map(|(socket, _)| Self(socket))
        };
        timeout(ANSWER_LIMIT, connecting).await.ok().flatten()
    }

    /// Has a talk that ends by itself, such as a question; returns what was said.
    pub(super) async fn ask(
        mut self,
        mut protocol: Box<dyn Protocol>,
        limit: Duration,
    ) -> Vec<Event> {
        let mut heard = Vec::new();
        let talking = async {
            self.tell(protocol.start()).await?;
            while let Some(Ok(message)) = self.0.next().await {
                let Some(line) = message.to_text().ok().and_then(parse_line) else { continue };
                for said in protocol.on_line(&line) {
                    if let Event::Send(line) = said {
                        self.tell(Some(line)).await?;
                    } else if matches!(said, Event::Finished(_)) {
                        return Some(());
                    } else {
                        heard.push(said);
                    }
                }
            }
            None
        };
        // A server that says nothing has nothing.
        timeout(limit, talking).await.ok();
        heard
    }

    async fn tell(&mut self, line: Option<String>) -> Option<()> {
        self.0.send(Message::text(line?)).await.ok()
    }

    /// Listens to the server until the talk is over. Nothing of the server's ends with it.
    pub(super) async fn live(
        self,
        input: mpsc::UnboundedReceiver<String>,
        others: Others<'_>,
        limits: (&Limits, Instant),
        listener: &mut impl Listener,
    ) -> Ended {
        let (output, writer) = tokio::io::duplex(BUFFER_BYTES);
        let sources =
            Sources { output, errors: tokio::io::empty(), exited: self.pass(input, writer) };
        let (why, errors) = listen(sources, others, limits, listener).await;
        // The server goes on.
        Ended { why, code: (why == Why::Exited).then_some(0), errors }
    }

    /// Passes lines on in both directions, until nobody has any more.
    async fn pass(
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
