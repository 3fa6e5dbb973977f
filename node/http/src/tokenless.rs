//! Limits for requests without the token, which `localTrust: open` accepts from this machine.
//!
//! Any account on the machine can send such a request. It may take part as an agent, but it may not
//! act as a person, use coding agents, or cause a worker to start an agent.

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use nexus_contract::board::{Action, Board};
use nexus_contract::coding_tool::CodingAgents;
use nexus_contract::http::ToolCall;
use nexus_contract::tasks::{TaskStatus, UpdateTask};
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Tool as _, validate};
use nexus_domain::tasks;
use nexus_node_core::Context;
use nexus_node_tools::work::tasks::parse_task_id;

/// Returns whether a request that has passed the guard carried the token. The guard refuses every
/// other value of the header.
pub(super) fn has_token(headers: &HeaderMap) -> bool {
    headers.contains_key(AUTHORIZATION)
}

/// Checks a tool call that came without the token.
///
/// Creating a task is allowed: a worker starts an agent only for a task that a person has written
/// or confirmed.
///
/// # Errors
/// `unauthorized` if the call needs the token.
pub(super) fn check(call: &ToolCall) -> Result<(), ApiError> {
    let names_person = |id: &str| id.trim().to_ascii_lowercase().caller_kind().is_person();
    if call.conversation.as_deref().is_some_and(names_person) {
        return Err(needs_token("acting as a person"));
    }
    if call.tool == CodingAgents::NAME {
        return Err(needs_token("the tool coding_agents"));
    }
    if call.tool == Board::NAME {
        let action = validate::input::<Board>(call.args.clone())?.input.action;
        if can_start_agent(action) {
            return Err(needs_token("this board action can start an agent, so it"));
        }
    }
    Ok(())
}

/// Refuses to finish a to-do for which other tasks wait, because workers would then start them.
pub(super) async fn check_dependents(context: &Context, call: &ToolCall) -> Result<(), ApiError> {
    let finished = if call.tool == Board::NAME {
        let input = validate::input::<Board>(call.args.clone())?.input;
        if input.action == Action::HandIn { input.task_id } else { None }
    } else if call.tool == UpdateTask::NAME {
        let input = validate::input::<UpdateTask>(call.args.clone())?.input;
        (input.status == Some(TaskStatus::Completed)).then_some(input.task_id)
    } else {
        None
    };
    let Some(id) = finished else { return Ok(()) };
    let id = parse_task_id("taskId", &id)?;
    if context.read(|view| tasks::is_awaited_to_do(view, id)).await?.value {
        return Err(needs_token("finishing a to-do on which other tasks depend"));
    }
    Ok(())
}

/// Returns whether an action can make a task ready for a worker, or change the prompt of its agent.
fn can_start_agent(action: Action) -> bool {
    match action {
        Action::Accept
        | Action::Assign
        | Action::Comment
        | Action::Confirm
        | Action::Depend
        | Action::Edit
        | Action::Release
        | Action::Reopen
        | Action::Resume
        | Action::Return
        | Action::Start => true,
        Action::Cancel
        | Action::Claim
        | Action::Decline
        | Action::HandIn
        | Action::List
        | Action::Pause
        | Action::Promise
        | Action::Renew
        | Action::Show => false,
    }
}

fn needs_token(what: &str) -> ApiError {
    let text = format!(
        "{what} needs the token, even with localTrust open: send \"Authorization: Bearer TOKEN\" \
         with the contents of the file token in the node's data folder"
    );
    ApiError::new(ErrorCode::Unauthorized, text)
}
