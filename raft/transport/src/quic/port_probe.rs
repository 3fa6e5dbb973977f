//! Detects that a peer's process has ended, from its machine's ICMP "port unreachable".
//!
//! The endpoint's socket is not connected, so it never sees that error. A probe has its own socket.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use tokio::io::Interest;
use tokio::net::UdpSocket;

/// The wait for the error. An open port does not answer.
const PROBE_TIMEOUT: Duration = Duration::from_millis(250);

/// Returns whether the machine at `address` reports that nothing listens on that port.
pub(super) async fn is_closed(address: SocketAddr) -> bool {
    let probed = tokio::time::timeout(PROBE_TIMEOUT, probe(address)).await;
    matches!(probed, Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused)
}

/// Sends one byte, which QUIC drops, and waits for an error.
async fn probe(address: SocketAddr) -> io::Result<()> {
    let local: IpAddr = match address {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind(SocketAddr::new(local, 0)).await?;
    socket.connect(address).await?;
    socket.send(&[0]).await?;
    socket.ready(Interest::READABLE | Interest::ERROR).await?;
    socket.take_error()?.map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn open_port_is_not_reported_as_closed() {
        let listener = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        assert!(!is_closed(listener.local_addr().unwrap()).await);
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn closed_port_refuses_the_probe() {
        // A socket that is connected to itself keeps its port, but is closed to all other senders.
        let holder = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = holder.local_addr().unwrap();
        holder.connect(address).await.unwrap();
        let probed = tokio::time::timeout(Duration::from_secs(30), probe(address)).await.unwrap();
        assert_eq!(probed.unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
    }
}
