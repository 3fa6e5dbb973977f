//! Reading unread messages with and without a quorum, for `read` and `read_messages`.

use nexus_contract::ApiError;
use nexus_node_core::presence::Position;
use nexus_node_core::{Context, ToolOutput, ToolResult};
use serde_json::Value;

use super::mail::parse_message_id;

/// Takes unread messages, or previews the local ones while there is no quorum. A message that
/// was previewed before is marked `again`.
///
/// `source` names the global chat, or is empty for the inbox; a meeting in the output replaces it.
/// `take` returns `None` without a quorum, and `preview` also returns whether its result is stale.
pub(crate) async fn read_unread<T: Future<Output = Result<Option<ToolOutput>, ApiError>>>(
    context: &Context,
    (reader, source): (&str, &str),
    take: impl Fn() -> T,
    preview: impl Future<Output = Result<(ToolOutput, bool), ApiError>>,
) -> ToolResult {
    let (mut output, is_preview) = if let Some(taken) = take().await? {
        (taken, false)
    } else {
        let (previewed, is_stale) = preview.await?;
        // If the quorum is back by now, the reader need not get these messages twice.
        let taken = if is_stale { None } else { take().await? };
        taken.map_or((previewed, true), |taken| (taken, false))
    };
    let source = output.get("meetingId").and_then(Value::as_str).unwrap_or(source);
    let key = format!("{reader} {source}");
    let (before, mut newest) = (context.presence.previewed(&key), None);
    let messages = output.get_mut("messages").and_then(Value::as_array_mut);
    for message in messages.into_iter().flatten().filter_map(Value::as_object_mut) {
        let Some(position) = position(message) else { continue };
        if before.as_ref().is_some_and(|before| before.covers(&position)) {
            message.insert("again".to_owned(), true.into());
        }
        newest = Some(position);
    }
    if let Some(newest) = newest.filter(|_| is_preview) {
        context.presence.record_preview(&key, newest);
    }
    Ok(output)
}

/// Returns the position of a direct message or a chat message in a tool's output.
fn position(message: &ToolOutput) -> Option<Position> {
    let (id, at) = match message.get("messageId") {
        Some(id) => (parse_message_id(id.as_str()?)?, message.get("createdAt")?),
        None => (message.get("id")?.as_u64()?, message.get("timestamp")?),
    };
    Some(Position { id, at: at.as_str()?.to_owned() })
}
