//! The one answer to "what if this machine goes offline?".
//!
//! It is a pure function of the planner's view and the state. The planner says who would vote, and
//! the state machine's scheduler where each task would go.

use std::collections::BTreeSet;

use nexus_domain::command::presence::{NodeChange, NodeState};
use nexus_domain::store::Read;
use nexus_domain::tasks::{self, Fate, Task};
use nexus_domain::{Fault, NodeId, TaskId};

use super::plan::{self, View};
use crate::messages::status::WritesWithout;

/// The consequences of a machine going offline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forecast {
    /// Its tasks in progress.
    pub tasks: Vec<Task>,
    /// The outcome if it announces a sleep or a shutdown.
    pub sleeps: Outcome,
    /// The outcome if it crashes, or loses its power or its network.
    pub vanishes: Outcome,
}

/// The outcome of one kind of absence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The other machines write. This is the fate of each task, in the order of the tasks.
    Continues(Vec<Fate>),
    /// No other machine can write, so no task moves.
    Blocked,
}

/// Returns whether the other machines can write without an online member. Only the leader has the
/// view, and it sends this answer with its status.
#[must_use]
pub fn writes_without(view: &View, node: NodeId) -> WritesWithout {
    let others = view.members.iter().filter(|member| member.id != node && member.is_online());
    let others: BTreeSet<NodeId> = others.map(|member| member.id).collect();
    let has_majority =
        |voters: &BTreeSet<NodeId>| voters.intersection(&others).count() > voters.len() / 2;

    let if_vanished = view.voters.iter().all(has_majority);

    // A change of voters that is under way is finished before a handover.
    let settled = View { voters: Vec::from_iter(view.voters.last().cloned()), ..view.clone() };
    let if_asleep =
        settled.voters.iter().all(has_majority) || !plan::successors(&settled, node).is_empty();
    WritesWithout { if_asleep, if_vanished }
}

/// Completes the leader's answer for a machine with the fate of its tasks.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn forecast(state: &dyn Read, node: NodeId, writes: WritesWithout) -> Result<Forecast, Fault> {
    let tasks = tasks::in_progress_on(state, node)?;
    let ids: Vec<TaskId> = tasks.iter().map(|task| task.id).collect();
    let outcome = |can_write: bool, absence: NodeState| {
        if !can_write {
            return Ok(Outcome::Blocked);
        }
        tasks::fates(state, NodeChange { node, state: absence }, &ids).map(Outcome::Continues)
    };

    Ok(Forecast {
        sleeps: outcome(writes.if_asleep, NodeState::Asleep)?,
        vanishes: outcome(writes.if_vanished, NodeState::Down)?,
        tasks,
    })
}
