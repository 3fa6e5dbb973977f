//! The manual's rules for two and three machines, written without the planner.

use nexus_domain::cluster::{self, Availability};
use nexus_raft::Role;

use crate::director::Director;
use crate::workload::Violation;

/// The machines that must be online for a write.
pub(super) struct Promise {
    /// Of two machines, the one to which the vote returns.
    always_on: Option<usize>,
    /// True if a machine that leaves gives the only vote to the last one.
    hands_over: bool,
    /// The machine with the only vote; `None` if any two of three can write.
    holder: Option<usize>,
}

impl Promise {
    /// Returns the promise for a healthy cluster; `None` if the manual has no short rule for it.
    pub(super) fn of(director: &Director) -> Option<Self> {
        let world = director.world();
        let nodes = world.nodes();
        let members = nodes[0].cluster.read_local(|view| cluster::members(view)).unwrap();
        if members.len() != nodes.len() || members.iter().any(|it| it.role != Role::Voter) {
            return None;
        }

        let best =
            nodes.iter().min_by_key(|it| (world.machines[it.machine].is_portable, it.machine));
        let always_on = best.map(|node| node.machine);
        match (nodes.len(), world.scenario.availability()) {
            (2, _) => Some(Self { always_on, hands_over: true, holder: always_on }),
            (3, Availability::Late) => {
                Some(Self { always_on: None, hands_over: true, holder: None })
            }
            (3, Availability::Keep) => {
                Some(Self { always_on: None, hands_over: false, holder: None })
            }
            _ => None,
        }
    }

    /// Follows a machine that has left. `online` has the others.
    pub(super) fn record_departure(
        &mut self,
        machine: usize,
        is_announced: bool,
        online: &[usize],
    ) {
        let had_vote = self.holder.is_none_or(|holder| holder == machine);
        if let ([last], true) = (online, is_announced && had_vote && self.hands_over) {
            self.holder = Some(*last);
        }
    }

    /// Follows a machine that has returned. The only vote stays until its holder is back.
    pub(super) fn record_return(&mut self, online: &[usize]) {
        if online.len() > 1 && self.holder.is_some_and(|holder| online.contains(&holder)) {
            self.holder = self.always_on;
        }
    }

    /// Checks an observation, in both directions.
    pub(super) fn check(
        &self,
        director: &Director,
        online: &[usize],
        can_write: bool,
    ) -> Result<(), Violation> {
        let must_write = self.holder.map_or(online.len() > 1, |holder| online.contains(&holder));
        let (invariant, counter) = match self.always_on {
            Some(_) => ("the vote of two machines is where the manual says", "steps of two"),
            None => ("any two of three machines write", "steps of three"),
        };
        director.count(counter);
        if can_write == must_write {
            return Ok(());
        }

        let holder = self.holder;
        let what = format!("online: {online:?}, only vote: {holder:?}, but writes: {can_write}");
        Err(Violation::new(invariant, what))
    }
}
