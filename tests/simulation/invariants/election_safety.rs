//! A node leads only after a majority of each voter set has its ballot, or a higher one, on disk.
//!
//! This replaces "one leader for each term", because openraft orders the leaders of one term by
//! their node ids.

use super::{Latest, Observation};
use crate::workload::Violation;

pub(super) fn check(seen: &Observation<'_>, latest: &Latest) -> Result<(), Violation> {
    let Some(ballot) = seen.now.leads else {
        return Ok(());
    };
    if seen.before.leads == seen.now.leads {
        return Ok(());
    }
    for voters in seen.node.cluster.voter_sets() {
        let votes = voters.iter().filter_map(|voter| latest.get(voter));
        if votes.filter(|voter| voter.vote >= ballot).count() * 2 <= voters.len() {
            return Err(seen.violation("election safety", &format!("no majority of {voters:?}")));
        }
    }
    Ok(())
}
