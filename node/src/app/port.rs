//! Binds the HTTP port, and explains failures: a port in use, or an address of another machine.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use nexus_discovery::interfaces::{self, Interface};
use tokio::net::TcpListener;

/// The timeout for identifying the process on a port.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of local addresses in an error. A host with containers has hundreds.
const LISTED_ADDRESSES_MAX: usize = 12;

/// An error in binding the HTTP port.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PortError {
    #[error("port {address} (--http) is taken by {holder}")]
    Taken { address: SocketAddr, holder: Holder },
    #[error("cannot listen on {address} (--http)")]
    Failed { address: SocketAddr, source: std::io::Error },
}

/// The kind of process that occupies a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Holder {
    /// A nexus node.
    Nexus,
    /// The predecessor, n2n-nexus.
    N2nNexus,
    /// Anything else.
    Other,
}

impl std::fmt::Display for Holder {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(match self {
            Self::Nexus => "another nexus node",
            Self::N2nNexus => "n2n-nexus",
            Self::Other => "another program",
        })
    }
}

impl PortError {
    /// Returns a hint on how to fix the error.
    pub(crate) fn hint(&self) -> String {
        match self {
            Self::Taken { holder: Holder::Nexus, .. } => {
                "one node serves all your agents: check it with `nexus status`. If that finds \
                 none, the node belongs to another account, and yours needs its own ports: --http \
                 127.0.0.1:0 --cluster 0.0.0.0:0. A second node of your own also needs --data DIR"
                    .to_owned()
            }
            Self::Taken { holder: Holder::N2nNexus, .. } => {
                "nexus replaces n2n-nexus, and serves the same tools at this address. Stop \
                 n2n-nexus (quit it in the tray, end `n2n-nexus-host serve`, or run \
                 `n2n-nexus-host service uninstall`), then start nexus again. To run both, add \
                 --http 127.0.0.1:0"
                    .to_owned()
            }
            Self::Taken { address, .. } => format!(
                "find the program with `ss -ltnp 'sport = :{}'`, or add --http 127.0.0.1:0 for a \
                 free port",
                address.port()
            ),
            Self::Failed { source, .. } if source.kind() == ErrorKind::PermissionDenied => {
                "only root may use ports below 1024: use --http 127.0.0.1:5688".to_owned()
            }
            Self::Failed { address, source } if source.kind() == ErrorKind::AddrNotAvailable => {
                format!("{}. For local agents, use 127.0.0.1:5688", not_local(*address))
            }
            Self::Failed { .. } => {
                "use an address of this machine, such as --http 127.0.0.1:5688".to_owned()
            }
        }
    }
}

/// Explains that an address is not local, and lists the local ones.
pub(super) fn not_local(address: SocketAddr) -> String {
    let own = interfaces::list().unwrap_or_else(|error| {
        tracing::debug!(%error, "this machine's addresses cannot be listed");
        Vec::new()
    });
    describe_not_local(address.ip(), own)
}

fn describe_not_local(ip: IpAddr, mut own: Vec<Interface>) -> String {
    // A link-local address only works with its interface's number, which nobody types.
    own.retain(|interface| !interfaces::is_link_local(&interface.address));
    own.sort_by_key(|interface| (interface.medium, interface.address.is_ipv6()));
    let more = own.len().saturating_sub(LISTED_ADDRESSES_MAX);
    let named = own.iter().take(LISTED_ADDRESSES_MAX);
    let mut named: Vec<String> = named.map(|it| format!("{} ({})", it.address, it.name)).collect();
    if more > 0 {
        named.push(format!("{more} more"));
    }
    if named.is_empty() {
        return format!("{ip} is not an address of this machine");
    }
    format!("{ip} is not an address of this machine, which has {}", named.join(", "))
}

/// Binds the port, or says what uses it.
pub(crate) async fn bind(address: SocketAddr) -> Result<TcpListener, PortError> {
    match TcpListener::bind(address).await {
        Ok(listener) => Ok(listener),
        Err(error) if error.kind() == ErrorKind::AddrInUse => {
            let holder = identify_holder(address).await;
            Err(PortError::Taken { address, holder })
        }
        Err(source) => Err(PortError::Failed { address, source }),
    }
}

/// Returns the listener's bound address.
pub(crate) fn address(listener: &TcpListener, asked: SocketAddr) -> Result<SocketAddr, PortError> {
    listener.local_addr().map_err(|source| PortError::Failed { address: asked, source })
}

/// Identifies the process on a port: nexus by `/health`, n2n-nexus by its tools.
async fn identify_holder(address: SocketAddr) -> Holder {
    let client = nexus_rt::http::plain_client().timeout(PROBE_TIMEOUT).build();
    let Ok(client) = client else { return Holder::Other };
    let ask = async |path: &str| {
        let answer = client.get(format!("http://{address}{path}")).send().await.ok()?;
        answer.text().await.ok()
    };
    if let Some(text) = ask("/health").await {
        let health: Option<serde_json::Value> = serde_json::from_str(&text).ok();
        let name = health.as_ref().and_then(|health| health.get("name")?.as_str());
        if name == Some("nexus") {
            return Holder::Nexus;
        }
        if text.contains("n2n-nexus") {
            return Holder::N2nNexus;
        }
    }
    match ask("/api/tools").await {
        Some(text) if text.contains("send_message") || text.contains("n2n-nexus") => {
            Holder::N2nNexus
        }
        Some(_) | None => Holder::Other,
    }
}

#[cfg(test)]
mod tests {
    use nexus_discovery::interfaces::Medium;

    use super::*;

    async fn holder_of(health: &'static str, tools: &'static str) -> Holder {
        use axum::routing::get;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let jobs = nexus_rt::Jobs::new();
        let router = axum::Router::new()
            .route("/health", get(async move || health))
            .route("/api/tools", get(async move || tools));
        let token = jobs.token();
        jobs.spawn("other program", async move {
            let stop = async move { token.cancelled().await };
            axum::serve(listener, router).with_graceful_shutdown(stop).await.unwrap();
        });
        let error = bind(address).await.unwrap_err();
        jobs.shutdown(Duration::from_secs(5)).await;
        match error {
            PortError::Taken { holder, .. } => holder,
            PortError::Failed { source, .. } => panic!("{source}"),
        }
    }

    #[test]
    fn foreign_address_error_lists_local_addresses() {
        let own = |name: &str, address: &str, medium| Interface {
            name: name.to_owned(),
            index: None,
            medium,
            address: address.parse().unwrap(),
            prefix: 24,
        };
        let ip: IpAddr = "192.0.2.1".parse().unwrap();
        let bare = "192.0.2.1 is not an address of this machine";
        let mut all = vec![
            own("lo", "127.0.0.1", Medium::Loopback),
            own("eth0", "fe80::1", Medium::Wired),
            own("eth0", "2001:db8::5", Medium::Wired),
            own("docker0", "172.17.0.1", Medium::Virtual),
            own("eth0", "10.0.0.5", Medium::Wired),
        ];
        assert_eq!(
            describe_not_local(ip, all.clone()),
            format!(
                "{bare}, which has 10.0.0.5 (eth0), 2001:db8::5 (eth0), 172.17.0.1 (docker0), \
                 127.0.0.1 (lo)"
            )
        );
        for number in 0..20 {
            all.push(own("veth", &format!("172.18.0.{number}"), Medium::Virtual));
        }
        let text = describe_not_local(ip, all);
        assert!(text.ends_with(", 12 more") && text.contains("10.0.0.5 (eth0)"), "{text}");
        assert_eq!(describe_not_local(ip, Vec::new()), bare);
    }

    #[tokio::test]
    async fn port_holder_is_identified() {
        let nexus = holder_of(r#"{"ok":true,"name":"nexus"}"#, "[]").await;
        assert_eq!(nexus, Holder::Nexus);
        let former = holder_of("ok", r#"{"tools":[{"name":"send_message"}]}"#).await;
        assert_eq!(former, Holder::N2nNexus);
        assert_eq!(holder_of("hello", "<html>").await, Holder::Other);
    }
}
