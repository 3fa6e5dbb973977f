//! A sleeping machine that runs for a while, without a wake notice, gets no vote and no task.

use nexus_domain::command::presence::NodeState;
use nexus_domain::conversations::node_state;

use crate::director::Director;
use crate::faults::sleep;
use crate::workload::{Node, Violation};

/// The longest dark wake. It outlasts the timer that ends a handover whose sleep does not follow.
const DARK_WAKE_MILLIS_MAX: u64 = 15_000;

/// Gives a machine a dark wake, and watches what the online machines make of it.
pub(super) async fn check(
    director: &Director,
    sleeper: usize,
    online: &[usize],
) -> Result<(), Violation> {
    director.world().trace.event(format_args!("routine: m{sleeper} has a dark wake"));
    let id = director.world().machines[sleeper].id.unwrap();
    let mut nodes = director.world().nodes();
    nodes.retain(|node| online.contains(&node.machine));

    let has_vote = |node: &Node| node.cluster.voter_sets().iter().any(|set| set.contains(&id));
    // The scheduler gives tasks to the machines that the log has as up.
    let is_up = |node: &Node| {
        node.cluster.read_local(|view| node_state(view, id)).unwrap() == NodeState::Up
    };
    let had_vote = nodes.iter().any(has_vote);
    let counts_as_awake = || nodes.iter().any(|it| is_up(it) || (has_vote(it) && !had_vote));

    let watching = director.until(director.draw(2_000..=DARK_WAKE_MILLIS_MAX), counts_as_awake);
    if sleep::dark_wake(director, sleeper, watching).await {
        return Err(Violation::new("a dark wake gives no vote and no task", format!("m{sleeper}")));
    }
    director.count(if had_vote { "dark wakes of a voter" } else { "dark wakes without a vote" });
    Ok(())
}
