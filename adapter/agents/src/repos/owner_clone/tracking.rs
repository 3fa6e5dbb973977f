//! Keeps the clone's branch `nexus/<target>` at the head of the cluster's target branch.

use nexus_git::GitError;
use nexus_ids::CommitId;

use super::{OwnerClone, REMOTE};
use crate::repos::Replica;

impl OwnerClone {
    /// Copies a branch's head from the replica, and moves the remote-tracking branch to it, as
    /// `git fetch nexus` would. A clone without nexus's own remote stays unchanged.
    ///
    /// # Errors
    /// If the replica lacks the commit, or the clone cannot be written.
    pub fn track(&self, replica: &Replica, branch: &str, head: &CommitId) -> Result<(), GitError> {
        let name = format!("refs/remotes/{REMOTE}/{branch}");
        if !self.has_own_remote()? || self.reference(&name)?.as_ref() == Some(head) {
            return Ok(());
        }

        replica.export(self.root(), head)?;
        self.git().run(&["update-ref", "-m", "nexus: follow the cluster", &name, head]).map(drop)
    }
}
