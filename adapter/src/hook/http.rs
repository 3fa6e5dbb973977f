//! The requests of hooks: to the local node, or with an agent token to any node.

use std::io::{Error, ErrorKind};
use std::time::Duration;

use nexus_contract::hook::Process;
use nexus_contract::{ApiError, ErrorCode};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Hook;
use crate::blocking_http::{self, Connection, Deadline, Response};
use crate::endpoint::EndpointSource;
use crate::process;
use crate::proof::Challenge;
use crate::remote::{Request, Unanswered};

/// Interval for checking that the agent still runs while the node is silent.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

impl Hook {
    /// Posts a body to the node, and returns its answer. Gives up after `timeout`, or when the
    /// `client` process has exited.
    pub(super) fn post<A: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
        timeout: Duration,
        client: Option<&Process>,
    ) -> Result<A, ApiError> {
        let body = serde_json::to_vec(body).map_err(ApiError::internal)?;
        let response = self.send(path, &body, timeout, client)?;
        serde_json::from_slice(&response.into_body()?).map_err(ApiError::internal)
    }

    fn send(
        &self,
        path: &str,
        body: &[u8],
        timeout: Duration,
        client: Option<&Process>,
    ) -> Result<Response, ApiError> {
        let Some(remote) = &self.node.remote else {
            return post_locally(&self.node, path, body, Deadline::after(timeout), client)
                .map_err(|error| ApiError::new(ErrorCode::NodeUnreachable, error));
        };
        let is_abandoned = &|| has_exited(client);
        let request =
            Request { path, body: Some(body), timeout, is_repeatable: true, is_abandoned };
        remote.send(&request).map(|answer| answer.response).map_err(Unanswered::into_api_error)
    }

    /// Returns whether an error says that the agent token is revoked, expired or unknown. The token
    /// of a local node is read again for each request, so its refusal may pass.
    pub(super) fn is_token_invalid(&self, error: &ApiError) -> bool {
        self.node.remote.is_some() && error.code == ErrorCode::Unauthorized
    }
}

/// Returns whether the agent's process is known to have exited.
pub(super) fn has_exited(client: Option<&Process>) -> bool {
    client.is_some_and(|client| process::is_running(client) == Some(false))
}

/// Posts to the local node, which must authenticate itself unless its lock file identifies it.
fn post_locally(
    node: &EndpointSource,
    path: &str,
    body: &[u8],
    deadline: Deadline,
    client: Option<&Process>,
) -> std::io::Result<Response> {
    let endpoint = node.resolve().map_err(Error::other)?;
    let host = endpoint.url.trim_start_matches("http://");
    let mut connection = Connection::tcp(host, deadline)?;
    // The proof is skipped where possible, since it takes as long as the event itself.
    if !node.is_served_now(&endpoint.url)
        && let Some(challenge) = Challenge::new(node, &endpoint)
    {
        connection.write(challenge.request().as_bytes(), deadline)?;
        while !challenge.check_answer(&connection.received).map_err(Error::other)? {
            if !connection.receive(deadline)? || deadline.has_passed() {
                return Err(ErrorKind::TimedOut.into());
            }
        }
        connection.received.clear();
    }
    let request = blocking_http::request(path, host, endpoint.token.as_deref(), Some(body));
    connection.write(&request, deadline)?;
    loop {
        if let Some(response) = connection.response(deadline.at_most(POLL_INTERVAL))? {
            return Ok(response);
        }
        if deadline.has_passed() || has_exited(client) {
            return Err(ErrorKind::TimedOut.into());
        }
    }
}
