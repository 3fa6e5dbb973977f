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
            room_days: key(args, "rooms")?.unwrap_or(0),
            vote_days: key(args, "votes")?.unwrap_or(0),
            revision_days: key(args, "revisions")?.unwrap_or(0),
        }),
        "clean-up" => RetentionCommand::CleanUp,
        _ => return Ok(None),
    }))
}

/// Shows what a cleanup would delete.
pub(super) fn preview(state: &MemoryStore, now: Clock) -> Result<String> {
    let periods = retention::periods(state)?;
    let found = retention::expired(state, periods, now)?;
    let topics: Vec<_> = found.meetings.iter().map(|meeting| &meeting.topic).collect();
    let retention::Expired { tasks, events, votes, revisions, .. } = &found;
    Ok(format!(
        "tasks={tasks} events={events} votes={votes} revisions={revisions} meetings={topics:?}\n"
    ))
}
