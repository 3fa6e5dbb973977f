//! Divides the usage of an open agent among the tasks that it holds at the same time.
//!
//! A session does not say for which task an answer was, so each task gets an equal share. The log
//! has the tasks that an agent holds now. A local file has the periods of those that it held.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;

use nexus_domain::{Epoch, TaskId};
use serde::{Deserialize, Serialize};

use crate::persisted::Persisted;

/// The number of periods that the file keeps.
const PERIODS_MAX: usize = 1_024;

/// The period in which an attempt counts an agent's usage, in milliseconds since 1970.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Period {
    pub(super) agent: String,
    pub(super) task: TaskId,
    pub(super) epoch: Epoch,
    pub(super) millis: Range<u64>,
}

impl Period {
    fn is_same_attempt(&self, other: &Self) -> bool {
        self.task == other.task && self.epoch == other.epoch
    }
}

/// The periods of attempts that have shared their agent, each up to its latest count.
#[derive(Debug)]
pub(super) struct SharedAgents(Persisted<Vec<Period>>);

impl SharedAgents {
    /// Loads the periods from a data folder.
    pub(super) fn open(data: &Path) -> Self {
        Self(Persisted::open(data.join("coding/shared-agents.json")))
    }

    /// Cuts the time since an attempt began into parts, each with the number of tasks that share
    /// it. `own` ends now, and `others` has the agent's other attempts in progress.
    pub(super) fn divide(&self, own: &Period, mut others: Vec<Period>) -> Vec<(Range<u64>, u64)> {
        if !others.is_empty() {
            self.0.update(|periods| {
                periods.retain(|period| !period.is_same_attempt(own));
                if periods.len() >= PERIODS_MAX {
                    periods.remove(0);
                }
                periods.push(own.clone());
            });
        }
        for period in self.0.read().iter() {
            let is_known = others.iter().chain([own]).any(|it| it.is_same_attempt(period));
            if period.agent == own.agent && !is_known {
                others.push(period.clone());
            }
        }

        let mut start = own.millis.start;
        let limits = others.iter().flat_map(|other| [other.millis.start, other.millis.end]);
        let ends: BTreeSet<u64> = limits.filter(|at| *at > start).chain([u64::MAX]).collect();
        let mut parts = Vec::new();
        for end in ends {
            let sharing = others.iter().filter(|other| other.millis.contains(&start));
            parts.push((start..end, sharing.fold(1, |count, _| count + 1)));
            start = end;
        }
        parts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPEN: u64 = u64::MAX;

    fn period(agent: &str, task: u64, millis: Range<u64>) -> Period {
        Period { agent: agent.to_owned(), task: TaskId(task), epoch: Epoch(1), millis }
    }

    #[test]
    fn overlap_of_two_tasks_is_shared_also_after_one_has_ended_and_a_restart() {
        let data = tempfile::tempdir().unwrap();
        let shared = SharedAgents::open(data.path());
        let second = shared.divide(&period("a", 2, 20..30), vec![period("a", 1, 10..OPEN)]);
        assert_eq!(second, [(20..OPEN, 2)]);

        let restarted = SharedAgents::open(data.path());
        let first = restarted.divide(&period("a", 1, 10..50), Vec::new());
        assert_eq!(first, [(10..20, 1), (20..30, 2), (30..OPEN, 1)]);
    }

    #[test]
    fn later_task_and_task_of_another_agent_share_nothing() {
        let data = tempfile::tempdir().unwrap();
        let shared = SharedAgents::open(data.path());
        shared.divide(&period("a", 2, 20..30), vec![period("a", 1, 10..OPEN)]);
        assert_eq!(shared.divide(&period("a", 3, 40..50), Vec::new()), [(40..OPEN, 1)]);
        assert_eq!(shared.divide(&period("b", 4, 10..50), Vec::new()), [(10..OPEN, 1)]);
    }
}
