//! Lets the conversation of a token follow its client from node to node.
//!
//! The node that receives a hook event or a wait becomes the conversation's home before it answers,
//! so the previous home need not take part. A tool call does the same when it writes. The log also
//! records which conversation each client process runs, because a call may reach another node than
//! the hook that announced it. Both writes happen only after a change, not at every event.

use nexus_contract::hook::{HookCall, WaitCall, WaitKind};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::{Status, TokenCommand};
use nexus_domain::conversations::{CallerRow, caller_row};
use nexus_rt::boxed;
use nexus_vendors::hooks::IdentitySource;

use super::{Bearer, propose};
use crate::caller::{self, Caller, CallerState};
use crate::hook::{self, Kind, ParsedHook};
use crate::{Call, Context, clients, errors};

impl Bearer {
    /// Returns a hook event as this token's, once its conversation is at home here; `None` if the
    /// event has no effect.
    ///
    /// # Errors
    /// If the event is invalid or not the token's, or the log refuses the conversation.
    #[boxed]
    pub async fn admit_hook(
        &self,
        context: &Context,
        call: HookCall,
    ) -> Result<Option<ParsedHook>, ApiError> {
        let event = hook::parse(&self.scope_hook(context, call)?)?;
        if self.is_run() {
            return Ok(Some(event));
        }
        let row = row(context, &event.id)?;
        let is_online = row.as_ref().is_some_and(|row| row.status != Status::Offline);
        if event.kind() == Kind::Other || (event.kind() == Kind::End && !is_online) {
            return Ok(None);
        }
        move_here(context, &event.id, row, event.cwd()).await?;
        if let Some(process) = process_to_log(&event)
            && self.logged_conversation(context, process)?.as_ref() != Some(&event.id)
        {
            let process = process.to_owned();
            let conversation = event.id.clone();
            propose(context, "hook", TokenCommand::BindProcess { process, conversation }).await?;
        }
        Ok(Some(event))
    }

    /// Returns a wait as this token's, once its conversation is at home here. Also returns that
    /// conversation's id if it has just arrived.
    ///
    /// # Errors
    /// Same as [`Self::admit_hook`].
    #[boxed]
    pub async fn admit_wait(
        &self,
        context: &Context,
        call: WaitCall,
    ) -> Result<(WaitCall, Option<String>), ApiError> {
        let call = self.scope_wait(context, call)?;
        if self.is_run() {
            return Ok((call, None));
        }
        let agent = hook::hook_info(call.client)?.agent;
        let given =
            caller::conversation_id("sessionId", agent, &call.session_id).map_err(|what| {
                ApiError::new(ErrorCode::BadRequest, format!("body is invalid: {what}"))
            })?;
        let process = call.process.as_deref();
        let id = match process.and_then(|it| context.presence.conversation_of_process(it)) {
            // After `/clear`, a monitor serves another conversation than the one that it names.
            Some(current) if call.kind == WaitKind::Monitor => current,
            // This wait ends at once, and moving its conversation would bring that back online.
            Some(current) if current != given && clients::has_one_session_per_process(agent) => {
                return Ok((call, None));
            }
            Some(_) | None => given,
        };
        let row = row(context, &id)?;
        let has_moved = move_here(context, &id, row, None).await?;
        Ok((call, has_moved.then_some(id)))
    }
}

/// Returns the process of an event, if calls can be identified by it. Other agents run several
/// conversations in one process.
fn process_to_log(event: &ParsedHook) -> Option<&str> {
    let is_needed =
        matches!(event.hooks().identity, IdentitySource::ToolUse | IdentitySource::ParentProcess);
    let is_current = matches!(event.kind(), Kind::Start | Kind::Prompt | Kind::BeforeTool);
    if is_needed && is_current && !event.is_from_subagent() { event.process() } else { None }
}

fn row(context: &Context, id: &str) -> Result<Option<CallerRow>, ApiError> {
    context.cluster.read_local(|view| caller_row(view, id)).map_err(errors::read_failed)
}

/// Registers a conversation here, unless this is its home and the log lacks no working directory.
/// Returns whether it did.
async fn move_here(
    context: &Context,
    id: &str,
    row: Option<CallerRow>,
    cwd: Option<&str>,
) -> Result<bool, ApiError> {
    let cwd = caller::displayable_cwd(cwd.map(str::to_owned));
    let adds_cwd = |row: &CallerRow| row.cwd.is_empty() && !cwd.is_empty();
    if row.is_some_and(|row| row.home == context.cluster.node() && !adds_cwd(&row)) {
        return Ok(false);
    }
    let caller = Caller {
        id: id.to_owned(),
        client: clients::client_of(id),
        // The client's process is the same, so nothing is delivered to it again.
        incarnation: None,
        cwd,
    };
    let call = Call::new("hook", CallerState::Known(caller.clone()));
    Box::pin(context.register(&call, &caller)).await?;
    Ok(true)
}
