//! The argument `confirm` of `read`, with which a client without hooks says what has reached it.
//! `raft/domain/src/conversation/chat/cursor.rs` has the rule.

use nexus_contract::mail::CONFIRM_NOTHING;
use nexus_contract::{ApiError, Violation};
use nexus_domain::command::{Confirmation, MailCommand};
use nexus_domain::{Command, mail};
use nexus_node_core::outbox::QueuedMessage;
use nexus_node_core::{Call, Context, ToolOutput, errors};
use serde_json::Value;

use super::parse_message_id;
use crate::messaging::delivery::Delivery;

/// Returns the call with the confirmation that its argument states.
///
/// # Errors
/// If the argument is no message's id.
pub(super) fn with_confirmation<'a>(
    context: &Context,
    delivery: &Delivery,
    call: &Call<'a>,
    given: Option<&str>,
) -> Result<Call<'a>, ApiError> {
    // An offer that is probably lost must not count.
    let given = given.or(call.follows_lost_read.then_some(CONFIRM_NOTHING));
    let Some(given) = given else { return Ok(call.clone()) };
    let reader = &call.require_caller()?.id;

    let upto = if given.eq_ignore_ascii_case(CONFIRM_NOTHING) || given == "0" {
        0
    } else if let Some(id) = parse_message_id(given) {
        id
    } else if let Some(upto) = queued_number(context, reader, given) {
        context.outbox.confirm_reads(reader, |number, _| number <= upto);
        delivery.last_logged_before(reader, given)
    } else {
        let rule = format!("is no messageId; give that of your last message, or {CONFIRM_NOTHING}");
        return Err(ApiError::invalid_arguments(call.tool, Violation::new("confirm", rule)));
    };

    // Hooks confirm for their agent, and `by_people` has the rule for people.
    if call.confirmation.is_none() {
        return Ok(call.clone());
    }
    delivery.note_named(reader, upto);
    // Such a read gives the same messages whenever it is repeated, so it needs no request id.
    Ok(Call { confirmation: Some(Confirmation::Upto(upto)), request_id: None, ..call.clone() })
}

/// Returns the number in an id such as `queued-12`; 0 if the reader has no such message here.
fn queued_number(context: &Context, reader: &str, given: &str) -> Option<u64> {
    let number = QueuedMessage::parse_id(given)?;
    let is_own = context.outbox.addressed_to(reader).iter().any(|it| it.number == number);
    Some(if is_own { number } else { 0 })
}

/// Records a confirmation before a wait, so that the senders' receipts need not wait too. If that
/// fails, the read after the wait records it.
pub(super) async fn confirm_now(context: &Context, call: &Call<'_>) -> Result<(), ApiError> {
    let reader = &call.require_caller()?.id;
    if call.confirmation.is_none() || context.cluster.unavailable_reason().is_some() {
        return Ok(());
    }
    let position =
        context.cluster.read_local(|it| mail::read_position(it, reader, call.confirmation));
    let position = position.map_err(errors::read_failed)?;
    if position.moves_cursor && position.readable.after == position.readable.upto {
        let confirm =
            MailCommand::Take { limit: 0, confirmation: call.confirmation, is_late: None };
        let call = Call { request_id: None, ..call.clone() };
        context.propose(&call, Command::Mail(confirm)).await.ok();
    }
    Ok(())
}

/// Marks the messages of a result that their reader has already fetched by their id.
pub(super) fn mark_fetched(delivery: &Delivery, reader: &str, output: &mut ToolOutput) {
    let messages = output.get_mut("messages").and_then(Value::as_array_mut);
    for message in messages.into_iter().flatten().filter_map(Value::as_object_mut) {
        let id = message.get("messageId").and_then(Value::as_str).unwrap_or_default();
        if delivery.has_fetched(reader, id) {
            message.insert("again".to_owned(), true.into());
        }
    }
}

/// Remembers the log's last message in a result that ends with one from the outbox.
pub(super) fn note_result(delivery: &Delivery, reader: &str, output: &ToolOutput) {
    let Some(queued) = last_id(output).filter(|id| parse_message_id(id).is_none()) else { return };
    let messages = output.get("messages").and_then(Value::as_array).into_iter().flatten();
    let logged = messages.filter_map(|it| parse_message_id(it.get("messageId")?.as_str()?)).max();
    delivery.note_queued_result(reader, queued, logged.unwrap_or(0));
}

/// Returns the id of the last message in the result of a read.
pub(super) fn last_id(output: &ToolOutput) -> Option<&str> {
    let last = output.get("messages").and_then(Value::as_array)?.last()?;
    last.get("messageId")?.as_str()
}

/// Returns the advice to confirm the messages of a result, for a reader that has to.
pub(super) fn advice(call: &Call<'_>, output: &ToolOutput) -> Option<String> {
    let id = call.confirmation.and(last_id(output))?;
    Some(format!("In your next read, pass confirm \"{id}\", so that none of these comes again."))
}
