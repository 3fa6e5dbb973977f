//! Moving a running endpoint to another address.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use quinn::Endpoint;
use tokio::time::{Instant, sleep};

use super::socket::{bind, canonical};
use super::{Shared, StartError};

/// The timeout for releasing the old socket. Connections hold it until they have migrated.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between two attempts to bind.
const BIND_RETRY_DELAY: Duration = Duration::from_millis(10);

/// Ends all connections, moves the endpoint to `address`, and returns the bound address.
pub(super) async fn rebind(shared: &Shared, address: SocketAddr) -> Result<SocketAddr, StartError> {
    let endpoint = &shared.endpoint;
    let failed = |source| StartError::Bind { address, source };
    let before = endpoint.local_addr().map(canonical).map_err(failed)?;

    // QUIC does not let a server migrate, so close the connections while the old socket can still
    // notify the peers.
    shared.disconnect(|_| true, "this node listens on another address now");
    sleep(BIND_RETRY_DELAY).await;

    if address.port() != before.port() {
        endpoint.rebind(bind(address).map_err(failed)?).map_err(failed)?;
    } else {
        park(endpoint).map_err(failed)?;
        if let Err(source) = take(endpoint, address).await {
            if let Err(error) = take(endpoint, before).await {
                tracing::error!(%before, "the old address cannot be bound again: {error}");
            }
            return Err(failed(source));
        }
    }
    endpoint.local_addr().map(canonical).map_err(failed)
}

/// Releases the socket. quinn keeps the previous socket until a packet arrives on the new one, so
/// it takes two rebinds to drop it.
fn park(endpoint: &Endpoint) -> io::Result<()> {
    for _ in 0..2 {
        endpoint.rebind(bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?)?;
    }
    Ok(())
}

/// Binds an address that the socket just released may still hold.
async fn take(endpoint: &Endpoint, address: SocketAddr) -> io::Result<()> {
    let deadline = Instant::now() + RELEASE_TIMEOUT;
    loop {
        match bind(address) {
            Ok(socket) => return endpoint.rebind(socket),
            Err(error) if error.kind() != io::ErrorKind::AddrInUse => return Err(error),
            Err(error) if Instant::now() > deadline => return Err(error),
            Err(_still_held) => sleep(BIND_RETRY_DELAY).await,
        }
    }
}
