//! Recognises the runs that take a turn in a meeting, also after a restart.

use nexus_contract::agents::{PermissionMode, Run};

/// The start of such a run's prompt.
pub(crate) const MEETING_HEADING: &str = "Your turn in the meeting";

/// Returns whether a run takes a turn in a meeting.
pub(crate) fn is_meeting_turn(run: &Run) -> bool {
    run.freedom == PermissionMode::ReadOnly && run.text.starts_with(MEETING_HEADING)
}
