//! The UDP socket under the endpoint.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Once;

use socket2::{Domain, Protocol, Socket, Type};

/// Room for a burst of packets: Linux gives less than a hundred full packets by default.
const BUFFER_BYTES: usize = 2 * 1024 * 1024;

/// Binds a socket. A wildcard address means both IP versions if the machine has both, and IPv4
/// otherwise; any other address is bound as given.
pub(super) fn bind(address: SocketAddr) -> io::Result<UdpSocket> {
    if !address.ip().is_unspecified() {
        return bind_as_given(address);
    }
    let both = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), address.port());
    match bind_as_given(both) {
        Ok(socket) => Ok(socket),
        // Report a port that is in use. Any other error may mean that there is no IPv6.
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Err(error),
        Err(_no_ipv6) => {
            bind_as_given(SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), address.port()))
        }
    }
}

/// Converts an IPv4-mapped IPv6 address to IPv4, and leaves other addresses unchanged.
pub(super) fn canonical(address: SocketAddr) -> SocketAddr {
    match address {
        SocketAddr::V6(v6) => match v6.ip().to_ipv4_mapped() {
            Some(v4) => SocketAddr::new(IpAddr::V4(v4), v6.port()),
            None => address,
        },
        SocketAddr::V4(_) => address,
    }
}

fn bind_as_given(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    if address.is_ipv6() && address.ip().is_unspecified() {
        socket.set_only_v6(false)?;
    }
    enlarge_buffers(&socket);
    socket.bind(&address.into())?;
    socket.set_nonblocking(true)?;
    Ok(socket.into())
}

/// Asks for larger buffers. Smaller ones only lose packets under load, so failure is a warning.
fn enlarge_buffers(socket: &Socket) {
    let asked =
        [socket.set_recv_buffer_size(BUFFER_BYTES), socket.set_send_buffer_size(BUFFER_BYTES)];
    let refused = asked.into_iter().any(|result| result.is_err());

    let factor = nexus_rt::platform::SOCKET_BUFFER_FACTOR;
    let received = socket.recv_buffer_size().unwrap_or(0) / factor;
    let sent = socket.send_buffer_size().unwrap_or(0) / factor;
    if refused || received < BUFFER_BYTES || sent < BUFFER_BYTES {
        // Only once: every socket of the process meets the same limit.
        static WARNED: Once = Once::new();
        WARNED.call_once(|| tracing::warn!(
            received,
            sent,
            "UDP buffers are smaller than the {BUFFER_BYTES} bytes asked for, bursts may be lost; \
             on Linux: sysctl -w net.core.rmem_max={BUFFER_BYTES} net.core.wmem_max={BUFFER_BYTES}"
        ));
    }
}
