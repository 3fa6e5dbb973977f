//! People, who take part through the web UI or the command line.
//!
//! A person is a conversation without hooks, with the id `person:NAME`, so they can receive
//! messages and join meetings. This module has the queries that only people need: their sent and
//! received direct messages, and the drafts and tasks that wait for them.

pub mod earlier;
pub mod rooms;
pub mod threads;

use nexus_contract::inbox::Pending;
use nexus_contract::mail::Receipt;
use nexus_contract::{ApiError, ReadMarks};
use nexus_domain::command::Room;
use nexus_domain::conversations::{by_name, caller_row};
use nexus_domain::mail::{self, Subject};
use nexus_domain::meetings::{self, Phase};
use nexus_domain::people::address_of;
use nexus_domain::reply::IdRange;
use nexus_domain::{Fault, chat, limits};
use nexus_node_core::caller::CallerState;
use nexus_node_core::machines::Machines;
use nexus_node_core::outbox::{Address, End, QueuedMessage};
use nexus_node_core::{Call, Context, errors};
use nexus_node_format::time;
use nexus_raft::View;
use nexus_rt::boxed;

use crate::messaging::local_mail::{LocalInbox, answered_id};
use crate::messaging::mail::message_id;
use crate::messaging::receipts::{from_state, queued_view, recipient_of};
use crate::work::tasks::{BoardView, pending};

/// The maximum number of active meetings and pending tasks to scan, newest first.
const SCANNED_MAX: usize = 500;
/// The maximum number of direct messages to show in each direction.
const MESSAGES_MAX: usize = 200;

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
    /// The text, which is deleted a day after it was read.
    pub text: Option<String>,
    /// Set if it was answered.
    pub is_answered: bool,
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

    /// Returns whether the web UI shows an action card instead of this message.
    pub fn has_card(&self) -> bool {
        self.with == chat::CLUSTER && self.is_answered
    }

    /// Returns whether it is for the person, who has not read it yet.
    pub fn is_unread(&self) -> bool {
        self.direction == Direction::Received { is_unread: true }
    }
}

/// Returns a person's newest direct messages, oldest first, with staleness marks.
///
/// # Errors
/// If the local state cannot be read.
#[boxed]
pub async fn direct_messages(
    context: &Context,
    person: &str,
) -> Result<(Vec<DirectMessageView>, ReadMarks), ApiError> {
    let call = Call::new("read", CallerState::Anonymous);
    let query = |view: &View<'_>| {
        let mut messages = load(view, person)?;
        add_local_mail(context, view, person, &mut messages).map(|()| messages)
    };
    let fresh = context.read(query).await?;
    let marks = context.marks(&call, &fresh);
    let mut messages = fresh.value;
    let waiting = context.outbox.of(person);
    let unsent =
        waiting.iter().filter(|it| !matches!(it.end, Some(End::Sent { .. } | End::Discarded)));
    messages.extend(unsent.filter_map(|message| queued_message(context, message)));
    let received = context.outbox.addressed_to(person);
    let replies = waiting.iter().chain(&received).filter(|it| it.is_queued());
    let answered: Vec<String> = replies.filter_map(answered_id).collect();
    for message in messages.iter_mut().filter(|message| answered.contains(&message.id)) {
        message.is_answered = true;
        message.is_open = false;
    }
    messages.sort_by(|one, other| (&one.at, &one.id).cmp(&(&other.at, &other.id)));
    Ok((messages, marks))
}

/// Adds the messages to a person that only the outbox has, and marks the copies of read ones.
fn add_local_mail(
    context: &Context,
    view: &View<'_>,
    person: &str,
    messages: &mut Vec<DirectMessageView>,
) -> Result<(), Fault> {
    for entry in LocalInbox::load(view, &context.outbox, context.cluster.node(), person)?.entries {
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
                is_answered: false,
                is_open: message.is_question && entry.queued.is_queued(),
                direction,
                room: None,
                room_message: None,
            });
        }
    }
    Ok(())
}

/// The parts of an Inbox that its reader needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// The items, for counts and notifications. The tasks have no actions.
    ItemsOnly,
    /// Also the actions that the person can take on each task.
    WithActions,
}

/// Returns the drafts and the tasks that wait for a person. The other lists are empty.
///
/// # Errors
/// If the local state cannot be read.
pub(crate) async fn pending_items(
    context: &Context,
    person: &str,
    detail: Detail,
) -> Result<Pending, ApiError> {
    let query = |view: &View<'_>| {
        let machines = Machines::load(view)?;
        let mut drafts = Vec::new();
        for found in meetings::newest(view, Some(Phase::Active), None)?.take(SCANNED_MAX) {
            let found = found?;
            let draft = found.proposal.as_ref();
            if draft.is_some_and(|draft| draft.waits_for(person)) {
                drafts.push(crate::messaging::meetings::view::meeting(&found, &machines));
            }
        }
        let board = BoardView::new(view, context);
        let board = match detail {
            Detail::WithActions => board.for_person(person, context.cluster.node()),
            Detail::ItemsOnly => board.without_actions(),
        };
        Ok(Pending { drafts, ..pending::tasks_for(&board, person)? })
    };
    Ok(context.read(query).await?.value)
}

/// Returns the ids of the notifications about reviews among the messages that a person reads next.
pub(crate) fn review_notifications(
    context: &Context,
    person: &str,
) -> Result<Vec<String>, ApiError> {
    let query = |view: &View<'_>| {
        let next = mail::next(view, person, limits::MAIL_READ_MAX, None)?;
        let range = IdRange { after: next.again.after, upto: next.fresh.upto };
        let mut unread = mail::load(view, person, range, usize::MAX)?;
        unread.retain(|message| matches!(message.envelope.subject, Some(Subject::Review(_))));
        Ok(unread.iter().map(|message| message_id(message.envelope.id)).collect::<Vec<_>>())
    };
    context.cluster.read_local(query).map_err(errors::read_failed)
}

/// Returns the texts of a person's queued messages to a meeting or the global chat.
pub fn unsent_in(context: &Context, person: &str, meeting: Option<&str>) -> Vec<String> {
    let room = meeting.map_or(Address::Global, |id| Address::Meeting(id.to_owned()));
    let waiting = context.outbox.of(person).into_iter();
    let of_room = waiting.filter(|message| message.is_queued() && message.to == room);
    of_room.map(|message| message.post.text).collect()
}

/// Converts a queued direct message; `None` if it is addressed to a room.
fn queued_message(context: &Context, message: &QueuedMessage) -> Option<DirectMessageView> {
    let receipt = queued_view(message, nexus_node_core::problems::catching_up(&context.cluster));
    let to = recipient_of(message);
    let find = |view: &View<'_>| {
        Ok(caller_row(view, &to)?.or(by_name(view, &to)?).map(|row| (row.id, row.name)))
    };
    let known = context.cluster.read_local(find).map_err(errors::read_failed).ok()?;
    let (with, name) =
        known.or_else(|| message.local.as_ref().map(|_| (to.clone(), to.clone())))?;
    Some(DirectMessageView {
        id: receipt.message_id,
        with,
        name,
        at: receipt.created_at,
        text: Some(message.post.text.clone()),
        is_answered: false,
        is_open: message.post.expects_reply,
        direction: Direction::Sent { state: receipt.state, note: receipt.note },
        room: None,
        room_message: None,
    })
}

fn load(view: &View<'_>, person: &str) -> Result<Vec<DirectMessageView>, Fault> {
    let mut messages = received(view, person)?;
    for receipt in mail::sent(view, person, None, MESSAGES_MAX)? {
        let kept = mail::message(view, &receipt.to, receipt.id)?;
        let is_question = kept.as_ref().is_some_and(|kept| kept.envelope.is_question);
        messages.push(DirectMessageView {
            id: message_id(receipt.id),
            name: address_of(view, &receipt.to)?,
            at: time::text(receipt.at),
            text: kept.map(|kept| kept.text),
            is_answered: receipt.answered_by.is_some(),
            is_open: is_question && receipt.answered_by.is_none(),
            direction: Direction::Sent { state: from_state(receipt.state), note: None },
            with: receipt.to,
            room: None,
            room_message: None,
        });
    }
    Ok(messages)
}

/// Loads the newest direct messages that a person received and whose texts are still kept.
fn received(view: &View<'_>, person: &str) -> Result<Vec<DirectMessageView>, Fault> {
    let read_upto = mail::next(view, person, 1, None)?.again.after;
    let mut upto = mail::waiting(view, person, u64::MAX, 0)?.last;
    let mut messages = Vec::new();
    while upto > 0 && messages.len() < MESSAGES_MAX {
        let after = upto.saturating_sub(u64::from(limits::MAIL_READ_MAX));
        let page = mail::load(view, person, IdRange { after, upto }, usize::MAX)?;
        if page.is_empty() {
            break;
        }
        for message in page {
            messages.push(received_view(view, message, read_upto)?);
        }
        upto = after;
    }
    Ok(messages)
}

/// Converts a received message. A mention is shown as the message in the room, unless that is gone.
fn received_view(
    view: &View<'_>,
    message: mail::Message,
    read_upto: u64,
) -> Result<DirectMessageView, Fault> {
    let envelope = message.envelope;
    let is_unread = message.number > read_upto && !envelope.was_seen_locally();
    // These requests are answered on a card, which disappears by itself.
    let is_card = matches!(
        envelope.subject,
        Some(Subject::Work(..) | Subject::Review(_) | Subject::Vote(..))
    );
    let mut shown = DirectMessageView {
        id: message_id(envelope.id),
        with: envelope.from,
        name: envelope.from_name,
        at: time::text(envelope.at),
        text: Some(message.text),
        is_answered: envelope.answered_by.is_some() || is_card,
        is_open: envelope.is_question && envelope.answered_by.is_none(),
        direction: Direction::Received { is_unread },
        room: None,
        room_message: None,
    };
    if let Some(Subject::Mention(room, id)) = &envelope.subject
        && let Some(posted) = chat::after(view, room, id.saturating_sub(1), 1)?.pop()
        && posted.id == *id
    {
        shown.name = address_of(view, &posted.from)?;
        shown.with = posted.from;
        shown.text = Some(posted.text);
        shown.room = Some(nexus_domain::rooms::id_of(room).to_owned());
        shown.room_message = Some(*id);
    }
    if let Some(Subject::Meeting(id)) = envelope.subject {
        shown.room_message = Some(chat::last_id(view, &Room::Meeting(id.clone()))?);
        shown.room = Some(id);
    }
    Ok(shown)
}
