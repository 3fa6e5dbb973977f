//! The job that creates the tasks of schedules. Every node runs it, and only the leader proposes.
//!
//! It follows the cluster's time, which never goes back, and jumps forward only if most machines
//! agree. So one machine's wrong clock neither repeats a time nor postpones a schedule.

use std::time::Duration;

use nexus_domain::command::BoardCommand;
use nexus_domain::command::schedules::{Repeat, ScheduleAction};
use nexus_domain::tasks::{self, Schedule};
use nexus_domain::{Actor, Command, Event, TaskId};
use nexus_node_core::Context;
use nexus_node_core::machines::Machines;
use nexus_node_repos::wait_for_event;
use nexus_raft::Request;
use nexus_rt::{CancellationToken, boxed};
use tokio::time::{Instant, sleep, timeout};

use crate::recurrence::Recurrence;

/// The longest wait for a time. No event reports a clock step, or the end of a suspend.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The delay before a due schedule is tried again, perhaps as the new leader.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The shortest time between two reads of the index, while tasks keep changing.
const EVENT_DELAY: Duration = Duration::from_millis(100);
/// The longest wait for a clock step. If none comes, this machine's clock is the wrong one.
const CLOCK_STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// Creates the tasks of schedules until the node stops.
#[boxed]
pub async fn run(context: Context, stop: CancellationToken) {
    stop.run_until_cancelled(Box::pin(follow(&context))).await;
}

async fn follow(context: &Context) {
    let mut hints = context.cluster.background_hints();
    let mut lags_since = None;
    loop {
        let changed = wait_for_event(&mut hints, |event| matches!(event, Event::Task { .. }));
        let now = context.cluster.time_millis();
        match context.cluster.read_local(|view| tasks::next_schedule(view)) {
            Ok(Some((task, schedule))) if schedule.repeat.next <= now => {
                if !fire(context, task, &schedule, &mut lags_since).await {
                    sleep(RETRY_DELAY).await;
                }
                continue;
            }
            Ok(Some((_, schedule))) => {
                let left = Duration::from_millis(schedule.repeat.next - now);
                timeout(left.min(CLOCK_CHECK_INTERVAL), changed).await.ok();
            }
            Ok(None) => changed.await,
            Err(error) => {
                tracing::warn!(%error, "cannot read the schedules");
                sleep(CLOCK_CHECK_INTERVAL).await;
            }
        }
        sleep(EVENT_DELAY).await;
    }
}

/// Proposes a time that is due, and returns whether the local state has the result. `lags_since` is
/// the start of the wait for a clock step.
async fn fire(
    context: &Context,
    task: TaskId,
    schedule: &Schedule,
    lags_since: &mut Option<Instant>,
) -> bool {
    let (cluster, due) = (&context.cluster, schedule.repeat.next);
    if !cluster.is_leader() {
        *lags_since = None;
        return false;
    }
    let what = match following_time(schedule, cluster.time_millis()) {
        Ok(next) => {
            // After downtime, the cluster's time is about to jump past `next`. A task before that
            // jump would be followed by a second catch-up.
            if schedule.skips_next() || next > context.clock.wall_millis() {
                *lags_since = None;
            } else if lags_since.get_or_insert_with(Instant::now).elapsed() < CLOCK_STEP_TIMEOUT {
                return false;
            }
            ScheduleAction::Fire { due, next }
        }
        Err(why) => {
            let machines = cluster.read_local(|view| Machines::load(view)).unwrap_or_default();
            ScheduleAction::Fail { due, why: format!("{}: {why}", machines.name(cluster.node())) }
        }
    };
    let command = Command::Board(BoardCommand::Schedule { task, what });
    let outcome = cluster.propose(Request { actor: Actor::Node, id: None, command }).await;
    outcome
        .inspect_err(|error| tracing::debug!(%task, %error, "a schedule is tried again"))
        .is_ok_and(|committed| committed.applied_here)
}

/// Returns the time after the one that is due. Missed times are left out, so there is one catch-up.
fn following_time(schedule: &Schedule, now: u64) -> Result<u64, String> {
    let Repeat { every, time_zone, next } = &schedule.repeat;
    let after = if schedule.skips_next() { schedule.ended_at } else { now };
    Recurrence::parse(every, time_zone)?.next(*next, after).ok_or_else(|| super::never_due(every))
}
