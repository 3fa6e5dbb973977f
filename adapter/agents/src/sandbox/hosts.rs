//! The hosts that a sandbox may reach, and the record of those that it could not.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::net::IpAddr;
use std::path::Path;

use reqwest::Url;
use serde::{Deserialize, Serialize};

/// The public registries of Rust, Node.js, Python, Go, Java, Ruby, .NET and conda.
pub(super) const REGISTRIES: [&str; 18] = [
    "crates.io",
    "index.crates.io",
    "static.crates.io",
    "registry.npmjs.org",
    "registry.yarnpkg.com",
    "repo.yarnpkg.com",
    "pypi.org",
    "files.pythonhosted.org",
    "proxy.golang.org",
    "sum.golang.org",
    "repo.maven.apache.org",
    "repo1.maven.org",
    "plugins.gradle.org",
    "plugins-artifacts.gradle.org",
    "rubygems.org",
    "index.rubygems.org",
    "api.nuget.org",
    "conda.anaconda.org",
];
/// The rule for all hosts with public addresses.
pub const ALL_PUBLIC: &str = "*";
/// The ports of a rule that names none.
const WEB_PORTS: [u16; 2] = [80, 443];
/// The maximum length of a name in DNS, with a port.
const HOST_BYTES_MAX: usize = 260;
/// The size at which a [`NetworkLog`] stops growing.
const LOG_BYTES_MAX: u64 = 16 * 1024;
/// The starts of the lines for ports, which earlier releases wrote into it. No host has them.
const PORT_MARKS: [char; 2] = ['@', '+'];
/// The hosts that Chromium tries at each start, whatever page it opens. They stay refused, but no
/// test needs them.
const BROWSER_HOSTS: [&str; 7] = [
    "android.clients.google.com",
    "clients2.google.com",
    "content-autofill.googleapis.com",
    "optimizationguide-pa.googleapis.com",
    "redirector.gvt1.com",
    "safebrowsingohttpgateway.googleapis.com",
    "update.googleapis.com",
];

/// The rules of a proxy.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Hosts {
    /// The hosts that the owner has named, as [`parse_host`] returns them.
    pub(super) named: BTreeSet<String>,
    /// The node's own proxy, and its `no_proxy`.
    pub(super) upstream: Option<(String, String)>,
    /// True if no host is allowed, not even a registry.
    pub(super) is_offline: bool,
}

/// The addresses to which a host may resolve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    Any,
    Public,
}

impl Hosts {
    /// Returns the addresses that a host may have; `None` if it is not allowed.
    pub(super) fn reach(&self, host: &str, port: u16) -> Option<Reach> {
        if self.is_offline {
            return None;
        }
        let has_port =
            |ports: Option<u16>| ports.map_or(WEB_PORTS.contains(&port), |it| it == port);
        let rules = self.named.iter().map(|rule| split_port(rule));
        let mut names = rules.filter(|(_, port)| has_port(*port)).map(|(name, _)| name);
        if names.clone().any(|name| name == host) {
            return Some(Reach::Any);
        }
        let is_allowed = (REGISTRIES.contains(&host) && has_port(None))
            || names.any(|name| name.strip_prefix('*').is_some_and(|end| host.ends_with(end)));
        is_allowed.then_some(Reach::Public)
    }

    /// Returns whether an unresolved name can be forwarded to the upstream proxy. That proxy could
    /// reach a private address, so the name needs a rule other than [`ALL_PUBLIC`].
    pub(super) fn may_be_unresolved(&self, host: &str, port: u16) -> bool {
        let named = self.named.iter().filter(|rule| *rule != ALL_PUBLIC).cloned().collect();
        Self { named, upstream: None, is_offline: self.is_offline }.reach(host, port).is_some()
    }

    /// Returns whether a host is a registry, or a rule has its exact name.
    pub(super) fn names(&self, host: &str) -> bool {
        REGISTRIES.contains(&host) || self.named.iter().any(|rule| split_port(rule).0 == host)
    }

    /// Returns the allowed addresses on the host's loopback. Clients use no proxy for those.
    pub(super) fn on_loopback(&self) -> Vec<(String, u16)> {
        let rules = self.named.iter().map(|rule| split_port(rule));
        let local = rules.filter(|(name, _)| is_localhost(name));
        local.filter_map(|(name, port)| Some((name.to_owned(), port?))).collect()
    }

    /// Returns the proxy through which this machine reaches a host.
    pub(super) fn upstream_for(&self, host: &str) -> Option<Url> {
        let (url, exceptions) = self.upstream.as_ref()?;
        if is_localhost(host) {
            return None;
        }
        let is_exception = exceptions.split(',').map(str::trim).any(|name| {
            let domain = name.trim_start_matches(['*', '.']);
            name == "*" || host == domain || host.ends_with(&format!(".{domain}"))
        });
        let url = if url.contains("://") { url.clone() } else { format!("http://{url}") };
        if is_exception { None } else { Url::parse(&url).ok() }
    }
}

fn is_localhost(name: &str) -> bool {
    ["localhost", "127.0.0.1"].contains(&name)
}

pub(super) fn split_port(rule: &str) -> (&str, Option<u16>) {
    let split = rule.rsplit_once(':').and_then(|(name, port)| Some((name, port.parse().ok()?)));
    split.map_or((rule, None), |(name, port)| (name, Some(port)))
}

/// Returns the rule that allows a host and a port.
pub(super) fn rule_for(host: &str, port: u16) -> String {
    if WEB_PORTS.contains(&port) { host.to_owned() } else { format!("{host}:{port}") }
}

/// Returns the host of a URL, in lower case and without a final dot.
pub(super) fn host_of(url: &Url) -> Option<&str> {
    let host = url.host_str()?.trim_end_matches('.');
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:[]".contains(&byte);
    ((1..=HOST_BYTES_MAX).contains(&host.len()) && host.bytes().all(is_plain)).then_some(host)
}

/// Normalizes a host as people type it: a name, `*.DOMAIN`, either with a port, a URL, or
/// [`ALL_PUBLIC`].
///
/// # Errors
/// If the text is none of these.
pub fn parse_host(text: &str) -> Result<String, String> {
    let rest = text.trim();
    if rest == ALL_PUBLIC {
        return Ok(rest.to_owned());
    }
    let rest = rest.split_once("://").map_or(rest, |(_, rest)| rest);
    let (wildcard, rest) = rest.strip_prefix("*.").map_or(("", rest), |rest| ("*.", rest));
    let parse = || {
        let url = Url::parse(&format!("http://{rest}")).ok()?;
        if rest.starts_with('/') {
            return None;
        }
        let host = host_of(&url).filter(|host| url.domain().is_none() || !ends_in_number(host))?;
        Some(format!("{wildcard}{}", rule_for(host, url.port_or_known_default()?)))
    };
    parse().ok_or_else(|| {
        format!("invalid host {text:?}: use a form such as github.com, *.example.com or db:5432")
    })
}

fn ends_in_number(host: &str) -> bool {
    Url::parse(&format!("http://{host}")).map_or(true, |url| url.domain().is_none())
}

/// Returns false for an address of this machine's loopback, its link or a private network.
pub(super) fn is_public(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(v4) => {
            // These are "this network", carrier-grade NAT (as in Tailscale), and multicast.
            let is_special = matches!(v4.octets(), [0 | 224..=255, ..] | [100, 64..=127, ..]);
            !(is_special || v4.is_loopback() || v4.is_link_local() || v4.is_private())
        }
        IpAddr::V6(v6) => match v6.octets() {
            // NAT64 carries an IPv4 address.
            [0, 0x64, 0xff, 0x9b, .., a, b, c, d] => is_public([a, b, c, d].into()),
            [first, ..] => first & 0xe0 == 0x20,
        },
    }
}

/// The connections that the proxies of a workspace did not make.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NetworkLog {
    /// The hosts that are not allowed, as `--allow-host` takes them.
    pub refused: BTreeSet<String>,
    /// The allowed hosts that did not answer, each with the address that was tried for it.
    pub unreachable: BTreeSet<(String, String)>,
}

impl NetworkLog {
    /// Reads a log. A missing file is an empty one.
    pub(crate) fn read(file: &Path) -> Self {
        let mut log = Self::default();
        let text = std::fs::read_to_string(file).unwrap_or_default();
        for line in text.lines().filter(|line| !line.starts_with(PORT_MARKS)) {
            match line.split_once(' ') {
                Some((host, address)) => log.unreachable.insert((host.into(), address.into())),
                None if BROWSER_HOSTS.contains(&line) => false,
                None => log.refused.insert(line.to_owned()),
            };
        }
        log
    }

    /// Records a refused host, or with an address an unreachable one.
    pub(super) fn append(file: &Path, host: &str, address: Option<&str>) -> std::io::Result<()> {
        let line = address.map_or_else(|| host.to_owned(), |address| format!("{host} {address}"));
        let mut log = std::fs::File::options().append(true).create(true).open(file)?;
        let is_known = std::fs::read_to_string(file)?.lines().any(|known| known == line);
        if is_known || log.metadata()?.len() > LOG_BYTES_MAX {
            return Ok(());
        }
        log.write_all(format!("{line}\n").as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_a_host_that_is_named_exactly_may_be_private() {
        let typed = [" HTTPS://Git.Corp./a ", "*.example.com", "db:5432"];
        let hosts =
            Hosts { named: typed.map(|it| parse_host(it).unwrap()).into(), ..Hosts::default() };
        for (host, port, reach) in [
            ("git.corp", 443, Some(Reach::Any)),
            ("git.corp", 22, None),
            ("db", 5432, Some(Reach::Any)),
            ("db", 443, None),
            ("a.example.com", 443, Some(Reach::Public)),
            ("badexample.com", 443, None),
            ("pypi.org", 443, Some(Reach::Public)),
            ("pypi.org.test", 443, None),
        ] {
            assert_eq!(hosts.reach(host, port), reach, "{host}:{port}");
        }
    }

    #[test]
    fn rule_for_all_hosts_covers_only_public_addresses_on_web_ports() {
        let hosts = Hosts { named: [parse_host(" * ").unwrap()].into(), ..Hosts::default() };
        assert_eq!(hosts.reach("docs.test", 443), Some(Reach::Public));
        assert_eq!(hosts.reach("localhost", 80), Some(Reach::Public));
        assert_eq!(hosts.reach("docs.test", 22), None);
        assert!(hosts.may_be_unresolved("pypi.org", 443) && !hosts.may_be_unresolved("wiki", 443));
        assert!(parse_host("https://*").is_err());
    }

    #[test]
    fn offline_sandbox_reaches_no_registry() {
        assert!(Hosts::default().reach("pypi.org", 443).is_some());
        assert_eq!(Hosts { is_offline: true, ..Hosts::default() }.reach("pypi.org", 443), None);
    }

    #[test]
    fn local_addresses_are_not_public_in_any_spelling() {
        let local = "127.0.0.2 0.0.0.0 10.1.1.1 172.16.0.1 192.168.1.1 169.254.1.1 100.100.1.1 :: \
                     ::1 ::ffff:127.0.0.1 fe80::1 fd00::1 64:ff9b::a00:1";
        for address in local.split(' ') {
            assert!(!is_public(address.parse().unwrap()), "{address}");
        }
        for address in ["198.51.100.1", "2001:db8::1", "64:ff9b::c633:6401"] {
            assert!(is_public(address.parse().unwrap()), "{address}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        #[test]
        fn parsed_host_parses_to_itself(text in "(\\*\\.|https://)?[a-cA0-9é.:/@*' -]{0,8}") {
            if let Ok(host) = parse_host(&text) {
                prop_assert!(!host.contains([' ', '\'', '/', '@']));
                prop_assert_eq!(parse_host(&host), Ok(host));
            }
        }
    }
}
