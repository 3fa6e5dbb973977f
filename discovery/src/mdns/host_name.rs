//! A stable `.local` name for a node, by which phones and the clients of agent tokens find it after
//! its address has changed.
//!
//! Each service has a daemon of its own, because it is also needed while the node is not announced
//! to other nodes.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use mdns_sd::{IfKind, IfPredicate, ServiceDaemon, ServiceInfo};
use nexus_rt::{Backoff, CancellationToken, Clock, boxed};

use super::{GOODBYE_TIMEOUT, InterfaceFilter, Scope};
use crate::ClusterHint;

/// A TCP service of a node. The daemon answers for a host only together with a service.
#[derive(Debug, Clone)]
pub struct HostService {
    /// The service type, such as `_https._tcp.local.`.
    pub kind: &'static str,
    /// A name from [`host_name`].
    pub host: String,
    /// The port.
    pub port: u16,
    /// The key and value of its TXT record.
    pub property: (&'static str, String),
}

/// Returns a node's name, which reveals no more than its announcement.
#[must_use]
pub fn host_name(cluster: ClusterHint, node: u64) -> String {
    format!("nexus-{cluster}-{node}.local")
}

/// Announces a service, and answers for its host with this machine's current addresses on the LAN,
/// until the token is cancelled. A daemon that fails is restarted with backoff.
#[boxed]
pub async fn announce(service: HostService, clock: Arc<dyn Clock>, token: CancellationToken) {
    let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));
    while !token.is_cancelled() {
        let result = match ServiceDaemon::new() {
            Ok(daemon) => {
                let result = answer(&daemon, &service, Arc::clone(&clock), &token).await;
                if let Ok(done) = daemon.shutdown() {
                    tokio::time::timeout(GOODBYE_TIMEOUT, done.recv_async()).await.ok();
                }
                result
            }
            Err(error) => Err(error),
        };
        if let Err(error) = result {
            tracing::warn!(%error, kind = service.kind, "cannot announce a service");
        }
        token.run_until_cancelled(tokio::time::sleep(backoff.next())).await;
    }
}

/// Registers the name, and waits until the token is cancelled or the daemon dies.
async fn answer(
    daemon: &ServiceDaemon,
    HostService { kind, host: name, port, property }: &HostService,
    clock: Arc<dyn Clock>,
    token: &CancellationToken,
) -> mdns_sd::Result<()> {
    let filter = InterfaceFilter::new(Scope::Lan, clock);
    let others = IfPredicate::new(move |own| !filter.names().contains(&own.name));
    daemon.disable_interface(IfKind::Predicate(others))?;
    let monitor = daemon.monitor()?;
    let instance = name.trim_end_matches(".local");
    let host = format!("{name}.");
    let addresses: &[IpAddr] = &[];
    let properties: &[(&str, &str)] = &[(property.0, property.1.as_str())];
    let mut service =
        ServiceInfo::new(kind, instance, &host, addresses, *port, properties)?.enable_addr_auto();
    // A conflict would rename the host, which no phone could follow.
    service.set_requires_probe(false);
    daemon.register(service)?;
    tracing::info!(%name, %kind, "announcing a service");
    token.run_until_cancelled(async { while monitor.recv_async().await.is_ok() {} }).await;
    Ok(())
}
