//! Opens and closes the listeners for agent tokens, as the tokens require.
//!
//! The Unix socket opens with the first token and stays open, so that a revoked token is told why.
//! The TLS listener is open only while a token for the LAN is valid. Its addresses go into the log,
//! where other nodes find them for their clients.

use std::fs::Permissions;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nexus_contract::client_url::{MDNS_AUTHORITY_DIGITS, MDNS_SERVICE};
use nexus_discovery::mdns;
use nexus_domain::command::TokenCommand;
use nexus_domain::{cluster, tokens};
use nexus_node_admin::tokens::{SOCKET_PATH_BYTES_MAX, needs_lan};
use nexus_node_core::agent_tokens::{self, Channel, ListenerState, SOCKET_NAME};
use nexus_raft::Cluster;
use nexus_raft::identity::NodeIdentity;
use nexus_rt::boxed;
use tokio::net::{TcpListener, UnixListener};
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{AgentServer, relay};
use crate::socket::limits::{ConnectionLimits, TOKEN_CONNECTIONS_DEFAULT};
use crate::socket::{ClientConnection, HttpListener, SocketListener};
use crate::tls::{self, TlsListener};

/// The delay after a listener could not be opened, or its addresses could not be written.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// The interval between checks for new addresses, and for expiries while there is no quorum.
const POLL_INTERVAL: Duration = Duration::from_secs(20);

impl AgentServer {
    /// Opens and closes the listeners, until the node stops.
    #[boxed]
    pub async fn run(self: Arc<Self>) {
        self.context().cluster.set_token_handler(Arc::new(relay::Handler(Arc::downgrade(&self))));
        let work = async { tokio::join!(self.serve_socket(), self.follow_lan_tokens()) };
        self.shared.node.stopping.run_until_cancelled(Box::pin(work)).await;
    }

    fn set_state(&self, channel: Channel, state: ListenerState) {
        self.context().tokens.listener(channel).send_replace(state);
    }

    /// Reports that a listener cannot be opened, and waits before the next attempt.
    async fn fail(&self, channel: Channel, message: String) {
        let failed = ListenerState::Failed(message.clone());
        let before = self.context().tokens.listener(channel).send_replace(failed.clone());
        if before != failed {
            tracing::warn!("{message}");
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }

    async fn wait_for_first_token(&self) {
        let context = self.context();
        let mut log = context.cluster.members_changed();
        let mut runs = context.tokens.runs_changed();
        let has_logged = || context.cluster.read_local(|view| Ok(!tokens::all(view)?.is_empty()));
        while context.tokens.runs().is_empty() && !has_logged().unwrap_or(false) {
            tokio::select! {
                Ok(()) = log.changed() => {}
                Ok(()) = runs.changed() => {}
                else => return,
            }
        }
    }

    async fn serve_socket(self: &Arc<Self>) {
        self.wait_for_first_token().await;
        let folder = agent_tokens::socket_folder(self.context());
        let listener = loop {
            match bind_socket(&folder) {
                Ok(listener) => break SocketListener::new(listener, TOKEN_CONNECTIONS_DEFAULT),
                Err(error) => {
                    let message = format!(
                        "cannot open the socket for agent tokens in {} ({error}): make sure that \
                         its file system supports Unix sockets",
                        folder.display()
                    );
                    self.fail(Channel::Socket, message).await;
                }
            }
        };
        let router = self.router(Channel::Socket);
        let service = router.into_make_service_with_connect_info::<ClientConnection>();
        let stopping = self.shared.node.stopping.clone().cancelled_owned();
        let served = axum::serve(listener, service).with_graceful_shutdown(stopping);
        self.shared.jobs.spawn("agent socket", async move {
            if let Err(error) = served.await {
                tracing::warn!(%error, "the socket for agent tokens has failed");
            }
        });
        self.set_state(Channel::Socket, ListenerState::Open);
    }

    async fn follow_lan_tokens(self: &Arc<Self>) {
        let mut changes = self.context().cluster.members_changed();
        loop {
            if !needs_lan(self.context()) {
                self.set_state(Channel::Lan, ListenerState::Closed);
                if changes.changed().await.is_err() {
                    return;
                }
                continue;
            }
            match self.bind_lan().await {
                Ok((listener, port)) => self.serve_lan(listener, port).await,
                Err(error) => {
                    let message = format!(
                        "cannot listen for agent tokens on the LAN ({error}): check the settings \
                         cluster and agentPort"
                    );
                    self.fail(Channel::Lan, message).await;
                }
            }
        }
    }

    /// Binds the configured port. Without one, or if it is taken, the port that this node had last
    /// time keeps the URLs of its clients valid.
    async fn bind_lan(&self) -> io::Result<(TcpListener, u16)> {
        let ip = self.shared.node.lan.only_address();
        let bind = |port: u16| async move {
            let listener = match ip {
                Some(ip) => TcpListener::bind(SocketAddr::new(ip, port)).await?,
                None => tls::bind_everywhere(port).await?,
            };
            let port = listener.local_addr()?.port();
            Ok::<_, io::Error>((listener, port))
        };
        let earlier = self.published().unwrap_or_default();
        let earlier = earlier.first().and_then(|it| it.parse::<SocketAddr>().ok());
        let wanted = [Some(self.port).filter(|port| *port > 0), earlier.map(|it| it.port())];
        for port in wanted.into_iter().flatten() {
            match bind(port).await {
                Ok(bound) => return Ok(bound),
                Err(error) => tracing::warn!(port, %error, "agent tokens need another port"),
            }
        }
        bind(0).await
    }

    /// Serves the TLS listener for as long as a token needs it.
    async fn serve_lan(self: &Arc<Self>, listener: TcpListener, port: u16) {
        let connections_max = ConnectionLimits::current().lan;
        tracing::info!(port, connections_max, "accepting agent tokens on the LAN");
        let context = self.context();
        let jobs = &self.shared.jobs;
        let data = Arc::clone(&context.data);
        let cluster = context.cluster.clone();
        let connections = HttpListener::for_tokens(listener, connections_max);
        let config = move |_local: SocketAddr| tls_config(&data, &cluster);
        let (listener, accept) = TlsListener::new(connections, port, jobs.clone(), config);
        let closing = self.shared.node.stopping.child_token();
        let router = self.router(Channel::Lan);
        let service = router.into_make_service_with_connect_info::<ClientConnection>();
        let served = axum::serve(listener, service)
            .with_graceful_shutdown(closing.clone().cancelled_owned());
        jobs.spawn("agent listener", async move {
            if let Err(error) = served.await {
                tracing::warn!(%error, "the TLS listener for agent tokens has failed");
            }
        });
        tokio::select! {
            () = accept => {}
            () = self.advertise_while_needed(port, &closing) => {}
        }
        closing.cancel();
        tracing::info!("no agent token is valid on the LAN: its listener is closed");
    }

    /// Keeps the log and multicast DNS up to date, until no token needs the listener.
    async fn advertise_while_needed(&self, port: u16, closing: &CancellationToken) {
        let context = self.context();
        let mut changes = context.cluster.members_changed();
        let mut announced: Option<(String, DropGuard)> = None;
        while needs_lan(context) {
            let pin = context.cluster.read_local(|view| agent_tokens::authority_pin(view));
            let pin = pin.unwrap_or_default();
            if announced.as_ref().is_none_or(|(known, _)| *known != pin) {
                let ends = closing.child_token();
                self.announce(port, &pin, ends.clone());
                announced = Some((pin, ends.drop_guard()));
            }
            let addresses = self.shared.node.lan.addresses_at(port);
            let addresses: Vec<String> = addresses.iter().map(SocketAddr::to_string).collect();
            let is_published = self.published().as_ref() == Some(&addresses) || {
                let listen = TokenCommand::Listen { addresses };
                agent_tokens::propose(context, "listen", listen).await.is_ok()
            };
            if is_published {
                self.set_state(Channel::Lan, ListenerState::Open);
            }
            let delay = if is_published { POLL_INTERVAL } else { RETRY_DELAY };
            tokio::select! {
                Ok(()) = changes.changed() => {}
                () = tokio::time::sleep(delay) => {}
            }
        }
    }

    /// Returns this node's addresses in the log.
    fn published(&self) -> Option<Vec<String>> {
        let cluster = &self.context().cluster;
        cluster.read_local(|view| tokens::listener(view, cluster.node())).ok().flatten()
    }

    /// Announces the listener by multicast DNS until `ends` is cancelled, unless that is off or the
    /// listener is on loopback.
    fn announce(&self, port: u16, pin: &str, ends: CancellationToken) {
        if self.shared.node.lan.only_address().is_some_and(|ip| ip.is_loopback()) {
            return;
        }
        let Some(host) = self.shared.node.lan.host_name() else { return };
        let property = ("ca", pin.chars().take(MDNS_AUTHORITY_DIGITS).collect());
        let service = mdns::HostService { kind: MDNS_SERVICE, host, port, property };
        let clock = Arc::clone(&self.context().clock);
        self.shared.jobs.spawn("announce agent listener", mdns::announce(service, clock, ends));
    }
}

/// Returns the settings that present this node's certificate, and after it the authority's.
fn tls_config(data: &Path, handle: &Cluster) -> io::Result<Arc<ServerConfig>> {
    let identity = NodeIdentity::load(data).map_err(io::Error::other)?;
    let info = handle.read_local(|view| cluster::info(view)).map_err(io::Error::other)?;
    let mut chain: Vec<_> = identity.chain().iter().take(1).cloned().collect();
    chain.extend(info.map(|info| CertificateDer::from(info.authority)));
    tls::server_config(chain, identity.key().private_der()).map_err(io::Error::other)
}

/// Binds the socket in its folder, which stays in place so that mounts survive a restart.
///
/// Containers may run as another user, so the folder and the socket are open to all. On this
/// machine, the data folder keeps other users out.
fn bind_socket(folder: &Path) -> io::Result<UnixListener> {
    std::fs::create_dir_all(folder)?;
    std::fs::set_permissions(folder, Permissions::from_mode(0o755))?;
    let path = folder.join(SOCKET_NAME);
    if let Err(error) = std::fs::remove_file(&path)
        && error.kind() != io::ErrorKind::NotFound
    {
        return Err(error);
    }
    let listener = if path.as_os_str().len() <= SOCKET_PATH_BYTES_MAX {
        UnixListener::bind(&path)?
    } else {
        // The limit applies to the path that is given, so a short link to the folder avoids it.
        let scratch = tempfile::tempdir_in("/tmp")?;
        let link = scratch.path().join("s");
        std::os::unix::fs::symlink(folder, &link)?;
        UnixListener::bind(link.join(SOCKET_NAME))?
    };
    std::fs::set_permissions(&path, Permissions::from_mode(0o666))?;
    Ok(listener)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileTypeExt as _;

    use super::*;

    #[tokio::test]
    async fn socket_is_bound_again_and_in_a_folder_with_a_long_path() {
        let data = tempfile::tempdir().unwrap();
        for name in ["short".to_owned(), "x".repeat(200)] {
            let folder = data.path().join(name);
            drop(bind_socket(&folder).unwrap());
            let _listener = bind_socket(&folder).unwrap();
            let socket = std::fs::metadata(folder.join(SOCKET_NAME)).unwrap();
            assert!(socket.file_type().is_socket());
            assert_eq!(socket.permissions().mode() & 0o777, 0o666);
            assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 1);
        }
    }
}
