//! Hands this machine's running tasks over before it stops or sleeps.

use std::time::Duration;

use nexus_rt::boxed;

use super::Worker;

impl Worker {
    /// Suspends the agents of repositories' tasks and checkpoints their work, within `limit`.
    ///
    /// Announce the stop or sleep afterwards, which moves the tasks to other workers. Their runs do
    /// not end here, so nothing is reported as stopped or failed.
    #[boxed]
    pub async fn hand_over(&self, limit: Duration) {
        if !self.checkpoints.departure.begin(limit).await {
            tracing::warn!("some tasks were not saved in time, and resume from an earlier state");
        }
    }

    /// Ends a handover. An agent continues if its task is still here, and is killed if not.
    pub fn wake_up(&self) {
        self.checkpoints.departure.end();
    }
}
