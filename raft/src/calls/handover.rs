//! Moves the only vote away from a machine that is about to sleep, stop or be removed.
//!
//! The planner says whether the vote has to move, and who may get it. It moves in one change, never
//! through a pair of voters of which one is about to leave.

use std::time::Duration;

use futures::future::join_all;
use nexus_domain::NodeId;
use openraft::{ChangeMembers, EmptyNode};
use tokio::time::Instant;

use super::reach::Intent;
use crate::core::Core;
use crate::planner::plan::{self, Member, View};
use crate::types::WriteError;

/// The interval between attempts while the leader has no lease.
const LEASE_POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Core {
    /// Makes one machine the only voter, if the others could not write without `leaver`. Only the
    /// leader can do that.
    pub(crate) async fn continue_without(&self, leaver: NodeId, timeout: Duration) {
        let passing = async {
            let _guard = self.membership.lock().await;
            Box::pin(self.continue_without_locked(leaver, timeout)).await;
        };
        if tokio::time::timeout(timeout, passing).await.is_err() {
            tracing::warn!("membership: the vote could not be passed on in time");
        }
    }

    /// Like [`Self::continue_without`], for a caller that holds the membership lock, and limits the
    /// time itself.
    pub(super) async fn continue_without_locked(&self, leaver: NodeId, timeout: Duration) {
        let Some(mut view) = self.planner_view().ok() else { return };
        // The state of a waiting node does not tell who the members are.
        if !self.leads() || self.progress.is_waiting() {
            return;
        }

        self.survey(&mut view, leaver).await;
        let successors = plan::successors(&view, leaver);
        if successors.is_empty() {
            return;
        }

        let successor = if successors.contains(&self.node) {
            Some(self.node)
        } else {
            self.find_successor(successors, timeout / 2).await
        };
        let Some(to) = successor else {
            tracing::info!("membership: no other machine could take the vote");
            return;
        };

        let change = ChangeMembers::ReplaceAllVoters([to].into());
        match self.change_membership(change).await {
            Ok(()) => tracing::info!(to = to.0, "membership: the vote was passed on"),
            Err(error) => tracing::warn!(to = to.0, "membership: the vote stays here: {error}"),
        }
    }

    /// Changes Raft's membership. The caller holds the membership lock, and limits the time.
    ///
    /// On a slow link, the leader's lease ends shortly before each heartbeat is answered, and
    /// openraft refuses entries meanwhile. Repeating a change finishes it if it is half done.
    pub(crate) async fn change_membership(
        &self,
        change: ChangeMembers<NodeId, EmptyNode>,
    ) -> Result<(), WriteError> {
        let deadline = Instant::now() + self.profile().failover;
        loop {
            let Err(error) = self.raft().change_membership(change.clone(), true).await else {
                return Ok(());
            };
            let has_no_lease = error.forward_to_leader().is_some() && self.leads();
            if !has_no_lease || Instant::now() >= deadline {
                return Err(error);
            }
            tokio::time::sleep(LEASE_POLL_INTERVAL).await;
        }
    }

    /// Updates which members the view has as online. The recorded states may be ten seconds old.
    async fn survey(&self, view: &mut View, leaver: NodeId) {
        let voters = self.voters();
        if !voters.contains(&leaver) {
            return;
        }
        if voters.len() == 1 {
            // The search for a successor asks them all, and takes the first that answers.
            view.members.iter_mut().for_each(|member| member.set_online(true));
            return;
        }

        let is_asked = |member: &&mut Member| member.id != leaver && voters.contains(&member.id);
        let asking = view.members.iter_mut().filter(is_asked).map(async |member| {
            let stays = self.stays_online(member.id, member.is_away()).await;
            member.set_online(stays);
        });
        join_all(asking.collect::<Vec<_>>()).await;
    }

    /// Asks a voter whether it stays online. A voter that was heard a moment ago is asked twice if
    /// it does not answer, because its machine may only be busy.
    async fn stays_online(&self, node: NodeId, is_recorded_away: bool) -> bool {
        if node == self.node {
            return !self.condition.is_leaving();
        }
        let timeout = self.profile().silence_timeout;
        let was_heard = self.silence_of(node).is_some_and(|silence| silence < timeout);
        if is_recorded_away && !was_heard {
            return false;
        }

        let mut intent = self.ask_intent(node).await;
        if intent == Intent::Unknown && was_heard && !is_recorded_away {
            intent = self.ask_intent(node).await;
        }
        intent == Intent::Stays
    }
}
