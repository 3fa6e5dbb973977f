//! Enforcement of revoked, expired and narrowed grants on work that was started earlier.

use std::time::Duration;

use bytes::Bytes;
use nexus_contract::rights::Access;

use super::Agents;

/// The interval for reading the clock while a grant is due to expire: timers stop during sleep.
const CLOCK_INTERVAL: Duration = Duration::from_secs(1);

impl Agents {
    /// Stops the runs and ends the session copies that the current grants do not cover.
    pub(crate) async fn enforce_grants(&self) {
        self.revoke_unauthorized_copies();
        self.stop_unauthorized_runs().await;
    }

    /// Returns a part of a session archive while the caller it was packed for may still steer.
    ///
    /// # Errors
    /// If the ticket is unknown, or its permission was revoked.
    pub async fn archive_part(&self, ticket: &str, offset: u64) -> Result<Bytes, String> {
        let owner = nexus_rt::lock(&self.archives).iter().find(|it| it.0 == ticket).cloned();
        let (_, owner) = owner.ok_or("the session archive is gone: pack the session again")?;
        self.control
            .check(owner.requester(), &[Access::Steer])
            .map_err(|error| error.to_string())?;
        self.archive_store.part(ticket, offset).await
    }

    /// Waits until a grant's deadline has passed; never returns if there is none.
    pub(crate) async fn expiry(&self, deadline: Option<u64>) {
        let Some(deadline) = deadline else { return std::future::pending().await };
        while let rest @ 1.. = deadline.saturating_sub(self.clock.wall_millis()) {
            tokio::time::sleep(Duration::from_millis(rest).min(CLOCK_INTERVAL)).await;
        }
    }
}
