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

/// Returns whether logind lets this process delay a sleep.
pub(crate) async fn can_delay_sleep() -> bool {
    let inhibit = async {
        let bus = zbus::Connection::system().await?;
        let logind = ManagerProxy::new(&bus).await?;
        logind.inhibit("sleep", "self-test", "tests nexus", "delay").await
    };
    Box::pin(inhibit).await.is_ok()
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
    // `node/handout/pre-down.sh` looks for this inhibitor.
    let inhibit = || logind.inhibit("sleep", "nexus", "lets other machines go on", "delay");
    let mut inhibitor = Some(inhibit().await?);
    let mut next = sleeps.next().await;
    while let Some(sleep) = next {
        let starts = sleep.args()?.start;
        if starts {
            tokio::select! {
                biased;
                Some(signal) = sleeps.next() => {
                    next = Some(signal);
                    continue;
                }
                // The machine sleeps as soon as the file is closed.
                () = prepare(node) => drop(inhibitor.take()),
            }
        } else {
            wake_up(node);
            // logind refuses if the next sleep has begun. Its signals must still be handled.
            match inhibit().await {
                Ok(file) => inhibitor = Some(file),
                Err(error) => tracing::warn!("cannot delay the next sleep: {error}"),
            }
        }
        next = sleeps.next().await;
    }
    Ok(())
}
