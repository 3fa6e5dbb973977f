//! A minimal blocking HTTP client for hooks: one connection to the local node, with a deadline.

use std::io::{Error, ErrorKind, Read as _, Result, Write as _};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs as _};
use std::time::Duration;

use nexus_contract::hook::Process;
use nexus_rt::{Clock as _, SystemClock};

use crate::endpoint::EndpointSource;
use crate::process;
use crate::proof::Challenge;

/// Size limit of a response's head.
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// Size limit of a response's body.
const BODY_BYTES_MAX: usize = 1024 * 1024;
/// Interval for checking that the agent still runs while the node is silent.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The smallest connect timeout. The system rejects a timeout of zero.
const CONNECT_TIMEOUT_MIN: Duration = Duration::from_millis(1);

/// A connection to the node.
#[derive(Debug)]
pub(super) struct Connection {
    stream: TcpStream,
    host: String,
    token: Option<String>,
    /// The deadline of the exchange, in milliseconds since boot.
    deadline: u64,
    /// The agent's process. The wait is abandoned when it exits.
    client: Option<Process>,
}

impl Connection {
    /// Connects to the node, and authenticates it unless its lock file identifies it. `timeout`
    /// applies to the whole exchange.
    pub(super) fn open(node: &EndpointSource, timeout: Duration) -> Result<Self> {
        let endpoint = node.resolve().map_err(Error::other)?;
        let deadline = SystemClock.boot_millis().saturating_add(millis(timeout));
        let host = endpoint.url.trim_start_matches("http://").to_owned();
        let address = address(&host)?;
        let stream = TcpStream::connect_timeout(&address, timeout.max(CONNECT_TIMEOUT_MIN))?;
        stream.set_nodelay(true)?;
        let token = endpoint.token.clone();
        let mut connection = Self { stream, host, token, deadline, client: None };
        // The proof is skipped where possible, since it takes as long as the event itself.
        if !node.is_served_now(&endpoint.url)
            && let Some(challenge) = Challenge::new(node, &endpoint)
        {
            connection.write(challenge.request().as_bytes())?;
            let mut answer = Vec::with_capacity(512);
            while !challenge.check_answer(&answer).map_err(Error::other)? {
                connection.read_more(&mut answer)?;
            }
        }
        Ok(connection)
    }

    /// Makes the connection give up when the `client` process exits.
    pub(super) fn while_running(self, client: Option<Process>) -> Self {
        Self { client, ..self }
    }

    /// Posts a JSON body and returns the response's body.
    ///
    /// # Errors
    /// Fails if the node does not respond in time, or refuses the request.
    pub(super) fn post(&mut self, path: &str, body: &[u8]) -> Result<Vec<u8>> {
        let authorization = match &self.token {
            Some(token) => format!("authorization: Bearer {token}\r\n"),
            None => String::new(),
        };
        let head = format!(
            "POST {path} HTTP/1.1\r\nhost: {}\r\n{authorization}content-type: application/json\r\n\
             content-length: {}\r\n\r\n",
            self.host,
            body.len(),
        );
        let mut request = head.into_bytes();
        request.extend_from_slice(body);
        self.write(&request)?;
        self.answer()
    }

    fn write(&mut self, request: &[u8]) -> Result<()> {
        self.stream.set_write_timeout(Some(self.remaining()?))?;
        self.stream.write_all(request)
    }

    /// Reads a response, and returns its body.
    fn answer(&mut self) -> Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(1024);
        let (status, length, head) = loop {
            if let Some(found) = read_head(&bytes)? {
                break found;
            }
            if bytes.len() > HEAD_BYTES_MAX {
                return Err(invalid("the response headers are too long"));
            }
            self.read_more(&mut bytes)?;
        };
        if length > BODY_BYTES_MAX {
            return Err(invalid("the response is too long"));
        }
        let end = head.saturating_add(length);
        while bytes.len() < end {
            self.read_more(&mut bytes)?;
        }
        if status != 200 {
            return Err(invalid("the node refused the request"));
        }
        bytes.truncate(end);
        Ok(bytes.split_off(head))
    }

    fn read_more(&mut self, bytes: &mut Vec<u8>) -> Result<()> {
        let mut chunk = [0; 8 * 1024];
        let count = loop {
            self.stream.set_read_timeout(Some(self.remaining()?.min(POLL_INTERVAL)))?;
            match self.stream.read(&mut chunk) {
                Err(error) if is_timeout(&error) => {
                    let has_ended = |client| process::is_running(client) == Some(false);
                    if self.client.as_ref().is_some_and(has_ended) {
                        return Err(ErrorKind::ConnectionAborted.into());
                    }
                }
                read => break read?,
            }
        };
        if count == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        bytes.extend_from_slice(chunk.get(..count).unwrap_or_default());
        Ok(())
    }

    /// Returns the time until the deadline, or an error if it has passed.
    fn remaining(&self) -> Result<Duration> {
        let remaining = self.deadline.saturating_sub(SystemClock.boot_millis());
        if remaining == 0 {
            Err(ErrorKind::TimedOut.into())
        } else {
            Ok(Duration::from_millis(remaining))
        }
    }
}

/// Returns whether a read timed out or was interrupted.
fn is_timeout(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted)
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn invalid(what: &str) -> Error {
    Error::new(ErrorKind::InvalidData, what)
}

/// Resolves `HOST:PORT`. A local node has an IP address, which needs no DNS lookup.
fn address(host: &str) -> Result<SocketAddr> {
    if let Ok(address) = host.parse() {
        return Ok(address);
    }
    host.to_socket_addrs()?.next().ok_or_else(|| ErrorKind::AddrNotAvailable.into())
}

/// Returns the status, the body's length and the body's offset; `None` if the head is incomplete.
fn read_head(bytes: &[u8]) -> Result<Option<(u16, usize, usize)>> {
    let Some(end) = bytes.windows(4).position(|part| part == b"\r\n\r\n") else { return Ok(None) };
    let head = String::from_utf8_lossy(bytes.get(..end).unwrap_or_default()).into_owned();
    let mut lines = head.split("\r\n");
    let status = lines.next().and_then(|line| line.strip_prefix("HTTP/1.1 "));
    let status = status.and_then(|line| line.get(..3)).and_then(|code| code.parse().ok());
    let length = lines.find_map(|line| {
        let (name, value) = line.split_once(':')?;
        name.eq_ignore_ascii_case("content-length").then(|| value.trim().parse().ok())?
    });
    match (status, length) {
        (Some(status), Some(length)) => Ok(Some((status, length, end.saturating_add(4)))),
        _ => Err(invalid("the server at this address is not a nexus node")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_head_is_parsed_only_when_complete() {
        let whole = b"HTTP/1.1 200 OK\r\nContent-Type: x\r\nContent-Length: 12\r\n\r\n{}";
        for cut in 0..whole.len() - 2 {
            assert!(matches!(read_head(&whole[..cut]), Ok(None)), "{cut}");
        }
        assert_eq!(read_head(whole).unwrap(), Some((200, 12, whole.len() - 2)));
        for wrong in ["SSH-2.0-x\r\n\r\n", "HTTP/1.1 200 OK\r\n\r\n", "HTTP/1.1 OK\r\na: b\r\n\r\n"]
        {
            assert!(read_head(wrong.as_bytes()).is_err(), "{wrong}");
        }
    }
}
