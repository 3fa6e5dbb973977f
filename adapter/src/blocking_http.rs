//! A minimal blocking HTTP/1.1 client, over TCP, TLS or a Unix socket. Hooks have no time to start
//! an async runtime.

use std::io::{Error, ErrorKind, Read as _, Result, Write as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::path::Path;
use std::time::Duration;

use nexus_contract::ApiError;
use nexus_rt::{Clock as _, SystemClock};
use rustix::event::{PollFd, PollFlags, poll};
use rustls::ClientConnection;
use socket2::{Domain, SockAddr, Socket, Type};

/// Size limit of a response's head.
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// Size limit of a response's body. A tool's result may contain a project file.
const BODY_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The size of one read or write.
const CHUNK_BYTES: usize = 16 * 1024;
/// The longest time for which the other side may accept no data.
const WRITE_STALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout of one `poll`. Some systems reject very long ones.
const POLL_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// A moment in the future, in milliseconds since boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Deadline(u64);

impl Deadline {
    pub(crate) fn after(time: Duration) -> Self {
        let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Self(SystemClock.boot_millis().saturating_add(millis))
    }

    /// Returns this deadline, or an earlier one if more than `time` remains.
    pub(crate) fn at_most(self, time: Duration) -> Self {
        self.min(Self::after(time))
    }

    pub(crate) fn has_passed(self) -> bool {
        SystemClock.boot_millis() >= self.0
    }

    /// Returns the remaining time. It is never zero, which sockets reject as a timeout.
    pub(crate) fn remaining(self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(SystemClock.boot_millis()).max(1))
    }
}

/// A complete response.
#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) body: Vec<u8>,
}

impl Response {
    /// Returns the body of a successful response, or else the node's refusal.
    pub(crate) fn into_body(self) -> std::result::Result<Vec<u8>, ApiError> {
        if self.status == 200 {
            return Ok(self.body);
        }
        let unknown = || ApiError::internal(format!("the node answered with HTTP {}", self.status));
        Err(ApiError::from_json(&self.body).unwrap_or_else(unknown))
    }
}

/// A connection to a node or a proxy.
#[derive(Debug)]
pub(crate) struct Connection {
    socket: Socket,
    tls: Option<Box<ClientConnection>>,
    /// Bytes that were received, but not consumed yet.
    pub(crate) received: Vec<u8>,
}

impl Connection {
    /// Connects to `HOST:PORT`. The deadline does not cover a DNS lookup.
    pub(crate) fn tcp(address: &str, deadline: Deadline) -> Result<Self> {
        let addresses: Vec<_> = address.to_socket_addrs()?.collect();
        let timeout = deadline.remaining() / u32::try_from(addresses.len().max(1)).unwrap_or(1);
        let mut failure = Error::from(ErrorKind::AddrNotAvailable);
        for address in &addresses {
            match TcpStream::connect_timeout(address, timeout) {
                Ok(stream) => {
                    stream.set_nodelay(true)?;
                    return Ok(Self { socket: stream.into(), tls: None, received: Vec::new() });
                }
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// Connects to a Unix socket.
    pub(crate) fn unix(path: &Path, deadline: Deadline) -> Result<Self> {
        // The standard library would block for ever once a frozen node's backlog is full.
        let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        socket.connect_timeout(&SockAddr::unix(path)?, deadline.remaining())?;
        Ok(Self { socket, tls: None, received: Vec::new() })
    }

    /// Completes a TLS handshake. All later data is encrypted.
    pub(crate) fn start_tls(&mut self, mut tls: ClientConnection, until: Deadline) -> Result<()> {
        while tls.is_handshaking() {
            if until.has_passed() {
                return Err(ErrorKind::TimedOut.into());
            }
            self.socket.set_read_timeout(Some(until.remaining()))?;
            self.socket.set_write_timeout(Some(until.remaining()))?;
            if let Err(error) = tls.complete_io(&mut self.socket)
                && !is_timeout(&error)
            {
                return Err(error);
            }
        }
        self.tls = Some(Box::new(tls));
        Ok(())
    }

    pub(crate) fn write(&mut self, bytes: &[u8], deadline: Deadline) -> Result<()> {
        for chunk in bytes.chunks(CHUNK_BYTES) {
            if deadline.has_passed() {
                return Err(ErrorKind::TimedOut.into());
            }
            self.socket.set_write_timeout(Some(deadline.remaining().min(WRITE_STALL_TIMEOUT)))?;
            let Some(tls) = &mut self.tls else {
                self.socket.write_all(chunk)?;
                continue;
            };
            tls.writer().write_all(chunk)?;
            while tls.wants_write() {
                tls.write_tls(&mut self.socket)?;
            }
        }
        Ok(())
    }

    /// Appends to [`Self::received`]. Returns `false` if nothing has arrived by the deadline.
    pub(crate) fn receive(&mut self, deadline: Deadline) -> Result<bool> {
        let mut chunk = [0; CHUNK_BYTES];
        loop {
            match self.read(&mut chunk, deadline) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(count) => {
                    self.received.extend_from_slice(chunk.get(..count).unwrap_or_default());
                    return Ok(true);
                }
                Err(error) if !is_timeout(&error) => return Err(error),
                Err(_) if deadline.has_passed() => return Ok(false),
                Err(_) => {}
            }
        }
    }

    fn read(&mut self, chunk: &mut [u8], deadline: Deadline) -> Result<usize> {
        let Some(tls) = &mut self.tls else {
            wait_readable(&self.socket, deadline)?;
            return self.socket.read(chunk);
        };
        loop {
            match tls.reader().read(chunk) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                read => return read,
            }
            wait_readable(&self.socket, deadline)?;
            tls.read_tls(&mut self.socket)?;
            tls.process_new_packets().map_err(Error::other)?;
        }
    }

    /// Reads a response. Returns `None` if it is incomplete at the deadline; a later call resumes.
    pub(crate) fn response(&mut self, deadline: Deadline) -> Result<Option<Response>> {
        let mut is_late = false;
        loop {
            match read_head(&self.received)? {
                Some((_, length, _)) if length > BODY_BYTES_MAX => {
                    return Err(invalid("the response is too long"));
                }
                Some((status, length, head)) if self.received.len() >= head + length => {
                    let mut body = std::mem::take(&mut self.received);
                    body.truncate(head + length);
                    body.drain(..head);
                    return Ok(Some(Response { status, body }));
                }
                Some(_) | None => {}
            }
            // After the deadline, one more read collects a response that has arrived meanwhile.
            if is_late {
                return Ok(None);
            }
            is_late = deadline.has_passed();
            if !self.receive(deadline)? {
                return Ok(None);
            }
        }
    }
}

/// Encodes a request: a `POST` of a JSON body, or else a `GET`.
pub(crate) fn request(path: &str, host: &str, token: Option<&str>, body: Option<&[u8]>) -> Vec<u8> {
    let authorization =
        token.map(|token| format!("authorization: Bearer {token}\r\n")).unwrap_or_default();
    let Some(body) = body else {
        return format!("GET {path} HTTP/1.1\r\nhost: {host}\r\n{authorization}\r\n").into_bytes();
    };
    let head = format!(
        "POST {path} HTTP/1.1\r\nhost: {host}\r\n{authorization}content-type: application/json\r\n\
         content-length: {}\r\n\r\n",
        body.len(),
    );
    [head.as_bytes(), body].concat()
}

/// Returns whether an operation timed out or was interrupted.
pub(crate) fn is_timeout(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted)
}

/// Waits until a read would not block. A read timeout would not do: Windows leaves a socket in an
/// undefined state after one, and long polls continue on the same socket.
fn wait_readable(socket: &Socket, deadline: Deadline) -> Result<()> {
    let timeout = deadline.remaining().min(POLL_TIMEOUT_MAX).try_into().unwrap_or_default();
    match poll(&mut [PollFd::new(socket, PollFlags::IN)], Some(&timeout))? {
        0 => Err(ErrorKind::TimedOut.into()),
        _ => Ok(()),
    }
}

fn invalid(what: &str) -> Error {
    Error::new(ErrorKind::InvalidData, what)
}

/// Returns the head of a response without its final empty line; `None` if it is incomplete.
pub(crate) fn head(bytes: &[u8]) -> Result<Option<&[u8]>> {
    match bytes.windows(4).position(|part| part == b"\r\n\r\n") {
        Some(end) => Ok(bytes.get(..end)),
        None if bytes.len() > HEAD_BYTES_MAX => Err(invalid("the response headers are too long")),
        None => Ok(None),
    }
}

/// Returns the status, the body's length and the body's offset; `None` if the head is incomplete.
pub(crate) fn read_head(bytes: &[u8]) -> Result<Option<(u16, usize, usize)>> {
    let Some(head) = head(bytes)? else { return Ok(None) };
    let text = String::from_utf8_lossy(head);
    let mut lines = text.split("\r\n");
    let status = lines.next().and_then(|line| line.strip_prefix("HTTP/1.1 "));
    let status = status.and_then(|line| line.get(..3)).and_then(|code| code.parse().ok());
    let length = lines.find_map(|line| {
        let (name, value) = line.split_once(':')?;
        name.eq_ignore_ascii_case("content-length").then(|| value.trim().parse().ok())?
    });
    match (status, length) {
        (Some(status), Some(length)) => Ok(Some((status, length, head.len().saturating_add(4)))),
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
