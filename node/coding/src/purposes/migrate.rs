//! Infers the purpose of a run that an older version has stored, from its prompt.

use nexus_contract::agents::{PermissionMode, Purpose, Run};

/// Returns the purpose that a prompt's heading names. The comments of a task stay unknown.
pub(crate) fn purpose(run: &Run) -> Purpose {
    let mut lines = run.text.lines();
    let heading = lines.next().unwrap_or_default();
    if run.permission_mode == PermissionMode::ReadOnly
        && heading.starts_with("Your turn in the meeting")
    {
        return Purpose::MeetingTurn;
    }
    task(heading, lines.next()).or_else(|| mention(heading)).unwrap_or(Purpose::Prompt)
}

/// Returns whether a run without a purpose has delivered these comments.
pub(crate) fn has_delivered(run: &Run, comments: &str) -> bool {
    run.text.contains(comments)
}

/// Parses `Task 7: TITLE` and `Attempt 2`, or `Task 7, epoch 2: TITLE` of nexus 0.7.
fn task(heading: &str, next_line: Option<&str>) -> Option<Purpose> {
    let (numbers, _title) = heading.strip_prefix("Task ")?.split_once(": ")?;
    let (task, epoch) = match numbers.split_once(", epoch ") {
        Some(both) => both,
        None => (numbers, next_line?.strip_prefix("Attempt ")?),
    };
    let comments = String::new();
    Some(Purpose::Task {
        task: task.parse().ok()?,
        epoch: epoch.parse().ok()?,
        comments,
        is_parent: false,
    })
}

/// Parses `Mention of @NAME in ROOM (7)`.
fn mention(heading: &str) -> Option<Purpose> {
    let (_, number) = heading.strip_prefix("Mention of @")?.strip_suffix(')')?.rsplit_once('(')?;
    Some(Purpose::Mention { mention: number.parse().ok()? })
}
