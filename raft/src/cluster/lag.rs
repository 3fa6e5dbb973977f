//! The replication progress of the slowest live member, used to throttle bulk writes (decision
//! 121). The log is a single queue: filling it faster than a member receives it delays all other
//! writes to that member.

use nexus_rt::boxed;

use crate::cluster::Cluster;
use crate::messages::status::{MemberState, MemberStatus, Status};

/// The live member that is furthest behind in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slowest {
    /// Its name.
    pub name: String,
    /// The bytes of log that it lacks: an upper bound, accurate to 512 KiB.
    pub bytes: u64,
}

impl Cluster {
    /// Returns the live member that lags the most, as the leader sees it; `None` if no leader
    /// answers.
    #[boxed]
    pub async fn slowest(&self) -> Option<Slowest> {
        let status = self.core.status().await;
        let (member, index) = slowest(&status)?;
        let bytes = self.core.log.bytes_after(index);
        Some(Slowest { name: member.name.clone(), bytes })
    }
}

/// Returns the slowest member, and up to which index it certainly has the log.
fn slowest(status: &Status) -> Option<(&MemberStatus, u64)> {
    if status.stale {
        return None;
    }
    let up = status.members.iter().filter(|member| member.state == MemberState::Up);
    let member = up.max_by_key(|member| member.lag)?;
    // The lag counts from the end of the leader's log. No status reports that index, but it is
    // never below the applied one.
    Some((member, status.applied.saturating_sub(member.lag)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::status::MemberRole;
    use nexus_domain::NodeId;

    fn member(name: &str, state: MemberState, lag: u64) -> MemberStatus {
        MemberStatus {
            id: NodeId(1),
            name: name.into(),
            role: MemberRole::Voter,
            state,
            addresses: Vec::new(),
            version: String::new(),
            lag,
            since: 0,
            clock_ahead_millis: None,
            writes_without: None,
            link: None,
        }
    }

    #[test]
    fn offline_member_does_not_throttle_writers() {
        let mut status = Status {
            applied: 100,
            members: vec![
                member("leads", MemberState::Up, 0),
                member("slow", MemberState::Up, 30),
                member("quick", MemberState::Up, 2),
                member("asleep", MemberState::Asleep, 99),
                member("down", MemberState::Down, 98),
                member("new", MemberState::Joining, 97),
            ],
            ..Status::default()
        };
        let found = slowest(&status).map(|(member, index)| (member.name.as_str(), index));
        assert_eq!(found, Some(("slow", 70)));
        status.stale = true;
        assert_eq!(slowest(&status), None);
    }
}
