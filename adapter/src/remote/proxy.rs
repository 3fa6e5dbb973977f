//! Tunnels through an HTTP proxy with `CONNECT`. The variables mean the same as for curl.

use std::io::ErrorKind;

use http::{StatusCode, Uri};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};

use super::dial::{FailureKind, describe};
use crate::blocking_http::{self, Connection, Deadline};

/// The port of a proxy whose URL names none.
const DEFAULT_PORT: u16 = 80;

/// The proxy settings.
pub(super) struct Proxy {
    /// The proxy's URL, which may contain a password.
    pub(super) url: Option<String>,
    /// The hosts, domains and networks to reach directly, separated by commas.
    pub(super) exceptions: Option<String>,
}

/// A failure to open a tunnel.
#[derive(Debug)]
pub(super) struct ProxyError {
    pub(super) kind: FailureKind,
    pub(super) reason: String,
}

impl Proxy {
    /// Opens a tunnel to `HOST:PORT`; `None` if the address is to be reached directly.
    pub(super) fn tunnel(
        &self,
        address: &str,
        deadline: Deadline,
    ) -> Result<Option<Connection>, ProxyError> {
        let Some(proxy) = self.select(address)? else { return Ok(None) };
        let host = proxy.uri().host().unwrap_or_default();
        let place = format!("{host}:{}", proxy.uri().port_u16().unwrap_or(DEFAULT_PORT));
        let credentials = proxy.basic_auth().and_then(|value| value.to_str().ok());
        let (connection, status) =
            connect(&place, address, credentials, deadline).map_err(|error| ProxyError {
                kind: FailureKind::Absent,
                reason: format!("the proxy {place} failed: {}", describe(&error)),
            })?;
        if status.is_success() {
            return Ok(Some(connection));
        }
        let (kind, what) = if status == StatusCode::PROXY_AUTHENTICATION_REQUIRED {
            let what = match credentials {
                Some(_) => "rejected the user name and password",
                None => "needs a user name and password, as in http://USER:PASSWORD@HOST:PORT",
            };
            (FailureKind::Proxy, what)
        } else if status.is_server_error() {
            (FailureKind::Absent, "cannot reach it")
        } else {
            (FailureKind::Proxy, "refused the connection")
        };
        let reason = format!("the proxy {place} {what} (HTTP {})", status.as_u16());
        Err(ProxyError { kind, reason })
    }

    /// Returns the proxy for an address, if it has one.
    fn select(&self, address: &str) -> Result<Option<Intercept>, ProxyError> {
        let exceptions = self.exceptions.as_deref().unwrap_or_default();
        // The matcher applies the wildcard to names only.
        let Some(url) = self.url.as_deref() else { return Ok(None) };
        if exceptions == "*" {
            return Ok(None);
        }
        // Only a link-local address with a zone is not a valid URI, and no proxy reaches those.
        let Ok(target) = format!("https://{address}").parse::<Uri>() else { return Ok(None) };
        let intercept = |url: &str, exceptions: &str| {
            Matcher::builder().https(url).no(exceptions).build().intercept(&target)
        };
        // The matcher ignores an invalid URL, which must not turn into a direct connection.
        if intercept("http://proxy", exceptions).is_none() {
            return Ok(None);
        }
        match intercept(url, "").filter(|proxy| proxy.uri().scheme_str() == Some("http")) {
            Some(proxy) => Ok(Some(proxy)),
            None => Err(ProxyError {
                kind: FailureKind::Proxy,
                reason: "HTTPS_PROXY is not http://[USER:PASSWORD@]HOST:PORT".to_owned(),
            }),
        }
    }
}

/// Sends `CONNECT`, and returns the connection with the proxy's status.
fn connect(
    proxy: &str,
    address: &str,
    credentials: Option<&str>,
    deadline: Deadline,
) -> std::io::Result<(Connection, StatusCode)> {
    let mut connection = Connection::tcp(proxy, deadline)?;
    let authorization =
        credentials.map(|value| format!("Proxy-Authorization: {value}\r\n")).unwrap_or_default();
    let request = format!("CONNECT {address} HTTP/1.1\r\nHost: {address}\r\n{authorization}\r\n");
    connection.write(request.as_bytes(), deadline)?;
    loop {
        if let Some(head) = blocking_http::head(&connection.received)? {
            let code = head.split(u8::is_ascii_whitespace).nth(1).unwrap_or_default();
            let status = StatusCode::from_bytes(code).map_err(std::io::Error::other)?;
            // In TLS the client speaks first, so nothing of value follows the head.
            connection.received.clear();
            return Ok((connection, status));
        }
        if !connection.receive(deadline)? || deadline.has_passed() {
            return Err(ErrorKind::TimedOut.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(url: &str, exceptions: &str, address: &str) -> Result<Option<String>, String> {
        let proxy = Proxy { url: Some(url.to_owned()), exceptions: Some(exceptions.to_owned()) };
        let selected = proxy.select(address).map_err(|error| error.reason)?;
        Ok(selected.map(|proxy| proxy.uri().to_string()))
    }

    #[test]
    fn no_proxy_matches_names_domains_networks_and_the_wildcard() {
        for (exceptions, address, is_direct) in [
            ("", "127.0.0.1:1", false),
            ("*", "10.0.0.1:1", true),
            ("localhost, .lan", "desk.lan:1", true),
            ("lan", "desk.plan:1", false),
            ("10.0.0.0/8", "10.1.2.3:1", true),
            ("10.0.0.0/8", "11.1.2.3:1", false),
            ("::1", "[::1]:1", true),
        ] {
            let expected = (!is_direct).then(|| "http://gate:3128/".to_owned());
            assert_eq!(select("ann:pw@gate:3128", exceptions, address), Ok(expected), "{address}");
        }
    }

    #[test]
    fn unusable_proxy_is_an_error_without_the_password() {
        for url in ["socks5://ann:hunter2@gate:1", "https://gate", "ftp://gate", "ann hunter2"] {
            let error = select(url, "", "desk:1").unwrap_err();
            assert!(error.starts_with("HTTPS_PROXY is not") && !error.contains("hunter2"), "{url}");
            assert_eq!(select(url, "desk", "desk:1"), Ok(None));
        }
    }
}
