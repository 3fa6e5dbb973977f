//! Finds the TCP ports on which a sandbox's command listens.

use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpStream};
use std::path::Path;

use nexus_rt::platform;

/// The state of a listening socket in the kernel's table.
const LISTENING: &str = "0A";

/// The ports that were open before the command started: those of the proxy and of the services.
#[derive(Debug)]
pub(super) struct EarlierPorts(BTreeSet<u16>);

impl EarlierPorts {
    pub(super) fn read() -> Self {
        Self(listening())
    }

    /// Connects to a port that is not among these; for 0, to the lowest one. Debuggers and workers
    /// usually get higher ports than the server itself.
    pub(super) fn connect_to_new(&self, wanted: u16) -> Option<(TcpStream, u16)> {
        let ports = if wanted == 0 { listening() } else { BTreeSet::from([wanted]) };
        ports.difference(&self.0).find_map(|port| Some((connect(*port)?, *port)))
    }
}

/// Connects to a port of either loopback address.
pub(super) fn connect(port: u16) -> Option<TcpStream> {
    let loopback = [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()];
    loopback.into_iter().find_map(|address| TcpStream::connect((address, port)).ok())
}

fn listening() -> BTreeSet<u16> {
    let folder = Path::new(platform::PROCESS_FOLDER.unwrap_or_default()).join("net");
    let read = |name| fs::read_to_string(folder.join(name)).unwrap_or_default();
    parse(&["tcp", "tcp6"].map(read).concat())
}

fn parse(table: &str) -> BTreeSet<u16> {
    let port = |line: &str| {
        let mut fields = line.split_whitespace().skip(1).step_by(2);
        let address = fields.next()?;
        let state = fields.next()?;
        if state != LISTENING {
            return None;
        }
        u16::from_str_radix(address.rsplit_once(':')?.1, 16).ok()
    };
    table.lines().filter_map(port).collect()
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn only_listening_sockets_count() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue\n   \
                     0: 0100007F:1435 00000000:0000 0A 00000000:00000000\n   \
                     1: 0100007F:9C40 0100007F:1435 01 00000000:00000000\n   \
                     0: 00000000000000000000000001000000:0BB8 0000:0000 0A 0\n";
        assert_eq!(parse(table), BTreeSet::from([3000, 5173]));
    }

    #[test]
    fn earlier_port_is_out_of_reach() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        assert!(EarlierPorts([port].into()).connect_to_new(port).is_none());
        assert!(EarlierPorts(BTreeSet::new()).connect_to_new(port).is_some());
    }
}
