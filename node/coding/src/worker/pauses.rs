//! Pauses an agent on this machine after a usage limit or an outage of its model.
//!
//! Pauses are stored only in the log, so a restarted node still ends them on time.

use std::sync::Arc;
use std::time::Duration;

use nexus_contract::agents::Outage;
use nexus_domain::Event;
use nexus_domain::command::repos::{Pause, RepoCommand};
use nexus_node_core::Context;
use nexus_node_repos::{RepoError, propose};
use tokio::time::timeout;

use super::assignments::{RETRY_DELAY, backoff, wait_for_event};
use super::settings::WorkerSettings;

/// The first pause if the reset time is unknown. It doubles each time that the task is interrupted.
const FIRST_PAUSE: Duration = Duration::from_secs(60);
/// The pause after a refused login or a failed start. From then on, the worker's problem keeps
/// tasks away.
const PROBLEM_PAUSE_MILLIS: u64 = 10_000;
const UNKNOWN_PAUSE_MAX: Duration = Duration::from_secs(3_600);
/// The longest pause, which covers a weekly limit. A later reset time may be a mistake.
const PAUSE_MILLIS_MAX: u64 = 7 * 24 * 3_600 * 1_000;
/// The interval for reading the clock during a pause: timers stand still while a machine sleeps.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// Starts and ends this machine's pauses.
#[derive(Debug)]
pub(crate) struct Pauses {
    context: Context,
    settings: Arc<WorkerSettings>,
}

impl Pauses {
    pub(crate) fn new(context: &Context, settings: &Arc<WorkerSettings>) -> Self {
        Self { context: context.clone(), settings: Arc::clone(settings) }
    }

    /// Pauses an agent. `interruptions` counts the earlier tries of the task that met the outage.
    pub(crate) async fn pause(
        &self,
        agent: &str,
        outage: Outage,
        interruptions: u64,
        why: &str,
    ) -> Result<(), RepoError> {
        let until = end_of_pause(outage, interruptions, self.context.clock.wall_millis());
        self.pause_until(agent, until, why).await
    }

    /// Pauses an agent for the moment in which the worker reports its problem.
    pub(crate) async fn pause_until_reported(
        &self,
        agent: &str,
        why: &str,
    ) -> Result<(), RepoError> {
        let until = self.context.clock.wall_millis().saturating_add(PROBLEM_PAUSE_MILLIS);
        self.pause_until(agent, until, why).await
    }

    async fn pause_until(&self, agent: &str, until: u64, why: &str) -> Result<(), RepoError> {
        // Another task may have learned of a later reset.
        if self.settings.own().pause_of(agent).is_some_and(|pause| pause.until >= until) {
            return Ok(());
        }
        let pause = Pause { agent: agent.to_owned(), until, why: why.to_owned() };
        propose(&self.context.cluster, RepoCommand::Pause(pause)).await
    }

    /// Ends each pause when its time has come.
    pub(crate) async fn end_on_time(&self) {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        loop {
            let pauses = self.settings.own().pauses;
            let changed = wait_for_event(&mut hints, |event| *event == Event::Team);
            let Some(Pause { agent, until, .. }) = pauses.into_iter().min_by_key(|it| it.until)
            else {
                changed.await;
                continue;
            };
            let mut left =
                Duration::from_millis(until.saturating_sub(self.context.clock.wall_millis()));
            if left.is_zero() {
                // The next round repeats a failed write.
                propose(cluster, RepoCommand::Unpause { agent }).await.ok();
                left = RETRY_DELAY;
            }
            timeout(left.min(CLOCK_CHECK_INTERVAL), changed).await.ok();
        }
    }
}

/// Returns the end of a pause that starts at `now`. Both are in milliseconds since 1970.
fn end_of_pause(outage: Outage, interruptions: u64, now: u64) -> u64 {
    if outage.needs_login {
        return now.saturating_add(PROBLEM_PAUSE_MILLIS);
    }
    let reset = outage.resets_at.map(|seconds| seconds.saturating_mul(1_000));
    // A reset in the past says nothing, and would restart the agent at once.
    let millis = reset.filter(|reset| *reset > now).map_or_else(
        || backoff(FIRST_PAUSE, interruptions, UNKNOWN_PAUSE_MAX).as_secs() * 1_000,
        |reset| (reset - now).min(PAUSE_MILLIS_MAX),
    );
    now.saturating_add(millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_000_000;

    #[test]
    fn pause_lasts_until_a_plausible_reset() {
        let end = |seconds| end_of_pause(Outage::usage_limit(Some(seconds)), 0, NOW);
        assert_eq!(end(1_002), 1_002_000);
        assert_eq!(end(999), NOW + 60_000);
        assert_eq!(end(u64::MAX), NOW + PAUSE_MILLIS_MAX);
    }

    #[test]
    fn pause_without_a_reset_doubles_up_to_an_hour() {
        let minutes = |tries| (end_of_pause(Outage::UNAVAILABLE, tries, NOW) - NOW) / 60_000;
        assert_eq!([0, 1, 2, 6, u64::MAX].map(minutes), [1, 2, 4, 60, 60]);
    }
}
