//! A stable `.local` name for a node, by which phones find it after its address has changed.
//!
//! It has a daemon of its own, because it is also needed while the node is not announced to other
//! nodes.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use mdns_sd::{IfKind, IfPredicate, ServiceDaemon, ServiceInfo};
use nexus_rt::{Backoff, CancellationToken, Clock};

use super::{GOODBYE_TIMEOUT, InterfaceFilter, Scope};
use crate::ClusterHint;

/// The daemon answers only for the host of a service.
const SERVICE: &str = "_https._tcp.local.";

/// Returns a node's name, which reveals no more than its announcement.
#[must_use]
pub fn host_name(cluster: ClusterHint, node: u64) -> String {
    format!("nexus-{cluster}-{node}.local")
}

/// Answers queries for a name from [`host_name`] with this machine's current addresses on the LAN,
/// until the token is cancelled. A daemon that fails is restarted with backoff.
pub async fn answer_for_host(
    name: String,
    port: u16,
    clock: Arc<dyn Clock>,
    token: CancellationToken,
) {
    let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));
    while !token.is_cancelled() {
        let result = match ServiceDaemon::new() {
            Ok(daemon) => {
                let result = answer(&daemon, (&name, port), Arc::clone(&clock), &token).await;
                if let Ok(done) = daemon.shutdown() {
                    tokio::time::timeout(GOODBYE_TIMEOUT, done.recv_async()).await.ok();
                }
                result
            }
            Err(error) => Err(error),
        };
        if let Err(error) = result {
            tracing::warn!(%error, name, "cannot announce the name for phones");
        }
        token.run_until_cancelled(tokio::time::sleep(backoff.next())).await;
    }
}

/// Registers the name, and waits until the token is cancelled or the daemon dies.
async fn answer(
    daemon: &ServiceDaemon,
    (name, port): (&str, u16),
    clock: Arc<dyn Clock>,
    token: &CancellationToken,
) -> mdns_sd::Result<()> {
    let filter = InterfaceFilter::new(Scope::Lan, clock);
    let others = IfPredicate::new(move |own| !filter.names().contains(&own.name));
    daemon.disable_interface(IfKind::Predicate(others))?;
    let monitor = daemon.monitor()?;
    let (instance, host) = (name.trim_end_matches(".local"), format!("{name}."));
    let addresses: &[IpAddr] = &[];
    let properties: &[(&str, &str)] = &[("path", "/")];
    let mut service =
        ServiceInfo::new(SERVICE, instance, &host, addresses, port, properties)?.enable_addr_auto();
    // A conflict would rename the host, which no phone could follow.
    service.set_requires_probe(false);
    daemon.register(service)?;
    tracing::info!(name, "announcing the name for phones");
    token.run_until_cancelled(async { while monitor.recv_async().await.is_ok() {} }).await;
    Ok(())
}
