//! The checks that every request must pass before anything is read from its body.
//!
//! The token keeps out other users of the machine; `Host` and `Origin` keep out web pages. A page
//! can make a browser call this machine, even by DNS rebinding, but it cannot set either header.

use std::net::{IpAddr, SocketAddr};

use axum::http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, HOST, ORIGIN};
use axum::http::{HeaderMap, HeaderName, Method};
use nexus_adapter::proof;
use nexus_contract::client_url::TOKEN_PREFIX;
use nexus_contract::coding::PATH_SOCKET;
use nexus_contract::http::{PATH_CALL, PATH_HEALTH, PATH_HOOK, PATH_READY, PATH_TOOLS};
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_config::LocalTrust;

/// The host names that every node accepts.
const HOST_NAMES: &[&str] = &["localhost", "host.docker.internal"];

/// The token and the host policy that requests are checked against.
pub struct Guard {
    token: String,
    listen_url: String,
    url: String,
    allowed_hosts: Vec<String>,
    local_trust: LocalTrust,
}

impl std::fmt::Debug for Guard {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The token must never appear in a log.
        out.debug_struct("Guard")
            .field("allowed_hosts", &self.allowed_hosts)
            .field("local_trust", &self.local_trust)
            .finish_non_exhaustive()
    }
}

impl Guard {
    /// Creates the guard of the node that serves at this URL.
    pub fn new(
        token: String,
        url: &str,
        allowed_hosts: &[String],
        local_trust: LocalTrust,
    ) -> Self {
        let allowed_hosts = allowed_hosts.iter().map(|name| name.to_lowercase()).collect();
        let listen_url = url.to_owned();
        let url = url.replace("//0.0.0.0:", "//127.0.0.1:").replace("//[::]:", "//[::1]:");
        Self { token, listen_url, url, allowed_hosts, local_trust }
    }

    /// Proves that this node knows the token, to a client that has not sent it yet.
    pub(super) fn prove(&self, nonce: &str) -> proof::Answer {
        proof::Answer::new(&self.token, nonce, &self.listen_url)
    }

    /// Checks a request.
    ///
    /// # Errors
    /// `foreign_host`, `foreign_origin`, `unauthorized` or `bad_request`, in this order.
    pub fn check(
        &self,
        method: &Method,
        path: &str,
        headers: &HeaderMap,
        peer: SocketAddr,
    ) -> Result<(), ApiError> {
        self.check_host(headers, &[])?;
        check_origin(headers)?;
        self.check_token(path, headers, peer)?;
        check_content_type(method, headers)
    }

    /// Returns whether a token is the node's.
    pub(super) fn is_valid_token(&self, token: &str) -> bool {
        constant_time_eq(token.trim().as_bytes(), self.token.as_bytes())
    }

    /// Returns the node's URL for links. For a node that listens on all interfaces, as in a
    /// container, it names loopback, because browsers refuse the unspecified address.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Checks a web UI request. Browsers authenticate with a cookie, which they also send with
    /// posts from foreign pages, so the origin must match.
    ///
    /// A request on the listener for phones has `phone_hosts`: the hosts that the owner has put
    /// into the links of phones, which are accepted only there.
    ///
    /// # Errors
    /// `foreign_host` or `foreign_origin`.
    pub fn check_page(
        &self,
        headers: &HeaderMap,
        phone_hosts: Option<&[String]>,
    ) -> Result<(), ApiError> {
        self.check_host(headers, phone_hosts.unwrap_or_default())?;

        let host = header_text(headers, &HOST).unwrap_or_default();
        let Some(origin) = headers.get(ORIGIN) else { return Ok(()) };
        let scheme = if phone_hosts.is_some() { "https://" } else { "http://" };
        let own = origin.to_str().ok().and_then(|origin| origin.strip_prefix(scheme));
        if own.is_some_and(|authority| authority.eq_ignore_ascii_case(host)) {
            return Ok(());
        }
        let text = "the request comes from a page of another origin, so nothing was done";
        Err(ApiError::new(ErrorCode::ForeignOrigin, text))
    }

    fn check_host(&self, headers: &HeaderMap, phone_hosts: &[String]) -> Result<(), ApiError> {
        let refused = |is: String| {
            ApiError::new(
                ErrorCode::ForeignHost,
                format!(
                    "Host header {is}: call the node by its address, by localhost, or by a name \
                     in allowedHosts of settings.json"
                ),
            )
        };

        let given = header_text(headers, &HOST).ok_or_else(|| refused("is missing".to_owned()))?;
        let host = host_of(given).to_lowercase();
        let known = host.parse::<IpAddr>().is_ok()
            || HOST_NAMES.contains(&host.as_str())
            || self.allowed_hosts.contains(&host)
            || phone_hosts.contains(&host);
        if known {
            Ok(())
        } else {
            Err(refused(format!("names {:?}", host.chars().take(64).collect::<String>())))
        }
    }

    fn check_token(
        &self,
        path: &str,
        headers: &HeaderMap,
        peer: SocketAddr,
    ) -> Result<(), ApiError> {
        // Health checks and the proof need no token. A WebSocket sends it in its first message.
        if [PATH_HEALTH, PATH_READY, proof::PATH, PATH_SOCKET].contains(&path) {
            return Ok(());
        }

        let refused = |what: &str| {
            ApiError::new(
                ErrorCode::Unauthorized,
                format!(
                    "token {what}: send \"Authorization: Bearer TOKEN\" with the contents of the \
                     file token in the node's data folder"
                ),
            )
        };

        let Some(given) = headers.get(AUTHORIZATION) else {
            let local = peer.ip().to_canonical().is_loopback();
            let tools = [PATH_CALL, PATH_HOOK, PATH_TOOLS].contains(&path);
            let open = self.local_trust == LocalTrust::Open && local && tools;
            return if open { Ok(()) } else { Err(refused("is missing")) };
        };

        let token = given.to_str().ok().and_then(bearer_token);
        match token {
            Some(token) if self.is_valid_token(token) => Ok(()),
            Some(token) if token.starts_with(TOKEN_PREFIX) => {
                Err(refused("is an agent token, which works only through NEXUS_URL"))
            }
            Some(_) => Err(refused("is wrong")),
            None => Err(refused("is not given as a bearer token")),
        }
    }
}

fn header_text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    headers.get(name).and_then(|value| value.to_str().ok())
}

pub(super) fn bearer_token(value: &str) -> Option<&str> {
    let (scheme, token) = value.trim().split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(token.trim())
}

/// Compares in constant time, so that the time reveals only whether the lengths are equal.
pub(super) fn constant_time_eq(given: &[u8], expected: &[u8]) -> bool {
    let difference = given.iter().zip(expected).fold(0, |sum, (a, b)| sum | (a ^ b));
    given.len() == expected.len() && std::hint::black_box(difference) == 0
}

/// Returns the host of `HOST:PORT`, `[IPV6]:PORT` or either without a port.
pub(super) fn host_of(authority: &str) -> &str {
    if let Some(rest) = authority.strip_prefix('[') {
        return rest.split(']').next().unwrap_or_default();
    }
    let host = match authority.rsplit_once(':') {
        // Two colons are an IPv6 address without brackets, which has no port.
        Some((host, _)) if !host.contains(':') => host,
        Some(_) | None => authority,
    };
    host.strip_suffix('.').unwrap_or(host)
}

/// Refuses requests from foreign web pages. Browsers always send the origin of a page; programs
/// send none.
fn check_origin(headers: &HeaderMap) -> Result<(), ApiError> {
    let Some(origin) = headers.get(ORIGIN) else { return Ok(()) };
    let host = header_text(headers, &HOST).unwrap_or_default();
    let own = origin.to_str().ok().and_then(|origin| origin.strip_prefix("http://"));
    let is_local = |authority: &str| {
        let host = host_of(authority);
        host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    };
    match own {
        Some(authority) if authority.eq_ignore_ascii_case(host) && is_local(authority) => Ok(()),
        Some(_) | None => Err(ApiError::new(
            ErrorCode::ForeignOrigin,
            "Origin header names a web page of another origin: call from a program, not from a \
             web page",
        )),
    }
}

/// Checks the content type. Without a preflight request, a page can post only types other than
/// JSON. A PUT always needs a preflight, which is refused, so a file may have any type.
fn check_content_type(method: &Method, headers: &HeaderMap) -> Result<(), ApiError> {
    let has_body = method == Method::POST && header_text(headers, &CONTENT_LENGTH) != Some("0");
    let kind = header_text(headers, &CONTENT_TYPE);
    let is_json = |kind: &str| {
        let kind = kind.split(';').next().unwrap_or_default().trim();
        kind.eq_ignore_ascii_case("application/json")
    };

    match kind {
        Some(kind) if is_json(kind) => Ok(()),
        None if !has_body => Ok(()),
        Some(_) if method == Method::GET || method == Method::PUT => Ok(()),
        other => {
            let is = other.map_or("is missing".to_owned(), |kind| {
                format!("is {:?}", kind.chars().take(64).collect::<String>())
            });
            let text = format!("Content-Type header {is}: send application/json");
            Err(ApiError::new(ErrorCode::BadRequest, text))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    const LOCAL: &str = "127.0.0.1:9";

    fn guard(trust: LocalTrust) -> Guard {
        Guard::new("right".into(), "http://127.0.0.1:5688", &["Desk.Example".to_owned()], trust)
    }

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.insert(*name, HeaderValue::from_str(value).unwrap());
        }
        headers
    }

    fn code(
        guard: &Guard,
        method: &Method,
        path: &str,
        pairs: &[(&'static str, &str)],
        peer: &str,
    ) -> Option<ErrorCode> {
        let outcome = guard.check(method, path, &headers(pairs), peer.parse().unwrap());
        outcome.err().map(|error| error.code)
    }

    #[test]
    fn host_must_be_an_address_or_a_known_name() {
        let guard = guard(LocalTrust::Token);
        let with = |host: &str| code(&guard, &Method::GET, PATH_HEALTH, &[("host", host)], LOCAL);
        for host in [
            "127.0.0.1:5688",
            "10.1.2.3",
            "[::1]:5688",
            "[fe80::1]",
            "localhost",
            "LOCALHOST:1",
            "localhost.",
            "host.docker.internal:5688",
            "desk.example:5688",
        ] {
            assert_eq!(with(host), None, "{host}");
        }
        for host in ["evil.example", "127.0.0.1.evil.example:5688", "desk.example.evil", ""] {
            assert_eq!(with(host), Some(ErrorCode::ForeignHost), "{host}");
        }
        let none = code(&guard, &Method::GET, PATH_HEALTH, &[], LOCAL);
        assert_eq!(none, Some(ErrorCode::ForeignHost));
    }

    #[test]
    fn links_name_loopback_instead_of_all_interfaces() {
        for (bound, linked) in [
            ("http://0.0.0.0:5688", "http://127.0.0.1:5688"),
            ("http://[::]:5688", "http://[::1]:5688"),
            ("http://10.0.0.0:5688", "http://10.0.0.0:5688"),
        ] {
            assert_eq!(Guard::new("right".into(), bound, &[], LocalTrust::Token).url(), linked);
        }
    }

    #[test]
    fn only_same_origin_requests_pass() {
        let guard = guard(LocalTrust::Token);
        let with = |origin: &str, host: &str| {
            let pairs = [("origin", origin), ("host", host)];
            code(&guard, &Method::GET, PATH_HEALTH, &pairs, LOCAL)
        };
        assert_eq!(with("http://127.0.0.1:5688", "127.0.0.1:5688"), None);
        assert_eq!(with("http://localhost:5688", "localhost:5688"), None);
        for (origin, host) in [
            ("http://127.0.0.1:3000", "127.0.0.1:5688"),
            ("https://127.0.0.1:5688", "127.0.0.1:5688"),
            ("http://10.0.0.1:5688", "10.0.0.1:5688"),
            ("http://evil.example", "127.0.0.1:5688"),
            ("null", "127.0.0.1:5688"),
            ("", "127.0.0.1:5688"),
        ] {
            assert_eq!(with(origin, host), Some(ErrorCode::ForeignOrigin), "{origin}");
        }
    }

    #[test]
    fn web_ui_accepts_only_same_origin_forms() {
        let guard = guard(LocalTrust::Token);
        let with = |pairs: &[(&'static str, &str)]| {
            guard.check_page(&headers(pairs), None).err().map(|error| error.code)
        };
        let own = ("host", "desk.example:5688");
        assert_eq!(with(&[own]), None);
        assert_eq!(with(&[own, ("origin", "http://desk.example:5688")]), None);
        for foreign in ["http://evil.example", "null", "https://desk.example:5688", ""] {
            assert_eq!(with(&[own, ("origin", foreign)]), Some(ErrorCode::ForeignOrigin));
        }
        assert_eq!(with(&[("host", "evil.example")]), Some(ErrorCode::ForeignHost));
    }

    #[test]
    fn name_in_a_phone_link_is_accepted_only_from_phones() {
        let guard = guard(LocalTrust::Token);
        let names = ["desk.tail1.ts.net".to_owned()];
        let with = |host: &str, phone_hosts: Option<&[String]>| {
            guard.check_page(&headers(&[("host", host)]), phone_hosts).err().map(|it| it.code)
        };
        assert_eq!(with("Desk.tail1.ts.net:5690", Some(&names)), None);
        assert_eq!(with("lap.tail1.ts.net:5690", Some(&names)), Some(ErrorCode::ForeignHost));
        assert_eq!(with("desk.tail1.ts.net:5688", None), Some(ErrorCode::ForeignHost));
    }

    #[test]
    fn token_is_required_except_for_health() {
        let guard = guard(LocalTrust::Token);
        let with = |path: &str, value: Option<&str>| {
            let mut pairs = vec![("host", "localhost")];
            pairs.extend(value.map(|value| ("authorization", value)));
            code(&guard, &Method::GET, path, &pairs, LOCAL)
        };
        assert_eq!(with(PATH_HEALTH, None), None);
        assert_eq!(with(PATH_READY, None), None);
        assert_eq!(with(proof::PATH, None), None);
        assert_eq!(with(PATH_TOOLS, Some("Bearer right")), None);
        assert_eq!(with(PATH_TOOLS, Some("bearer  right ")), None);
        for value in [None, Some("Bearer wrong"), Some("Bearer righ"), Some("right"), Some("")] {
            assert_eq!(with(PATH_TOOLS, value), Some(ErrorCode::Unauthorized), "{value:?}");
            assert_eq!(with("/nowhere", value), Some(ErrorCode::Unauthorized), "{value:?}");
        }
    }

    #[test]
    fn open_trust_covers_only_local_tool_calls() {
        let guard = guard(LocalTrust::Open);
        let with = |path: &str, peer: &str, value: Option<&str>| {
            let mut pairs = vec![("host", "localhost")];
            pairs.extend(value.map(|value| ("authorization", value)));
            code(&guard, &Method::GET, path, &pairs, peer)
        };
        assert_eq!(with(PATH_TOOLS, LOCAL, None), None);
        assert_eq!(with(PATH_CALL, "[::1]:9", None), None);
        assert_eq!(with(PATH_HOOK, LOCAL, None), None);
        assert_eq!(with(PATH_CALL, "[::ffff:127.0.0.1]:9", None), None);
        let refused = Some(ErrorCode::Unauthorized);
        assert_eq!(with(PATH_CALL, "10.0.0.9:9", None), refused);
        assert_eq!(with(PATH_HOOK, "10.0.0.9:9", None), refused);
        assert_eq!(with("/api/invites", LOCAL, None), refused);
        assert_eq!(with("/api/toolsx", LOCAL, None), refused);
        assert_eq!(with(PATH_TOOLS, LOCAL, Some("Bearer wrong")), refused);
    }

    #[test]
    fn post_requires_json() {
        let guard = guard(LocalTrust::Token);
        let with = |pairs: &[(&'static str, &str)]| {
            let mut all = vec![("host", "localhost"), ("authorization", "Bearer right")];
            all.extend_from_slice(pairs);
            code(&guard, &Method::POST, PATH_CALL, &all, LOCAL)
        };
        assert_eq!(with(&[("content-type", "application/json; charset=utf-8")]), None);
        assert_eq!(with(&[("content-length", "0")]), None);
        assert_eq!(with(&[("content-type", "text/plain")]), Some(ErrorCode::BadRequest));
        assert_eq!(with(&[("content-length", "5")]), Some(ErrorCode::BadRequest));
        assert_eq!(with(&[]), Some(ErrorCode::BadRequest));
    }

    #[test]
    fn put_accepts_any_content_type() {
        let guard = guard(LocalTrust::Token);
        for kind in ["image/png", "application/x-www-form-urlencoded", "application/json"] {
            let pairs = [("host", "localhost"), ("content-type", kind)];
            let token = [("authorization", "Bearer right")];
            let with = |more: &[(&'static str, &str)]| {
                let all = [&pairs, more].concat();
                code(&guard, &Method::PUT, "/api/projects/a/assets/b", &all, LOCAL)
            };
            assert_eq!(with(&token), None);
            assert_eq!(with(&[]), Some(ErrorCode::Unauthorized));
            let page = [token[0], ("origin", "http://evil.example")];
            assert_eq!(with(&page), Some(ErrorCode::ForeignOrigin));
        }
    }
}
