//! People, who take part through the web UI or the command line.
//!
//! A person is a conversation without hooks, with the id `person:NAME`, so they can receive
//! messages and join meetings. This module has the queries that only people need: their sent and
//! received direct messages, and the drafts and tasks that wait for them.

mod direct;
pub mod earlier;
mod paging;
pub mod read_marks;
pub mod rooms;
pub mod threads;

pub(crate) use direct::unread_messages;
pub use direct::{
    ConversationPage, ConversationSummary, Conversations, DirectMessageView, Direction,
    conversation, conversations,
};
use nexus_contract::ApiError;
use nexus_contract::inbox::Pending;
use nexus_domain::mail::{self, Subject};
use nexus_domain::{limits, meetings};
use nexus_node_core::machines::Machines;
use nexus_node_core::outbox::Address;
use nexus_node_core::{Context, errors};
use nexus_raft::View;

use crate::messaging::mail::message_id;
use crate::work::tasks::{BoardView, pending};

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
        for found in meetings::waiting_for(view, person)? {
            drafts.push(crate::messaging::meetings::view::meeting(&found, &machines));
        }
        let board = BoardView::new(view, context).for_person(person, context.cluster.node());
        let board = match detail {
            Detail::WithActions => board,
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
        let mut unread = mail::oldest_unread(view, person, limits::MAIL_READ_MAX as usize)?;
        unread.retain(|message| matches!(message.envelope.subject, Some(Subject::Review(_))));
        Ok(unread.iter().map(|message| message_id(message.envelope.id)).collect::<Vec<_>>())
    };
    context.cluster.read_local(query).map_err(errors::read_failed)
}

/// Returns the texts of a person's queued messages to a meeting or the global chat, oldest first.
pub fn unsent_in(context: &Context, person: &str, meeting: Option<&str>) -> Vec<String> {
    let room = meeting.map_or(Address::Global, |id| Address::Meeting(id.to_owned()));
    let waiting = context.outbox.of(person).into_iter().rev();
    let of_room = waiting.filter(|message| message.is_queued() && message.to == room);
    of_room.map(|message| message.post.text).collect()
}
