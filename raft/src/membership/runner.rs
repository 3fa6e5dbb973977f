//! Executes the planner's steps on the leader, one change at a time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use nexus_domain::command::ClusterCommand;
use nexus_domain::{Actor, Command, NodeId};
use nexus_rt::next_aligned_tick;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::Fatal;
use openraft::{ChangeMembers, EmptyNode};
use tokio::time::Instant;

use super::nodes::is_gone;
use crate::calls::propose::Request;
use crate::calls::reach::Intent;
use crate::core::Core;
use crate::planner::plan::{Step, plan};
use crate::types::{TypeConfig, WriteError};

/// The interval between planner runs while no member changes.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The timeout of one change, after which the runner plans again.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a failed change.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// A wait between planner runs that is this long shows that this machine was asleep or frozen.
const OWN_PAUSE_MILLIS: u64 = 3_000;
/// The time that members get to reconnect after such a pause, before they are recorded as down.
const RECONNECT_GRACE: Duration = Duration::from_secs(20);

/// Runs until the node stops.
pub(crate) async fn run(core: Arc<Core>) {
    let mut leads = false;
    let mut members = core.progress.members.subscribe();
    let mut resumed_at = None;
    loop {
        let waiting_since = core.clock.boot_millis();
        let _earlier =
            tokio::time::timeout_at(next_aligned_tick(CHECK_INTERVAL), members.changed()).await;

        // The only voter still leads after a pause, and must not move the tasks of members that
        // it could not hear meanwhile.
        if core.clock.boot_millis().saturating_sub(waiting_since) >= OWN_PAUSE_MILLIS {
            resumed_at = Some(Instant::now());
        }

        // A waiting node would plan with the members of an outdated state.
        let now_leads = core.leads() && !core.progress.is_waiting();
        if now_leads != leads {
            resumed_at = None;
            leads = now_leads;
            metrics::gauge!("nexus_leads").set(if leads { 1.0 } else { 0.0 });
            core.liveness.clear();
        }
        if !leads {
            continue;
        }

        // The planner reads the observations and the recorded states, so both are updated first.
        core.update_liveness();
        core.record_voters().await;
        let has_just_resumed = resumed_at.is_some_and(|at| at.elapsed() < RECONNECT_GRACE);
        core.record_member_states(has_just_resumed).await;
        core.remove_expired_members().await;
        core.end_trip_on_return().await;
        if core.take_next_step().await.is_err() {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

/// A change of Raft's membership has failed.
struct Failed;

/// The reason why a step of the planner was not taken.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error("one of the new voters is about to stop or sleep")]
    VoterLeaves,
    #[error("too few of the new voters have confirmed that they stay online")]
    TooFewStay,
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error(transparent)]
    RaftStopped(#[from] Fatal<TypeConfig>),
}

impl Core {
    /// Plans the next step and takes it, if there is one.
    async fn take_next_step(&self) -> Result<(), Failed> {
        // The plan must take into account a removal that is being written.
        let guard = tokio::time::timeout(CHANGE_TIMEOUT, self.membership.lock()).await;
        let Ok(_guard) = guard else {
            tracing::warn!("membership: a removal is still under way, replanning");
            return Ok(());
        };

        let view = match self.planner_view() {
            Ok(view) => view,
            Err(fault) => {
                tracing::error!("membership: {fault}");
                return Ok(());
            }
        };
        let Some(step) = plan(&view) else { return Ok(()) };
        // The plan counts on this node to stay, and might leave it as the only voter.
        if matches!(step, Step::SetVoters(_)) && self.condition.is_leaving() {
            return Ok(());
        }

        // A successor may never hear of the conflict, and would accept the writes that it blocks.
        if self.ends_leadership(&step) && self.conflicts().blocks_writes() {
            return Ok(());
        }

        tracing::info!(?step, "membership: next step");
        match tokio::time::timeout(CHANGE_TIMEOUT, self.take_step(&step)).await {
            Ok(Ok(())) => tracing::info!(?step, "membership: done"),
            Ok(Err(error)) => {
                // This is usual while a machine is about to leave.
                tracing::info!(?step, "membership: postponed: {error}");
                return Err(Failed);
            }
            Err(_elapsed) => tracing::warn!(?step, "membership: still under way, replanning"),
        }
        Ok(())
    }

    /// Returns whether a step begins to make another member the leader.
    fn ends_leadership(&self, step: &Step) -> bool {
        match step {
            Step::HandOver(_) => true,
            Step::SetVoters(voters) => !voters.contains(&self.node),
            Step::Finish(_) | Step::AddLearner(_) | Step::RemoveLearner(_) => false,
        }
    }

    /// Waits for a change of voters that is under way, or finishes an interrupted one.
    ///
    /// A leaving leader does this before it hands over. The change may make it the only voter, and
    /// a successor could neither finish that change nor undo it while this node is away.
    pub(crate) async fn finish_voter_change(&self, timeout: Duration) {
        let finishing = async {
            let _guard = self.membership.lock().await;
            let metrics = self.raft().server_metrics();
            let membership = metrics.borrow_watched().membership_config.clone();
            match membership.membership().get_joint_config().as_slice() {
                [_, .., target] => self.take_step(&Step::Finish(target.clone())).await,
                _ => Ok(()),
            }
        };
        match tokio::time::timeout(timeout, finishing).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!("membership: the change stays unfinished: {error}"),
            Err(_elapsed) => tracing::warn!("membership: the change was not finished in time"),
        }
    }

    /// Records which members acknowledge, as this leader sees it.
    pub(super) fn update_liveness(&self) {
        let mut heard = self.acknowledged_within(nexus_rt::Timings::get().down_after);

        // A member that has announced its shutdown is offline immediately, until it restarts.
        self.liveness.retain_shutdowns(|node, notice| {
            let is_same_boot = self.boot_of(node) == notice.boot;
            let is_gone = is_same_boot && is_gone(notice.received.elapsed(), self.silence_of(node));
            if is_gone && let Some(up) = heard.get_mut(&node) {
                *up = false;
            }
            is_gone
        });

        let wall_millis = self.clock.wall_millis();
        self.liveness.update(heard, wall_millis, |node| self.matched(node), |node| self.lag(node));
    }

    /// Records the voters in the state when Raft's settled membership differs. This turns
    /// promotions into events that people can see.
    async fn record_voters(&self) {
        let voters: Vec<NodeId> = {
            let metrics = self.raft().metrics();
            let metrics = metrics.borrow_watched();
            let committed = metrics.committed_membership_config.membership();
            match committed.get_joint_config().as_slice() {
                [voters] => voters.iter().copied().collect(),
                _ => return,
            }
        };

        let members = |view: &crate::store::state::View<'_>| {
            let rows = nexus_domain::cluster::members(view)?;
            Ok((nexus_domain::cluster::voters(view)?, rows))
        };
        let Ok((recorded, rows)) = self.state.view(members) else { return };
        let all_known = voters.iter().all(|id| rows.iter().any(|row| row.id == *id));
        if recorded == voters || !all_known {
            return;
        }

        let command = Command::Cluster(ClusterCommand::Voters { voters });
        let recorded = self.propose(Request { actor: Actor::Node, id: None, command }).await;
        // After a handover, the new leader records the voters.
        if let Err(error) = recorded
            && self.leads()
        {
            tracing::warn!("membership: voters cannot be recorded: {error}");
        }
    }

    /// Checks that no leaving member is promoted, and that a majority of the new voters stays
    /// online. Without that majority, the change would block all writes.
    async fn check_voters_stay(&self, voters: &BTreeSet<NodeId>) -> Result<(), StepError> {
        let current = self.voters();
        let others = voters.iter().copied().filter(|id| *id != self.node);
        let asking: Vec<_> = others.map(async |id| (id, self.ask_intent(id).await)).collect();
        let intents = futures::future::join_all(asking).await;

        if intents.iter().any(|(id, intent)| *intent == Intent::Leaves && !current.contains(id)) {
            return Err(StepError::VoterLeaves);
        }
        let staying = intents.iter().filter(|(_, intent)| *intent == Intent::Stays).count();
        if staying + usize::from(voters.contains(&self.node)) <= voters.len() / 2 {
            return Err(StepError::TooFewStay);
        }
        Ok(())
    }

    /// Takes one step of the planner. The caller holds the membership lock.
    async fn take_step(&self, step: &Step) -> Result<(), StepError> {
        let raft = self.raft();
        let change = match step {
            Step::HandOver(to) => {
                raft.trigger().transfer_leader(*to).await?;
                return Ok(());
            }
            Step::AddLearner(id) => {
                raft.add_learner(*id, EmptyNode::new(), false).await?;
                return Ok(());
            }
            Step::Finish(voters) | Step::SetVoters(voters) => {
                if matches!(step, Step::SetVoters(_)) {
                    self.check_voters_stay(voters).await?;
                }
                ChangeMembers::ReplaceAllVoters(voters.clone())
            }
            Step::RemoveLearner(id) => ChangeMembers::RemoveNodes(BTreeSet::from([*id])),
        };

        let changed = self.change_membership(change).await;
        if let Step::RemoveLearner(id) = step {
            self.transport.disconnect(*id);
        }
        Ok(changed?)
    }
}
