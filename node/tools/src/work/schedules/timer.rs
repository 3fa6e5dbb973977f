//! The job that creates the tasks of schedules. Every node runs it, and only the leader proposes.
//!
//! It follows the cluster's time, which never goes back, and jumps forward only if most machines
//! agree. So one machine's wrong clock neither repeats a time nor postpones a schedule. If a clock
//! is ahead, the task records its time, so that a later jump to that time is no second catch-up.

use std::time::Duration;

use nexus_domain::command::BoardCommand;
use nexus_domain::command::schedules::{Repeat, ScheduleAction};
use nexus_domain::tasks::{self, Schedule};
use nexus_domain::{Actor, Command, Event, Fault, Read, TaskId};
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
    let work = futures::future::join(follow(&context), announce_missed_times(&context));
    stop.run_until_cancelled(Box::pin(work)).await;
}

/// Wakes pages and notifications when a blocked schedule misses a time. That may add an item to the
/// Inbox, although the log has not changed.
async fn announce_missed_times(context: &Context) {
    let cluster = &context.cluster;
    let mut hints = cluster.background_hints();
    let mut announced = cluster.time_millis();
    loop {
        let changed = wait_for_event(&mut hints, |event| matches!(event, Event::Task { .. }));
        let now = cluster.time_millis();
        match cluster.read_local(|view| first_skipped_time(view, announced)) {
            Ok(Some(time)) if time <= now => {
                cluster.wake_listeners();
                announced = now;
            }
            Ok(Some(time)) => {
                sleep(Duration::from_millis(time - now).min(CLOCK_CHECK_INTERVAL)).await;
            }
            Ok(None) => {
                changed.await;
                sleep(CLOCK_CHECK_INTERVAL).await;
            }
            // `follow` logs the error.
            Err(_) => sleep(CLOCK_CHECK_INTERVAL).await,
        }
    }
}

/// Returns the first time after `after` that a blocked schedule skips.
fn first_skipped_time(state: &dyn Read, after: u64) -> Result<Option<u64>, Fault> {
    let blocked = tasks::blocked_schedules(state).collect::<Result<Vec<_>, _>>()?;
    let times = blocked.iter().filter_map(|task| Some(task.live_schedule()?.repeat.next));
    Ok(times.filter(|time| *time > after).min())
}

async fn follow(context: &Context) {
    let mut hints = context.cluster.background_hints();
    let mut lags_since = None;
    loop {
        let is_relevant = |event: &Event| matches!(event, Event::Task { .. } | Event::Pause);
        let changed = wait_for_event(&mut hints, is_relevant);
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
    let cluster = &context.cluster;
    let due = schedule.repeat.next;
    // The other side of a fork has the same schedules, and runs them.
    if !cluster.is_leader() || cluster.is_forked().await {
        *lags_since = None;
        return false;
    }
    let now = cluster.time_millis();
    let skipped_until = schedule.skipped_until(now);
    let what = match following_time(&schedule.repeat, skipped_until.unwrap_or(now)) {
        Ok(next) => {
            // After downtime, the cluster's time is about to jump past `next`. A task before that
            // jump would be followed by a second catch-up.
            if skipped_until.is_some() || next > context.clock.wall_millis() {
                *lags_since = None;
            } else if lags_since.get_or_insert_with(Instant::now).elapsed() < CLOCK_STEP_TIMEOUT {
                return false;
            }
            let latest_clock = Some(cluster.latest_wall_millis()).filter(|clock| *clock >= next);
            ScheduleAction::Fire { due, next, latest_clock }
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

/// Returns the first time after `after`. Missed times are left out, so there is one catch-up.
fn following_time(repeat: &Repeat, after: u64) -> Result<u64, String> {
    let Repeat { every, time_zone, next } = repeat;
    Recurrence::parse(every, time_zone)?.next(*next, after).ok_or_else(|| super::never_due(every))
}
