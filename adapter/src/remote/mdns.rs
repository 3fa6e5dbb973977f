//! Searches the LAN for nodes of one cluster. Announcements are only hints: the pin decides.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use mdns_sd::{ResolvedService, ScopedIp, ServiceDaemon, ServiceEvent};
use nexus_contract::client_url::{MDNS_AUTHORITY_DIGITS, MDNS_SERVICE};

use crate::blocking_http::Deadline;

/// The duration of a search. The query is repeated after one second.
const BROWSE_TIME: Duration = Duration::from_millis(1_500);

/// Reports the addresses of each node that announces the pin, until `found` returns `false`. Finds
/// nothing where multicast is blocked.
pub(super) fn browse(pin: &str, deadline: Deadline, found: impl Fn(Vec<String>) -> bool) {
    let Ok(daemon) = ServiceDaemon::new() else { return };
    let deadline = deadline.at_most(BROWSE_TIME);
    if let Ok(events) = daemon.browse(MDNS_SERVICE) {
        while !deadline.has_passed()
            && let Ok(event) = events.recv_timeout(deadline.remaining())
        {
            if let ServiceEvent::ServiceResolved(service) = event
                && service.get_property_val_str("ca") == pin.get(..MDNS_AUTHORITY_DIGITS)
                && !found(addresses(&service))
            {
                break;
            }
        }
    }
    // A daemon that has failed has already ended.
    daemon.shutdown().ok();
}

/// Returns the addresses that can be dialled from another machine.
fn addresses(service: &ResolvedService) -> Vec<String> {
    let ips = service.addresses.iter().map(ScopedIp::to_ip_addr);
    let usable = ips.filter(|ip| match ip {
        IpAddr::V4(ip) => !ip.is_loopback(),
        IpAddr::V6(ip) => !ip.is_loopback() && !ip.is_unicast_link_local(),
    });
    let mut addresses: Vec<_> = usable.map(|ip| SocketAddr::new(ip, service.port)).collect();
    // The daemon returns them in hash order.
    addresses.sort_unstable();
    addresses.iter().map(ToString::to_string).collect()
}
