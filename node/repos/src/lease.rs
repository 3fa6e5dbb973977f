//! Fencing: while another machine could take over an assignment, its agent or command acts only
//! under a short lease, which a quorum renews by confirming the assignment. `nexus_agents::runs`
//! enforces the lease.
//!
//! A cluster of two loses its quorum whenever the voter disappears, and the other machine cannot
//! tell that from being cut off itself. A confined agent keeps working there. It has no credentials
//! and writes only to its workspace, and the log refuses its result if the task has moved.

use std::time::Duration;

use nexus_domain::command::presence::NodeState;
use nexus_domain::conversations::node_state;
use nexus_domain::{Fault, RepoId, cluster};
use nexus_node_core::Context;
use nexus_raft::View;
use nexus_rt::Timings;

use crate::log::mergers;

/// The facts in the log that decide whether an agent or command may act.
#[derive(Debug, Clone, Copy)]
struct Standing {
    is_current: bool,
    /// False if the leader has recorded this machine as asleep or down.
    is_up: bool,
    has_other_workers: bool,
    /// True for a confined agent in a cluster of two.
    can_work_alone: bool,
}

/// The boot time up to which an assignment is certain.
#[derive(Debug, Default)]
struct Lease(u64);

impl Lease {
    /// Returns the new deadline. `confirmed_at` is the boot time at which the read began, if
    /// a quorum confirmed it.
    fn renew(&mut self, standing: Standing, confirmed_at: Option<u64>) -> Option<u64> {
        if !standing.is_up {
            self.0 = 0;
        } else if standing.is_current
            && let Some(at) = confirmed_at
        {
            self.0 = after(at, Timings::get().lease);
        }
        (standing.has_other_workers || !standing.is_current).then_some(self.0)
    }

    /// Extends a running lease without a quorum, if the agent can work alone. A lease that lapsed
    /// long ago shows that this machine was the absent one, so its task has probably moved.
    fn extend_alone(&mut self, standing: Standing, now: u64) {
        let is_running = self.0 > 0 && now < after(self.0, Timings::get().down_after);
        if standing.can_work_alone && standing.is_current && is_running {
            self.0 = after(now, Timings::get().lease);
        }
    }
}

fn after(millis: u64, duration: Duration) -> u64 {
    millis.saturating_add(u64::try_from(duration.as_millis()).unwrap_or(0))
}

/// Renews the lease of an assignment in a repository, and returns once `is_current` is false.
///
/// `allow_until` gets each new deadline: a boot time, or `None` for no limit.
pub async fn hold_lease(
    context: &Context,
    repo: &RepoId,
    is_confined_agent: bool,
    is_current: impl Fn(&View<'_>) -> Result<bool, Fault> + Send + Sync,
    allow_until: impl Fn(Option<u64>) + Send,
) {
    let node = context.cluster.node();
    let mut lease = Lease::default();
    loop {
        let asked_at = context.clock.boot_millis();
        let read = context.cluster.read(|view| {
            Ok(Standing {
                is_current: is_current(view)?,
                is_up: node_state(view, node)? == NodeState::Up,
                has_other_workers: mergers(view, repo)?.iter().any(|other| *other != node),
                can_work_alone: is_confined_agent && cluster::members(view)?.len() == 2,
            })
        });
        // If the state cannot be read, the lease runs out.
        if let Ok(fresh) = read.await {
            let confirmed_at = fresh.stale.is_none().then_some(asked_at);
            if confirmed_at.is_none() {
                lease.extend_alone(fresh.value, context.clock.boot_millis());
            }
            allow_until(lease.renew(fresh.value, confirmed_at));
            if !fresh.value.is_current {
                return;
            }
        }
        tokio::time::sleep(Timings::get().lease_renewal).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ASSIGNED: Standing =
        Standing { is_current: true, is_up: true, has_other_workers: true, can_work_alone: false };

    #[test]
    fn confined_agent_works_alone_unless_its_own_machine_was_absent() {
        let deadline = |before, standing, now| {
            let mut lease = Lease(before);
            lease.extend_alone(standing, now);
            lease.renew(standing, None)
        };
        let alone = Standing { can_work_alone: true, ..ASSIGNED };
        assert_eq!(deadline(8_000, alone, 6_000), Some(13_000));
        assert_eq!(deadline(8_000, ASSIGNED, 6_000), Some(8_000), "not confined");
        assert_eq!(deadline(8_000, alone, 60_000), Some(8_000), "this machine has slept");
        assert_eq!(deadline(0, alone, 6_000), Some(0), "never confirmed");
        assert_eq!(deadline(8_000, Standing { is_up: false, ..alone }, 6_000), Some(0));
        assert_eq!(deadline(8_000, Standing { is_current: false, ..alone }, 6_000), Some(8_000));
    }

    #[test]
    fn only_a_confirmed_assignment_extends_the_lease() {
        let mut lease = Lease::default();
        assert_eq!(lease.renew(ASSIGNED, None), Some(0));
        assert_eq!(lease.renew(ASSIGNED, Some(1_000)), Some(8_000));
        assert_eq!(lease.renew(ASSIGNED, None), Some(8_000));
        let over = Standing { is_current: false, ..ASSIGNED };
        assert_eq!(lease.renew(over, Some(5_000)), Some(8_000));
        assert_eq!(lease.renew(Standing { is_up: false, ..ASSIGNED }, Some(6_000)), Some(0));
    }

    #[test]
    fn only_worker_needs_no_quorum_while_it_has_the_task() {
        let alone = Standing { has_other_workers: false, ..ASSIGNED };
        assert_eq!(Lease::default().renew(alone, None), None);
        assert_eq!(Lease::default().renew(Standing { is_current: false, ..alone }, None), Some(0));
    }
}
