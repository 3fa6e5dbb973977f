//! The client's side of the proof, without I/O, so that the async client and the blocking hook
//! client can share it.

use data_encoding::HEXLOWER;
use http::StatusCode;
use nexus_contract::{ApiError, ErrorCode, Hint};
use semver::Version;

use super::{Answer, PATH, VERSION, verify};
use crate::endpoint::{Endpoint, EndpointSource};

/// The size limit of an answer: a proof is short, and an unknown program may send anything.
const ANSWER_BYTES_MAX: usize = 4 * 1024;

/// A failed proof. Nothing but a nonce was sent on the connection.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProofError {
    #[error("the server at this address is not a nexus node: it does not speak HTTP")]
    NotHttp,
    #[error("the server at this address is not a nexus node (HTTP {0})")]
    NoNode(StatusCode),
    #[error(
        "the server at this address does not prove that it is the node: it is another program, or \
         an older version of nexus that you need to restart with this binary"
    )]
    NoProof,
    /// The server may be a node, but it refused the challenge, has another token, or is too old.
    #[error(transparent)]
    Refused(ApiError),
}

/// The challenge that a client sends first on a connection.
#[derive(Debug)]
pub(crate) struct Challenge<'a> {
    source: &'a EndpointSource,
    endpoint: &'a Endpoint,
    token: &'a str,
    nonce: String,
    accepts_older: bool,
}

impl<'a> Challenge<'a> {
    /// Creates the challenge for an endpoint that was resolved from `source`; `None` without a
    /// token, since nothing can be proved then.
    pub(crate) fn new(source: &'a EndpointSource, endpoint: &'a Endpoint) -> Option<Self> {
        let nonce = HEXLOWER.encode(&nexus_rt::unique_bytes::<16>());
        let token = endpoint.token.as_deref()?;
        Some(Self { source, endpoint, token, nonce, accepts_older: true })
    }

    /// Returns the challenge for a client that needs a node of at least its own version.
    pub(crate) fn refusing_older(self) -> Self {
        Self { accepts_older: false, ..self }
    }

    /// Returns the request.
    pub(crate) fn request(&self) -> String {
        let host = self.endpoint.url.trim_start_matches("http://");
        format!("GET {PATH}?nonce={} HTTP/1.1\r\nhost: {host}\r\n\r\n", self.nonce)
    }

    /// Returns true if `bytes` are a complete and valid answer, and false if more must be read. The
    /// answer must not be followed by any other bytes.
    ///
    /// # Errors
    /// Fails if the server is not the expected node.
    pub(crate) fn check_answer(&self, bytes: &[u8]) -> Result<bool, ProofError> {
        let Some(reply) = Reply::parse(bytes)? else { return Ok(false) };
        let Some(answer) = reply.proof()? else {
            // Older versions do not know the challenge.
            let is_node = self.source.is_served_by_lock_holder(&self.endpoint.url);
            return if is_node { self.check_version(None) } else { Err(ProofError::NoProof) };
        };
        // A user may give any address that leads to the node. The proof then shows that a node with
        // this token answers, but does not rule out a relay.
        let is_given = self.source.endpoint.is_some();
        let address = if is_given { &answer.address } else { &self.endpoint.url };
        if verify(self.token, &self.nonce, address, &answer.proof) {
            return self.check_version(answer.version.as_deref());
        }
        Err(ProofError::Refused(ApiError::new(
            ErrorCode::Unauthorized,
            format!(
                "token is wrong for the node at {}, so it was not sent: set NEXUS_TOKEN to that \
                 node's token, or pass its data folder with --data; if its token file has changed, \
                 restart the node",
                self.endpoint.url
            ),
        )))
    }

    /// Accepts an authenticated node, unless it is older than the client can use.
    fn check_version(&self, version: Option<&str>) -> Result<bool, ProofError> {
        if self.accepts_older || !is_older(version) {
            return Ok(true);
        }
        let text = format!(
            "the local node runs an older nexus than this binary ({VERSION}); nothing was done"
        );
        let error = ApiError::new(ErrorCode::Conflict, text);
        Err(ProofError::Refused(error.with_hint(Hint::text("run `nexus restart`"))))
    }
}

/// Returns whether a node's version is below this binary's. A missing one counts as the oldest.
fn is_older(version: Option<&str>) -> bool {
    version.and_then(|text| Version::parse(text).ok()) < Version::parse(VERSION).ok()
}

/// A complete HTTP response.
#[derive(Debug, PartialEq, Eq)]
struct Reply<'a> {
    status: StatusCode,
    body: &'a [u8],
}

impl<'a> Reply<'a> {
    /// Parses the bytes received so far; returns `None` if the response is incomplete.
    fn parse(bytes: &'a [u8]) -> Result<Option<Self>, ProofError> {
        if !bytes.iter().zip(b"HTTP/1.").all(|(is, should)| is == should) {
            return Err(ProofError::NotHttp);
        }
        let Some(end) = bytes.windows(4).position(|four| four == b"\r\n\r\n") else {
            return if bytes.len() < ANSWER_BYTES_MAX {
                Ok(None)
            } else {
                Err(ProofError::NotHttp)
            };
        };
        let (head, body) = bytes.split_at(end + 4);
        let head = String::from_utf8_lossy(head);
        let mut lines = head.lines();
        let status = lines.next().and_then(|line| line.split(' ').nth(1)?.parse().ok());
        let status = status.ok_or(ProofError::NotHttp)?;
        let length: Option<usize> = lines.find_map(|line| {
            let (name, value) = line.split_once(':')?;
            name.eq_ignore_ascii_case("content-length").then(|| value.trim().parse().ok())?
        });
        match length {
            Some(length) if length == body.len() => Ok(Some(Self { status, body })),
            Some(length) if body.len() < length && length < ANSWER_BYTES_MAX => Ok(None),
            // Nodes always send a content length, and nothing after the body.
            Some(_) | None => Err(ProofError::NoNode(status)),
        }
    }

    /// Returns the proof; `None` from a node that does not know the challenge.
    fn proof(&self) -> Result<Option<Answer>, ProofError> {
        if self.status == StatusCode::OK {
            let answer = serde_json::from_slice(self.body);
            return answer.map(Some).map_err(|_other| ProofError::NoNode(self.status));
        }
        let code = ApiError::from_json(self.body).map(|error| error.code);
        // The server is not authenticated, so its message is not passed on.
        match code {
            Some(ErrorCode::Unauthorized | ErrorCode::NotFound) => Ok(None),
            Some(code @ (ErrorCode::Stopping | ErrorCode::ForeignHost)) => {
                Err(ProofError::Refused(ApiError::new(code, code.advice())))
            }
            _ => Err(ProofError::NoNode(self.status)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_older_node_is_refused() {
        assert!(is_older(None) && is_older(Some("0.9.0")) && is_older(Some("soon")));
        assert!(!is_older(Some(VERSION)) && !is_older(Some("100.0.0")));
    }

    #[test]
    fn response_must_be_complete_without_trailing_bytes() {
        let whole = b"HTTP/1.1 200 OK\r\nContent-Type: x\r\nContent-Length: 2\r\n\r\n{}";
        for cut in 0..whole.len() {
            assert!(matches!(Reply::parse(&whole[..cut]), Ok(None)), "{cut}");
        }
        let reply = Reply::parse(whole).unwrap().unwrap();
        assert_eq!((reply.status, reply.body), (StatusCode::OK, &b"{}"[..]));
        let more = [&whole[..], b"x"].concat();
        assert!(matches!(Reply::parse(&more), Err(ProofError::NoNode(_))));
        for wrong in ["SSH-2.0-x\r\n", "HTTP/1.1 OK\r\na: b\r\n\r\n", "HTTP/2"] {
            assert!(matches!(Reply::parse(wrong.as_bytes()), Err(ProofError::NotHttp)), "{wrong}");
        }
        let endless = [&b"HTTP/1.1 200 OK\r\n"[..], &[b'x'; ANSWER_BYTES_MAX]].concat();
        assert!(Reply::parse(&endless).is_err());
    }
}
