//! Ties an action on a task to the revision that its caller has read.

use nexus_contract::board::{Action, BoardInput};
use nexus_contract::tasks::Task;
use nexus_contract::{ApiError, ErrorCode, Hint};
use nexus_domain::{TaskId, tasks};
use nexus_node_core::read_revisions::Subject;
use nexus_node_core::{Call, Context};
use nexus_node_format::time;
use serde_json::{Map, Value};

/// Records that the caller is shown a task with its text and its result.
pub(super) fn note_read(context: &Context, call: &Call<'_>, task: &Task) {
    if let Ok(id) = task.id.parse() {
        context.revisions.note_task(call, id, task.revision, time::millis(&task.updated_at));
    }
}

/// Returns the revision to which a call applies: the one that it names, or else the one that its
/// caller last read. Only a submission may name its epoch instead: an epoch stays the same after an
/// edit, so it does not say what a reviewer has read.
pub(super) fn meant(
    context: &Context,
    call: &Call<'_>,
    task: TaskId,
    input: &BoardInput,
) -> Option<u64> {
    let names_assignment = input.action == Action::HandIn && input.epoch.is_some();
    if input.revision.is_some() || names_assignment || !depends_on_reading(input.action) {
        return input.revision;
    }

    // A title never replaces a reading, because it does not show what else has changed.
    let read = context.revisions.get(call, Subject::Task(task));
    read.or_else(|| context.revisions.get(call, fallback(task, input)?))
}

/// Returns the record to which an action applies if its caller has not read the task.
fn fallback(task: TaskId, input: &BoardInput) -> Option<Subject<'static>> {
    let rewrites = input.title.is_some() || input.details.is_some() || input.criteria.is_some();
    if input.action == Action::Confirm {
        Some(Subject::TaskTitle(task))
    } else if matches!(input.action, Action::Accept | Action::Return) {
        Some(Subject::ReviewTitle(task))
    } else if matches!(input.action, Action::Edit | Action::Start) && rewrites {
        Some(Subject::CreatedTask(task))
    } else {
        None
    }
}

/// Records that the caller knows the first revision of a task, if `result` says that it is new.
pub(super) fn note_created(context: &Context, call: &Call<'_>, result: &Map<String, Value>) {
    let is_new = result.get("existing").and_then(Value::as_bool) != Some(true);
    let id = result.get("task").and_then(|task| task.get("id")?.as_str()?.parse().ok());
    // A repeated request must not undo the caller's own edits since the first one.
    if let Some(subject) = id.map(Subject::CreatedTask)
        && is_new
        && context.revisions.get(call, subject).is_none()
    {
        context.revisions.note(call, subject, 0);
    }
}

/// Returns whether an action judges, ends or replaces what its caller has read.
fn depends_on_reading(action: Action) -> bool {
    match action {
        Action::Accept
        | Action::Return
        | Action::Confirm
        | Action::Reopen
        | Action::Start
        | Action::Edit
        | Action::HandIn
        | Action::Cancel
        | Action::Assign
        | Action::Depend => true,
        Action::List
        | Action::Show
        | Action::Claim
        | Action::Renew
        | Action::Release
        | Action::Promise
        | Action::Decline
        | Action::Comment
        | Action::Pause
        | Action::Resume => false,
    }
}

/// Counts the caller's own edit of the revision `read` as read. `now` is the revision after it,
/// which may include later changes of others.
pub(super) fn note_edit(
    context: &Context,
    call: &Call<'_>,
    id: TaskId,
    read: Option<u64>,
    now: u64,
) {
    let subject = Subject::Task(id);
    if let Some(read) = read
        && context.revisions.get(call, subject) == Some(read)
    {
        context.revisions.note(call, subject, now.min(read.saturating_add(1)));
    }

    for partial in [Subject::TaskTitle(id), Subject::ReviewTitle(id), Subject::CreatedTask(id)] {
        if let Some(known) = context.revisions.get(call, partial) {
            context.revisions.note(call, partial, now.min(known.saturating_add(1)));
        }
    }
}

/// Like [`note_edit`], for a submission, which may name an epoch instead of a revision.
pub(super) fn note_submission(context: &Context, call: &Call<'_>, id: TaskId, now: u64) {
    let read = context.revisions.get(call, Subject::Task(id));
    note_edit(context, call, id, read, now);
}

/// Adds the next step to a refusal, if the task has a newer revision than `read`.
pub(super) fn with_hint(
    context: &Context,
    id: TaskId,
    read: Option<u64>,
    error: ApiError,
) -> ApiError {
    let known = context.cluster.read_local(|view| tasks::task(view, id)).ok().flatten();
    let is_outdated = known.zip(read).is_some_and(|(task, read)| task.revision() != read);
    if error.code != ErrorCode::Conflict || !is_outdated {
        return error;
    }
    error.with_hint(Hint::text(format!("`nexus task show {id}` shows its state and history")))
}
