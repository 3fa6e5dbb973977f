//! The client of a cluster for a program that has only an agent token (`NEXUS_URL`).
//!
//! A request goes to the node that answered last, through a Unix socket or TLS. If that node
//! refuses the connection, stops, falls silent or has no quorum, the same bytes go to another node;
//! the request id makes that safe. A node of another owner names one of the token's owner, to which
//! the client then moves. Everything here blocks, because hooks have no runtime.
//!
//! - `dial` connects by one route, with `proxy` and `tls`.
//! - `race` tries several routes at once, and asks `mdns` for more.
//! - `known_nodes` shares the current node and the learned addresses between processes.
//! - `exchange` sends one request, watches the node meanwhile, and fails over.
//! - `transfers` uploads and downloads large bodies.
//!
//! # Rationale
//!
//! A sleeping machine closes no connection, and a long poll is silent too. So a silent node gets
//! health checks on a second connection. A request is given up only once another node has answered,
//! so a slow node that is the only one still gets its full time.

pub(crate) mod container_host;
mod dial;
mod exchange;
mod known_nodes;
mod mdns;
mod proxy;
mod race;
mod tls;
mod transfers;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nexus_contract::client_url::{ClientUrl, ENV_URL};
use nexus_contract::{ApiError, ErrorCode, Hint};
use serde::de::DeserializeOwned;

use crate::blocking_http::{Deadline, Response};
use dial::{Dialer, Failure, FailureKind, Route};
use known_nodes::Cache;
use proxy::Proxy;

/// The timeout for connecting to any node.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The time that a hook spends on nodes that are probably still unreachable.
const QUICK_CONNECT_TIMEOUT: Duration = Duration::from_millis(250);
/// The timeout of [`Remote::get`].
const GET_TIMEOUT: Duration = Duration::from_secs(15);
/// The number of routes that an error describes.
const FAILURES_SHOWN_MAX: usize = 4;

/// The settings of a [`Remote`] besides its URL.
#[derive(Default)]
pub struct Options {
    /// The value of `HTTPS_PROXY`.
    pub proxy: Option<String>,
    /// The value of `NO_PROXY`.
    pub no_proxy: Option<String>,
    /// The folder in which processes share what they know about nodes.
    pub cache_folder: Option<PathBuf>,
    /// True to search the LAN when no known node answers.
    pub uses_mdns: bool,
    /// The addresses of a container's host, which are tried at the same time as that search.
    pub container_hosts: Vec<String>,
}

impl std::fmt::Debug for Options {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The proxy's URL may contain a password.
        out.debug_struct("Options").finish_non_exhaustive()
    }
}

/// A cluster that is reached with an agent token.
pub struct Remote {
    dialer: Arc<Dialer>,
    cache: Cache,
    uses_mdns: bool,
}

impl std::fmt::Debug for Remote {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Remote").field("url", &self.dialer.url).finish_non_exhaustive()
    }
}

/// A request to any node.
pub(crate) struct Request<'a> {
    pub(crate) path: &'a str,
    /// The body of a `POST`; `None` for a `GET`.
    pub(crate) body: Option<&'a [u8]>,
    /// The timeout, including all failovers.
    pub(crate) timeout: Duration,
    /// True if the request can be retried on another node after one has received it.
    pub(crate) is_repeatable: bool,
    /// Returns true once nobody waits for the response.
    pub(crate) is_abandoned: &'a dyn Fn() -> bool,
}

/// A node's response.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) response: Response,
    /// True if another node has received the request before, and may have executed it.
    pub(crate) is_repeat: bool,
}

/// A request that no node has answered.
#[derive(Debug)]
pub(crate) struct Unanswered {
    failures: Vec<Failure>,
    /// True if a node has received the request.
    pub(crate) was_sent: bool,
}

impl Unanswered {
    /// Returns whether every route was refused in a way that a retry does not change.
    pub(crate) fn is_permanent(&self) -> bool {
        !self.failures.is_empty() && self.failures.iter().all(|it| it.kind.is_permanent())
    }

    /// Returns the error for users, with the failure of each route.
    pub(crate) fn into_api_error(mut self) -> ApiError {
        self.failures.sort_by_key(|failure| failure.kind);
        let mut reasons: Vec<String> =
            self.failures.iter().take(FAILURES_SHOWN_MAX).map(ToString::to_string).collect();
        match self.failures.len().saturating_sub(FAILURES_SHOWN_MAX) {
            0 if reasons.is_empty() => reasons.push("no node was found on the network".to_owned()),
            0 => {}
            more => reasons.push(format!("and {more} more")),
        }
        let kind = self.failures.first().map_or(FailureKind::Absent, |failure| failure.kind);
        let text = format!("cannot reach a node of {ENV_URL} ({})", reasons.join("; "));
        ApiError::new(ErrorCode::NodeUnreachable, text).with_hint(Hint::text(kind.fix()))
    }
}

/// The result of connecting by one route.
#[derive(Debug)]
pub struct RouteCheck {
    /// The socket's path, or the address.
    pub route: String,
    /// The reason of a failure, and its fix.
    pub problem: Option<(String, &'static str)>,
}

impl Remote {
    /// Creates the client without connecting.
    #[must_use]
    pub fn new(url: ClientUrl, options: Options) -> Self {
        // Without the pin there is only the socket, and nothing to remember.
        let cache_folder = if url.authority.is_some() { options.cache_folder } else { None };
        let cache = Cache::new(cache_folder.as_deref(), &url);
        let proxy = Proxy { url: options.proxy, exceptions: options.no_proxy };
        let guesses = container_host::routes(&options.container_hosts, &url);
        Self {
            dialer: Arc::new(Dialer { url, proxy, guesses }),
            cache,
            uses_mdns: options.uses_mdns,
        }
    }

    /// Sends a `GET` for a path that answers in JSON.
    ///
    /// # Errors
    /// Fails if no node is reachable, or the node refuses the request.
    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ApiError> {
        let request = Request {
            path,
            body: None,
            timeout: GET_TIMEOUT,
            is_repeatable: true,
            is_abandoned: &|| false,
        };
        let answer = self.send(&request).map_err(Unanswered::into_api_error)?;
        serde_json::from_slice(&answer.response.into_body()?).map_err(|error| {
            ApiError::internal(format!("cannot read the response to {path}: {error}"))
        })
    }

    /// Tries every known route.
    #[must_use]
    pub fn check_routes(&self) -> Vec<RouteCheck> {
        let routes = self.cache.load().routes(&self.dialer.url);
        let deadline = Deadline::after(CONNECT_TIMEOUT);
        let check = |route: &Route| RouteCheck {
            route: route.to_string(),
            problem: self.dialer.dial(route, deadline).err().map(|it| (it.reason, it.kind.fix())),
        };
        std::thread::scope(|scope| {
            let running: Vec<_> =
                routes.iter().map(|route| scope.spawn(move || check(route))).collect();
            running.into_iter().filter_map(|thread| thread.join().ok()).collect()
        })
    }

    /// Returns to the socket after a failover, if its node answers again.
    ///
    /// Nodes keep the state of a turn in memory, so the moment for this is the start of a session.
    pub(crate) fn return_to_socket(&self) {
        let Some(path) = &self.dialer.url.socket else { return };
        let deadline = Deadline::after(QUICK_CONNECT_TIMEOUT);
        if self.cache.load().current.is_some()
            && self.dialer.dial(&Route::Socket(path.clone()), deadline).is_ok()
        {
            self.cache.update(|known| known.current = None);
        }
    }
}

#[cfg(test)]
mod tests;
