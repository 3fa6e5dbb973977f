//! Makes an instance a peer, so that any MCP client can hold a conversation.
//!
//! That happens at the client's first tool call, so one that only lists the tools stays out of
//! `peers`. A program that uses the HTTP API directly may never read, so it becomes a peer only
//! when it calls a tool that needs an inbox.

use nexus_contract::ApiError;
use nexus_contract::conversations::SetProfile;
use nexus_contract::http::ToolCall;
use nexus_contract::mail::{Broadcast, Read, Reply, Send};
use nexus_contract::tool::Tool as _;
use nexus_domain::command::{Client, ConversationCommand, Status};
use nexus_domain::conversations::caller_row;
use nexus_domain::{Command, limits, names};
use nexus_node_core::agent_tokens::Bearer;
use nexus_node_core::caller::{self, Caller, CallerState};
use nexus_node_core::{Call, Context, clients, errors};

/// The tools that only a peer can use.
const PEER_TOOLS: [&str; 5] =
    [Send::NAME, Read::NAME, Reply::NAME, Broadcast::NAME, SetProfile::NAME];
/// The start of the instance ids of the command line, whose people have their own inboxes.
const COMMAND_LINE_PREFIX: &str = "cli-";

/// Returns the name that a call's instance would get as a peer; `None` if it cannot become one.
pub(crate) fn wanted_name(request: &ToolCall, bearer: Option<&Bearer>) -> Option<String> {
    let id = request.instance_id.as_deref()?;
    let name = match bearer {
        // The agent of a run has a session. Any other token gives its own name.
        Some(bearer) => (!bearer.is_run()).then(|| bearer.name().to_owned())?,
        None if id.starts_with(COMMAND_LINE_PREFIX) => return None,
        // Such clients would consume each other's messages.
        None if caller::is_shared_by_address(request) => return None,
        None if request.instance_given || request.cwd.is_none() => id.to_owned(),
        None => client_in_folder(request),
    };
    Some(names::clean(&name).chars().take(limits::NAME_CHARS_MAX).collect())
}

/// Returns a name such as `cursor@shop`.
fn client_in_folder(request: &ToolCall) -> String {
    let client = request.client_name.as_deref().map(str::trim).filter(|name| !name.is_empty());
    let client = client.unwrap_or("mcp").to_lowercase();
    let cwd = request.cwd.as_deref().unwrap_or_default();
    match cwd.rsplit(['/', '\\']).find(|part| !part.is_empty()) {
        Some(folder) => format!("{client}@{folder}"),
        None => client,
    }
}

/// Makes the calling instance a peer if the call asks for that, and returns whether it is one.
///
/// # Errors
/// If the tool needs a peer, and the log does not register one. Other tools run without it.
pub(crate) async fn admit(
    context: &Context,
    call: &Call<'_>,
    name: Option<String>,
    wants_news: bool,
) -> Result<bool, ApiError> {
    let CallerState::Known(caller) = &call.caller else { return Ok(false) };
    if caller.client != Client::Instance {
        return Ok(false);
    }

    let is_needed = PEER_TOOLS.contains(&call.tool);
    let row = context.cluster.read_local(|view| caller_row(view, &caller.id));
    let peer = row.map_err(errors::read_failed)?.filter(|row| row.is_peer());
    if !is_needed && !wants_news {
        return Ok(peer.is_some());
    }

    // A tool that needs no peer must not wait for a majority.
    let can_write = || context.cluster.unavailable_reason().is_none();
    if let Some(peer) = peer {
        if peer.status == Status::Offline && can_write() {
            context.register(call, caller).await.ok();
        }
        return Ok(true);
    }

    let Some(name) = name else { return Ok(false) };
    if !is_needed && !can_write() {
        return Ok(false);
    }
    match appear(context, call, caller, name).await {
        Ok(()) => Ok(true),
        Err(error) if is_needed => Err(error),
        Err(_only_for_direct_messages) => Ok(false),
    }
}

/// Returns whether the caller is a peer that has to confirm its messages.
pub(crate) fn confirms_itself(call: &Call<'_>) -> bool {
    call.known_caller().is_some_and(|caller| {
        let is_peer = caller.client != Client::Instance || call.is_from_instance_peer;
        is_peer && clients::confirms_itself(&caller.id)
    })
}

async fn appear(
    context: &Context,
    call: &Call<'_>,
    caller: &Caller,
    name: String,
) -> Result<(), ApiError> {
    // The request id belongs to the tool's own command.
    let call =
        Call { request_id: None, ..Call::new(call.tool, CallerState::Known(caller.clone())) };
    let command = Command::Conversation(ConversationCommand::Appear { name });
    context.propose(&call, command).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_the_given_id_or_else_the_client_and_its_folder() {
        for (id, is_given, client, cwd, expected) in [
            ("builder", true, Some("cursor"), Some("/src/shop"), Some("builder")),
            ("ci+1", true, None, None, Some("ci-1")),
            ("mcp-a", false, Some("Claude Desktop"), Some("/"), Some("claude-desktop")),
            ("mcp-a", false, Some("cursor"), Some("/src/shop/"), Some("cursor@shop")),
            ("mcp-a", false, Some(" "), Some(r"C:\src\shop"), Some("mcp@shop")),
            ("script", false, None, None, Some("script")),
            ("mcp-http-cursor", false, Some("cursor"), None, None),
            ("http-10.0.0.9-client", false, None, None, None),
            ("cli-ann", true, None, None, None),
        ] {
            let request = ToolCall {
                instance_id: Some(id.to_owned()),
                instance_given: is_given,
                client_name: client.map(str::to_owned),
                cwd: cwd.map(str::to_owned),
                ..ToolCall::default()
            };
            assert_eq!(wanted_name(&request, None).as_deref(), expected, "{id}");
        }
    }
}
