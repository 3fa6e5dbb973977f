//! Detects immediately when this machine gains or loses an address: a cable, another Wi-Fi, a VPN.

use std::time::Duration;

use futures::StreamExt as _;
use if_watch::tokio::IfWatcher;
use nexus_rt::boxed;

/// The wait for further changes, since a new network brings several addresses.
const DEBOUNCE_DELAY: Duration = Duration::from_millis(50);

/// The changes of this machine's addresses.
#[derive(Debug)]
pub struct AddressChanges(Option<IfWatcher>);

impl AddressChanges {
    /// Starts watching. If the operating system does not report changes, none are detected.
    #[must_use]
    pub fn watch() -> Self {
        Self(IfWatcher::new().inspect_err(unwatched).ok())
    }

    /// Waits until some addresses have changed.
    #[boxed]
    pub async fn next(&mut self) {
        self.event().await;
        while tokio::time::timeout(DEBOUNCE_DELAY, self.event()).await.is_ok() {}
    }

    async fn event(&mut self) {
        if let Some(watcher) = &mut self.0 {
            match watcher.next().await {
                Some(Ok(_event)) => return,
                Some(Err(error)) => unwatched(&error),
                None => {}
            }
            self.0 = None;
        }
        std::future::pending::<()>().await;
    }
}

fn unwatched(error: &std::io::Error) {
    tracing::warn!(%error, "cannot watch for address changes; detection is delayed");
}
