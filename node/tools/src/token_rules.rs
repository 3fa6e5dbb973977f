//! The tools and actions that an agent token may use. Anything that is not listed is refused.
//!
//! A token must not make a worker start an agent, or put text into the prompt of one. So the tasks
//! that it creates wait for a person's confirmation, and it cannot edit, reassign, reopen, review
//! or comment on a task. It can claim a task, and submit or release that one. The state machine
//! checks these calls as it does for any agent.
//!
//! A token cannot read documents or projects, so `content/search.rs` leaves them out. `scope`
//! refuses the tasks, rooms and meetings that it does not see.

mod scope;

use nexus_contract::board::{self, Board};
use nexus_contract::catalog::ToolSet;
use nexus_contract::conversations::SetProfile;
use nexus_contract::decisions::{self, Decide};
use nexus_contract::mail;
use nexus_contract::meetings::JoinMeeting;
use nexus_contract::receipts::Receipts;
use nexus_contract::rooms::{self, Rooms};
use nexus_contract::tasks::{CancelTask, CreateTask, TaskStatus, UpdateTask};
use nexus_contract::tool::Tool as _;
use nexus_contract::{ApiError, Reason, validate};
use nexus_domain::rejection::EntityKind;
use nexus_domain::tasks::{self, Task};
use nexus_node_core::agent_tokens::Bearer;
use nexus_node_core::{Call, Context, errors};
use serde_json::Value;

use crate::messaging::rooms::normalize_name;
use crate::work::tasks::parse_task_id;

/// Checks that a token may make a call.
///
/// # Errors
/// A permission error, or the error of invalid arguments.
pub(crate) async fn check(
    context: &Context,
    bearer: &Bearer,
    call: &Call<'_>,
    args: &Value,
) -> Result<(), ApiError> {
    if !ToolSet::AgentToken.contains(call.tool) {
        return Err(ApiError::unknown_tool_of(ToolSet::AgentToken, call.tool));
    }
    // Its claims were rewritten so that this holds. It is checked again for the resolved caller.
    if let Some(caller) = call.known_caller().filter(|it| !bearer.owns(context, &it.id)) {
        return Err(bearer.not_own(&caller.id));
    }
    Box::pin(check_action(Rules { context, bearer }, call, args.clone())).await?;
    Box::pin(scope::check(context, call, args.clone())).await
}

/// Refuses the actions that no token may take.
async fn check_action(rules: Rules<'_>, call: &Call<'_>, args: Value) -> Result<(), ApiError> {
    match call.tool {
        mail::Send::NAME
        | mail::Reply::NAME
        | mail::Broadcast::NAME
        | mail::Read::NAME
        | Receipts::NAME => rules.bearer.check_key(rules.context),
        SetProfile::NAME => {
            let name = validate::input::<SetProfile>(args)?.input.name;
            allow(name.is_none(), "rename its agent: leave out name")
        }
        Decide::NAME => {
            let action = validate::input::<Decide>(args)?.input.action;
            let is_allowed = matches!(action, decisions::Action::List | decisions::Action::Vote);
            allow(is_allowed, "open or settle a vote: it can list votes, and vote")
        }
        JoinMeeting::NAME => {
            let seat = validate::input::<JoinMeeting>(args)?.input.seat;
            allow(seat.is_none(), "take the user's seat: leave out seat")
        }
        CreateTask::NAME => {
            let input = validate::input::<CreateTask>(args)?.input;
            // The node would read the issue with its owner's login.
            allow(input.issue.is_none(), "read an issue: leave out issue, and give text")?;
            allow(input.approver.is_none(), "choose who reviews a task: leave out approver")
        }
        CancelTask::NAME => {
            let id = validate::input::<CancelTask>(args)?.input.task_id;
            rules.check_cancel(&rules.task(&id).await?)
        }
        UpdateTask::NAME => rules.check_update(args).await,
        Board::NAME => rules.check_board(args).await,
        Rooms::NAME => rules.check_room(call, args).await,
        _ => Ok(()),
    }
}

fn allow(is_allowed: bool, what: &str) -> Result<(), ApiError> {
    if is_allowed {
        return Ok(());
    }
    Err(ApiError::because(Reason::NotAllowed, format!("an agent token cannot {what}")))
}

/// The rules that depend on the state.
struct Rules<'a> {
    context: &'a Context,
    bearer: &'a Bearer,
}

impl Rules<'_> {
    /// Reads a task. A missing one is refused here, since it might exist by the time of the write.
    async fn task(&self, given: &str) -> Result<Task, ApiError> {
        let id = parse_task_id("taskId", given)?;
        let fresh = self.context.read(|view| tasks::task(view, id)).await?;
        fresh.value.ok_or_else(|| errors::missing(EntityKind::Task, id))
    }

    fn is_author(&self, task: &Task) -> bool {
        self.bearer.owns(self.context, &task.created_by)
    }

    /// Allows cancelling only a task for which no agent can have been started.
    fn check_cancel(&self, task: &Task) -> Result<(), ApiError> {
        let is_confirmed = task.workflow.as_ref().is_some_and(|work| work.is_confirmed);
        allow(
            self.is_author(task) && !is_confirmed,
            "cancel a task that someone else wrote or confirmed: ask a person",
        )
    }

    async fn check_update(&self, args: Value) -> Result<(), ApiError> {
        let input = validate::input::<UpdateTask>(args)?.input;
        let edits = input.title.is_some() || input.text.is_some() || input.metadata.is_some();
        if !edits && input.status != Some(TaskStatus::Cancelled) {
            return Ok(());
        }
        let task = self.task(&input.task_id).await?;
        // A task with criteria must not change between a person's reading and their confirmation.
        allow(
            self.is_author(&task) && task.workflow.is_none(),
            "edit or cancel this task: it can set the status and report progress",
        )
    }

    async fn check_board(&self, args: Value) -> Result<(), ApiError> {
        use board::Action::{Cancel, Claim, Decline, HandIn, List, Promise, Release, Renew, Show};
        let input = validate::input::<Board>(args)?.input;
        let action = input.action;
        let id = input.task_id.unwrap_or_default();
        if action == Cancel {
            return self.check_cancel(&self.task(&id).await?);
        }
        allow(
            matches!(action, List | Show | Claim | Renew | Release | HandIn | Promise | Decline),
            "confirm, review, edit, reassign, reopen or comment on a task: it can claim, renew, \
             release and hand_in; send a message for anything else",
        )
    }

    /// Refuses to join a hidden room, or a closed one, since that would create or reopen it.
    async fn check_room(&self, call: &Call<'_>, args: Value) -> Result<(), ApiError> {
        let input = validate::input::<Rooms>(args)?.input;
        if input.action != rooms::Action::Join {
            let is_allowed = matches!(input.action, rooms::Action::List | rooms::Action::Leave);
            return allow(is_allowed, "change a room: it can list, join and leave rooms");
        }
        let name = normalize_name(&input.name.unwrap_or_default());
        let open = self.context.read(|view| nexus_domain::rooms::list(&call.visible(view))).await?;
        allow(
            open.value.iter().any(|room| room.id == name),
            "create or reopen a room, or join one that it was not given: join one that room with \
             action list shows, or ask a person for a token with --room",
        )
    }
}
