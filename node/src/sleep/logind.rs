//! Sleep announcements from systemd-logind.

use std::time::Duration;

use futures::StreamExt as _;
use nexus_node_http::node::Node;
use zbus::OwnedFd;

use super::{prepare, wake_up};

/// The delay before reconnecting to D-Bus or logind, for example after their upgrade.
const RETRY_DELAY: Duration = Duration::from_secs(60);

#[zbus::proxy(
    interface = "org.freedesktop.login1.Manager",
    default_service = "org.freedesktop.login1",
    default_path = "/org/freedesktop/login1"
)]
trait Manager {
    /// Delays sleep for as long as the returned file is open.
    fn inhibit(&self, what: &str, who: &str, why: &str, mode: &str) -> zbus::Result<OwnedFd>;

    /// The machine is about to sleep, or has woken.
    #[zbus(signal)]
    fn prepare_for_sleep(&self, start: bool) -> zbus::Result<()>;
}

/// Follows logind for as long as there is one. In a container there is none.
pub(super) async fn follow(node: &Node) {
    loop {
        if let Err(error) = hand_over_before_sleep(node).await {
            tracing::debug!("sleep notifications are unavailable: {error}");
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

async fn hand_over_before_sleep(node: &Node) -> zbus::Result<()> {
    let bus = zbus::Connection::system().await?;
    let logind = ManagerProxy::new(&bus).await?;
    let mut sleeps = logind.receive_prepare_for_sleep().await?;
    let inhibit = || logind.inhibit("sleep", "nexus", "lets other machines go on", "delay");
    let mut inhibitor = Some(inhibit().await?);
    while let Some(sleep) = sleeps.next().await {
        if sleep.args()?.start {
            prepare(node).await;
            // The machine sleeps as soon as the file is closed.
            drop(inhibitor.take());
        } else {
            wake_up(node);
            inhibitor = Some(inhibit().await?);
        }
    }
    Ok(())
}
