//! Texts about the changes to tasks that wait in a machine's outbox.

use nexus_contract::outbox::{ActionKind, QueuedAction};

use crate::inbox::one_line;
use crate::tasks::short_commit;

/// Describes an action in the imperative, with the start of its text.
pub fn summary(action: &QueuedAction) -> String {
    let text = one_line(action.text.lines().next().unwrap_or_default());
    let what = kind_text(&action.kind);
    if text.is_empty() { what } else { format!("{what}: {text}") }
}

/// Describes a kind of action in the imperative.
pub fn kind_text(kind: &ActionKind) -> String {
    match kind {
        ActionKind::Add => "Add a task".to_owned(),
        ActionKind::Comment { task } => format!("Comment on task {task}"),
        ActionKind::Reply { task } => format!("Reply to task {task}"),
        ActionKind::Approve { task, commit } => {
            format!("Approve commit {} of task {task}", short_commit(commit))
        }
    }
}

/// Returns the answer to a call that was queued.
pub fn queued_text(action: &QueuedAction) -> String {
    format!(
        "Not done yet, but queued as {} until a majority of the machines is reachable. {}",
        action.id,
        summary(action)
    )
}
