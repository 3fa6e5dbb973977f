//! A node's vote never goes back, even across a crash. Its committed and applied positions never go
//! back while it runs.

use nexus_raft::RaftProbe;

use super::Observation;
use crate::workload::Violation;

/// `previous` is the node's last state, which may be from an earlier boot.
pub(super) fn check(seen: &Observation<'_>, previous: RaftProbe) -> Result<(), Violation> {
    let Observation { before, now, .. } = seen;
    if now.vote < previous.vote {
        return Err(seen.violation("monotonic vote", &format!("it was {:?}", previous.vote)));
    }
    if now.committed < before.committed || now.applied < before.applied {
        return Err(seen.violation("monotonic commit", "a position went back"));
    }
    Ok(())
}
