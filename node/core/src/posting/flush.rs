//! Sends the outbox's messages once a majority is reachable, and records the outcome of each.

use std::collections::BTreeSet;

use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::conversations::caller_row;
use nexus_domain::{Rejection, Reply, people};
use nexus_raft::{Committed, ProposeError, View};
use nexus_rt::boxed;
use tokio_util::sync::CancellationToken;

use super::recipients::recipient;
use super::{
    QUORUM_TIMEOUT, RETRY_DELAY, command, copies, local_reads, propose_post, wait_for_tick,
};
use crate::caller::{Caller, CallerState};
use crate::context::{Call, Context};
use crate::outbox::{Address, End, GeneratedId, QueuedMessage};
use crate::{clients, gates};

/// Sends queued messages whenever there is a quorum, and reports those that were read here.
#[boxed]
pub async fn send_queued(context: Context, token: CancellationToken) {
    let mut changes = context.outbox.changes();
    let work = async {
        loop {
            changes.mark_unchanged();
            if context.outbox.waiting_since().is_none() {
                context.outbox.set_cut_off(false);
                if changes.changed().await.is_err() {
                    return;
                }
                continue;
            }

            let has_quorum = context.cluster.ready(QUORUM_TIMEOUT).await;
            context.outbox.set_cut_off(!has_quorum);
            if !has_quorum || !wait_for_tick(&context).await || !flush_queue(&context).await {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    };
    let both = async { tokio::join!(work, local_reads::report_all(&context)) };
    Box::pin(token.run_until_cancelled(both)).await;
}

/// Sends all queued messages, and returns whether none is left. A message that cannot be sent yet
/// blocks the later ones of its sender.
async fn flush_queue(context: &Context) -> bool {
    let mut blocked = BTreeSet::new();
    let mut ended = 0_usize;
    for message in context.outbox.waiting() {
        if blocked.contains(&message.from.id) {
            continue;
        }
        match send_one(context, &message).await {
            Some(end) => {
                let number = message.number;
                let now = context.clock.wall_millis();
                let was_sent = matches!(end, End::Sent { .. });
                tracing::debug!(number, was_sent, "queued message");
                ended = ended.saturating_add(1);
                context.outbox.end(number, end, now).await;
            }
            None => drop(blocked.insert(message.from.id)),
        }
    }
    if ended > 0 {
        tracing::info!(count = ended, "queued messages were sent or have failed");
    }
    blocked.is_empty()
}

/// Turns the reply to a queued message into a reply to the log's copy, and registers a recipient
/// that started without a quorum. Returns `None` if the message has to wait.
async fn prepare(context: &Context, message: &QueuedMessage) -> Option<QueuedMessage> {
    let mut prepared = message.clone();
    let Some(local) = &message.local else { return Some(prepared) };
    // If the question has failed, the reply is sent as a plain message.
    if !message.was_tried
        && let Some(question) = local.answers.and_then(|number| context.outbox.get(number))
        && let End::Sent { message: id } = question.end?
    {
        prepared.to = Address::Answer(id);
        context.outbox.set_address(message.number, Address::Answer(id)).await.ok()?;
    }

    // The log itself adds the owner of a machine, with that machine as their home.
    let is_unknown = |view: &View<'_>| {
        Ok(caller_row(view, &local.reader)?.is_none()
            && people::unregistered_owner(view, &local.reader)?.is_none())
    };
    if context.cluster.read_local(is_unknown).ok()? {
        let id = local.reader.clone();
        let client = clients::client_of(&local.reader);
        let reader = Caller { id, client, incarnation: None, cwd: String::new() };
        let call = Call::new("send", CallerState::Anonymous);
        // If the log refuses the reader, it refuses the message too, and the sender is notified.
        if context.register(&call, &reader).await.is_err_and(|error| error.code.is_retryable()) {
            return None;
        }
    }
    Some(prepared)
}

/// Sends a queued message, and returns its outcome; `None` if it stays queued.
async fn send_one(context: &Context, message: &QueuedMessage) -> Option<End> {
    let message = &begin_attempt(context, prepare(context, message).await?).await?;
    // A generated id ends with the start of the node that made it.
    if message.generated_id.as_ref().is_some_and(|id| id.nonce != context.cluster.nonce()) {
        return find_or_renew(context, message).await;
    }

    let caller = Caller {
        id: message.from.id.clone(),
        client: clients::client_of(&message.from.id),
        // Keeps the conversation's current process registered.
        incarnation: None,
        cwd: message.from.cwd.clone(),
    };
    let call = Call {
        request_id: Some(message.attempt_id()),
        last_tick: message.last_tick,
        ..Call::new("send", CallerState::Known(caller))
    };
    let outcome = match &message.generated_id {
        Some(id) => send_under_generated_id(context, &call, message, id.clone()).await,
        None => send_as_given(context, &call, message).await,
    };

    match outcome {
        Ok(Ok(Committed { reply: Reply::Held { gate, .. }, .. })) => {
            Some(End::Refused { why: gates::advice(gate) })
        }
        Ok(Ok(committed)) => Some(End::Sent { message: number_of(&committed.reply) }),
        Ok(Err(ProposeError::Rejected(Rejection::TooLate | Rejection::RequestExpired))) => {
            find_or_renew(context, message).await
        }
        Ok(Err(ProposeError::Rejected(rejection))) => outcome_of(&rejection),
        Ok(Err(_)) => None,
        Err(error) => outcome_of_error(&error),
    }
}

/// Saves that a message may be in the log from now on, which must be known after a crash too.
/// Returns the message as it is to be proposed; `None` if it has to wait or was discarded.
async fn begin_attempt(context: &Context, message: QueuedMessage) -> Option<QueuedMessage> {
    if message.was_tried {
        return context.outbox.get(message.number).filter(QueuedMessage::is_queued);
    }

    let node = context.cluster.node();
    let read = |view: &View<'_>| copies::baseline(view, node, &message, message.to.clone());
    let baseline = context.cluster.read_local(read).ok()?;
    let tried = context.outbox.set_tried(message.number, baseline, context.retry_deadline()).await;
    tried.inspect_err(|error| tracing::warn!("outbox: {}", nexus_rt::error_chain(error))).ok()?
}

/// Handles a message whose request id can no longer be used. If no earlier attempt has arrived, it
/// stays queued under a new id. The local state has all such attempts, because it has applied the
/// entry that ended the id.
async fn find_or_renew(context: &Context, message: &QueuedMessage) -> Option<End> {
    let find = |view: &View<'_>| {
        let to = recipient(view, &message.from.id, &message.to)?;
        let to = to.unwrap_or_else(|| message.to.clone());
        copies::find(view, context.cluster.node(), message, to)
    };
    if let Some(id) = context.cluster.read_local(find).ok()? {
        return Some(End::Sent { message: id });
    }

    if let Err(error) = context.outbox.renew(message.number, context.retry_deadline()).await {
        tracing::warn!("outbox: {}", nexus_rt::error_chain(&error));
    }
    None
}

/// Sends a message under its sender's request id.
async fn send_as_given(
    context: &Context,
    call: &Call<'_>,
    message: &QueuedMessage,
) -> Result<Result<Committed, ProposeError>, ApiError> {
    // Uses the original address, unless it now resolves to another recipient.
    let resolve = |view: &View<'_>| recipient(view, &message.from.id, &message.post.to);
    let resolved = context.cluster.read_local(resolve).ok().flatten();
    let given = &message.post.to;
    let exact = &message.to;
    let addresses = if resolved.as_ref() == Some(exact) { [given, exact] } else { [exact, given] };

    let outcome = propose_post(context, call, &message.post, addresses).await?;
    match outcome {
        Err(ProposeError::Rejected(Rejection::TooManyRequests { .. })) => {
            let generated_id = GeneratedId { nonce: context.cluster.nonce(), open: None };
            send_under_generated_id(context, call, message, generated_id).await
        }
        outcome => Ok(outcome),
    }
}

/// Sends a message under a generated request id, because its sender has reached the daily limit.
async fn send_under_generated_id(
    context: &Context,
    call: &Call<'_>,
    message: &QueuedMessage,
    id: GeneratedId,
) -> Result<Result<Committed, ProposeError>, ApiError> {
    // Save the nonce before proposing, so that a restart looks for the message in the log.
    save_generated_id(context, message.number, id.clone()).await?;
    let command = command(&message.post, &message.to);
    let outcome = context.try_propose(call, id.open.clone(), &command).await?;
    if let Err(ProposeError::Unknown { request, .. }) = &outcome {
        save_generated_id(
            context,
            message.number,
            GeneratedId { open: Some(request.clone()), ..id },
        )
        .await?;
    }
    Ok(outcome)
}

async fn save_generated_id(
    context: &Context,
    number: u64,
    id: GeneratedId,
) -> Result<(), ApiError> {
    context.outbox.set_generated_id(number, id).await.map_err(|error| {
        tracing::warn!("outbox: {}", nexus_rt::error_chain(&error));
        ApiError::new(ErrorCode::Busy, "the outbox cannot be written")
    })
}

/// Returns the outcome for a rejection; `None` if a retry may succeed.
pub(super) fn outcome_of(rejection: &Rejection) -> Option<End> {
    match rejection {
        Rejection::TooLate
        | Rejection::NotHere { .. }
        | Rejection::TooManyRequests { .. }
        | Rejection::Busy { .. } => None,
        Rejection::RequestReused
        | Rejection::RequestExpired
        | Rejection::Invalid { .. }
        | Rejection::NotFound { .. }
        | Rejection::Conflict { .. }
        | Rejection::TaskChanged { .. }
        | Rejection::TextChanged { .. }
        | Rejection::Forbidden { .. }
        | Rejection::Full { .. }
        | Rejection::Impossible { .. } => Some(End::Refused { why: rejection.to_string() }),
    }
}

/// Returns the outcome for an error from before the proposal; `None` if a retry may succeed. A
/// failure of this node says nothing about the message, which is then sent after a restart.
pub(super) fn outcome_of_error(error: &ApiError) -> Option<End> {
    let has_node_failed = matches!(error.code, ErrorCode::Internal | ErrorCode::DiskFull);
    (!error.code.is_retryable() && !has_node_failed)
        .then(|| End::Refused { why: error.to_string() })
}

/// Returns the message number in a reply of the log.
#[expect(clippy::wildcard_enum_match_arm, reason = "only these answer a command that posts")]
fn number_of(reply: &Reply) -> u64 {
    match reply {
        Reply::Sent { id, .. } | Reply::Posted { id } | Reply::PostedIn { id, .. } => *id,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_ends_a_message_unless_it_may_be_accepted_later() {
        assert_eq!(outcome_of(&Rejection::TooLate), None);
        assert_eq!(outcome_of(&Rejection::TooManyRequests { limit: 1 }), None);
        let refused = outcome_of(&Rejection::Full { what: "the inbox is full".into() });
        assert_eq!(refused, Some(End::Refused { why: "the inbox is full".into() }));
    }

    #[test]
    fn a_failing_node_keeps_its_queued_messages() {
        let outcome = |code| outcome_of_error(&ApiError::new(code, "it failed"));
        assert_eq!(outcome(ErrorCode::DiskFull), None);
        assert_eq!(outcome(ErrorCode::Internal), None);
        assert!(matches!(outcome(ErrorCode::Conflict), Some(End::Refused { .. })));
    }
}
