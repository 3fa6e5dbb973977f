//! Discards a change that is queued on this machine.

use nexus_contract::http::Done;
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_core::Context;
use nexus_node_format::outbox::summary;
use nexus_rt::boxed;

/// Discards an action that waits or was refused.
///
/// # Errors
/// If there is no such action, it may have been applied already, or its file cannot be deleted.
#[boxed]
pub async fn discard(context: &Context, id: &str) -> Result<Done, ApiError> {
    let known = context.actions.list().into_iter().find(|action| action.id.to_string() == id);
    let Some(known) = known else {
        let text = format!("no change is queued as {id:.20}: it may have been applied");
        return Err(ApiError::new(ErrorCode::NotFound, text));
    };
    let discarded = context.actions.discard(known.id).await;
    match discarded.map_err(|error| ApiError::internal(nexus_rt::error_chain(&error)))? {
        Some(action) => Ok(Done::new(format!("Discarded. {}", summary(&action)))),
        None => Err(ApiError::new(
            ErrorCode::Conflict,
            "this change was already sent, and may have been applied: wait for its outcome",
        )),
    }
}
