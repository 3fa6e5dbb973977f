//! The HTTP proxy that is a sandbox's only way out.
//!
//! It resolves a name once, and connects to the addresses that it has checked.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use data_encoding::BASE64;
use nexus_vendors::driver::task_sandbox::PROXY_SOCKET;
use percent_encoding::percent_decode_str;
use reqwest::Url;

use super::join;
use super::watch::is_loopback;
use crate::sandbox::hosts::{NetworkLog, Reach, host_of, is_public, rule_for};
use crate::sandbox::plan::Plan;

/// The limits of a request's head.
const HEAD_BYTES_MAX: usize = 32 * 1024;
const HEADERS_MAX: usize = 128;
/// The timeout for connecting to one address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A client's request.
#[derive(Debug, PartialEq, Eq)]
struct Request {
    host: String,
    port: u16,
    /// The head to send on; `None` for a tunnel.
    head: Option<Vec<u8>>,
}

/// Serves one connection.
pub(super) fn serve(mut client: UnixStream, plan: &Plan) -> io::Result<()> {
    let Some(Request { host, port, head }) = parse(&read_head(&mut client)?) else {
        return respond(&client, "400 Bad Request", "this is the proxy of a nexus sandbox");
    };
    let rule = rule_for(&host, port);
    let address = format!("{host}:{port}");
    let record =
        |host, tried| plan.network_log.as_ref().map(|it| NetworkLog::append(it, host, tried));
    // The lookup of a name that is not allowed would carry data out.
    let allowed = plan.hosts.reach(&host, port).and_then(|reach| {
        let found = resolve(&address);
        let is_known = !found.is_empty() || plan.hosts.may_be_unresolved(&host, port);
        let is_public = is_known && found.iter().all(|it| is_public(it.ip()));
        (reach == Reach::Any || is_public).then_some(found)
    });
    let Some(addresses) = allowed else {
        record(&rule, None);
        let text =
            format!("the sandbox does not allow {rule}: a person can add --allow-host {rule}");
        return respond(&client, "403 Host not allowed in the nexus sandbox", &text);
    };
    let upstream = plan.hosts.upstream_for(&host);
    let connected = match &upstream {
        Some(proxy) => connect_through(proxy, &address),
        None => connect(&addresses),
    };
    let server = match connected {
        Ok(server) => server,
        Err(error) => {
            let tried = upstream.as_ref().map_or(address, address_of);
            // A name that only a wildcard allows may not exist.
            if error.kind() != ErrorKind::PermissionDenied && plan.hosts.names(&host) {
                record(&host, Some(&tried));
            }
            return respond(&client, "502 Bad Gateway", &format!("cannot reach {rule}: {error}"));
        }
    };
    pass_on(head, client, server)
}

/// Serves one connection to the proxy's port inside a sandbox. Some clients ignore `no_proxy`, so a
/// request for one of the sandbox's own servers goes there. Any other goes to [`serve`].
pub(super) fn serve_inside(mut client: TcpStream) -> io::Result<()> {
    client.set_nodelay(true)?;
    let bytes = read_head(&mut client)?;
    if let Some(Request { host, port, head }) = parse(&bytes)
        && let Ok(server) = connect(&loopback_addresses(&host, port))
    {
        return pass_on(head, client, server);
    }
    let mut outside = UnixStream::connect(PROXY_SOCKET)?;
    outside.write_all(&bytes).map(|()| join(client, outside))
}

/// Returns the addresses of a host that means the loopback, and none for any other.
fn loopback_addresses(host: &str, port: u16) -> Vec<SocketAddr> {
    let hosts = if host == "localhost" { vec!["127.0.0.1", "[::1]"] } else { vec![host] };
    let addresses = hosts.iter().filter_map(|host| format!("{host}:{port}").parse().ok());
    addresses.filter(|address| is_loopback(*address)).collect()
}

/// Sends a request's head to the server, or confirms a tunnel, and then copies both directions.
fn pass_on(
    head: Option<Vec<u8>>,
    mut client: impl Write + Into<OwnedFd>,
    mut server: TcpStream,
) -> io::Result<()> {
    match head {
        Some(head) => server.write_all(&head)?,
        None => client.write_all(b"HTTP/1.1 200 Connection established\r\n\r\n")?,
    }
    server.set_nodelay(true).map(|()| join(client, server))
}

fn parse(bytes: &[u8]) -> Option<Request> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut request = httparse::Request::new(&mut headers);
    request.parse(bytes).ok().filter(httparse::Status::is_complete)?;
    let method = request.method?;
    let target = request.path?;
    let is_tunnel = method == "CONNECT";
    let url = Url::parse(&format!("{}{target}", if is_tunnel { "http://" } else { "" })).ok();
    let url = url.filter(|url| url.scheme() == "http")?;
    let host = host_of(&url)?.to_owned();
    let port = url.port_or_known_default()?;
    let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
    // The client's next request may be for another host, so it needs a new connection.
    let start = format!("{method} {}{query} HTTP/1.1\r\nConnection: close\r\n", url.path());
    let mut head = format!("{start}Host: {}\r\n", rule_for(&host, port)).into_bytes();
    for httparse::Header { name, value } in request.headers.iter() {
        let lower = name.to_ascii_lowercase();
        if !lower.starts_with("proxy-") && lower != "connection" && lower != "host" {
            head.extend([name.as_bytes(), b": ", value, b"\r\n"].concat());
        }
    }
    head.extend(b"\r\n");
    Some(Request { host, port, head: (!is_tunnel).then_some(head) })
}

/// Reads the head of a message, and no byte beyond it.
fn read_head(stream: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    let mut byte = [0];
    while !head.ends_with(b"\r\n\r\n") && head.len() < HEAD_BYTES_MAX {
        stream.read_exact(&mut byte)?;
        head.extend(byte);
    }
    Ok(head)
}

fn respond(mut client: &UnixStream, status: &str, text: &str) -> io::Result<()> {
    let head = format!("Connection: close\r\nContent-Length: {}", text.len() + 1);
    client.write_all(format!("HTTP/1.1 {status}\r\n{head}\r\n\r\n{text}\n").as_bytes())
}

fn resolve(address: &str) -> Vec<SocketAddr> {
    address.to_socket_addrs().into_iter().flatten().collect()
}

fn address_of(url: &Url) -> String {
    format!("{}:{}", host_of(url).unwrap_or_default(), url.port_or_known_default().unwrap_or(0))
}

fn connect(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let mut result = Err(io::Error::other("its name does not resolve"));
    for address in addresses {
        result = result.or_else(|_| TcpStream::connect_timeout(address, CONNECT_TIMEOUT));
    }
    result
}

fn connect_through(proxy: &Url, address: &str) -> io::Result<TcpStream> {
    let mut stream = connect(&resolve(&address_of(proxy)))?;
    let login = proxy.password().map(|password| {
        let login: Vec<_> =
            percent_decode_str(&format!("{}:{password}", proxy.username())).collect();
        format!("Proxy-Authorization: Basic {}\r\n", BASE64.encode(&login))
    });
    open_tunnel(&mut stream, address, &login.unwrap_or_default()).map(|()| stream)
}

/// Asks a proxy for a tunnel. Each of the further `headers` ends with a line break.
pub(super) fn open_tunnel(
    proxy: &mut (impl Read + Write),
    address: &str,
    headers: &str,
) -> io::Result<()> {
    let request = format!("CONNECT {address} HTTP/1.1\r\nHost: {address}\r\n{headers}\r\n");
    proxy.write_all(request.as_bytes())?;
    let head = read_head(proxy)?;
    let head = String::from_utf8_lossy(&head);
    let status = head.lines().next().unwrap_or_default();
    if status.split(' ').nth(1) == Some("200") {
        return Ok(());
    }
    Err(io::Error::new(ErrorKind::PermissionDenied, format!("the next proxy answered {status}")))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        #[test]
        fn request_goes_to_the_host_of_its_url(
            host in "[a-cA-C]{1,5}\\.test",
            port in 1_024..=u16::MAX,
            path in "(/[a-z@]{0,4}){1,3}(\\?a=b)?",
        ) {
            let headers = "Host: other\r\nProxy-Connection: keep-alive\r\nAccept: */*\r\n\r\n";
            let get = format!("GET http://pypi.org@{host}.:{port}{path} HTTP/1.1\r\n{headers}");
            let connect = format!("CONNECT {host}:{port} HTTP/1.0\r\n{headers}");
            let host = host.to_lowercase();
            let head = format!(
                "GET {path} HTTP/1.1\r\nConnection: close\r\nHost: {host}:{port}\r\n\
                 Accept: */*\r\n\r\n"
            );
            let expected = |head| Some(Request { host: host.clone(), port, head });
            prop_assert_eq!(parse(get.as_bytes()), expected(Some(head.into_bytes())));
            prop_assert_eq!(parse(connect.as_bytes()), expected(None));
            prop_assert_eq!(parse(get.trim_end().as_bytes()), None);
        }
    }
}
