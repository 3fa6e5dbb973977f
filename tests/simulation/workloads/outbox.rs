//! Messages through the real outbox. A message that was reported as queued or sent arrives exactly
//! once and in its sender's order, or is reported as refused.
//!
//! Each node has one sender, which outlives a crash and retries under the same request id, as
//! `nexus mcp` does. The messages go to a meeting, where no other workload counts them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use nexus_domain::command::Room;
use nexus_domain::{Command, Fault, MeetingCommand, NodeId, Read, Reply, chat, meetings};
use nexus_node_core::Call;
use nexus_node_core::outbox::{Address, End, Post};
use nexus_node_core::posting::{self, Posted};
use nexus_rt::lock;

use super::host::{Host, call_from, read};
use crate::workload::{Node, Violation, Workload};

/// The topic of the meeting.
const TOPIC: &str = "outbox";
/// The maximum number of messages of one sender.
const MESSAGES_MAX: usize = 24;
/// The time after which a sender gives up on a call, long before the log forgets its request id.
const RETRY_MILLIS_MAX: u64 = 3_600_000;

/// The outbox workload. Clones share the same records.
#[derive(Clone, Default)]
pub(crate) struct QueuedMessages(Arc<Mutex<Records>>);

#[derive(Default)]
struct Records {
    /// The id of the meeting, once its start was acknowledged.
    meeting: Option<String>,
    /// The messages of each node's sender, oldest first.
    messages: BTreeMap<NodeId, Vec<Message>>,
    is_winding_down: bool,
}

/// A message, and everything that its sender was told about it.
#[derive(Clone, Debug)]
struct Message {
    /// The text, which is unique and also serves as the request id.
    text: String,
    /// The time of the first call, on the sender's wall clock.
    began_at: u64,
    /// The answer to the last call; `None` while the sender retries.
    answer: Option<Answer>,
    /// The outcome in the outbox.
    end: Option<End>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    /// The message is in the log under this number.
    Sent(u64),
    Queued,
    /// The call failed or was given up, so the message may or may not arrive.
    Unknown,
}

impl Message {
    /// Returns the number under which the message was reported as sent.
    fn reported_number(&self) -> Option<u64> {
        match (self.answer, &self.end) {
            (Some(Answer::Sent(number)), _) => Some(number),
            (_, Some(End::Sent { message })) => Some(*message),
            _ => None,
        }
    }

    /// Returns whether the message was reported as not sent.
    fn has_failed(&self) -> bool {
        matches!(self.end, Some(End::Refused { .. }))
    }

    fn is_finished(&self) -> bool {
        self.answer.is_some_and(|answer| answer != Answer::Queued || self.end.is_some())
    }
}

impl Workload for QueuedMessages {
    fn boot(&self, node: &Node, seed: u64) {
        let host = Host::new(node, seed);
        // The next queued message may prune the outcomes that the last boot recorded.
        self.record_outcomes(&host);
        host.spawn("outbox", posting::send_queued(host.context.clone(), node.jobs.token()));
        host.spawn("outbox outcomes", self.clone().follow_outbox(host.clone()));
        host.spawn("outbox sender", self.clone().send_messages(host.clone()));
    }

    fn check(&self, _node: &Node) -> Result<(), Violation> {
        // Nothing prunes the meeting, so `verify` finds every violation.
        Ok(())
    }

    fn wind_down(&self) {
        lock(&self.0).is_winding_down = true;
    }

    fn unfinished(&self, nodes: &[Node]) -> Option<String> {
        let records = lock(&self.0);
        // The outbox of a lost or removed machine is gone with it.
        let kept = nodes.iter().filter_map(|node| records.messages.get(&node.cluster.node()));
        kept.flatten().find(|it| !it.is_finished()).map(|it| format!("{it:?} has no outcome"))
    }

    fn verify(&self, nodes: &[Node]) -> Result<(), Violation> {
        let records = lock(&self.0);
        let (Some(meeting), Some(node)) = (&records.meeting, nodes.first()) else { return Ok(()) };
        let arrived = node.cluster.read_local(|view| numbers_by_text(view, meeting))?;
        records.messages.values().try_for_each(|messages| verify_sender(messages, &arrived))
    }
}

impl QueuedMessages {
    async fn send_messages(self, host: Host) {
        let meeting = Box::pin(self.find_meeting(&host)).await;
        while let Some(text) = self.next_call(&host) {
            let answer = Box::pin(send(&host, &meeting, &text)).await;
            host.node.trace.event(format_args!("{text}: {answer:?}"));
            self.update(&host, &text, |message| message.answer = answer);
            // A message that follows at once is the most likely to overtake.
            let is_burst = answer.is_some() && host.chance(40);
            host.pause(if is_burst { 1..20 } else { 500..8_000 }).await;
        }
    }

    /// Returns the meeting once this node knows it: the outbox takes no message to an unknown room.
    async fn find_meeting(&self, host: &Host) -> String {
        loop {
            host.pause(50..1_000).await;
            let known = lock(&self.0).meeting.clone();
            if let Some(id) = known {
                if read(&host.node, |view| meetings::meeting(view, &id)).flatten().is_some() {
                    return id;
                }
                continue;
            }
            let call = call_from(&sender(host));
            let start = Command::Meeting(MeetingCommand::Start { topic: TOPIC.to_owned() });
            let started = Box::pin(host.context.propose(&call, start)).await;
            if let Ok(Reply::Meeting { id }) = started.map(|committed| committed.reply) {
                lock(&self.0).meeting.get_or_insert(id);
            }
        }
    }

    /// Returns the text of the unanswered message, or else of a new one.
    fn next_call(&self, host: &Host) -> Option<String> {
        let now = host.node.clock.wall_millis();
        let mut records = lock(&self.0);
        let is_winding_down = records.is_winding_down;
        let messages = records.messages.entry(host.id()).or_default();
        if let Some(open) = messages.last_mut().filter(|last| last.answer.is_none()) {
            if now.abs_diff(open.began_at) < RETRY_MILLIS_MAX {
                return Some(open.text.clone());
            }
            open.answer = Some(Answer::Unknown);
        }
        if is_winding_down || messages.len() >= MESSAGES_MAX {
            return None;
        }
        let text = format!("message-{}-{}", host.id(), messages.len());
        messages.push(Message { text: text.clone(), began_at: now, answer: None, end: None });
        Some(text)
    }

    async fn follow_outbox(self, host: Host) {
        let mut changes = host.context.outbox.changes();
        loop {
            self.record_outcomes(&host);
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Records the outcomes that the outbox would show in the sender's receipts.
    fn record_outcomes(&self, host: &Host) {
        for queued in host.context.outbox.of(&sender(host)) {
            let Some(end) = queued.end else { continue };
            self.update(host, &queued.request_id, |message| {
                if message.end.is_none() {
                    let outcome = match end {
                        End::Sent { .. } => "queued message sent",
                        End::Discarded => "queued message discarded",
                        End::Refused { .. } => "queued message refused",
                    };
                    host.node.trace.event(format_args!("{}: {outcome}", message.text));
                    host.node.trace.count(outcome);
                    message.end = Some(end);
                }
            });
        }
    }

    fn update(&self, host: &Host, text: &str, change: impl FnOnce(&mut Message)) {
        let mut records = lock(&self.0);
        let messages = records.messages.entry(host.id()).or_default();
        change(messages.iter_mut().find(|message| message.text == text).unwrap());
    }
}

/// Returns the instance id of a node's sender.
fn sender(host: &Host) -> String {
    format!("cli-outbox-{}", host.id())
}

/// Makes one call. Returns `None` if the sender should retry.
async fn send(host: &Host, meeting: &str, text: &str) -> Option<Answer> {
    let call = Call { request_id: Some(text), ..call_from(&sender(host)) };
    let post = Post::to_room(Address::Meeting(meeting.to_owned()), text.to_owned(), None);
    match Box::pin(posting::post(&host.context, &call, post)).await {
        Ok(Posted::Queued(_)) => Some(Answer::Queued),
        Ok(Posted::Sent(committed)) => {
            let (Reply::Posted { id } | Reply::PostedIn { id, .. }) = committed.reply else {
                panic!("{text} got the reply {:?}", committed.reply);
            };
            Some(Answer::Sent(id))
        }
        Err(failed) => (!failed.error.code.is_retryable()).then_some(Answer::Unknown),
    }
}

/// Returns the numbers under which each text is in a meeting.
fn numbers_by_text(state: &dyn Read, meeting: &str) -> Result<BTreeMap<String, Vec<u64>>, Fault> {
    let room = Room::Meeting(meeting.to_owned());
    let mut numbers = BTreeMap::<String, Vec<u64>>::new();
    let mut last = 0;
    loop {
        let page = chat::after(state, &room, last, usize::MAX)?;
        if page.is_empty() {
            return Ok(numbers);
        }
        for message in page {
            last = message.id;
            numbers.entry(message.text).or_default().push(message.id);
        }
    }
}

/// Compares the reports to one sender with the messages that arrived.
fn verify_sender(
    messages: &[Message],
    arrived: &BTreeMap<String, Vec<u64>>,
) -> Result<(), Violation> {
    let mut previous = 0;
    for message in messages {
        let numbers = arrived.get(&message.text).map(Vec::as_slice).unwrap_or_default();
        let violation = |invariant: &'static str| {
            Err(Violation::new(invariant, format!("{message:?} arrived as {numbers:?}")))
        };
        if numbers.len() > 1 {
            return violation("a message arrives at most once");
        }
        if message.has_failed() && !numbers.is_empty() {
            return violation("a failed message does not arrive");
        }
        let Some(number) = message.reported_number() else { continue };
        if numbers.first() != Some(&number) {
            return violation("a sent message arrives");
        }
        if message.answer == Some(Answer::Unknown) {
            continue;
        }
        if number < previous {
            return violation("messages arrive in their sender's order");
        }
        previous = number;
    }
    Ok(())
}
