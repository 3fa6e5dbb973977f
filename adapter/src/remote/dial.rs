//! Connects to one node by one route.

use std::fmt;
use std::io::{Error, ErrorKind};
use std::path::PathBuf;

use nexus_contract::client_url::ClientUrl;
use nexus_contract::http::PATH_HEALTH;

use super::proxy::{Proxy, ProxyError};
use super::tls;
use crate::blocking_http::{self, Connection, Deadline, Response};

/// The `Host` header. The pin or the socket identifies a node, and its name does not.
const HOST: &str = "localhost";

/// A way to reach a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Route {
    Socket(PathBuf),
    /// A TLS listener, as `HOST:PORT`.
    Tls(String),
}

impl fmt::Display for Route {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Socket(path) => write!(out, "{}", path.display()),
            Self::Tls(address) => out.write_str(address),
        }
    }
}

/// An open connection to a node.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) route: Route,
    pub(super) connection: Connection,
}

/// The kinds of failures, with those first that the user has to fix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FailureKind {
    Certificate,
    Proxy,
    /// A TLS port refuses connections.
    PortClosed,
    /// No node answers there at the moment.
    Absent,
    /// The socket is not accessible. A token for the LAN does not need it.
    SocketPermission,
    /// The socket's file does not exist. A token for the LAN does not need it.
    SocketMissing,
}

impl FailureKind {
    /// Returns whether a retry cannot succeed.
    pub(super) fn is_permanent(self) -> bool {
        match self {
            Self::Certificate | Self::Proxy | Self::SocketPermission => true,
            Self::PortClosed | Self::SocketMissing | Self::Absent => false,
        }
    }

    pub(super) fn fix(self) -> &'static str {
        match self {
            Self::Certificate => {
                "use a URL from `nexus token create` in that cluster; a proxy must pass TLS \
                 through unchanged"
            }
            Self::Proxy => "check HTTPS_PROXY, allow the address there, or add it to NO_PROXY",
            Self::SocketPermission => {
                "make the socket's folder accessible; only a token with --lan works without it"
            }
            Self::PortClosed => {
                "the port closes when the last --lan token is revoked or expires: check with \
                 `nexus token list` that nexus is running and that the token is valid"
            }
            Self::SocketMissing => {
                "in a container, mount the socket's folder as `nexus token create` shows; \
                 otherwise check with `nexus token list` that nexus is running"
            }
            Self::Absent => {
                "on a machine of the cluster, check with `nexus token list` that nexus is running \
                 and that the token is valid"
            }
        }
    }
}

/// A route that has failed.
#[derive(Debug)]
pub(super) struct Failure {
    pub(super) route: Route,
    pub(super) kind: FailureKind,
    pub(super) reason: String,
}

impl Failure {
    pub(super) fn absent(route: &Route, reason: &str) -> Self {
        Self { route: route.clone(), kind: FailureKind::Absent, reason: reason.to_owned() }
    }

    pub(super) fn from_io(route: &Route, error: &Error) -> Self {
        let is_socket = matches!(route, Route::Socket(_));
        if let Some(reason) = tls::rejection(error) {
            Self { kind: FailureKind::Certificate, ..Self::absent(route, reason) }
        } else if is_socket && error.kind() == ErrorKind::PermissionDenied {
            Self { kind: FailureKind::SocketPermission, ..Self::absent(route, "permission denied") }
        } else if is_socket && error.kind() == ErrorKind::NotFound {
            Self { kind: FailureKind::SocketMissing, ..Self::absent(route, &describe(error)) }
        } else if !is_socket && error.kind() == ErrorKind::ConnectionRefused {
            Self { kind: FailureKind::PortClosed, ..Self::absent(route, &describe(error)) }
        } else {
            Self::absent(route, &describe(error))
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.route, self.reason)
    }
}

/// Describes an I/O error for users.
pub(super) fn describe(error: &Error) -> String {
    if blocking_http::is_timeout(error) {
        "no answer".to_owned()
    } else if error.kind() == ErrorKind::UnexpectedEof {
        "the connection was closed".to_owned()
    } else {
        error.to_string()
    }
}

/// Opens connections, and authorises requests on them.
pub(super) struct Dialer {
    pub(super) url: ClientUrl,
    pub(super) proxy: Proxy,
    /// The routes to try when no known one answers.
    pub(super) guesses: Vec<Route>,
}

impl Dialer {
    /// Returns a connection on which a node has just answered. Over TLS, the node has proved that
    /// it belongs to the cluster, and has been sent nothing but the handshake.
    pub(super) fn dial(&self, route: &Route, deadline: Deadline) -> Result<Link, Failure> {
        let failed = |error: Error| Failure::from_io(route, &error);
        let connection = match route {
            Route::Socket(path) => {
                // The kernel accepts connections for a frozen process too.
                let mut connection = Connection::unix(path, deadline).map_err(failed)?;
                match self.get(&mut connection, PATH_HEALTH, deadline).map_err(failed)?.status {
                    200 => connection,
                    // A node closes the connection when it refuses a token.
                    _ => Connection::unix(path, deadline).map_err(failed)?,
                }
            }
            Route::Tls(address) => {
                let tunnel = self.proxy.tunnel(address, deadline);
                let tunnel = tunnel.map_err(|ProxyError { kind, reason }| Failure {
                    route: route.clone(),
                    kind,
                    reason,
                })?;
                let mut connection = match tunnel {
                    Some(tunnel) => tunnel,
                    None => Connection::tcp(address, deadline).map_err(failed)?,
                };
                let pin = self.url.authority.as_deref().unwrap_or_default();
                let client = tls::client(pin, address).map_err(failed)?;
                connection.start_tls(client, deadline).map_err(failed)?;
                connection
            }
        };
        Ok(Link { route: route.clone(), connection })
    }

    /// Encodes a request with the token.
    pub(super) fn request(&self, path: &str, body: Option<&[u8]>) -> Vec<u8> {
        blocking_http::request(path, HOST, Some(&self.url.token), body)
    }

    /// Sends a `GET` on a connection from [`Self::dial`].
    pub(super) fn get(
        &self,
        connection: &mut Connection,
        path: &str,
        deadline: Deadline,
    ) -> std::io::Result<Response> {
        connection.write(&self.request(path, None), deadline)?;
        connection.response(deadline)?.ok_or_else(|| ErrorKind::TimedOut.into())
    }
}
