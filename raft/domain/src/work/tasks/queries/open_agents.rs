//! The open agents that a task can go to.

use alloc::string::String;

use crate::conversation::conversations::{CallerRow, WORKTREES, is_in_project};
use crate::conversation::meetings::tables::MEETING_MEMBERS;
use crate::conversation::people;
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::Status;
use crate::work::tasks::model::{Task, Workflow};
use crate::work::token_access;
use crate::work::token_scope::Scope;

pub(crate) fn is_idle(row: &CallerRow) -> bool {
    row.status == Status::Listening
        && !people::is_person(&row.id)
        && !is_in_project(&row.cwd, WORKTREES)
}

/// Returns whether a task without an owner suits a conversation, apart from load and consent.
pub(crate) fn suits(
    state: &dyn Read,
    task: &Task,
    work: &Workflow,
    row: &CallerRow,
) -> Result<bool, Fault> {
    let judges = work.approver.as_ref().unwrap_or(&task.created_by) == &row.id;
    if judges
        || work.former.contains(&row.id)
        || !is_in_project(&row.cwd, &work.project)
        || token_access::refuse_task(state, &row.id, work)?.is_some()
    {
        return Ok(false);
    }
    if let Some(scope) = Scope::of_caller(state, &row.id)?
        && !scope.sees_task(state, task)?
    {
        return Ok(false);
    }
    let joined = |room: &String| MEETING_MEMBERS.has(state, (room, &row.id));
    task.source_meeting.as_ref().map_or(Ok(true), joined)
}
