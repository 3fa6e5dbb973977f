//! Discards a message or a change that is queued on this machine.

use nexus_contract::http::Done;
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_core::outbox::{OutboxError, QueuedMessage};
use nexus_node_core::{Context, posting};
use nexus_node_format::outbox::summary;
use nexus_rt::boxed;

/// Discards a message or an action that waits or was refused.
///
/// # Errors
/// If there is no such entry, it is too late to withdraw it, or its file cannot be changed.
#[boxed]
pub async fn discard(context: &Context, id: &str) -> Result<Done, ApiError> {
    let known = posting::unsent(context).into_iter().find(|action| action.id.to_string() == id);
    let Some(known) = known else {
        let text = format!("no change is queued as {id:.20}: it may have been applied");
        return Err(ApiError::new(ErrorCode::NotFound, text));
    };
    // Actions count from 1, and the number of a message is a time, so the two never meet.
    if let Some(message) = context.outbox.get(known.id) {
        return discard_message(context, &message).await;
    }

    match context.actions.discard(known.id).await.map_err(unwritable)? {
        Some(action) => Ok(Done::new(format!("Discarded. {}", summary(&action)))),
        None => Err(ApiError::new(
            ErrorCode::Conflict,
            "this change was already sent, and may have been applied: wait for its outcome",
        )),
    }
}

async fn discard_message(context: &Context, message: &QueuedMessage) -> Result<Done, ApiError> {
    if message.was_read() {
        let text = "the recipient has already read this message on this machine, so it cannot be \
                    withdrawn";
        return Err(ApiError::new(ErrorCode::Conflict, text));
    }
    context
        .outbox
        .discard(message.number, context.clock.wall_millis())
        .await
        .map_err(unwritable)?;

    // An attempt may have begun just before the message was discarded.
    let was_tried = context.outbox.get(message.number).is_some_and(|now| now.was_tried);
    let doubt = if was_tried && message.is_queued() {
        ", but an earlier attempt may still arrive"
    } else {
        ""
    };
    Ok(Done::new(format!("Discarded{doubt}. {}", summary(&message.as_action()))))
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn unwritable(error: OutboxError) -> ApiError {
    ApiError::internal(nexus_rt::error_chain(&error))
}
