//! Requests with large bodies, such as git packs.

use std::io::{self, ErrorKind, Read};
use std::time::Duration;

use nexus_contract::ApiError;

use super::dial::{Failure, Link};
use super::race::Race;
use super::{CONNECT_TIMEOUT, Remote, Request, Unanswered};
use crate::blocking_http::{Connection, Deadline, read_head};

/// The timeout for a node to start its response. Packing a long history takes minutes.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(900);
/// The longest pause within a response.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The bytes that follow the head of a response.
struct Download(Connection);

impl Remote {
    /// Posts a body that may safely arrive twice.
    ///
    /// # Errors
    /// Fails if no node is reachable, or the node refuses the request.
    pub fn upload(&self, path: &str, body: &[u8]) -> Result<(), ApiError> {
        let request = Request {
            path,
            body: Some(body),
            timeout: RESPONSE_TIMEOUT,
            is_repeatable: true,
            is_abandoned: &|| false,
        };
        self.send(&request).map_err(Unanswered::into_api_error)?.response.into_body().map(drop)
    }

    /// Posts a body, and returns a reader of the response. A broken download does not fail over.
    ///
    /// # Errors
    /// Fails if no node is reachable, or the node refuses the request.
    pub fn download(&self, path: &str, body: &[u8]) -> Result<Box<dyn Read + Send>, ApiError> {
        let unanswered = |failures| Unanswered { failures, was_sent: false }.into_api_error();
        let race = Race {
            dialer: &self.dialer,
            routes: self.cache.load().routes(&self.dialer.url),
            excluded: Vec::new(),
            guesses: self.dialer.guesses.clone(),
            uses_mdns: self.uses_mdns,
            deadline: Deadline::after(CONNECT_TIMEOUT),
        };
        let Link { route, connection } = race.run().map_err(unanswered)?;
        let started = start(connection, &self.dialer.request(path, Some(body)));
        started.map_err(|error| unanswered(vec![Failure::from_io(&route, &error)]))?
    }
}

/// Sends a request, and returns the body of its response, or the node's refusal.
fn start(
    mut connection: Connection,
    request: &[u8],
) -> io::Result<Result<Box<dyn Read + Send>, ApiError>> {
    let deadline = Deadline::after(RESPONSE_TIMEOUT);
    connection.write(request, deadline)?;
    while connection.receive(deadline)? {
        let Some((status, length, head)) = read_head(&connection.received)? else { continue };
        if status == 200 {
            connection.received.drain(..head);
            return Ok(Ok(Box::new(Download(connection).take(length as u64))));
        }
        let refusal = connection.response(deadline)?.and_then(|it| it.into_body().err());
        return refusal.map(Err).ok_or_else(|| ErrorKind::TimedOut.into());
    }
    Err(ErrorKind::TimedOut.into())
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.0.received.is_empty() && !self.0.receive(Deadline::after(STALL_TIMEOUT))? {
            return Err(ErrorKind::TimedOut.into());
        }
        let count = self.0.received.as_slice().read(buffer)?;
        self.0.received.drain(..count);
        Ok(count)
    }
}
