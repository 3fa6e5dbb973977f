//! Background duties: timers, the cluster's time, finding lost members, and what
//! each node announces after a start.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use nexus_domain::command::ClusterCommand;
use nexus_domain::{Actor, Command, NodeId, Rejection, SystemCommand};
use nexus_rt::next_aligned_tick;

use crate::calls::propose::{ProposeError, Request};
use crate::core::Core;
use crate::messages::{Answer, Call};

/// The leader's longest sleep between checks for due timers.
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(30);
/// The interval at which a node without a leader asks other members for addresses.
const SEEK_INTERVAL: Duration = Duration::from_secs(1);
/// A leader polls silent members once in this many rounds.
const SILENT_POLL_ROUNDS: u64 = 5;
/// The timeout for polling a silent member: a dial continues until all addresses have been tried.
const SILENT_POLL_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of members polled at once, which covers a small cluster. In a large one, dead members
/// use up their whole timeout but delay only a few others.
const SEEK_CONCURRENCY: usize = 8;
/// The timeout for a member's answer.
const SEEK_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest wait for a new cluster's first entry, which needs only the local disk.
const FOUNDING_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a proposal failed.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// Two members' clocks that differ by more than this do not agree.
const CLOCKS_AGREE_MILLIS: u64 = 60_000;
/// The interval at which the leader rechecks whether it may step the cluster's time forward.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time that a new leader waits for a member's clock before it counts the member as offline.
const CLOCK_REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// The leader's next action.
#[derive(Debug)]
pub(crate) enum LeaderAction {
    /// Propose a command that is due now.
    Propose(SystemCommand),
    /// Check again after this time.
    Wait(Duration),
}

/// Refreshes the cached members and timing whenever they change.
pub(crate) async fn follow_state(core: Arc<Core>) {
    let mut members = core.progress.members.subscribe();
    loop {
        core.refresh_peers();
        if members.changed().await.is_err() {
            return;
        }
    }
}

/// While this node leads, fires due timers and corrects the cluster's time.
pub(crate) async fn run_leader_duties(core: Arc<Core>) {
    let mut duties = core.progress.duties.subscribe();
    let mut raft = core.raft_status.subscribe();
    loop {
        // Before the check: whatever changes in the meantime causes another one.
        duties.mark_unchanged();
        let Some(wait) = core.do_next_duty().await else {
            let _earlier = tokio::time::timeout(CHECK_INTERVAL_MAX, raft.changed()).await;
            continue;
        };
        let _earlier = tokio::time::timeout(wait, duties.changed()).await;
    }
}

/// Asks the members for each other's addresses while the leader is unknown, silent or not directly
/// reachable.
///
/// So two members whose addresses have both changed find each other through a third. The leader is
/// asked too, and its answer ends the use of a relay.
pub(crate) async fn seek(core: Arc<Core>) {
    for round in 1_u64.. {
        tokio::time::sleep_until(next_aligned_tick(SEEK_INTERVAL)).await;
        if core.leads() && round.is_multiple_of(SILENT_POLL_ROUNDS) {
            // A member that has founded another cluster reports that in its answer.
            core.ask_all(core.silent_members(), SILENT_POLL_TIMEOUT).await;
        }

        let leader = core.leader();
        let lost =
            leader.is_none() || core.reach.lost_leader() == leader || !core.has_leader_contact();
        if !lost && core.freshness.failing_for(core.profile().quorum_timeout()).is_none() {
            continue;
        }

        let mut members = core.peers.others();
        members.sort_by_key(|member| Some(*member) != leader);
        core.ask_all(members, SEEK_TIMEOUT).await;
    }
}

/// Proposes this node's start and its description, each until it is in the log. A founder proposes
/// the cluster itself first.
pub(crate) async fn announce(
    core: Arc<Core>,
    founding: Option<ClusterCommand>,
    describe: ClusterCommand,
) {
    let this_node = core.peers.this_node();
    let started = core.started_command();
    core.progress.wait_until_converted().await;
    let founded = core.state.view(|view| nexus_domain::cluster::info(view));
    let founding = if matches!(founded, Ok(None)) { founding } else { None };
    let describe = Command::Cluster(describe);
    let commands = [founding.map(Command::Cluster), Some(started), Some(describe)];

    for command in commands.into_iter().flatten() {
        let kind = command.kind();
        let mut id = None;
        loop {
            let request = Request { actor: Actor::Node, id: id.clone(), command: command.clone() };
            match core.propose(request).await {
                Ok(_) => break,
                // The table of this node's ids may be full of those of earlier boots, and only the
                // start frees them. So the command is retried under a client id.
                Err(ProposeError::Rejected(Rejection::TooManyRequests { .. })) if id.is_none() => {
                    id = Some(format!("{kind}-{}-{}", this_node.boot, this_node.nonce));
                }
                Err(ProposeError::Rejected(rejection)) => {
                    tracing::error!("{kind}: {rejection}");
                    break;
                }
                Err(error) => {
                    tracing::debug!("{kind}: {error}");
                    core.leader_change(core.leader(), RETRY_DELAY).await;
                }
            }
        }
    }
}

impl Core {
    /// Returns the command that records this node's start.
    pub(super) fn started_command(&self) -> Command {
        let this_node = self.peers.this_node();
        Command::System(SystemCommand::Started {
            boot: this_node.boot,
            nonce: this_node.nonce,
            supports: this_node.state_version,
            software: this_node.software.clone(),
        })
    }

    /// Waits until [`announce`] has founded the cluster. Before that, this node is not a member,
    /// and its writes would be refused.
    pub(crate) async fn wait_until_founded(&self) {
        let mut applied = self.progress.applied.subscribe();
        let founded = async {
            while matches!(self.state.view(|view| nexus_domain::cluster::info(view)), Ok(None))
                && applied.changed().await.is_ok()
            {}
        };
        if tokio::time::timeout(FOUNDING_TIMEOUT, founded).await.is_err() {
            tracing::warn!("the new cluster's first entry is not on disk yet");
        }
    }

    /// Asks a member for the addresses of the others and for their authority, and notes both.
    async fn ask_addresses(&self, member: NodeId, timeout: Duration) {
        let answer = self.ask(member, &Call::Addresses, timeout).await;
        let Ok(Answer::Addresses(all, authority)) = answer else { return };
        if let Some(authority) = authority {
            self.peers.record_reported_authority(authority);
        }
        for place in all {
            let addresses: Vec<SocketAddr> =
                place.addresses.iter().filter_map(|address| address.parse().ok()).collect();
            if place.node != self.node {
                self.peers.add_addresses(Some(place.node), &addresses);
            }
        }
    }

    /// Asks members for addresses, some at a time.
    async fn ask_all(&self, members: Vec<NodeId>, timeout: Duration) {
        let asking = futures::stream::iter(members);
        asking
            .for_each_concurrent(SEEK_CONCURRENCY, |member| self.ask_addresses(member, timeout))
            .await;
    }

    /// Returns the members that do not respond to this leader.
    fn silent_members(&self) -> Vec<NodeId> {
        self.liveness.members_where(|it| !it.up)
    }

    fn refresh_peers(&self) {
        match self.peers.refresh(&self.state) {
            // Removed members are cut off at once, long streams included.
            Ok(gone) => {
                self.reach.forget(&gone);
                self.peers.history.retain_conflicts(&self.peers.others());
                self.peers.clocks().forget(&gone);
                self.peers.versions().forget(&gone);
                self.freshness.forget(&gone);
                gone.into_iter().for_each(|node| self.transport.disconnect(node));
            }
            Err(fault) => tracing::error!("members: {fault}"),
        }

        match self.state.view(|view| nexus_domain::cluster::info(view)) {
            Ok(info) => info.into_iter().for_each(|info| self.timing.follow(info.timing)),
            Err(fault) => tracing::error!("timing: {fault}"),
        }
    }

    /// Runs the action that is due, and returns the time until the next check; `None` if this node
    /// does not lead.
    async fn do_next_duty(&self) -> Option<Duration> {
        if !self.leads() {
            return None;
        }
        // Until the leader has applied an entry of its own, it may not see all that is committed.
        if !self.first_entry_applied() {
            return Some(Duration::from_millis(20));
        }

        match self.next_duty() {
            Ok(LeaderAction::Propose(command)) => {
                let command = Command::System(command);
                let kind = command.kind();
                let request = Request { actor: Actor::Node, id: None, command };
                match self.propose(request).await {
                    Ok(_) => Some(Duration::ZERO),
                    Err(error) => {
                        tracing::debug!("{kind}: {error}");
                        Some(RETRY_DELAY)
                    }
                }
            }
            Ok(LeaderAction::Wait(wait)) => Some(wait),
            Err(fault) => {
                tracing::error!("timers: {fault}");
                Some(CHECK_INTERVAL_MAX)
            }
        }
    }

    /// Returns the leader's next action.
    pub(crate) fn next_duty(&self) -> Result<LeaderAction, nexus_domain::Fault> {
        let wall = self.clock.wall_millis();
        let (tick, at) = self.stamp();
        let now = nexus_domain::clock::Clock { tick, at };
        let first = self.state.view(|view| nexus_domain::due::first(view))?;

        let step = nexus_domain::clock::needs_step(now, wall);
        if let Some(at) = step
            && self.clocks_agree()
        {
            return Ok(LeaderAction::Propose(SystemCommand::ClockStep { at }));
        }
        let idle = if step.is_some() { CLOCK_CHECK_INTERVAL } else { CHECK_INTERVAL_MAX };

        let Some(due) = first else { return Ok(LeaderAction::Wait(idle)) };
        if due.due > tick {
            let wait = Duration::from_millis(due.due.saturating_sub(tick));
            return Ok(LeaderAction::Wait(wait.min(idle)));
        }
        Ok(LeaderAction::Propose(SystemCommand::Fire {
            due: due.due,
            kind: due.kind,
            id: due.id,
            generation: due.generation,
        }))
    }

    /// Returns whether the clocks of most members that are up agree with ours (decision 104).
    ///
    /// A new leader has had no responses yet. It must not conclude that it is the only live member,
    /// and set the time from a clock that may be wrong.
    fn clocks_agree(&self) -> bool {
        let mut up = self.peers.others();
        let away = self.liveness.members_where(|observed| {
            !observed.up && (observed.heard || observed.since.elapsed() >= CLOCK_REPORT_TIMEOUT)
        });
        up.retain(|node| !away.contains(node));

        let clocks = self.peers.clocks();
        let agree = up.iter().filter(|node| clocks.agrees(**node, CLOCKS_AGREE_MILLIS)).count();
        // Our own clock counts, too.
        agree.saturating_add(1).saturating_mul(2) > up.len().saturating_add(1)
    }
}
