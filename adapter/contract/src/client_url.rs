//! `NEXUS_URL`: the one string that configures a client without a node of its own.
//!
//! ```text
//! nexus://TOKEN@HOST:PORT,HOST:PORT?ca=SHA256&socket=/PERCENT/ENCODED/PATH
//! ```
//!
//! A URL has addresses and `ca`, or `socket`, or both. People paste it into shells and env files,
//! so the parser accepts quotes, line breaks and any letter case. Errors never quote the URL: in a
//! damaged one, any part may be a piece of the token.

use std::path::PathBuf;
use std::str::FromStr;

/// The environment variable that holds a [`ClientUrl`].
pub const ENV_URL: &str = "NEXUS_URL";
/// The mDNS service of nodes that accept agent tokens over TLS. Its TXT record `ca` holds the first
/// [`MDNS_AUTHORITY_DIGITS`] digits of [`ClientUrl::authority`].
pub const MDNS_SERVICE: &str = "_nexus-agents._tcp.local.";
/// The number of hex digits of the pin in an mDNS announcement.
pub const MDNS_AUTHORITY_DIGITS: usize = 16;
/// The beginning of every agent token.
pub const TOKEN_PREFIX: &str = "nxa_";

const SCHEME: &str = "nexus://";
/// The number of hex digits of a SHA-256 hash.
const AUTHORITY_DIGITS: usize = 64;
/// Quotation marks that shells, env files and chat programs put around a URL.
const QUOTES: [char; 9] = ['"', '\'', '`', '<', '>', '‘', '’', '“', '”'];

/// An agent token, and the ways to reach its cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct ClientUrl {
    /// The agent token.
    pub token: String,
    /// The TLS listeners of nodes, as `HOST:PORT`.
    pub addresses: Vec<String>,
    /// The SHA-256 of the cluster's authority certificate, in lower-case hex.
    pub authority: Option<String>,
    /// The Unix socket of a node. Clients try it first.
    pub socket: Option<PathBuf>,
}

/// The reason why a text is not a [`ClientUrl`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ClientUrlError {
    /// The scheme is missing or wrong.
    #[error("it does not start with nexus://")]
    Scheme,
    /// The token is missing, or is not an agent token.
    #[error("it has no agent token (nxa_…) after nexus://")]
    Token,
    /// The address at this position, counted from 1, is invalid.
    #[error("address {0} is not HOST:PORT")]
    Address(usize),
    /// The pin is malformed.
    #[error("ca is not 64 hex digits")]
    Authority,
    /// There are addresses, but no pin.
    #[error("it has addresses but no ca (in a shell, put the URL in quotes)")]
    NoAuthority,
    /// The socket's path is malformed.
    #[error("socket is not an absolute, percent-encoded path")]
    Socket,
    /// There is no way to reach a node.
    #[error("it has neither an address nor a socket")]
    NoRoute,
}

impl ClientUrl {
    /// Returns the URL as text, including the token.
    #[must_use]
    pub fn expose(&self) -> String {
        let authority = self.authority.iter().map(|pin| format!("ca={pin}"));
        let socket = self
            .socket
            .iter()
            .map(|path| format!("socket={}", percent_encode(path.as_os_str().as_encoded_bytes())));
        let query: Vec<String> = authority.chain(socket).collect();
        format!("{SCHEME}{}@{}?{}", self.token, self.addresses.join(","), query.join("&"))
    }
}

impl std::fmt::Debug for ClientUrl {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("ClientUrl")
            .field("addresses", &self.addresses)
            .field("authority", &self.authority)
            .field("socket", &self.socket)
            .finish_non_exhaustive()
    }
}

impl FromStr for ClientUrl {
    type Err = ClientUrlError;

    fn from_str(text: &str) -> Result<Self, ClientUrlError> {
        let joined: String = text.split(['\r', '\n']).map(str::trim).collect();
        let unquoted = joined.trim_matches(|it: char| it.is_whitespace() || QUOTES.contains(&it));
        let (head, query) = unquoted.split_once('?').unwrap_or((unquoted, ""));
        let head = normalize(head);
        let head = head.strip_prefix(SCHEME).ok_or(ClientUrlError::Scheme)?.trim_end_matches('/');
        let (token, addresses) = head.split_once('@').unwrap_or((head, ""));
        let secret = token.strip_prefix(TOKEN_PREFIX).unwrap_or_default();
        if secret.is_empty() || !secret.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return Err(ClientUrlError::Token);
        }
        let addresses = addresses.split(',').filter(|address| !address.is_empty());
        let mut url = Self {
            token: token.to_owned(),
            addresses: addresses.map(str::to_owned).collect(),
            authority: None,
            socket: None,
        };
        if let Some((_, position)) = url.addresses.iter().zip(1..).find(|(it, _)| !is_address(it)) {
            return Err(ClientUrlError::Address(position));
        }
        for (key, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
            match normalize(key).as_str() {
                "ca" => url.authority = Some(parse_authority(value)?),
                "socket" => url.socket = Some(parse_socket(value)?),
                // Later versions may add keys.
                _ => {}
            }
        }
        match (url.addresses.is_empty(), &url.authority, &url.socket) {
            (true, None, None) => Err(ClientUrlError::NoRoute),
            (false, None, _) => Err(ClientUrlError::NoAuthority),
            _ => Ok(url),
        }
    }
}

/// Returns whether a text is `HOST:PORT`, where the host is a name, an IPv4 address, or an IPv6
/// address in brackets. Such a text is safe to put into an HTTP request.
#[must_use]
pub fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let is_name_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    let is_name = !host.is_empty() && host.len() <= 253 && host.bytes().all(is_name_byte);
    let is_port = port.bytes().all(|byte| byte.is_ascii_digit())
        && port.parse::<u16>().is_ok_and(|port| port != 0);
    is_port && (is_name || text.parse::<std::net::SocketAddrV6>().is_ok())
}

/// Returns a text in lower case and without white space.
fn normalize(text: &str) -> String {
    text.split_whitespace().collect::<String>().to_ascii_lowercase()
}

fn parse_authority(value: &str) -> Result<String, ClientUrlError> {
    let pin = normalize(value);
    let is_pin = pin.len() == AUTHORITY_DIGITS && pin.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_pin.then_some(pin).ok_or(ClientUrlError::Authority)
}

fn parse_socket(value: &str) -> Result<PathBuf, ClientUrlError> {
    let path = percent_decode(value.trim());
    let path = path.filter(|path| path.starts_with('/') && !path.contains('\0'));
    path.map(PathBuf::from).ok_or(ClientUrlError::Socket)
}

fn percent_encode(bytes: &[u8]) -> String {
    let encode = |byte: &u8| {
        if byte.is_ascii_alphanumeric() || b"/-._~".contains(byte) {
            char::from(*byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    bytes.iter().map(encode).collect()
}

/// Decodes `%XX` escapes. Returns `None` if one is malformed, or if the result is not UTF-8.
#[must_use]
pub fn percent_decode(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        if part.starts_with('+') {
            return None;
        }
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend_from_slice(rest.as_bytes());
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    const SECRET: &str = "mfrggzdfmztwq2lknnwg23tpobyxe43uov3ho6dzpiytemzugu3a";

    fn urls() -> impl Strategy<Value = ClientUrl> {
        let address = r"([a-z][a-z0-9.-]{0,12}|10\.0\.0\.[1-9]|\[fd00::[1-9a-f]\]):[1-9][0-9]{0,3}";
        let addresses = proptest::collection::vec(address, 0..4);
        let socket = proptest::option::of(r"/\PC{0,30}");
        ("nxa_[a-z2-7]{52}", addresses, "[0-9a-f]{64}", socket).prop_map(
            |(token, addresses, pin, socket)| ClientUrl {
                token,
                authority: (!addresses.is_empty() || socket.is_none()).then_some(pin),
                addresses,
                socket: socket.map(PathBuf::from),
            },
        )
    }

    proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(29), ..Config::default() })]

        #[test]
        fn url_survives_quotes_line_breaks_and_upper_case(
            url in urls(),
            quote in "[\"'`]?",
            padding in "[ \t\r\n]{0,3}",
            line_break in any::<proptest::sample::Index>(),
        ) {
            let text = url.expose();
            prop_assert_eq!(text.parse::<ClientUrl>(), Ok(url.clone()));
            let (head, path) = text.split_at(text.find("socket=/").unwrap_or(text.len()));
            let mut pasted = format!("{}{path}", head.to_ascii_uppercase());
            pasted.insert_str(line_break.index(pasted.len()), "\r\n  ");
            let pasted = format!("{padding}{quote}{pasted}{quote}{padding}");
            prop_assert_eq!(pasted.parse::<ClientUrl>(), Ok(url));
        }

        #[test]
        fn errors_never_show_the_token(
            url in urls(),
            place in any::<proptest::sample::Index>(),
            inserted in r"[@?&=,:%/]|\PC{0,3}",
        ) {
            let mut text = url.expose();
            let place = place.index(text.len());
            text.replace_range(place..=place, &inserted);
            if let Err(error) = text.parse::<ClientUrl>() {
                let shown = format!("{error} {error:?}");
                prop_assert!(!shown.contains(&url.token[4..12]), "{}", shown);
                prop_assert!(!shown.contains(&url.token[48..]), "{}", shown);
            }
        }
    }

    #[test]
    fn socket_alone_needs_no_pin() {
        let url: ClientUrl =
            format!("nexus://nxa_{SECRET}?socket=/My%20Run/a.sock").parse().unwrap();
        assert_eq!(url.socket, Some("/My Run/a.sock".into()));
        assert_eq!(url.expose(), format!("nexus://nxa_{SECRET}@?socket=/My%20Run/a.sock"));
        assert!(!format!("{url:?}").contains(SECRET));
    }

    #[test]
    fn each_mistake_has_its_own_error() {
        let pin = "ab".repeat(32);
        for (text, error) in [
            (String::new(), ClientUrlError::Scheme),
            (format!("https://nxa_{SECRET}@desk:1?ca={pin}"), ClientUrlError::Scheme),
            (format!("nexus://{SECRET}@desk:1?ca={pin}"), ClientUrlError::Token),
            (format!("nexus://desk:1?ca={pin}"), ClientUrlError::Token),
            (format!("nexus://nxa_{SECRET}@desk:1,lap?ca={pin}"), ClientUrlError::Address(2)),
            (format!("nexus://nxa_{SECRET}@desk:0?ca={pin}"), ClientUrlError::Address(1)),
            (format!("nexus://nxa_{SECRET}@::1:5?ca={pin}"), ClientUrlError::Address(1)),
            (format!("nexus://nxa_{SECRET}@desk:1?ca=abcd"), ClientUrlError::Authority),
            (format!("nexus://nxa_{SECRET}@desk:1"), ClientUrlError::NoAuthority),
            (format!("nexus://nxa_{SECRET}@?socket=agent.sock"), ClientUrlError::Socket),
            (format!("nexus://nxa_{SECRET}@?socket=/a%2"), ClientUrlError::Socket),
            (format!("nexus://nxa_{SECRET}@?sockte=/a"), ClientUrlError::NoRoute),
        ] {
            assert_eq!(text.parse::<ClientUrl>(), Err(error), "{text}");
        }
    }
}
