//! The wording of schedules, shared by the tools and the command line.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use nexus_contract::schedules::{PauseReason, Schedule};
use nexus_contract::tasks::Task;

/// Describes a schedule with its next times; `None` for any other task.
pub fn describe(task: &Task) -> Option<String> {
    let schedule = task.schedule.as_ref()?;
    let state = match (obstacle(schedule), schedule.blocked_by.as_ref()) {
        (Some(obstacle), Some(open)) if !schedule.paused => {
            format!(
                "It is {obstacle}, and skips its times until then: see `nexus task show {open}`"
            )
        }
        (Some(obstacle), _) => format!("It is {obstacle}"),
        (None, _) => format!("Next: {}", next_times(schedule).join(", ")),
    };
    let Schedule { every, time_zone, .. } = schedule;
    Some(format!("Task {} is a schedule: {every} ({time_zone}). {state}.", task.id))
}

/// Returns why a schedule creates no tasks at present.
pub fn obstacle(schedule: &Schedule) -> Option<String> {
    Some(match schedule.reason {
        Some(PauseReason::Failures) => "paused after three failures in a row".to_owned(),
        Some(PauseReason::Error) => {
            format!("paused by an error: {}", schedule.error.as_deref().unwrap_or_default())
        }
        None if schedule.paused => "paused".to_owned(),
        None => format!("waiting for task {} to finish", schedule.blocked_by.as_ref()?),
    })
}

/// Formats the next times in the schedule's time zone, or in UTC if this machine lacks it.
pub fn next_times(schedule: &Schedule) -> Vec<String> {
    let zone = TimeZone::get(&schedule.time_zone).unwrap_or(TimeZone::UTC);
    let times = schedule.next.iter().filter_map(|time| time.parse::<Timestamp>().ok());
    let zoned = times.map(|time| time.to_zoned_datetime(zone.clone()));
    zoned.map(|time| time.strftime("%a %Y-%m-%d %H:%M %Z").to_string()).collect()
}

/// Returns the IANA name of this process's time zone, which may differ from the node's.
pub fn local_zone() -> Option<String> {
    TimeZone::try_system().ok()?.iana_name().map(str::to_owned)
}
