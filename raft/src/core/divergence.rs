//! The result of the leader's latest comparison of the members' states, by `leader/compare.rs`.

use std::sync::Mutex;

use nexus_rt::lock;

use crate::machine::gauge;
use crate::messages::status::Difference;

/// The members whose state differs, as this node found as leader.
#[derive(Debug, Default)]
pub(crate) struct Divergence(Mutex<Option<Difference>>);

impl Divergence {
    /// Publishes a difference in the status and as a metric, or that there is none.
    pub(crate) fn publish(&self, difference: Option<Difference>) {
        let count = difference.as_ref().map_or(0, |difference| difference.members.len());
        metrics::gauge!("nexus_members_differing").set(gauge(u64::try_from(count).unwrap_or(0)));
        *lock(&self.0) = difference;
    }

    /// Returns the difference that was last published.
    pub(crate) fn latest(&self) -> Option<Difference> {
        lock(&self.0).clone()
    }
}
