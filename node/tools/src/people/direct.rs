//! A person's direct messages as pages show them: by conversation, and the unread ones.
//!
//! Each query reads only what it returns, and adds the messages in this machine's outbox.

use std::cmp::Reverse;

use nexus_contract::mail::Receipt;
use nexus_contract::{ApiError, ReadMarks};
use nexus_domain::command::Room;
use nexus_domain::conversations::{by_name, caller_row};
use nexus_domain::mail::threads::{self, POINTERS, Side, Stored};
use nexus_domain::mail::{self, ReceiptState, Subject};
use nexus_domain::people::address_of;
use nexus_domain::{Fault, Read, chat};
use nexus_node_core::caller::CallerState;
use nexus_node_core::outbox::{End, QueuedMessage};
use nexus_node_core::{Call, Context};
use nexus_node_format::{time, to_u64};
use nexus_raft::View;
use nexus_rt::boxed;

use super::paging;
use super::rooms::Window;
use crate::messaging::local_mail::{LocalInbox, answered_id};
use crate::messaging::mail::{message_id, parse_message_id};
use crate::messaging::receipts::{from_state, queued_view, recipient_of};

/// The number of unread messages that the Inbox lists. The conversations share it equally.
const UNREAD_LISTED_MAX: usize = 200;
/// The maximum number of conversations with unread messages that a list has.
pub(super) const UNREAD_CONVERSATIONS_MAX: usize = 1_000;

/// A direct message that a person has sent or received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DirectMessageView {
    /// The id. A queued message has another kind of id.
    pub id: String,
    /// The id of the other side, as far as it is known.
    pub with: String,
    /// The name that the other side had or has.
    pub name: String,
    /// The time it was sent.
    pub at: String,
    /// The text, unless an earlier release has deleted it.
    pub text: Option<String>,
    /// Set if the sender is still waiting for a reply.
    pub is_open: bool,
    /// The direction and status.
    pub direction: Direction,
    /// The room or meeting of a mention. `with`, `name` and `text` then are those of the message
    /// in that room.
    pub room: Option<String>,
    /// The number of a mention's message in its room.
    pub room_message: Option<u64>,
}

/// The direction and status of a direct message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Direction {
    /// To the person.
    Received {
        /// Set while it is unread.
        is_unread: bool,
    },
    /// From the person.
    Sent {
        /// The delivery status.
        state: Receipt,
        /// Details of the status, if any.
        note: Option<String>,
    },
}

impl DirectMessageView {
    /// Returns whether it is for the person.
    pub fn is_received(&self) -> bool {
        matches!(self.direction, Direction::Received { .. })
    }

    /// Returns whether it is for the person, who has not read it yet.
    pub fn is_unread(&self) -> bool {
        self.direction == Direction::Received { is_unread: true }
    }

    /// Returns its id in the log; `None` if only the outbox has it.
    pub fn logged_id(&self) -> Option<u64> {
        parse_message_id(&self.id)
    }
}

/// A page of a conversation.
#[derive(Debug)]
pub struct ConversationPage {
    /// The name of the other side; `None` if the log has no message of the conversation.
    pub name: Option<String>,
    /// The messages, oldest first.
    pub messages: Vec<DirectMessageView>,
    /// The id before which there are more messages, if there are any.
    pub earlier: Option<u64>,
    /// The id of the next message, if the page was opened at an old one.
    pub newer: Option<u64>,
    /// The number of unread messages in the log, on all pages.
    pub unread: u64,
}

/// A conversation in a list.
#[derive(Debug)]
pub struct ConversationSummary {
    /// The id of the other side.
    pub with: String,
    /// The name of the other side.
    pub name: String,
    /// The time of the newest message, in milliseconds since 1970.
    pub at: u64,
    /// The number of unread messages.
    pub unread: u64,
}

/// A page of a person's conversations.
#[derive(Debug, Default)]
pub struct Conversations {
    /// The conversations, the most recently active first.
    pub listed: Vec<ConversationSummary>,
    /// The value of `before` for the next page, if there is one.
    pub earlier: Option<u64>,
}

/// Returns about `count` messages of a conversation, with staleness marks.
///
/// # Errors
/// If the local state cannot be read.
#[boxed]
pub async fn conversation(
    context: &Context,
    person: &str,
    with: &str,
    window: Window,
    count: usize,
) -> Result<(ConversationPage, ReadMarks), ApiError> {
    let query = |view: &View<'_>| {
        let thread = threads::get(view, (person, with))?;
        let name = thread.as_ref().map(|it| name_of(view, &it.other)).transpose()?;
        let span = paging::load(view, (person, with), window, count)?;
        let mut messages = Vec::new();
        for stored in span.messages {
            messages.push(to_view(view, person, stored, name.as_deref().unwrap_or(with))?);
        }

        add_outbox(context, view, person, &mut messages)?;
        let is_newest = span.newer.is_none() && !matches!(window, Window::Before(_));
        messages.retain(|it| it.logged_id().is_some() || (is_newest && it.with == with));
        let unread = thread.map_or(0, |thread| thread.unread);
        Ok(ConversationPage { name, messages, earlier: span.earlier, newer: span.newer, unread })
    };
    let fresh = context.read(query).await?;
    let marks = context.marks(&Call::new("read", CallerState::Anonymous), &fresh);
    Ok((fresh.value, marks))
}

/// Returns `count` conversations before a place in the list, with staleness marks. The first page
/// also has all those with unread or queued messages.
///
/// # Errors
/// If the local state cannot be read.
#[boxed]
pub async fn conversations(
    context: &Context,
    person: &str,
    before: Option<u64>,
    count: usize,
) -> Result<(Conversations, ReadMarks), ApiError> {
    let query = |view: &View<'_>| {
        let recent = threads::recent(view, Some(person), before.unwrap_or(u64::MAX));
        let recent = recent.filter(|it| !it.as_ref().is_ok_and(|it| it.other.id == POINTERS));
        let mut found = recent.take(count + 1).collect::<Result<Vec<_>, _>>()?;
        let has_more = found.len() > count;
        found.truncate(count);
        let earlier = if has_more { found.last().map(|thread| thread.place) } else { None };
        if before.is_none() {
            let unread = mail::unread_threads(view, person, UNREAD_CONVERSATIONS_MAX)?;
            found.extend(unread.into_iter().filter(|thread| thread.other.id != POINTERS));
        }
        found.sort_by_key(|thread| Reverse(thread.newest));
        found.dedup_by_key(|thread| thread.newest);

        let mut listed = Vec::new();
        for thread in found {
            let name = name_of(view, &thread.other)?;
            let with = thread.other.id;
            listed.push(ConversationSummary { with, name, at: thread.at, unread: thread.unread });
        }
        if before.is_none() {
            count_outbox(context, view, person, &mut listed)?;
        }
        Ok(Conversations { listed, earlier })
    };
    let fresh = context.read(query).await?;
    let marks = context.marks(&Call::new("read", CallerState::Anonymous), &fresh);
    Ok((fresh.value, marks))
}

/// Adds the conversations that only the outbox has, and corrects the unread counts by its marks.
fn count_outbox(
    context: &Context,
    view: &View<'_>,
    person: &str,
    listed: &mut Vec<ConversationSummary>,
) -> Result<(), Fault> {
    let mut queued = Vec::new();
    add_outbox(context, view, person, &mut queued)?;
    for message in queued {
        let unread = u64::from(message.is_unread());
        if let Some(known) = listed.iter_mut().find(|it| it.with == message.with) {
            known.unread += unread;
        } else {
            let at = time::millis(&message.at).unwrap_or_default();
            listed.insert(
                0,
                ConversationSummary { with: message.with, name: message.name, at, unread },
            );
        }
    }

    let inbox = LocalInbox::load(view, &context.outbox, context.cluster.node(), person)?;
    for entry in inbox.entries.iter().filter(|it| it.is_unread_in_log() && it.queued.was_read()) {
        if let Some(known) = listed.iter_mut().find(|it| it.with == entry.queued.from.id) {
            known.unread = known.unread.saturating_sub(1);
        }
    }
    Ok(())
}

/// Returns the newest unread messages and mentions of each conversation, oldest first, and the
/// number of the other unread ones.
pub(crate) async fn unread_messages(
    context: &Context,
    person: &str,
) -> Result<(Vec<DirectMessageView>, u64), ApiError> {
    let query = |view: &View<'_>| {
        let found = mail::unread_threads(view, person, UNREAD_CONVERSATIONS_MAX)?;
        let share = (UNREAD_LISTED_MAX / found.len().max(1)).max(1);
        let mut ids = Vec::new();
        for thread in &found {
            let count = usize::try_from(thread.unread).map_or(share, |unread| unread.min(share));
            ids.extend(mail::unread_in(view, thread.pair(), u64::MAX, count)?);
        }
        ids.sort_unstable();
        let all: u64 = found.iter().map(|thread| thread.unread).sum();

        let mut messages = Vec::new();
        for id in &ids {
            messages.push(to_view(view, person, threads::message(view, *id)?, "")?);
        }
        add_outbox(context, view, person, &mut messages)?;
        messages.retain(DirectMessageView::is_unread);
        Ok((messages, all.saturating_sub(to_u64(ids.len()))))
    };
    Ok(context.read(query).await?.value)
}

/// Returns the present name of a side, or else its last one.
pub(super) fn name_of(state: &dyn Read, side: &Side) -> Result<String, Fault> {
    if caller_row(state, &side.id)?.is_none() {
        return Ok(side.name.clone());
    }
    address_of(state, &side.id)
}

/// Adds a person's messages that only the outbox has, and its marks on those of the log.
pub(super) fn add_outbox(
    context: &Context,
    view: &View<'_>,
    person: &str,
    messages: &mut Vec<DirectMessageView>,
) -> Result<(), Fault> {
    let inbox = LocalInbox::load(view, &context.outbox, context.cluster.node(), person)?;
    for entry in &inbox.entries {
        let direction = Direction::Received { is_unread: !entry.queued.was_read() };
        let mut unread = messages.iter_mut().filter(|message| message.is_unread());
        let copy =
            unread.find(|it| entry.has_copy(&it.id, &it.with, it.text.as_deref().unwrap_or("")));
        if let Some(copy) = copy {
            copy.direction = direction;
        } else if entry.logged.is_none()
            && let Some(message) = entry.message(view)?
        {
            messages.push(DirectMessageView {
                id: message.message_id,
                with: message.from.id,
                name: message.from.name,
                at: message.created_at,
                text: Some(message.text),
                is_open: message.is_question && entry.queued.is_queued(),
                direction,
                room: None,
                room_message: None,
            });
        }
    }

    let own = context.outbox.of(person);
    let is_unsent =
        |it: &&QueuedMessage| !matches!(it.end, Some(End::Sent { .. } | End::Discarded));
    for queued in own.iter().rev().filter(is_unsent) {
        messages.extend(queued_message(context, view, queued)?);
    }

    let all = own.iter().chain(inbox.entries.iter().map(|entry| &entry.queued));
    let answered: Vec<String> = all.filter(|it| it.is_queued()).filter_map(answered_id).collect();
    for message in messages.iter_mut().filter(|message| answered.contains(&message.id)) {
        message.is_open = false;
    }
    messages.sort_by(|one, other| one.at.cmp(&other.at));
    Ok(())
}

/// Converts a queued direct message; `None` if it is addressed to a room.
fn queued_message(
    context: &Context,
    view: &View<'_>,
    message: &QueuedMessage,
) -> Result<Option<DirectMessageView>, Fault> {
    let receipt = queued_view(message, nexus_node_core::problems::catching_up(&context.cluster));
    let to = recipient_of(message);
    let known = caller_row(view, &to)?.or(by_name(view, &to)?).map(|row| (row.id, row.name));
    let other = known.or_else(|| message.local.as_ref().map(|_| (to.clone(), to.clone())));
    Ok(other.map(|(with, name)| DirectMessageView {
        id: receipt.message_id,
        with,
        name,
        at: receipt.created_at,
        text: Some(message.post.text.clone()),
        is_open: message.post.expects_reply,
        direction: Direction::Sent { state: receipt.state, note: receipt.note },
        room: None,
        room_message: None,
    }))
}

/// Converts a message of the log. `recipient` is the name to show if the person has sent it. A
/// mention is shown as the message in the room, unless that is gone.
pub(super) fn to_view(
    state: &dyn Read,
    person: &str,
    stored: Stored,
    recipient: &str,
) -> Result<DirectMessageView, Fault> {
    let Stored { to, envelope, text, state: receipt, is_unread } = stored;
    let (with, name, direction) = if to == person {
        (envelope.from, envelope.from_name, Direction::Received { is_unread })
    } else {
        (to, recipient.to_owned(), Direction::Sent { state: from_state(receipt), note: None })
    };
    let mut shown = DirectMessageView {
        id: message_id(envelope.id),
        with,
        name,
        at: time::text(envelope.at),
        text,
        is_open: envelope.is_question && receipt != ReceiptState::Answered,
        direction,
        room: None,
        room_message: None,
    };

    if let Some(Subject::Mention(room, id)) = &envelope.subject
        && let Some(posted) = chat::after(state, room, id.saturating_sub(1), 1)?.pop()
        && posted.id == *id
    {
        shown.name = address_of(state, &posted.from)?;
        shown.with = posted.from;
        shown.text = Some(posted.text);
        shown.room = Some(nexus_domain::rooms::id_of(room).to_owned());
        shown.room_message = Some(*id);
    }
    if let Some(Subject::Meeting(id)) = envelope.subject {
        shown.room_message = Some(chat::last_id(state, &Room::Meeting(id.clone()))?);
        shown.room = Some(id);
    }
    Ok(shown)
}
