//! The leader's control over changes of the membership: one at a time, by this node's setting.

use std::sync::Arc;

use nexus_domain::cluster::Availability;
use tokio::sync::{Mutex, MutexGuard, OwnedMutexGuard};

/// The lock and the setting under which this node changes the membership as leader.
#[derive(Debug)]
pub(crate) struct MembershipChanges {
    lock: Arc<Mutex<()>>,
    availability: Availability,
}

impl MembershipChanges {
    /// Creates the state of a node that has no change under way.
    pub(crate) fn new(availability: Availability) -> Self {
        Self { lock: Arc::default(), availability }
    }

    /// Takes the membership lock, which is held while a member is removed or Raft's membership
    /// changes. Each must see the result of the other, or together they could lose the quorum.
    pub(crate) async fn lock(&self) -> MutexGuard<'_, ()> {
        self.lock.lock().await
    }

    /// Like [`Self::lock`], with a guard that can be passed to a job.
    pub(crate) async fn lock_owned(&self) -> OwnedMutexGuard<()> {
        self.lock.clone().lock_owned().await
    }

    /// Returns the rule by which one of three voters may decide alone.
    pub(crate) fn availability(&self) -> Availability {
        self.availability
    }
}
