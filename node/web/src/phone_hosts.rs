//! The addresses and names under which a phone can reach this machine.
//!
//! A browser binds its cookie and its exception for the certificate to one host. A phone therefore
//! stays signed in exactly as long as the host in its login link leads to this machine.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};

use nexus_contract::browsers::{PhoneHost, PhoneHostKind};
use nexus_contract::{ApiError, ErrorCode};
use nexus_discovery::interfaces::{self, Interface};
use nexus_node_http::node::Node;

/// The word that chooses the node's `.local` name.
const MDNS: &str = "mdns";
/// The maximum length of a name in DNS.
const NAME_BYTES_MAX: usize = 253;
/// The maximum length of one of its labels.
const LABEL_BYTES_MAX: usize = 63;

/// The way by which a phone, or the holder of a login link, reaches this machine.
#[derive(Debug)]
pub(crate) struct Route {
    /// The host in its link. Earlier versions recorded none.
    pub(crate) host: Option<String>,
    /// Set if that host was this machine's address when the link was made. It may be gone now.
    pub(crate) was_own: bool,
}

/// Returns whether a host is a current address of this machine.
pub(crate) fn is_own(host: &str, own: &[Interface]) -> bool {
    host.parse::<IpAddr>().is_ok_and(|address| own.iter().any(|it| it.address == address))
}

/// Returns the addresses to listen on, or `None` for all interfaces, to any of which a name or a
/// forwarded address can lead. An address that has disappeared stays in the list.
pub(crate) fn addresses(routes: &[Route], own: &[Interface]) -> Option<BTreeSet<IpAddr>> {
    let address_of = |route: &Route| {
        let host = route.host.as_deref().filter(|host| route.was_own || is_own(host, own))?;
        host.parse::<IpAddr>().ok()
    };
    routes.iter().map(address_of).collect()
}

/// Returns whether a connection to a local address is served.
pub(crate) fn is_served(local: IpAddr, routes: &[Route], own: &[Interface]) -> bool {
    // A phone whose session has just ended is told so, until the port closes. An IPv6 socket shows
    // IPv4 addresses as mapped ones.
    routes.is_empty()
        || addresses(routes, own).is_none_or(|all| all.contains(&local.to_canonical()))
}

/// Returns the hosts to offer, the default first.
///
/// # Errors
/// If the system cannot list the interfaces.
pub(crate) fn list(node: &Node) -> io::Result<Vec<PhoneHost>> {
    Ok(offered(&interfaces::list()?, node.lan.host_name()))
}

fn offered(all: &[Interface], local_name: Option<String>) -> Vec<PhoneHost> {
    let host = |host: String, kind| PhoneHost { host, kind, interface: None };
    let names = interfaces::lan_names(all);
    let on_lan: Vec<_> = all.iter().filter(|own| names.contains(&own.name)).cloned().collect();
    let ranked = interfaces::rank(&on_lan);
    let mut hosts = Vec::new();
    if let Some(address) = ranked.iter().find(|address| address.is_ipv4()).or(ranked.first()) {
        hosts.push(host(address.to_string(), PhoneHostKind::Lan));
        hosts.extend(local_name.map(|name| host(name, PhoneHostKind::Mdns)));
    }
    hosts.extend(interfaces::tunnels(all).into_iter().map(|own| PhoneHost {
        interface: Some(own.name.clone()),
        ..host(own.address.to_string(), PhoneHostKind::Vpn)
    }));
    hosts
}

/// Returns the host for the user's choice, in the form that a browser sends.
///
/// An address or a name need not be this machine's own, since a port may be forwarded.
///
/// # Errors
/// If the choice is invalid, or there is no choice and no network.
pub(crate) fn choose(hosts: &[PhoneHost], choice: Option<&str>) -> Result<String, ApiError> {
    let Some(choice) = choice.map(str::trim) else {
        let text = "cannot serve the web UI to phones: this machine is not connected to a network";
        let first = hosts.first().map(|first| first.host.clone());
        return first.ok_or_else(|| ApiError::new(ErrorCode::Conflict, text));
    };
    let is_chosen = |it: &&PhoneHost| {
        it.interface.as_deref() == Some(choice)
            || (it.kind == PhoneHostKind::Mdns && choice == MDNS)
    };
    if let Some(found) = hosts.iter().find(is_chosen) {
        return Ok(found.host.clone());
    }
    let invalid = |text: String| ApiError::of_field(ErrorCode::InvalidArguments, "host", text);
    if choice == MDNS {
        let text = "mdns needs a local network, and a node that runs without --no-mdns";
        return Err(invalid(text.to_owned()));
    }
    parse(choice).ok_or_else(|| {
        let shown: String = choice.chars().take(64).collect();
        let known = hosts.iter().map(|it| it.interface.as_deref().unwrap_or(&it.host));
        let examples: Vec<&str> = known.chain(["desk.example.ts.net"]).collect();
        invalid(format!(
            "{shown:?} is not an address, a connected VPN interface or a full host name: use a \
             value such as {}",
            nexus_node_format::join_names(&examples, "or")
        ))
    })
}

/// Parses an address, or a name with at least two labels: one label is more likely an interface
/// that is down.
fn parse(text: &str) -> Option<String> {
    if let Ok(address) = text.parse::<IpAddr>() {
        return (!address.is_unspecified() && !address.is_multicast()).then(|| address.to_string());
    }
    let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
    let is_label = |label: &str| {
        (1..=LABEL_BYTES_MAX).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    // Browsers read a name that ends in a number as an address.
    let has_domain =
        name.rsplit_once('.')?.1.starts_with(|first: char| first.is_ascii_alphabetic());
    (has_domain && name.len() <= NAME_BYTES_MAX && name.split('.').all(is_label)).then_some(name)
}

/// Returns the URL of the listener for phones under a host.
pub(crate) fn base_url(host: &str, port: u16) -> String {
    match host.parse() {
        Ok(address) => format!("https://{}", SocketAddr::new(address, port)),
        Err(_is_name) => format!("https://{host}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use axum::http::Uri;
    use nexus_discovery::interfaces::Medium;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    fn own_interfaces() -> Vec<Interface> {
        let own = |name: &str, medium, address: &str| Interface {
            name: name.to_owned(),
            index: None,
            medium,
            address: address.parse().unwrap(),
            prefix: 24,
        };
        vec![
            own("tailscale0", Medium::Tunnel, "100.64.0.1"),
            own("docker0", Medium::Virtual, "172.17.0.1"),
            own("eth0", Medium::Wired, "192.168.1.5"),
        ]
    }

    fn hosts() -> Vec<PhoneHost> {
        offered(&own_interfaces(), Some("nexus-1.local".to_owned()))
    }

    #[test]
    fn only_the_vpn_is_served_while_all_phones_use_it() {
        let route = |host: &str, was_own| Route { host: Some(host.to_owned()), was_own };
        let served = |routes: &[Route], own: &[Interface]| {
            ["100.64.0.1", "::ffff:100.64.0.1", "192.168.1.5", "127.0.0.1"]
                .map(|local| is_served(local.parse().unwrap(), routes, own))
        };
        let own = own_interfaces();
        let only_vpn = [true, true, false, false];
        assert_eq!(served(&[route("100.64.0.1", true)], &own), only_vpn);
        // The VPN is down, or the link is from before it came up.
        assert_eq!(served(&[route("100.64.0.1", true)], &own[1..]), only_vpn);
        assert_eq!(served(&[route("100.64.0.1", false)], &own), only_vpn);
        for other in [
            route("203.0.113.7", false),
            route("desk.tail1.ts.net", false),
            Route { host: None, was_own: false },
        ] {
            assert_eq!(served(&[route("100.64.0.1", true), other], &own), [true; 4]);
        }
    }

    #[test]
    fn only_the_own_addresses_in_links_are_bound() {
        let route = |host: &str| Route { host: Some(host.to_owned()), was_own: true };
        let hosts = ["100.64.0.1", "192.168.1.5"];
        let expected = Some(BTreeSet::from(hosts.map(|host| host.parse::<IpAddr>().unwrap())));
        assert_eq!(addresses(&hosts.map(route), &own_interfaces()), expected);
        // Both addresses are gone, or the interfaces cannot be listed.
        assert_eq!(addresses(&hosts.map(route), &[]), expected);
        let forwarded = Route { was_own: false, ..route("203.0.113.7") };
        assert_eq!(addresses(&[route("100.64.0.1"), forwarded], &own_interfaces()), None);
    }

    #[test]
    fn host_is_an_address_a_name_or_an_interface() {
        assert_eq!(choose(&hosts(), None).unwrap(), "192.168.1.5");
        for (choice, url) in [
            ("mdns", "https://nexus-1.local:5690"),
            ("tailscale0", "https://100.64.0.1:5690"),
            ("Desk.tail1.ts.net.", "https://desk.tail1.ts.net:5690"),
            ("fd7a::0:1", "https://[fd7a::1]:5690"),
        ] {
            assert_eq!(base_url(&choose(&hosts(), Some(choice)).unwrap(), 5690), url);
        }
    }

    #[test]
    fn invalid_host_is_refused_with_the_choices() {
        for choice in ["", "wg0", "0.0.0.0", "10.1", "a..b", "a.b:1", "a.b/c", "a@b.c", "<b>.c"] {
            let error = choose(&hosts(), Some(choice)).unwrap_err().to_string();
            assert!(error.contains("192.168.1.5, nexus-1.local, tailscale0"), "{choice}: {error}");
        }
        assert!(choose(&[], Some(MDNS)).unwrap_err().to_string().contains("--no-mdns"));
        assert!(choose(&[], None).unwrap_err().to_string().contains("not connected"));
    }

    proptest::proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), ..Config::default() })]

        #[test]
        fn accepted_host_is_the_whole_host_of_its_url(text in "[a-cA1.:/@#é -]{0,8}") {
            if let Some(host) = parse(&text) {
                let url: Uri = base_url(&host, 5690).parse().unwrap();
                assert_eq!(url.host().unwrap().trim_matches(['[', ']']), host);
                assert_eq!((url.port_u16(), url.path()), (Some(5690), "/"));
            }
        }
    }
}
