//! Rewrites the claims of a token's client, so that they can name only the token's own callers.
//!
//! - A session or instance gets the token's name appended. The sessions of a run token keep their
//!   ids instead, and are checked against the ones that it owns.
//! - A tool use or process becomes a hash together with the token's name. It then matches only what
//!   the same token has reported, and cannot be read as a process id.
//! - Paths are dropped, except the working directory. A run has that of its token.
//!
//! Each body is built anew from the fields that are known here, so a new field is dropped.

use nexus_contract::agents::AgentKind;
use nexus_contract::hook::{HookCall, HookInput, WaitCall};
use nexus_contract::http::{Caller, ToolCall};
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Reason, ids};
use nexus_domain::conversations::caller_row;
use nexus_domain::{agents, people, tokens};
use nexus_raft::View;
use nexus_vendors::sessions::files::is_id;

use super::{Bearer, hash};
use crate::presence::TOKEN_ID_PREFIX;
use crate::{Context, caller, errors};

/// The prefixes of conversations that nexus itself creates: people, profiles and bus agents.
const RESERVED_PROGRAMS: [&str; 3] = ["person", "profile", "bus"];

impl Bearer {
    /// Returns whether a conversation or instance belongs to this token.
    pub fn owns(&self, context: &Context, id: &str) -> bool {
        if !self.is_run() {
            return tokens::token_of(id) == Some(self.name()) && !people::is_person(id);
        }
        let Some(grant) = context.tokens.run(&self.hash) else { return false };
        id == self.instance(None)
            || grant.sessions.contains(id)
            || grant.sessions.contains(&context.presence.session_of(id))
    }

    /// Returns the tasks, rooms and meetings that this token sees.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn scope(&self, context: &Context) -> Result<tokens::Scope, ApiError> {
        let run = context.tokens.run(&self.hash);
        let sessions = run.iter().flat_map(|grant| &grant.sessions);
        let with_conversation =
            |id: &String| [id.clone(), context.presence.conversation_of_session(id)];
        let agents = sessions.flat_map(with_conversation).chain([self.instance(None)]).collect();
        let query = |view: &View<'_>| match &run {
            Some(grant) => {
                tokens::Scope::of_run(view, agents, &grant.folder, grant.room.as_deref())
            }
            // A run token that has just ended is in no state, and so gets an empty scope.
            None => tokens::Scope::of_token(view, &self.name),
        };
        context.cluster.read_local(query).map_err(errors::read_failed)
    }

    /// Returns a tool call as this token may make it.
    ///
    /// # Errors
    /// If the call claims a conversation that the token cannot have.
    pub fn scope_call(&self, context: &Context, call: ToolCall) -> Result<ToolCall, ApiError> {
        // A client that has chosen no id is the token itself, in whichever container it runs.
        let is_session = call.caller.is_some() || call.conversation.is_some();
        let is_derived = !is_session && caller::has_derived_instance(&call);
        let instance = self.instance(if is_derived { None } else { call.instance_id.as_deref() });

        let mut client_session = None;
        let caller = match call.caller {
            Some(Caller::ToolUse { tool_use_id }) => {
                // This is only a fallback, so it must not fail a call that a hook has reported.
                let agent = Caller::CLIENT_SESSION_AGENT;
                client_session =
                    call.client_session.and_then(|id| self.session(context, agent, &id).ok());
                Some(Caller::ToolUse { tool_use_id: self.opaque(&tool_use_id) })
            }
            Some(Caller::Session { session_id }) => {
                let session_id = self.session(context, Caller::SESSION_AGENT, &session_id)?;
                Some(Caller::Session { session_id })
            }
            None => None,
        };
        let conversation = call.conversation.map(|id| self.conversation(context, &id));
        Ok(ToolCall {
            tool: call.tool,
            args: call.args,
            instance_id: Some(instance),
            // The instance must be the same on every node.
            instance_given: true,
            caller,
            conversation: conversation.transpose()?,
            request_id: call.request_id,
            request_id_is_optional: call.request_id_is_optional,
            process: call.process,
            cwd: self.folder(context, call.cwd),
            client_process: self.known_process(context, call.client_process.as_deref())?,
            client_session,
            result_bytes_max: call.result_bytes_max,
            undelivered: call.undelivered,
            untracked: call.untracked,
            follows_lost_read: call.follows_lost_read,
            subagent: call.subagent,
            from_mcp_client: call.from_mcp_client,
            ..ToolCall::default()
        })
    }

    /// Returns a hook event as this token may report it.
    pub(super) fn scope_hook(
        &self,
        context: &Context,
        HookCall { client, input }: HookCall,
    ) -> Result<HookCall, ApiError> {
        let input = HookInput {
            hook_event_name: input.hook_event_name,
            session_id: self.session(context, client, &input.session_id)?,
            cwd: self.folder(context, input.cwd),
            stop_hook_active: input.stop_hook_active,
            tool_use_id: input.tool_use_id.map(|id| self.opaque(&id)),
            tool_name: input.tool_name,
            tool_input_hash: input.tool_input_hash,
            source: input.source,
            reason: input.reason,
            agent_id: input.agent_id,
            title: input.title,
            automatic: input.automatic,
            unattended: input.unattended,
            process: input.process.map(|process| self.opaque(&process)),
            ..HookInput::default()
        };
        Ok(HookCall { client, input })
    }

    /// Returns a wait as this token may make it.
    pub(super) fn scope_wait(
        &self,
        context: &Context,
        call: WaitCall,
    ) -> Result<WaitCall, ApiError> {
        Ok(WaitCall {
            client: call.client,
            session_id: self.session(context, call.client, &call.session_id)?,
            kind: call.kind,
            waiter: call.waiter,
            process: self.known_process(context, call.process.as_deref())?,
            shown: call.shown,
            failed: call.failed,
        })
    }

    /// Returns a client's working directory. Only that identifies a task's new agent, but calls to
    /// `/mcp` name none, and in a sandbox the workspace has the path of the owner's clone.
    fn folder(&self, context: &Context, claimed: Option<String>) -> Option<String> {
        context.tokens.run(&self.hash).map(|grant| grant.folder).or(claimed)
    }

    /// Returns the id of the instance that a client names. A run has only one.
    fn instance(&self, claimed: Option<&str>) -> String {
        if self.is_run() {
            format!("mcp-{}", self.name)
        } else {
            tokens::caller_id(claimed.unwrap_or(tokens::OWN_INSTANCE), &self.name)
        }
    }

    /// Returns this token's name for a tool use or process.
    fn opaque(&self, claimed: &str) -> String {
        format!("{TOKEN_ID_PREFIX}{}", hash(format!("{}/{claimed}", self.name)))
    }

    /// Returns this token's name for a process. Its hooks may have gone to another node, so its
    /// conversation is taken from the log.
    fn known_process(
        &self,
        context: &Context,
        claimed: Option<&str>,
    ) -> Result<Option<String>, ApiError> {
        let Some(process) = claimed.map(|claimed| self.opaque(claimed)) else { return Ok(None) };
        if let Some(id) = self.logged_conversation(context, &process)? {
            context.presence.note_process(&process, &id);
        }
        Ok(Some(process))
    }

    /// Returns the conversation that the log has for a process.
    pub(super) fn logged_conversation(
        &self,
        context: &Context,
        process: &str,
    ) -> Result<Option<String>, ApiError> {
        let query = |view: &View<'_>| tokens::conversation_of_process(view, &self.name, process);
        context.cluster.read_local(query).map_err(errors::read_failed)
    }

    /// Returns the session id under which this token acts when it claims a session of an agent.
    fn session(&self, context: &Context, agent: AgentKind, id: &str) -> Result<String, ApiError> {
        ids::check_session("session id", id).map_err(|violation| {
            ApiError::new(ErrorCode::BadRequest, format!("body is invalid: {violation}"))
        })?;
        if !self.is_run() {
            return Ok(tokens::caller_id(id, &self.name));
        }
        let conversation = format!("{}:{id}", agent.id());
        let is_own = self.owns(context, &conversation)
            || (is_id(id)
                && is_unused(context, id)?
                && context.tokens.claim(&self.hash, &conversation));
        if is_own { Ok(id.to_owned()) } else { Err(self.not_own(&conversation)) }
    }

    /// Returns the id under which this token acts when it claims a conversation as `PROGRAM:ID`.
    ///
    /// # Errors
    /// If the token cannot have that conversation.
    pub fn conversation(&self, context: &Context, claimed: &str) -> Result<String, ApiError> {
        let (program, id) = claimed.caller_kind().conversation().unwrap_or((claimed, ""));
        if RESERVED_PROGRAMS.iter().any(|reserved| reserved.eq_ignore_ascii_case(program.trim())) {
            return Err(self.not_own(claimed));
        }
        if !self.is_run() {
            return Ok(tokens::caller_id(claimed, &self.name));
        }
        // A conversation is named after its program, so an unknown one could pass for a person.
        let agent = all_agents().find(|agent| agent.id() == program);
        self.session(context, agent.ok_or_else(|| self.not_own(claimed))?, id)?;
        Ok(claimed.to_owned())
    }

    /// Returns the error for a caller that does not belong to this token.
    pub fn not_own(&self, id: &str) -> ApiError {
        let text = format!(
            "agent token {} cannot act as {id:.200}: it acts only as its own agents",
            self.name
        );
        ApiError::because(Reason::NotAllowed, text)
    }
}

/// Returns every agent that a run can have.
fn all_agents() -> impl Iterator<Item = AgentKind> {
    AgentKind::ALL.into_iter().chain([AgentKind::Acp])
}

/// Returns whether neither the log nor this node knows a session id, for any agent. Approvals and
/// interrupts are found by that id alone.
fn is_unused(context: &Context, session: &str) -> Result<bool, ApiError> {
    let presence = &context.presence;
    for agent in all_agents() {
        let id = format!("{}:{session}", agent.id());
        let is_logged = |view: &View<'_>| {
            Ok(caller_row(view, &id)?.is_some()
                || agents::session_owner(view, agent.id(), session)?.is_some())
        };
        if presence.is_watched(&id)
            || presence.conversation_of_session(&id) != id
            || context.cluster.read_local(is_logged).map_err(errors::read_failed)?
        {
            return Ok(false);
        }
    }
    Ok(true)
}
