//! Sends messages, or queues them in this machine's outbox while there is no quorum.
//!
//! Messages keep their order and their request id, so each arrives once (decision 107). `flush`
//! sends the queued messages, and `actions` the queued changes to tasks. `copies` finds out whether
//! a message has arrived, once the log has forgotten its request id.

mod actions;
mod copies;
mod flush;
mod local_reads;
mod recipients;

use std::sync::atomic::Ordering;
use std::time::Duration;

pub use actions::send_actions;
pub use flush::send_queued;
use nexus_contract::chat::Category;
use nexus_contract::outbox::QueuedAction;
use nexus_contract::{ApiError, CatchingUp, ErrorCode};
use nexus_domain::cluster::member;
use nexus_domain::command::mail::MailCommand;
use nexus_domain::command::{self, ChatCommand};
use nexus_domain::{Command, MeetingCommand, Rejection};
use nexus_raft::{Committed, ProposeError};
use nexus_rt::boxed;
use recipients::resolve_for_queue;
pub use recipients::{is_active_here, named_or_id};

use crate::caller::Caller;
use crate::context::{Call, Context};
use crate::errors::{self, WriteError};
use crate::outbox::{
    Address, GeneratedId, LocalDelivery, Post, QueuedMessage, Sender, new_request_id,
};

/// The time that a message waits for earlier queued messages of the same sender.
const ORDERING_TIMEOUT: Duration = Duration::from_secs(5);
/// The time that a sender waits for the log before the message is queued.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(4);
/// The timeout of one check for a quorum.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay between checks for a quorum, and after a failed attempt.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The interval between checks for this node's start in the log.
const START_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The result of posting a message.
#[derive(Debug)]
pub enum Posted {
    /// It is in the log.
    Sent(Committed),
    /// It is queued on this machine.
    Queued(Box<QueuedMessage>),
}

/// The outcome of the first attempt to send a message, which decides how it is queued.
enum FirstAttempt {
    /// It was certainly not sent.
    NotSent,
    /// It was not sent, because it answers the queued message with this number.
    Answering(u64),
    /// It may have been sent under the request id that its sender gave.
    AsGiven,
    /// It may have been sent under an id that this node made.
    UnderGeneratedId(GeneratedId),
}

/// Returns the number of messages that are queued on this machine.
pub fn queued_count(context: &Context) -> usize {
    context.outbox.waiting_since().map_or(0, |(count, _)| count)
}

/// Returns the changes to tasks, and then the messages, that wait or were refused on this machine.
pub fn unsent(context: &Context) -> Vec<QueuedAction> {
    let mut all = context.actions.list();
    all.extend(context.outbox.unsent().iter().map(QueuedMessage::as_action));
    all
}

/// Sends a message, or queues it if no majority answers.
///
/// # Errors
/// If the log refuses the message, or it can be neither sent nor queued.
#[boxed]
pub async fn post(context: &Context, call: &Call<'_>, post: Post) -> Result<Posted, WriteError> {
    let caller = call.require_caller()?;

    // A retry of a call whose message is in the outbox must not queue it again.
    let earlier = call.request_id.and_then(|id| context.outbox.find_by_request_id(&caller.id, id));
    if let Some(queued) = earlier {
        if queued.is_queued() && queued.post != post {
            let reused = ProposeError::Rejected(Rejection::RequestReused);
            return Err(WriteError::new(call.tool, reused));
        }
        if queued.is_queued() && !wait_for_earlier(context, &caller.id).await {
            return Ok(Posted::Queued(Box::new(queued)));
        }
        // The message has left the queue. If it was sent, its request id gets the same answer.
        let sent = propose_post(context, call, &post, [&post.to, &queued.to]).await?;
        return sent.map(Posted::Sent).map_err(|error| WriteError::new(call.tool, error));
    }

    // Queue behind the sender's earlier messages, or this one would overtake them.
    let began_at = context.clock.boot_millis();
    if context.outbox.is_on()
        && !(wait_for_earlier(context, &caller.id).await && wait_for_tick(context).await)
    {
        let queued = queue(context, call, caller, &post, FirstAttempt::NotSent, began_at).await?;
        if let Some(queued) = queued {
            return Ok(Posted::Queued(Box::new(queued)));
        }
        // Only the log can find this recipient.
        check_nothing_queued(context, &caller.id)?;
    }

    let (failed, attempt) = match send_now(context, call, &post).await {
        Ok(Some(committed)) => return Ok(Posted::Sent(committed)),
        Ok(None) => (None, FirstAttempt::AsGiven),
        Err(error) => match classify_attempt(context, call, &error) {
            Some(attempt) if context.outbox.is_on() => (Some(error), attempt),
            Some(_) | None => return Err(error),
        },
    };

    // No majority has answered. If the message cannot be queued either, return the attempt's error,
    // or after a timeout wait for the log again.
    match (queue(context, call, caller, &post, attempt, began_at).await?, failed) {
        (Some(queued), _) => Ok(Posted::Queued(Box::new(queued))),
        (None, Some(error)) => Err(error),
        (None, None) => context.propose(call, command(&post, &post.to)).await.map(Posted::Sent),
    }
}

/// Waits until a sender's queued messages are sent, before a message that is never queued.
///
/// # Errors
/// If some are still queued, so that the message would overtake them.
#[boxed]
pub async fn wait_for_outbox(context: &Context, sender: &str) -> Result<(), ApiError> {
    wait_for_earlier(context, sender).await;
    check_nothing_queued(context, sender)
}

fn check_nothing_queued(context: &Context, sender: &str) -> Result<(), ApiError> {
    if !context.outbox.has_waiting(sender) {
        return Ok(());
    }
    let text = "nothing was sent: your earlier messages are still queued on this machine, and only \
                a message to a recipient that it knows can queue behind them. Send it again once \
                they are sent";
    let code = if context.outbox.is_cut_off() { ErrorCode::NoQuorum } else { ErrorCode::Busy };
    Err(ApiError::new(code, text).with_retry_after(1))
}

/// Queues the reply to a message that is still queued itself, and so has no id in the log yet.
///
/// # Errors
/// If the reply cannot be queued.
#[boxed]
pub async fn queue_reply(
    context: &Context,
    call: &Call<'_>,
    post: Post,
    question: u64,
) -> Result<QueuedMessage, ApiError> {
    let attempt = FirstAttempt::Answering(question);
    let now = context.clock.boot_millis();
    let queued = queue(context, call, call.require_caller()?, &post, attempt, now).await?;
    queued.ok_or_else(|| {
        let text = "cannot queue the reply on this machine: send it again once a majority of the \
                    machines is reachable";
        ApiError::new(ErrorCode::NoQuorum, text).with_retry_after(1)
    })
}

/// Classifies a failed attempt. Returns `None` if the message must not be queued.
fn classify_attempt(
    context: &Context,
    call: &Call<'_>,
    error: &WriteError,
) -> Option<FirstAttempt> {
    match (error.code(), &error.error.request_id) {
        (ErrorCode::NoQuorum, _) => Some(FirstAttempt::NotSent),
        (ErrorCode::UnknownOutcome, Some(id)) if Some(id.as_str()) == call.request_id => {
            Some(FirstAttempt::AsGiven)
        }
        (ErrorCode::UnknownOutcome, Some(id)) => {
            let id = GeneratedId { nonce: context.cluster.nonce(), open: Some(id.clone()) };
            Some(FirstAttempt::UnderGeneratedId(id))
        }
        (_, _) => None,
    }
}

/// Proposes a message. Returns `None` after a timeout: the outbox then retries with the same
/// request id, which reveals the outcome.
async fn send_now(
    context: &Context,
    call: &Call<'_>,
    post: &Post,
) -> Result<Option<Committed>, WriteError> {
    let command = command(post, &post.to);
    if let Some(id) = call.request_id
        && context.outbox.is_on()
    {
        let sending = context.try_propose(call, Some(id.to_owned()), &command);
        match tokio::time::timeout(PROPOSE_TIMEOUT, sending).await {
            Err(_elapsed) => return Ok(None),
            // The sender has used up its request ids, so send the message without one below.
            Ok(Ok(Err(ProposeError::Rejected(Rejection::TooManyRequests { .. }))))
                if call.id_is_optional => {}
            Ok(outcome) => {
                let outcome = outcome?.map(Some);
                return outcome.map_err(|error| WriteError::new(call.tool, error));
            }
        }
    }
    context.propose(call, command).await.map(Some)
}

/// Waits for a sender's queued messages to be sent. Returns `false` on timeout or without a quorum.
async fn wait_for_earlier(context: &Context, sender: &str) -> bool {
    let mut changes = context.outbox.changes();
    let sent = async {
        while context.outbox.has_waiting(sender) {
            if context.outbox.is_cut_off() || changes.changed().await.is_err() {
                return false;
            }
        }
        !context.outbox.is_cut_off()
    };
    tokio::time::timeout(ORDERING_TIMEOUT, sent).await.unwrap_or(false)
}

/// Waits until this node has applied its own start. Returns `false` on timeout.
///
/// Until then, its estimate of the cluster's tick lacks the time for which it was stopped. An
/// attempt that early could get too short a deadline.
async fn wait_for_tick(context: &Context) -> bool {
    let cluster = &context.cluster;
    if context.has_started.load(Ordering::Relaxed) {
        return true;
    }

    let is_starting = || {
        let Ok(Some(own)) = cluster.read_local(|view| member(view, cluster.node())) else {
            return false;
        };
        let has_started = own.nonce == cluster.nonce();
        context.has_started.fetch_or(has_started, Ordering::Relaxed);
        !has_started
    };

    let started = async {
        while is_starting() {
            tokio::time::sleep(START_POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(PROPOSE_TIMEOUT, started).await.is_ok()
}

/// Queues a message. `began_at` is the boot time before the first attempt.
///
/// Returns `None` if the recipient is unknown on this node, or if the outbox refuses a message that
/// may be in the log: the outbox's error would say that nothing was sent.
async fn queue(
    context: &Context,
    call: &Call<'_>,
    caller: &Caller,
    post: &Post,
    attempt: FirstAttempt,
    began_at: u64,
) -> Result<Option<QueuedMessage>, ApiError> {
    let known =
        context.cluster.read_local(|view| resolve_for_queue(context, view, &caller.id, &post.to));
    let Some((known, reader)) = known.map_err(errors::read_failed)? else { return Ok(None) };

    let queued_at = context.clock.wall_millis();
    let (was_tried, generated_id, answers) = match attempt {
        FirstAttempt::NotSent => (false, None, None),
        FirstAttempt::Answering(question) => (false, None, Some(question)),
        FirstAttempt::AsGiven => (true, None, None),
        FirstAttempt::UnderGeneratedId(id) => (true, Some(id), None),
    };

    // The machine may have slept since the first attempt, and a retry must not outlive the log's
    // record of that attempt.
    let age = if was_tried { context.clock.boot_millis().saturating_sub(began_at) } else { 0 };
    let mut message = QueuedMessage {
        number: 0,
        from: Sender { id: caller.id.clone(), cwd: caller.cwd.clone() },
        request_id: call.request_id.map_or_else(new_request_id, str::to_owned),
        renewed_id: None,
        // A retry must propose the same command, so a tried message keeps its address.
        to: if was_tried { post.to.clone() } else { known.clone() },
        post: post.clone(),
        queued_at,
        last_tick: context.retry_deadline().saturating_sub(age),
        baseline: None,
        was_tried,
        generated_id,
        end: None,
        ended_at: 0,
        was_notified: false,
        local: reader.map(|reader| LocalDelivery {
            reader,
            bytes: post.text.len(),
            answers,
            ..LocalDelivery::default()
        }),
    };

    // Even an untried message may repeat a call that was sent before this node restarted, unless
    // that call had to queue behind others too.
    if was_tried || !context.outbox.has_waiting(&caller.id) {
        let node = context.cluster.node();
        let baseline =
            context.cluster.read_local(|view| copies::baseline(view, node, &message, known));
        message.baseline = Some(baseline.map_err(errors::read_failed)?);
    }

    match context.outbox.add(message).await {
        Ok(queued) => Ok(Some(queued)),
        Err(error) => {
            tracing::warn!("{}: not queued: {}", call.tool, nexus_rt::error_chain(&error));
            if was_tried { Ok(None) } else { Err(error.to_api_error()) }
        }
    }
}

/// Proposes a message to the first address. Retries with the second if the request id was already
/// used with another command.
async fn propose_post(
    context: &Context,
    call: &Call<'_>,
    post: &Post,
    [first, second]: [&Address; 2],
) -> Result<Result<Committed, ProposeError>, ApiError> {
    let id = call.request_id.map(str::to_owned);
    let outcome = context.try_propose(call, id.clone(), &command(post, first)).await?;
    match outcome {
        Err(ProposeError::Rejected(Rejection::RequestReused)) if first != second => {
            context.try_propose(call, id, &command(post, second)).await
        }
        outcome => Ok(outcome),
    }
}

/// Returns the command that posts a message to an address.
fn command(post: &Post, to: &Address) -> Command {
    let Post { text, category, expects_reply, wake, notify_when_idle, .. } = post.clone();
    let is_question = post.is_question.then_some(true);
    let category = category.map_or(command::Category::None, into_command);
    let in_room = |room| Command::Chat(ChatCommand::Send { room, text: text.clone(), category });
    match to.clone() {
        Address::Conversation(to) => Command::Mail(MailCommand::Send {
            to,
            text,
            expects_reply,
            wake,
            notify_when_idle,
            is_question,
        }),
        Address::Answer(message) => {
            Command::Mail(MailCommand::Reply { message, text, expects_reply, wake, is_question })
        }
        Address::Global => in_room(command::Room::Global),
        Address::Meeting(id) => in_room(command::Room::Meeting(id)),
        Address::Default => Command::Meeting(MeetingCommand::Post { text, category }),
    }
}

fn into_command(category: Category) -> command::Category {
    match category {
        Category::Proposal => command::Category::Proposal,
        Category::Decision => command::Category::Decision,
        Category::Update => command::Category::Update,
        Category::Chat => command::Category::Chat,
        Category::MeetingStart => command::Category::MeetingStart,
    }
}

/// Describes when a queued message will be sent.
pub fn when_sent(queued: &QueuedMessage, catching_up: Option<CatchingUp>) -> String {
    let condition = match catching_up {
        Some(CatchingUp { applied, target }) => {
            format!("this machine has caught up (it has applied {applied} of {target} changes)")
        }
        None => "a majority of the machines is reachable".to_owned(),
    };
    format!(
        "as soon as {condition}. Until then it waits on this machine, and `nexus inbox --discard \
         {}` withdraws it",
        queued.number
    )
}
