//! Routes for hooks: event reports, which return at once, and long polls for news and approvals.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::BytesRejection;
use axum::extract::{ConnectInfo, State};
use axum::http::HeaderMap;
use nexus_contract::ApiError;
use nexus_contract::approvals::{AskAnswer, AskCall};
use nexus_contract::hook::{HookAnswer, HookCall, HookStatus, WaitAnswer, WaitCall, WaitKind};
use nexus_node_core::hook::{self, ParsedHook};
use nexus_node_core::{caller, owner};
use tokio::time::Instant;

use crate::respond::{ErrorResponse, parse_body};
use crate::{Shared, tokenless};

/// `POST /api/hook`.
pub(super) async fn receive(
    State(shared): State<Arc<Shared>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<HookAnswer>, ErrorResponse> {
    let since = Instant::now();
    let call: HookCall = parse_body(body)?;
    let event = hook::parse(&call)?;
    owner::check_caller(&shared.node.cluster, &event.id)?;
    let sender = Sender { address: peer.ip(), owns_session: tokenless::has_token(&headers) };
    Ok(Json(answer(&shared, event, &sender, since)?))
}

/// The origin of a hook event.
pub(super) struct Sender {
    pub(super) address: IpAddr,
    /// Set if it may speak for the session on this machine. Any other hook must not end an approval
    /// or name a process that gets signals.
    pub(super) owns_session: bool,
}

/// Records an event that arrived at `since`, and returns the answer for its hook.
pub(super) fn answer(
    shared: &Shared,
    event: ParsedHook,
    sender: &Sender,
    since: Instant,
) -> Result<HookAnswer, ApiError> {
    shared.hook_limiter.take(&event.id, sender.address)?;
    let name = event.name();
    let agents = &shared.node.agents;
    if sender.owns_session {
        agents.hooks.on_hook(&event);
        agents.worker.follow_ups.on_hook(&event);
    }
    agents.worker.progress.on_hook(&event);
    let remark =
        sender.owns_session.then(|| agents.approvals.dialogs.take_notice(&event)).flatten();
    let mut answer = match agents.terminals.override_hook(&event) {
        Some(answer) => answer,
        None => shared.node.delivery.handle_hook(event),
    };
    // A listening hook prints later, and may print only once.
    if let Some(line) = remark
        && answer.wait != Some(WaitKind::Listen)
    {
        answer.output = Some(nexus_adapter::hook::with_system_message(answer.output, line));
    }
    metrics::histogram!("nexus_hook_seconds", "event" => name).record(since.elapsed());
    Ok(answer)
}

/// `GET /api/hook`.
pub(super) async fn status(State(shared): State<Arc<Shared>>) -> Json<HookStatus> {
    Json(shared.node.delivery.status())
}

/// `POST /api/ask`.
pub(super) async fn ask(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<AskAnswer>, ErrorResponse> {
    let call: AskCall = parse_body(body)?;
    tokio::select! {
        answer = shared.node.agents.approvals.wait_for_answer(call) => Ok(Json(answer)),
        () = shared.node.wait_for_stop() => Ok(Json(AskAnswer::default())),
    }
}

/// `POST /api/wait`.
pub(super) async fn wait(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<WaitAnswer>, ErrorResponse> {
    let call: WaitCall = parse_body(body)?;
    // The wait itself reports an invalid id.
    if let Ok(id) = caller::conversation_id("sessionId", call.client, &call.session_id) {
        owner::check_caller(&shared.node.cluster, &id)?;
    }
    // A long poll must not delay the node's shutdown.
    tokio::select! {
        answer = shared.node.delivery.wait(call) => Ok(Json(answer?)),
        () = shared.node.wait_for_stop() => Ok(Json(WaitAnswer::default())),
    }
}
