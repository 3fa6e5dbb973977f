//! Tool calls with an agent token: runs the blocking [`Remote`] client on a thread.

use std::sync::Arc;
use std::time::Duration;

use nexus_contract::client_url::ENV_URL;
use nexus_contract::http::{PATH_CALL, ToolAnswer, ToolCall};
use nexus_contract::{ApiError, ErrorCode, Hint, Reason, catalog};
use nexus_rt::{CancellationToken, Jobs};
use serde_json::{Map, Value};

use super::{is_from_log, refused_after_unknown_outcome, unknown_outcome};
use crate::remote::{Remote, Request};
use crate::waiting;

/// The time beyond its wait that a waiting read may take. After a failover, the next node would
/// wait the whole time again, and the client's own timeout would come first.
const WAIT_MARGIN: Duration = Duration::from_secs(5);

/// Returns the error for an action that needs a node on this machine, such as "run this command".
#[must_use]
pub fn needs_own_node(action: &str) -> ApiError {
    let fix = format!("do it on a machine with a node, or unset {ENV_URL} if this one has a node");
    ApiError::because(Reason::NotAllowed, format!("the agent token in {ENV_URL} cannot {action}"))
        .with_hint(Hint::text(fix))
}

/// Calls a tool. A failover repeats the call only if that cannot have a second effect.
pub(super) async fn call(
    remote: Arc<Remote>,
    call: &ToolCall,
    timeout: Duration,
) -> Result<Map<String, Value>, ApiError> {
    let is_write = !catalog::find(&call.tool).is_some_and(|spec| spec.hints.read_only);
    let wait = waiting::duration(call);
    let timeout = if wait.is_zero() { timeout } else { timeout.max(wait + WAIT_MARGIN) };
    let request_id = call.request_id.as_deref();
    let is_repeatable = !is_write || request_id.is_some();
    let body = serde_json::to_vec(call).map_err(ApiError::internal)?;
    let jobs = Jobs::new();
    let dropped = CancellationToken::new();
    let _cancel_on_drop = dropped.clone().drop_guard();
    let send = move || {
        let is_abandoned = &|| dropped.is_cancelled();
        let body = Some(body.as_slice());
        remote.send(&Request { path: PATH_CALL, body, timeout, is_repeatable, is_abandoned })
    };
    let answer = match jobs.blocking("tool call", send).await.map_err(ApiError::internal)? {
        Ok(answer) => answer,
        Err(unanswered) if unanswered.was_sent && is_write => {
            let error = unanswered.into_api_error().describe_call();
            let text = format!("{error}; the call may or may not have been done");
            return Err(unknown_outcome(&text, request_id));
        }
        // Callers retry an unreachable node, which would only delay this error.
        Err(unanswered) if unanswered.is_permanent() => {
            return Err(unanswered.into_api_error().with_code(ErrorCode::Unauthorized));
        }
        Err(unanswered) => return Err(unanswered.into_api_error()),
    };
    let is_in_doubt = answer.is_repeat && is_write;
    match answer.response.into_body() {
        Ok(body) => serde_json::from_slice::<ToolAnswer>(&body)
            .map(|answer| answer.result)
            .map_err(|error| ApiError::internal(format!("cannot read the response: {error}"))),
        Err(refusal) if is_in_doubt && !is_from_log(refusal.code) => {
            Err(refused_after_unknown_outcome(&refusal, request_id))
        }
        Err(refusal) => Err(refusal),
    }
}
