//! Schedules in the tools: their arguments, pauses and views. `timer` creates their tasks.

mod timer;

use jiff::tz::TimeZone;
use nexus_contract::board::{Action, BoardInput, BoardOutput};
use nexus_contract::schedules::{PauseReason, Schedule};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::BoardCommand;
use nexus_domain::command::schedules::{Repeat, ScheduleAction};
use nexus_domain::rejection::EntityKind;
use nexus_domain::tasks::{self, PauseCause, Task};
use nexus_domain::{Command, Fault, Read, TaskId};
use nexus_node_core::{Call, Context, ToolResult, errors};
use nexus_node_format::schedules::describe;
use nexus_node_format::time;
pub use timer::run;

use super::tasks::{BoardView, to_task};
use crate::recurrence::{self, Recurrence};

/// The number of upcoming times that are shown.
const SHOWN_TIMES: usize = 3;
/// The maximum number of schedules in a list for a model.
const LISTED_FOR_MODEL_MAX: usize = 20;

/// Returns the first three times of an expression, in `zone` or else this machine's time zone.
///
/// # Errors
/// If the expression or the time zone is invalid.
pub fn preview(
    context: &Context,
    every: &str,
    zone: Option<&str>,
) -> Result<Vec<String>, ApiError> {
    parse(context, every, zone).map(|repeat| upcoming(&repeat))
}

/// Checks an expression, and computes its first time.
pub(super) fn parse(
    context: &Context,
    every: &str,
    zone: Option<&str>,
) -> Result<Repeat, ApiError> {
    let every = every.split_whitespace().collect::<Vec<_>>().join(" ");
    let zone = match zone.map(str::trim).filter(|name| !name.is_empty()) {
        Some(name) => recurrence::time_zone(name).map_err(|why| invalid("time_zone", why))?,
        None => TimeZone::try_system().unwrap_or(TimeZone::UTC),
    };
    let time_zone = zone.iana_name().unwrap_or("UTC").to_owned();
    let next = first_time(context, &every, &time_zone)?;
    Ok(Repeat { every, time_zone, next })
}

fn first_time(context: &Context, every: &str, zone: &str) -> Result<u64, ApiError> {
    let parsed = Recurrence::parse(every, zone).map_err(|why| invalid("every", why))?;
    let now = context.cluster.time_millis();
    parsed.next(now, now).ok_or_else(|| invalid("every", never_due(every)))
}

fn never_due(every: &str) -> String {
    format!("invalid schedule {every:?}: it is never due; check its day and month")
}

fn invalid(field: &str, why: String) -> ApiError {
    ApiError::new(ErrorCode::InvalidArguments, why).with_field(field)
}

/// Returns the times that an edit sets. The part that it omits keeps its value.
pub(super) fn edited(
    context: &Context,
    known: Option<&Task>,
    input: &BoardInput,
) -> Result<Option<Repeat>, ApiError> {
    if input.every.is_none() && input.time_zone.is_none() {
        return Ok(None);
    }
    // The log says why this task has no schedule to edit.
    let Some(old) = known.and_then(Task::live_schedule) else { return Ok(Some(Repeat::default())) };
    let every = input.every.as_deref().unwrap_or(&old.repeat.every);
    let zone = input.time_zone.as_deref().unwrap_or(&old.repeat.time_zone);
    parse(context, every, Some(zone)).map(Some)
}

/// The actions `pause` and `resume` of the `board` tool.
pub(super) async fn pause_or_resume(
    context: &Context,
    call: &Call<'_>,
    task: TaskId,
    action: Action,
) -> ToolResult {
    let what = if action == Action::Pause {
        ScheduleAction::Pause
    } else {
        let known = context.read(|view| tasks::task(view, task)).await?.value;
        let known = known.ok_or_else(|| errors::missing(EntityKind::Task, task))?;
        let repeat = known.live_schedule().map(|schedule| &schedule.repeat);
        let next = repeat.map(|it| first_time(context, &it.every, &it.time_zone)).transpose()?;
        ScheduleAction::Resume { next: next.unwrap_or_default() }
    };
    let command = Command::Board(BoardCommand::Schedule { task, what });
    context
        .write_and_read(call, Some(command), |view, _| {
            changed(&BoardView::new(view, context), task)
        })
        .await
}

fn changed(state: &BoardView<'_>, id: TaskId) -> Result<Result<BoardOutput, ApiError>, Fault> {
    let Some(row) = tasks::task(state, id)? else {
        return Ok(Err(errors::missing(EntityKind::Task, id)));
    };
    let task = to_task(state, &row)?;
    let message = describe(&task).unwrap_or_default();
    Ok(Ok(BoardOutput { message, task: Some(task), ..BoardOutput::default() }))
}

/// Lists the schedules by their next time.
pub(super) fn list(state: &BoardView<'_>, call: &Call<'_>) -> Result<BoardOutput, Fault> {
    let limit = if call.bytes_max.is_some() { LISTED_FOR_MODEL_MAX } else { usize::MAX };
    let visible = call.visible(state);
    let mut rows = tasks::schedules(&visible);
    let tasks = rows.by_ref().take(limit).map(|row| to_task(state, &row?));
    let tasks = tasks.collect::<Result<Vec<_>, Fault>>()?;
    let more = rows.next().is_some();
    let hint = if more { " There are more: `nexus task list --scheduled` shows all." } else { "" };
    let message = format!("Schedules shown: {}.{hint}", tasks.len());
    Ok(BoardOutput { message, tasks, more, ..BoardOutput::default() })
}

/// Returns the actions of a schedule; none once it is removed.
pub(super) fn actions(task: &Task) -> Vec<Action> {
    let Some(schedule) = task.live_schedule() else { return Vec::new() };
    let toggle = if schedule.pause.is_some() { Action::Resume } else { Action::Pause };
    let start = schedule.open.is_empty().then_some(Action::Start);
    start.into_iter().chain([toggle, Action::Cancel]).collect()
}

/// Describes a schedule that was removed; `None` for any other task.
pub(super) fn describe_removed(state: &dyn Read, id: TaskId) -> Result<Option<String>, Fault> {
    let removed = tasks::task(state, id)?.filter(|task| task.status.is_finished());
    let Some(schedule) = removed.and_then(|task| task.schedule) else { return Ok(None) };
    let last = schedule.last.map(|last| tasks::task(state, last)).transpose()?.flatten();
    Ok(Some(match last.filter(|task| !task.status.is_finished()) {
        Some(open) => format!("Schedule {id} is removed. Its task {} stays open.", open.id),
        None => format!("Schedule {id} is removed."),
    }))
}

/// Converts a task's schedule, unless it was removed.
pub(super) fn view(task: &Task) -> Option<Schedule> {
    let row = task.live_schedule()?;
    let (reason, error) = match &row.pause {
        Some((_, PauseCause::Failures)) => (Some(PauseReason::Failures), None),
        Some((_, PauseCause::Error(why))) => (Some(PauseReason::Error), Some(why.clone())),
        Some((_, PauseCause::Person)) | None => (None, None),
    };
    let has_times = row.pause.is_none() && row.open.is_empty();
    Some(Schedule {
        every: row.repeat.every.clone(),
        time_zone: row.repeat.time_zone.clone(),
        next: if has_times { upcoming(&row.repeat) } else { Vec::new() },
        paused: row.pause.is_some(),
        reason,
        error,
        paused_at: row.pause.as_ref().map(|(at, _)| time::text(*at)),
        last_task: row.last.map(|id| id.to_string()),
        blocked_by: row.open.first().map(ToString::to_string),
        skips_from: (row.pause.is_none() && !has_times).then(|| time::text(row.repeat.next)),
    })
}

/// Returns the next times; only the stored one if this machine lacks the time zone.
fn upcoming(repeat: &Repeat) -> Vec<String> {
    let parsed = Recurrence::parse(&repeat.every, &repeat.time_zone).ok();
    let times = std::iter::successors(Some(repeat.next), |at| parsed.as_ref()?.next(*at, *at));
    times.take(SHOWN_TIMES).map(time::text).collect()
}
