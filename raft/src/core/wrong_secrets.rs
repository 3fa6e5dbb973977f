//! The failed attempts to join, by which `membership/join.rs` stops the guessing of a secret.

use std::collections::BTreeMap;
use std::sync::Mutex;

use nexus_rt::lock;

/// The number of wrong secrets for each invite, counted by this node as leader.
#[derive(Debug, Default)]
pub(crate) struct WrongSecrets(Mutex<BTreeMap<String, u32>>);

impl WrongSecrets {
    /// Counts another wrong secret for an invite, and returns the invite's total.
    pub(crate) fn record(&self, invite: &str) -> u32 {
        let mut counts = lock(&self.0);
        let count = counts.entry(invite.to_owned()).or_default();
        *count = count.saturating_add(1);
        *count
    }
}
