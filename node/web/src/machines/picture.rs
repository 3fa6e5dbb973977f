//! Gathers what was observed of the cluster: its machines with their work, and what has just moved
//! between them.

use nexus_contract::ApiError;
use nexus_contract::http::{ClusterView, MemberState, MemberView, Role};
use nexus_domain::conversations::{self, CallerRow};
use nexus_domain::people::is_person;
use nexus_domain::tasks::{self, Task};
use nexus_domain::{Fault, NodeId, Read, TaskId, events, mail};
use nexus_node_admin::machine_work::{self, MachineWork};
use nexus_node_admin::status;
use nexus_node_core::errors::read_failed;
use nexus_node_format::time;

use crate::strings::machines as strings;
use crate::ui::Tone;
use crate::visit::Visit;

/// The time for which a message, a task's move or an election is shown.
const RECENT_MILLIS: u64 = 4_000;
/// The most messages, and the most moves, that are shown at once.
const TRAVELS_MAX: u64 = 8;

/// The cluster at one moment.
pub(super) struct Picture {
    pub(super) cluster: ClusterView,
    /// In the order of the cluster's members.
    pub(super) machines: Vec<Machine>,
    pub(super) travels: Vec<Travel>,
    /// True if the leader has just been elected.
    pub(super) has_new_leader: bool,
}

/// A machine with its work.
pub(super) struct Machine {
    pub(super) member: MemberView,
    /// False also for the last known leader of a cluster that does not answer.
    pub(super) is_leader: bool,
    pub(super) is_worker: bool,
    pub(super) tasks: Vec<Task>,
    /// The agents that are online there, by name.
    pub(super) agents: Vec<CallerRow>,
}

/// A message or a task that has just gone from one machine to another.
pub(super) struct Travel {
    /// An id that no other travel has.
    pub(super) id: String,
    pub(super) is_task: bool,
    /// The two machines, as indexes into [`Picture::machines`].
    pub(super) from: usize,
    pub(super) to: usize,
}

impl Picture {
    /// Asks the leader about the machines, and reads their work from the local state.
    pub(super) async fn load(visit: &Visit<'_>) -> Result<Self, ApiError> {
        let context = &visit.node().context;
        let cluster = Box::pin(status::view(context)).await;
        let silent = cluster.members.iter().filter(|member| member.is_silent());
        visit.watch_machines(silent.map(|member| NodeId(member.id)).collect());

        let since = context.cluster.time_millis().saturating_sub(RECENT_MILLIS);
        let read = context.cluster.read_local(|state| {
            let mut travels = messages(state, &cluster, since)?;
            travels.extend(moves(state, &cluster, since)?);
            Ok((machines(state, &cluster)?, travels))
        });
        let (machines, travels) = read.map_err(read_failed)?;

        let election = cluster.pauses.first().filter(|pause| pause.new_leader.is_some());
        let elected_at = election.and_then(|pause| time::millis(&pause.ended_at));
        let now = context.clock.wall_millis();
        let has_new_leader = elected_at.is_some_and(|at| now.saturating_sub(at) < RECENT_MILLIS);
        Ok(Self { cluster, machines, travels, has_new_leader })
    }
}

impl Machine {
    /// Returns its state, with the colour of that.
    pub(super) fn state(&self) -> (Tone, &'static str) {
        crate::machine_list::state(self.member.state, self.member.is_silent())
    }

    /// Returns whether it answers.
    pub(super) fn is_answering(&self) -> bool {
        self.member.state == MemberState::Up && !self.member.is_silent()
    }

    /// Returns its part in writes.
    pub(super) fn role(&self) -> &'static str {
        match self.member.role {
            _ if self.is_leader => strings::leader(),
            Role::Voter => strings::voter(),
            Role::Learner => strings::learner(),
        }
    }

    /// Returns the number of changes that its copy lacks, if it is known to lack any.
    pub(super) fn lag(&self) -> Option<u64> {
        self.member.lag.filter(|lag| *lag > 0)
    }
}

fn machines(state: &dyn Read, cluster: &ClusterView) -> Result<Vec<Machine>, Fault> {
    let mut work = machine_work::load(state)?;
    let leader = if cluster.stale == Some(true) { None } else { cluster.leader.as_ref() };
    let machine = |member: &MemberView| {
        let MachineWork { is_worker, tasks, agents } =
            work.remove(&NodeId(member.id)).unwrap_or_default();
        let is_leader = leader == Some(&member.name);
        Machine { member: member.clone(), is_leader, is_worker, tasks, agents }
    };
    Ok(cluster.members.iter().map(machine).collect())
}

/// Returns the newest direct messages from a time on that have crossed machines.
fn messages(state: &dyn Read, cluster: &ClusterView, since: u64) -> Result<Vec<Travel>, Fault> {
    let index = |node: NodeId| cluster.members.iter().position(|member| member.id == node.0);
    let last = mail::last_id(state)?;

    let mut found = Vec::new();
    for id in last.saturating_sub(TRAVELS_MAX - 1)..=last {
        let Some((recipient, envelope)) = mail::envelope(state, id)? else { continue };
        // A person reads on any machine.
        if envelope.at < since || is_person(&recipient) {
            continue;
        }
        let home = conversations::caller_row(state, &recipient)?.and_then(|row| index(row.home));
        if let Some((from, to)) = index(envelope.node).zip(home)
            && from != to
        {
            found.push(Travel { id: format!("message-{id}"), is_task: false, from, to });
        }
    }
    Ok(found)
}

/// Returns the tasks that have continued on another machine from a time on.
fn moves(state: &dyn Read, cluster: &ClusterView, since: u64) -> Result<Vec<Travel>, Fault> {
    let index = |name: &str| cluster.members.iter().position(|member| member.name == name);
    let count = usize::try_from(TRAVELS_MAX).unwrap_or_default();

    let mut found: Vec<Travel> = Vec::new();
    for event in events::list(state, Some("task.move"), count)? {
        if event.at < since {
            continue;
        }
        let task = event.target.and_then(|id| id.parse::<TaskId>().ok());
        let Some(task) = task else { continue };
        let Some(failover) = tasks::failovers(state, task)?.pop() else { continue };
        let id = format!("move-{task}-{}", failover.at);
        if let Some((from, to)) = index(&failover.from).zip(index(&failover.to))
            && found.iter().all(|travel| travel.id != id)
        {
            found.push(Travel { id, is_task: true, from, to });
        }
    }
    Ok(found)
}
