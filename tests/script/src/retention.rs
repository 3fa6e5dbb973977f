//! Commands and queries about retention in scripts.

use goldenscript::ArgumentConsumer;
use nexus_domain::command::retention::{Periods, RetentionCommand};
use nexus_domain::{Clock, MemoryStore, retention};

use super::{Result, key};

/// Parses a command; `None` if the word is not one of these.
pub(super) fn command(
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<RetentionCommand>> {
    Ok(Some(match name {
        "retain" => RetentionCommand::Set(Periods {
            days: key(args, "days")?.unwrap_or(0),
            meeting_days: key(args, "meetings")?.unwrap_or(0),
        }),
        "clean-up" => RetentionCommand::CleanUp,
        _ => return Ok(None),
    }))
}

/// Shows the periods, and what a cleanup would delete.
pub(super) fn preview(state: &MemoryStore, now: Clock) -> Result<String> {
    let periods = retention::periods(state)?;
    let found = retention::expired(state, periods, now)?;
    let topics: Vec<_> = found.meetings.iter().map(|meeting| &meeting.topic).collect();
    Ok(format!("{periods:?} tasks={} events={} meetings={topics:?}\n", found.tasks, found.events))
}
