//! One address for the web UI of all three nodes, so that the viewer can turn any of them off.
//!
//! The nodes share one session. The front hands it to the browser that opens its link, and passes
//! every other connection on to a running node, which checks the session as usual.

use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Context as _;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::{Running, VIEWER};
use crate::harness::full_node::Caller;

/// The files with which another node accepts a node's sessions.
const SESSION_FILES: [&str; 2] = ["token", "browsers.json"];
/// The longest request line that is read to recognize the link.
const LINE_BYTES_MAX: u64 = 8_192;
/// The most connections that are open at once.
const CONNECTIONS_MAX: usize = 256;

/// The viewer's session of the web UI.
#[derive(Debug, Clone)]
pub(super) struct Session {
    prefix: String,
    /// The values of the `Set-Cookie` headers.
    cookies: Vec<String>,
}

impl Session {
    /// Signs the viewer in at a node.
    pub(super) async fn create(node: &Caller) -> anyhow::Result<Self> {
        let session = node.sign_in_as(VIEWER).await?;
        Ok(Self { prefix: session.prefix, cookies: session.set_cookies })
    }

    /// Copies a data folder's sessions to one whose node has not started yet.
    pub(super) fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
        for file in SESSION_FILES {
            std::fs::copy(from.join(file), to.join(file))
                .with_context(|| format!("cannot copy {file}"))?;
        }
        Ok(())
    }

    /// Returns the response that signs a browser in, and leads it to the Machines page.
    fn response(&self) -> String {
        let mut lines = vec![
            "HTTP/1.1 303 See Other".to_owned(),
            format!("Location: {}/machines", self.prefix),
            "Content-Length: 0".to_owned(),
            "Connection: close".to_owned(),
        ];
        lines.extend(self.cookies.iter().map(|cookie| format!("Set-Cookie: {cookie}")));
        format!("{}\r\n\r\n", lines.join("\r\n"))
    }
}

/// The listener for the viewer's browser.
#[derive(Debug)]
pub struct Front {
    listener: TcpListener,
    address: SocketAddr,
    session: Session,
    running: Running,
    /// The path of the login link.
    entrance: String,
    is_link_used: AtomicBool,
}

impl Front {
    pub(super) async fn bind(session: Session, running: Running) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let entrance = format!("/enter/{:032x}", u128::from_le_bytes(nexus_rt::unique_bytes()));
        Ok(Self { listener, address, session, running, entrance, is_link_used: false.into() })
    }

    /// Returns a link that signs the viewer in, once.
    pub fn link(&self) -> String {
        format!("http://{}{}", self.address, self.entrance)
    }

    /// Serves browsers until the future is dropped.
    pub async fn serve(&self) -> Infallible {
        let mut connections = FuturesUnordered::new();
        loop {
            let has_room = connections.len() < CONNECTIONS_MAX;
            tokio::select! {
                Ok((browser, _)) = self.listener.accept(), if has_room => {
                    connections.push(self.pass_on(browser));
                }
                // A browser connects again after an error.
                Some(_ended) = connections.next() => {}
                else => tokio::task::yield_now().await,
            }
        }
    }

    async fn pass_on(&self, browser: TcpStream) -> anyhow::Result<()> {
        browser.set_nodelay(true)?;
        let mut browser = BufReader::new(browser);
        let mut line = String::new();
        (&mut browser).take(LINE_BYTES_MAX).read_line(&mut line).await?;

        let is_link = line.split(' ').take(2).eq(["GET", self.entrance.as_str()]);
        if is_link && !self.is_link_used.swap(true, Ordering::Relaxed) {
            browser.write_all(self.session.response().as_bytes()).await?;
            // Closing a socket with unread bytes would reset it, and lose the response.
            tokio::io::copy(&mut browser, &mut tokio::io::sink()).await?;
            return Ok(());
        }

        let (_, node) = self.running.any()?;
        let mut node = TcpStream::connect(&node.address).await?;
        node.set_nodelay(true)?;
        node.write_all(line.as_bytes()).await?;
        tokio::io::copy_bidirectional(&mut browser, &mut node).await?;
        Ok(())
    }
}
