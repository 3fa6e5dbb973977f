//! Merges the queued direct messages of this machine into their reader's inbox.
//!
//! A queued message is delivered from the outbox until the log has it. If it was read by then, the
//! log's copy is left out of reads, counts and announcements. The reader's next `read` moves its
//! cursor past the copy. See `node/core/src/outbox/local.rs` for the stored marks.
//! Other machines learn of the read from the log, and leave the copy out in the same way.

use std::collections::BTreeSet;

use nexus_contract::http::ReceiptView;
use nexus_contract::mail::{DirectMessage, ReadOutput, Receipt, Sender};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::Confirmation;
use nexus_domain::mail::{self, Envelope, Heading, Waiting};
use nexus_domain::people::{address_of, is_person};
use nexus_domain::reply::IdRange;
use nexus_domain::{Fault, NodeId, Read, limits, questions};
use nexus_node_core::outbox::{Address, End, LocalDelivery, LocalRead, Outbox, QueuedMessage};
use nexus_node_core::{Call, Context, ToolOutput, errors};
use nexus_node_format::time;
use serde_json::{Value, json};

use super::mail::{message_id, parse_message_id};
use crate::pagination;

/// The maximum number of the log's messages that one announcement examines.
const EXAMINED_MAX: usize = 50;

/// A direct message that was queued on this machine.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) queued: QueuedMessage,
    local: LocalDelivery,
    /// Its id in the log, if the local state has it.
    pub(crate) logged: Option<u64>,
    /// The inbox number of the log's copy, while the log counts it as unread.
    unread_number: Option<u64>,
}

impl Entry {
    /// Returns whether only the outbox can deliver the message.
    pub(super) fn is_pending(&self) -> bool {
        self.logged.is_none() && self.queued.is_queued()
    }

    /// Returns whether the log has a copy that it counts as unread.
    pub(crate) fn is_unread_in_log(&self) -> bool {
        self.unread_number.is_some()
    }

    /// Returns whether the log will store the message as a question.
    pub(crate) fn is_question(&self) -> bool {
        let post = &self.queued.post;
        post.expects_reply && (post.is_question || questions::has_question_mark(&post.text))
    }

    /// Returns whether a call repeats the one that returned the message.
    fn is_retried_by(&self, call: &Call<'_>) -> bool {
        let first = self.local.read.as_ref().and_then(|read| read.request_id.as_deref());
        first.is_some() && first == call.request_id
    }

    /// Returns whether the message is not offered to the caller again.
    fn is_known_to(&self, call: &Call<'_>) -> bool {
        let process = call.known_caller().and_then(|caller| caller.incarnation);
        let has_arrived = |read: &LocalRead| {
            let is_same_process = process.is_none_or(|process| process == read.incarnation);
            read.is_confirmed
                || match call.confirmation {
                    None => is_same_process,
                    Some(Confirmation::Missing) => is_same_process && read.is_repeated,
                    Some(Confirmation::Upto(_)) => false,
                }
        };
        self.local.read.as_ref().is_some_and(has_arrived) && !self.is_retried_by(call)
    }

    /// Returns whether a message of the log is the copy of this one.
    pub(crate) fn has_copy(&self, id: &str, from: &str, text: &str) -> bool {
        self.logged.is_some_and(|logged| parse_message_id(id) == Some(logged))
            && self.queued.from.id == from
            && self.local.bytes == text.len()
    }

    fn is_copied_in(&self, message: &DirectMessage) -> bool {
        self.has_copy(&message.message_id, &message.from.id, &message.text)
    }

    /// Returns the message for its reader; `None` if it failed unread, or its text is deleted.
    pub(crate) fn message(&self, state: &dyn Read) -> Result<Option<DirectMessage>, Fault> {
        let queued = &self.queued;
        let text = match queued.end {
            Some(End::Sent { message }) => {
                mail::message(state, &self.local.reader, message)?.map(|copy| copy.text)
            }
            Some(End::Discarded) => None,
            Some(End::Refused { .. }) if !queued.was_read() => None,
            Some(End::Refused { .. }) | None => Some(queued.post.text.clone()),
        };
        let Some(text) = text else { return Ok(None) };
        Ok(Some(DirectMessage {
            message_id: queued.id(),
            from: Sender { id: queued.from.id.clone(), name: address_of(state, &queued.from.id)? },
            reply_to: answered_id(queued),
            text,
            created_at: time::text(queued.queued_at),
            expects_reply: queued.post.expects_reply,
            is_question: self.is_question(),
            again: false,
            earlier: false,
            broadcast_id: None,
            unanswered_id: None,
            asked_as: None,
        }))
    }

    /// Returns the address of a reply, and this message's number if the reply must queue behind it.
    pub(super) fn reply_address(&self, outbox: &Outbox, call: &Call<'_>) -> (Address, Option<u64>) {
        // A retry keeps its first address, although the log may have this message by now.
        let first =
            call.request_id.and_then(|id| outbox.find_by_request_id(&self.local.reader, id));
        match (first, self.logged) {
            (Some(first), _) => (first.post.to, None),
            (None, Some(id)) => (Address::Answer(id), None),
            (None, None) => {
                let sender = Address::Conversation(self.queued.from.id.clone());
                (sender, self.queued.is_queued().then_some(self.queued.number))
            }
        }
    }

    /// Returns the heading of a pending message. The fields that the log assigns are 0.
    fn heading(&self, state: &dyn Read) -> Result<Heading, Fault> {
        let QueuedMessage { from, post, queued_at, .. } = &self.queued;
        let envelope = Envelope {
            id: 0,
            from: from.id.clone(),
            from_name: address_of(state, &from.id)?,
            reply_to: None,
            at: *queued_at,
            tick: 0,
            away: 0,
            expects_reply: post.expects_reply,
            wake: post.wake,
            bytes: nexus_node_format::to_u64(post.text.len()),
            node: NodeId(0),
            incarnation: 0,
            answered_by: None,
            subject: None,
            broadcast: None,
            local_read: None,
            forwarded_as: None,
            copy_of: None,
            answer_to: None,
            is_question: self.is_question(),
            silence: None,
        };
        Ok(Heading { number: 0, envelope, first_line: mail::heading_of(&post.text), text: None })
    }
}

/// The messages that were queued on this machine for one reader.
#[derive(Debug)]
pub(crate) struct LocalInbox<'a> {
    reader: &'a str,
    /// The messages, oldest first.
    pub(crate) entries: Vec<Entry>,
    /// The result of [`mail::read_out_of_order`], which covers the outboxes of all machines.
    read_in_log: Option<BTreeSet<u64>>,
}

impl<'a> LocalInbox<'a> {
    /// Loads a reader's messages, and finds their copies in a view of the state.
    pub(crate) fn load(
        state: &dyn Read,
        outbox: &Outbox,
        node: NodeId,
        reader: &'a str,
    ) -> Result<Self, Fault> {
        let all = outbox.addressed_to(reader);
        let mut entries = Vec::new();
        let read_in_log = mail::read_out_of_order(state, reader)?;
        if all.is_empty() {
            return Ok(Self { reader, entries, read_in_log });
        }

        let unread =
            IdRange { after: mail::next(state, reader, 1, None)?.again.after, upto: u64::MAX };
        let first_unread = mail::load(state, reader, unread, 1)?.pop().map(|it| it.envelope.id);
        for queued in all {
            let Some(local) = queued.local.clone() else { continue };
            let logged = queued.logged_id(state, node)?;
            let mut entry = Entry { queued, local, logged, unread_number: None };
            if let Some(id) = logged.filter(|id| first_unread.is_some_and(|first| first <= *id))
                && let Some(copy) = mail::message(state, reader, id)?
                && entry.has_copy(&message_id(id), &copy.envelope.from, &copy.text)
                && !(is_person(reader) && copy.envelope.was_seen_locally())
            {
                entry.unread_number = Some(copy.number);
            }
            entries.push(entry);
        }
        Ok(Self { reader, entries, read_in_log })
    }

    /// Returns whether there is nothing to merge.
    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.read_in_log.is_none()
    }

    /// Like [`Self::load`], with the current local state.
    pub(crate) fn current(context: &Context, reader: &'a str) -> Result<Self, ApiError> {
        let outbox = &context.outbox;
        let node = context.cluster.node();
        let loaded = context.cluster.read_local(|view| Self::load(view, outbox, node, reader));
        loaded.map_err(errors::read_failed)
    }

    /// Returns the message with an id such as `queued-12`.
    pub(super) fn find(&self, id: &str) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.queued.id() == id)
    }

    /// Returns whether the outbox has a message that a read would return.
    pub(super) fn has_message_for(&self, call: &Call<'_>) -> bool {
        let is_new = |entry: &Entry| entry.is_pending() && !entry.is_known_to(call);
        self.entries.iter().any(|entry| is_new(entry) || entry.is_retried_by(call))
    }

    /// Returns the number of unread messages, in the log and in the outbox.
    pub(super) fn unread(&self, state: &dyn Read) -> Result<u64, Fault> {
        let mut count = mail::unread(state, self.reader)?;
        let mut copies = self.read_in_log.clone().unwrap_or_default();
        for entry in &self.entries {
            if entry.queued.was_read() {
                copies.extend(entry.unread_number);
            } else {
                count = count.saturating_add(u64::from(entry.is_pending()));
            }
        }
        Ok(count.saturating_sub(u64::try_from(copies.len()).unwrap_or(u64::MAX)))
    }

    /// Adds the pending messages to the log's waiting ones, and removes the copies of those that
    /// were announced. `shown` is the number of the newest announced one; returns its next value.
    pub(super) fn merge_news(
        &self,
        state: &dyn Read,
        waiting: &mut Waiting,
        shown: u64,
    ) -> Result<u64, Fault> {
        if self.is_empty() {
            return Ok(shown);
        }
        let is_known = |entry: &&Entry| {
            entry.local.was_announced || entry.queued.was_read() || entry.queued.number <= shown
        };
        let mut copies = self.read_in_log.clone().unwrap_or_default();
        copies.extend(self.entries.iter().filter(is_known).filter_map(|it| it.unread_number));
        self.remove_copies(state, waiting, &copies)?;
        let mut newest = shown;
        for entry in self.entries.iter().filter(|entry| entry.is_pending() && !is_known(entry)) {
            waiting.fresh = waiting.fresh.saturating_add(1);
            waiting.wake |= entry.queued.post.wake;
            waiting.headings.push(entry.heading(state)?);
            newest = entry.queued.number;
        }
        waiting.announced = self.unread(state)?.saturating_sub(waiting.fresh);
        Ok(newest)
    }

    /// Removes the messages with these inbox numbers from the fresh ones.
    fn remove_copies(
        &self,
        state: &dyn Read,
        waiting: &mut Waiting,
        copies: &BTreeSet<u64>,
    ) -> Result<(), Fault> {
        let first = waiting.last.saturating_sub(waiting.fresh).saturating_add(1);
        let count = u64::try_from(copies.range(first..).count()).unwrap_or(u64::MAX);
        if count == 0 {
            return Ok(());
        }
        waiting.fresh = waiting.fresh.saturating_sub(count);
        waiting.headings.clear();
        let mut others = (first..=waiting.last).filter(|number| !copies.contains(number));
        for number in others.by_ref().take(EXAMINED_MAX) {
            let range = IdRange { after: number.saturating_sub(1), upto: number };
            for mail::Message { envelope, text, .. } in mail::load(state, self.reader, range, 1)? {
                let first_line = mail::heading_of(&text);
                let text = envelope.is_short().then_some(text);
                waiting.headings.push(Heading { number, envelope, first_line, text });
            }
        }
        let wakes = waiting.headings.iter().any(|heading| heading.envelope.wake);
        waiting.wake &= wakes || others.next().is_some();
        Ok(())
    }

    /// Merges the outbox into the log's answer to a `read`. `self` must be from before that read,
    /// so that a message which reached the log in between is not missed.
    ///
    /// Returns true if the read took only copies, so that the caller should read again.
    pub(super) async fn merge_read(
        &self,
        context: &Context,
        call: &Call<'_>,
        count: u32,
        output: &mut ToolOutput,
    ) -> Result<bool, ApiError> {
        let now = Self::current(context, self.reader)?;
        let answered = answered_here(&context.outbox, self.reader);
        if now.is_empty() && answered.is_empty() {
            return Ok(false);
        }

        let is_preview = output.contains_key("cursorMoved");
        let ReadOutput { messages, remaining, .. } =
            serde_json::from_value(Value::Object(output.clone()))
                .map_err(|_malformed| errors::unexpected_reply(call.tool))?;
        let has_taken = !is_preview && !messages.is_empty();
        let unseen = context.cluster.read_local(|view| without_seen(view, messages));
        let mut messages = unseen.map_err(errors::read_failed)?;
        messages.retain(|message| !answered.contains(&message.message_id));

        let pending = self.entries.iter().filter(|entry| entry.is_pending());
        let pending: BTreeSet<u64> = pending.map(|entry| entry.queued.number).collect();
        let mut due = Vec::new();
        for entry in &now.entries {
            let is_pending = entry.is_pending() || pending.contains(&entry.queued.number);
            if entry.is_known_to(call) {
                messages.retain(|message| !entry.is_copied_in(message));
            } else if let Some(copy) = messages.iter_mut().find(|it| entry.is_copied_in(it)) {
                copy.again |= entry.queued.was_read();
            } else if entry.is_retried_by(call) || (is_pending && (is_preview || remaining == 0)) {
                due.push(entry);
            }
        }

        // A preview repeats its messages, which must not keep new ones out. A person's command
        // shows all unread messages.
        let has_named = matches!(call.confirmation, Some(Confirmation::Upto(_)));
        if is_preview && !due.is_empty() && !is_person(self.reader) && !has_named {
            messages.retain(|message| !message.again);
        }
        append(context, call, count, &due, &mut messages).await?;

        let outbox = &context.outbox;
        let node = context.cluster.node();
        let unread = context
            .cluster
            .read_local(|view| Self::load(view, outbox, node, self.reader)?.unread(view))
            .map_err(errors::read_failed)?;
        output.insert("messages".to_owned(), json!(messages));
        output.insert("remaining".to_owned(), json!(unread));
        if output.remove("next").is_some() && unread > 0 {
            output.insert("next".to_owned(), json!(super::mail::reading::more_unread(unread)));
        }
        Ok(has_taken && messages.is_empty())
    }
}

/// Removes the messages that, according to the log, their reader has already read from an outbox.
fn without_seen(state: &dyn Read, all: Vec<DirectMessage>) -> Result<Vec<DirectMessage>, Fault> {
    let mut unseen = Vec::new();
    for message in all {
        let id = parse_message_id(&message.message_id).unwrap_or(0);
        if mail::envelope(state, id)?.is_none_or(|(_, envelope)| !envelope.was_seen_locally()) {
            unseen.push(message);
        }
    }
    Ok(unseen)
}

/// Adds as many queued messages to a read as fit, and marks each as read on disk first.
async fn append(
    context: &Context,
    call: &Call<'_>,
    count: u32,
    due: &[&Entry],
    messages: &mut Vec<DirectMessage>,
) -> Result<(), ApiError> {
    let caller = call.require_caller()?;
    let read = LocalRead {
        request_id: call.request_id.map(str::to_owned),
        incarnation: caller.incarnation.unwrap_or(0),
        // A person has no process that could die with the messages.
        is_confirmed: is_person(&caller.id),
        is_repeated: false,
    };
    let count = usize::try_from(count).unwrap_or(usize::MAX);
    let default_bytes = usize::try_from(limits::MAIL_TAKE_BYTES_MAX).unwrap_or(usize::MAX);
    let bytes_max = call.bytes_max.unwrap_or(default_bytes);

    for entry in due {
        let loaded = context.cluster.read_local(|view| entry.message(view));
        let Some(message) = loaded.map_err(errors::read_failed)? else { continue };
        if entry.is_retried_by(call) {
            messages.push(message);
            continue;
        }

        messages.push(DirectMessage { again: entry.queued.was_read(), ..message });
        if messages.len() > count || pagination::fitting(messages.as_slice(), bytes_max).is_some() {
            messages.pop();
            break;
        }
        let earlier = entry.local.read.as_ref();
        let is_repeated = earlier.is_some_and(|earlier| earlier.incarnation == read.incarnation);
        let read = LocalRead { is_repeated, ..read.clone() };
        if let Err(error) = context.outbox.set_read(entry.queued.number, read).await {
            tracing::warn!("outbox: {}", nexus_rt::error_chain(&error));
            messages.pop();
            // An error would lose the messages that are already marked as read.
            if messages.is_empty() {
                let text = "cannot mark a queued message as read: check this machine's disk";
                return Err(ApiError::new(ErrorCode::Busy, text));
            }
            break;
        }
    }
    Ok(())
}

/// Returns the ids of the messages to which a reader's answer waits in the outbox, or has left it.
pub(super) fn answered_here(outbox: &Outbox, reader: &str) -> BTreeSet<String> {
    let is_valid = |it: &&QueuedMessage| matches!(it.end, None | Some(End::Sent { .. }));
    outbox.of(reader).iter().filter(is_valid).filter_map(answered_id).collect()
}

/// Records that the process of an agent with hooks has received the messages of its earlier reads.
pub(super) fn confirm_reads(context: &Context, call: &Call<'_>) {
    let (Some(caller), None) = (call.known_caller(), call.confirmation) else { return };
    context.outbox.confirm_reads(&caller.id, |_, read| {
        let is_retry = call.request_id.is_some() && read.request_id.as_deref() == call.request_id;
        read.incarnation == caller.incarnation.unwrap_or(0) && !is_retry
    });
}

/// Adds `askedAs` to the answers in a read's result, because the sender of a queued question does
/// not know its id in the log.
pub(super) fn name_queued_questions(outbox: &Outbox, reader: &str, output: &mut ToolOutput) {
    let Some(messages) = output.get_mut("messages").and_then(Value::as_array_mut) else { return };
    let mut sent = None;
    for message in messages.iter_mut().filter_map(Value::as_object_mut) {
        let question = message.get("unansweredId").or_else(|| message.get("replyTo"));
        let Some(id) = question.and_then(Value::as_str).and_then(parse_message_id) else {
            continue;
        };

        let sent = sent.get_or_insert_with(|| outbox.of(reader));
        if let Some(queued) = sent.iter().find(|it| {
            it.end == Some(End::Sent { message: id })
                && !matches!(it.post.to, Address::Global | Address::Meeting(_) | Address::Default)
        }) {
            message.insert("askedAs".to_owned(), json!(queued.id()));
        }
    }
}

/// Returns the id of the message that a queued message answers.
pub(crate) fn answered_id(message: &QueuedMessage) -> Option<String> {
    if let Address::Answer(id) = message.post.to {
        return Some(message_id(id));
    }
    message.local.as_ref()?.answers.map(QueuedMessage::format_id)
}

/// Adds local deliveries and queued replies to the receipts of a sender's messages.
pub(super) fn update_receipts(outbox: &Outbox, sender: &str, receipts: &mut [ReceiptView]) {
    let sent = outbox.of(sender);
    let received = outbox.addressed_to(sender);
    for receipt in receipts {
        let end = parse_message_id(&receipt.message_id).map(|message| End::Sent { message });
        if matches!(receipt.state, Receipt::Accepted | Receipt::Announced)
            && sent.iter().any(|message| message.end == end && message.was_read())
        {
            receipt.state = Receipt::Taken;
            receipt.unread = false;
        }
        for back in received.iter().filter(|back| back.is_queued() && back.from.id == receipt.to) {
            if answered_id(back).as_ref() == Some(&receipt.message_id) {
                receipt.answered_by.get_or_insert_with(|| back.id());
                receipt.unanswered = None;
            }
        }
    }
}

/// Returns whether the `count` messages that the log reports as unread, starting with the id
/// `first`, were all read from the outbox.
pub(super) fn were_read(outbox: &Outbox, sender: &str, to: &str, first: u64, count: u64) -> bool {
    let mut ids = BTreeSet::new();
    for queued in outbox.addressed_to(to) {
        if let Some(End::Sent { message }) = queued.end
            && queued.from.id == sender
            && queued.was_read()
        {
            ids.insert(message);
        }
    }
    ids.contains(&first) && u64::try_from(ids.range(first..).count()).is_ok_and(|it| it >= count)
}
