//! Applies the queued changes to tasks, in order and once each, when a majority is reachable.

use data_encoding::BASE64;
use nexus_contract::ErrorCode;
use nexus_domain::{Command, Rejection, codec};
use nexus_raft::ProposeError;
use nexus_rt::boxed;
use tokio_util::sync::CancellationToken;

use super::flush::{outcome_of, outcome_of_error};
use super::{QUORUM_TIMEOUT, RETRY_DELAY, wait_for_tick};
use crate::caller::{Caller, CallerState};
use crate::clients;
use crate::context::{Call, Context};
use crate::errors::{self, WriteError};
use crate::outbox::{OutboxError, StoredAction};

/// The refusal of an action whose earlier attempt the log no longer remembers.
const IN_DOUBT: &str = "the connection broke while it was being sent, more than 12 hours ago, so \
                        it may or may not have been applied: check that before you repeat it";

/// The end of one attempt.
enum Outcome {
    Applied,
    Refused(String),
    /// The action waits, and this attempt has certainly had no effect.
    NotSent,
    /// The action waits, and may have been applied.
    Unknown,
}

/// Applies queued actions whenever there is a quorum.
#[boxed]
pub async fn send_actions(context: Context, token: CancellationToken) {
    let mut changes = context.actions.changes();
    let work = async {
        loop {
            changes.mark_unchanged();
            if context.actions.next().is_none() {
                changes.changed().await.ok();
            } else if !send_next(&context).await {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    };
    Box::pin(token.run_until_cancelled(work)).await;
}

/// Tries the oldest action if a quorum answers, and returns whether it has ended.
async fn send_next(context: &Context) -> bool {
    if !context.cluster.ready(QUORUM_TIMEOUT).await || !wait_for_tick(context).await {
        return false;
    }
    let Some(action) = context.actions.next() else { return true };
    Box::pin(send(context, action)).await.unwrap_or_else(|error| {
        tracing::warn!("outbox: {}", nexus_rt::error_chain(&error));
        false
    })
}

async fn send(context: &Context, action: StoredAction) -> Result<bool, OutboxError> {
    let actions = &context.actions;
    let id = action.shown.id;
    let earlier = action.last_tick;
    let last_tick = earlier.unwrap_or_else(|| context.retry_deadline());
    let with = |last_tick| move |it| Some(StoredAction { last_tick, ..it });

    // Save the deadline before proposing, because the action may then be in the log and must not be
    // discarded. If it has been discarded already, there is nothing to send.
    if earlier.is_none() && !actions.change(id, with(Some(last_tick))).await? {
        return Ok(true);
    }

    match attempt(context, &action, last_tick).await {
        Outcome::Applied => actions.change(id, |_| None).await,
        Outcome::Refused(why) => {
            let refuse = |mut it: StoredAction| {
                it.shown.refusal = Some(why);
                Some(it)
            };
            actions.change(id, refuse).await
        }
        Outcome::NotSent if earlier.is_none() => {
            actions.change(id, with(None)).await.map(|_| false)
        }
        Outcome::NotSent | Outcome::Unknown => Ok(false),
    }
}

async fn attempt(context: &Context, action: &StoredAction, last_tick: u64) -> Outcome {
    let bytes = BASE64.decode(action.command.as_bytes()).unwrap_or_default();
    let Ok(command) = codec::decode_value::<Command>(&[], &bytes) else {
        return Outcome::Refused("its file in the outbox is damaged".to_owned());
    };

    let id = action.shown.by.clone();
    let caller =
        Caller { client: clients::client_of(&id), id, incarnation: None, cwd: String::new() };
    let call = Call { last_tick, ..Call::new("task", CallerState::Known(caller)) };

    let rejection =
        match context.try_propose(&call, Some(action.request_id.clone()), &command).await {
            Ok(Ok(_)) => return Outcome::Applied,
            Ok(Err(ProposeError::Rejected(rejection))) => rejection,
            Ok(Err(ProposeError::NoQuorum { .. } | ProposeError::Busy { .. })) => {
                return Outcome::NotSent;
            }
            Ok(Err(error @ ProposeError::TooLarge { .. })) => {
                return Outcome::Refused(error.to_string());
            }
            Ok(Err(_)) => return Outcome::Unknown,
            // Errors of this level come from registering the caller, before the command is
            // proposed.
            Err(error) if error.code == ErrorCode::UnknownOutcome => return Outcome::NotSent,
            Err(error) if outcome_of_error(&error).is_none() => return Outcome::NotSent,
            Err(error) => return Outcome::Refused(error.to_string()),
        };

    // After an earlier attempt the outcome is unknown. A first one is retried with a new deadline.
    if rejection == Rejection::TooLate {
        let in_doubt = |_| Outcome::Refused(IN_DOUBT.to_owned());
        return action.last_tick.map_or(Outcome::NotSent, in_doubt);
    }
    if outcome_of(&rejection).is_none() {
        return Outcome::NotSent;
    }
    Outcome::Refused(explain(context, &command, rejection))
}

fn explain(context: &Context, command: &Command, rejection: Rejection) -> String {
    if let Command::Board(command) = command
        && let Some((task, read)) = command.read_revision()
        && context.work_of(task).is_some_and(|work| work.revision() != read)
    {
        return format!("task {task} has changed since this machine last saw it: review it again");
    }
    let failed = WriteError::new("task", ProposeError::Rejected(rejection));
    errors::explain_missing(failed).describe(|_| None)
}
