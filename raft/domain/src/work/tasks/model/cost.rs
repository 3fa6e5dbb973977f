//! The tokens and the time that a task's agents have used, over all its attempts and first reviews.
//!
//! A worker reports running totals. An attempt can end without its last report, as in a failover
//! or a cancellation. Its count then stays open until that worker sends the final totals, and the
//! task's sum is incomplete meanwhile.

use minicbor::{Decode, Encode};
use nexus_ids::{CallerId as _, Epoch, NodeId};

use super::{Stage, Workflow};

/// The number of open counts that a task keeps. The tokens of an older one become unknown.
const OPEN_COUNTS_MAX: usize = 8;

/// The totals of one attempt, as far as its agent has recorded them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Used {
    /// The uncached input tokens and the output tokens.
    pub tokens: Option<u64>,
    /// The duration of the agent's turns.
    pub millis: Option<u64>,
}

/// An attempt whose worker has not reported its final totals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OpenCount {
    /// The attempt.
    #[n(0)]
    pub epoch: Epoch,
    /// Its worker.
    #[n(1)]
    pub node: NodeId,
    /// The tokens that the task's sum already has.
    #[n(2)]
    tokens: u64,
    /// The time that the task's sum already has.
    #[n(3)]
    millis: u64,
}

impl Workflow {
    /// Returns the tokens of all attempts, if any were reported.
    #[must_use]
    pub fn tokens(&self) -> Option<u64> {
        self.earlier_tokens.into_iter().chain(self.latest_tokens).reduce(u64::saturating_add)
    }

    /// Returns the duration of the agents' turns in all attempts.
    #[must_use]
    pub fn worked_millis(&self) -> u64 {
        self.earlier_millis.saturating_add(self.latest_millis)
    }

    /// Returns whether an agent may have used more than [`Self::tokens`], besides a running one.
    #[must_use]
    pub fn is_cost_incomplete(&self) -> bool {
        let has_agent = self.owner.as_ref().is_some_and(|it| !it.caller_kind().is_person());
        let is_unreported = has_agent && self.epoch > Epoch(0) && self.tokens().is_none();
        let is_open = self.open_reviews > 0 || self.uncounted_attempts().next().is_some();
        is_unreported || self.has_unknown_tokens || is_open
    }

    /// Returns whether a first review has ended without the tokens of one of its runs.
    pub(crate) fn has_uncounted_review(&self) -> bool {
        let is_reviewing = self.stage == Stage::Review && self.first_reviewer.is_some();
        self.open_reviews > 0 && !is_reviewing
    }

    /// Returns the attempts that have ended, and whose final totals are missing.
    pub fn uncounted_attempts(&self) -> impl Iterator<Item = &OpenCount> {
        self.open_counts.iter().filter(|count| !self.is_running(count.epoch))
    }

    /// Returns whether an attempt is in progress.
    pub(crate) fn is_running(&self, epoch: Epoch) -> bool {
        self.stage == Stage::InProgress && self.epoch == epoch
    }

    /// Starts counting the attempt of the current epoch.
    pub(crate) fn begin_count(&mut self) {
        self.earlier_tokens = self.tokens();
        self.earlier_millis = self.worked_millis();
        self.latest_tokens = None;
        self.latest_millis = 0;

        let Some(started) = &self.started else { return };
        let count = OpenCount { epoch: self.epoch, node: started.node, tokens: 0, millis: 0 };
        if self.open_counts.len() >= OPEN_COUNTS_MAX {
            self.open_counts.remove(0);
            self.has_unknown_tokens = true;
        }
        self.open_counts.push(count);
    }

    /// Continues the running attempt under a new epoch on another worker, which reports all of it.
    pub(crate) fn move_attempt(&mut self, to: NodeId) {
        let old = self.epoch;
        self.epoch = old.next();
        if let Some(count) = self.open_counts.iter_mut().find(|count| count.epoch == old) {
            count.epoch = self.epoch;
            count.node = to;
        }
    }

    /// Records the totals of the running attempt.
    pub(crate) fn count(&mut self, used: Used) {
        self.latest_tokens = self.latest_tokens.max(used.tokens);
        self.latest_millis = self.latest_millis.max(used.millis.unwrap_or_default());
        if let Some(count) = self.open_counts.iter_mut().find(|count| count.epoch == self.epoch) {
            count.tokens = self.latest_tokens.unwrap_or_default();
            count.millis = self.latest_millis;
        }
    }

    /// Adds a run of a first review.
    pub(crate) fn count_review(&mut self, used: Used) {
        self.open_reviews = self.open_reviews.saturating_sub(1);

        // The reviewer's tokens must not hide that the task's own agent has reported none.
        let is_unreported = self.tokens().is_none() && self.is_cost_incomplete();
        self.has_unknown_tokens |= is_unreported || used.tokens.is_none();
        self.earlier_tokens =
            self.earlier_tokens.into_iter().chain(used.tokens).reduce(u64::saturating_add);
        self.earlier_millis = self.earlier_millis.saturating_add(used.millis.unwrap_or_default());
    }

    /// Records the final totals of an attempt that has ended. A running one stays open.
    pub(crate) fn close_count(&mut self, epoch: Epoch, used: Used) {
        let Some(count) = self.uncounted_attempts().find(|it| it.epoch == epoch).copied() else {
            return;
        };
        self.open_counts.retain(|it| it.epoch != epoch);
        self.has_unknown_tokens |= used.tokens.is_none();

        let tokens = used.tokens.unwrap_or_default().saturating_sub(count.tokens);
        if tokens > 0 {
            self.earlier_tokens = Some(self.earlier_tokens.unwrap_or(0).saturating_add(tokens));
        }
        let millis = used.millis.unwrap_or_default().saturating_sub(count.millis);
        self.earlier_millis = self.earlier_millis.saturating_add(millis);
    }
}
