//! The addresses at which a container reaches the machine that it runs on.
//!
//! They stay the same when a laptop moves to another network, where the address in the URL is wrong
//! and the node's announcements do not reach the container. They are only guesses: the pin decides.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use nexus_contract::client_url::ClientUrl;
use nexus_rt::platform;

use super::dial::Route;

/// The names that Docker and Podman give the host.
const NAMES: [&str; 2] = ["host.docker.internal", "host.containers.internal"];

/// Returns the host's names and addresses; none outside a container.
pub(crate) fn find() -> Vec<String> {
    if !platform::is_in_container() {
        return Vec::new();
    }
    let gateways = platform::route_table().map(|table| gateways(&table)).unwrap_or_default();
    gateways.iter().map(Ipv4Addr::to_string).chain(NAMES.map(str::to_owned)).collect()
}

/// Returns a route to each of these hosts, on each port of the URL.
pub(super) fn routes(hosts: &[String], url: &ClientUrl) -> Vec<Route> {
    let ports = url.addresses.iter().filter_map(|address| Some(address.rsplit_once(':')?.1));
    let ports = if url.authority.is_some() { BTreeSet::from_iter(ports) } else { BTreeSet::new() };
    let on_port = |port| hosts.iter().map(move |host| Route::Tls(format!("{host}:{port}")));
    ports.into_iter().flat_map(on_port).collect()
}

/// Returns the gateways in the kernel's table of routes. An internal network has none, and its host
/// has the first address of the subnet.
fn gateways(table: &str) -> BTreeSet<Ipv4Addr> {
    let address = |hex: &str| u32::from_str_radix(hex, 16).ok().map(u32::from_be);
    let host = |line: &str| {
        let mut fields = line.split_whitespace().skip(1);
        let destination = address(fields.next()?)?;
        let host = match address(fields.next()?)? {
            0 => destination.checked_add(1)?,
            gateway => gateway,
        };
        Some(Ipv4Addr::from(host)).filter(Ipv4Addr::is_private)
    };
    table.lines().filter_map(host).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_is_the_gateway_or_the_first_address_of_a_private_subnet() {
        let table = "Iface\tDestination\tGateway\tFlags\n\
                     eth0\t00000000\t010011AC\t0003\n\
                     eth0\t000011AC\t00000000\t0001\n\
                     eth1\t000013AC\t00000000\t0001\n\
                     eth2\t0000FEA9\t00000000\t0001\n\
                     eth3\t006433C6\t00000000\t0001\n";
        let expected = [Ipv4Addr::new(172, 17, 0, 1), Ipv4Addr::new(172, 19, 0, 1)];
        assert_eq!(gateways(table), expected.into());
    }
}
