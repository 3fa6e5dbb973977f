//! Marks a person's direct messages as read, in any order.

use nexus_contract::ApiError;
use nexus_domain::{limits, mail};
use nexus_node_core::outbox::QueuedMessage;
use nexus_node_core::{Context, errors};
use nexus_rt::boxed;

use super::DirectMessageView;
use super::direct::UNREAD_CONVERSATIONS_MAX;
use crate::messaging::local_mail::Entry;
use crate::messaging::mail::by_people::{mark_in_log, mark_in_outbox, without_questions};
use crate::messaging::mail::parse_message_id;

/// The unread messages to mark.
#[derive(Debug, Clone, Copy)]
pub struct Selection<'a> {
    /// The other side of the only conversation; `None` for all, with the mentions.
    pub with: Option<&'a str>,
    /// The result of [`newest_shown`]. Later messages stay unread. `None` selects all.
    pub upto: Option<&'a str>,
    /// Set if open questions stay unread.
    pub keeps_questions: bool,
}

/// Returns the ids of the newest message of the log and of the outbox among those on a page. The
/// two kinds of ids cannot be compared, so a [`Selection`] needs both.
pub fn newest_shown(messages: &[DirectMessageView]) -> String {
    let logged = messages.iter().rfind(|it| it.logged_id().is_some());
    let queued = messages.iter().rfind(|it| it.logged_id().is_none() && it.is_received());
    logged.iter().chain(&queued).map(|it| it.id.as_str()).collect::<Vec<_>>().join(" ")
}

/// Marks one message as read. An id that is not that of a message to the person marks nothing.
///
/// # Errors
/// If the outbox or the log cannot be written.
#[boxed]
pub async fn mark_one(context: &Context, person: &str, id: &str) -> Result<(), ApiError> {
    match parse_message_id(id) {
        Some(id) => mark_in_log(context, person, vec![id]).await,
        None => mark_in_outbox(context, person, |entry| entry.queued.id() == id).await,
    }
}

/// Marks the selected messages as read.
///
/// # Errors
/// If the outbox or the log cannot be written.
#[boxed]
pub async fn mark_selected(
    context: &Context,
    person: &str,
    selection: &Selection<'_>,
) -> Result<(), ApiError> {
    let Selection { with, upto, keeps_questions } = *selection;
    let bound = |parse: fn(&str) -> Option<u64>| {
        upto.map_or(u64::MAX, |ids| ids.split(' ').find_map(parse).unwrap_or(0))
    };
    let last_queued = bound(QueuedMessage::parse_id);
    let is_selected = |entry: &Entry| {
        entry.queued.number <= last_queued
            && with.is_none_or(|with| entry.queued.from.id == with)
            && !(keeps_questions && entry.is_question())
    };
    mark_in_outbox(context, person, is_selected).await?;

    let threads =
        context.cluster.read_local(|it| mail::unread_threads(it, person, UNREAD_CONVERSATIONS_MAX));
    let mut threads = threads.map_err(errors::read_failed)?;
    threads.retain(|thread| with.is_none_or(|with| thread.other.id == with));
    for thread in threads {
        let mut before = bound(parse_message_id).saturating_add(1);
        loop {
            let batch = context.cluster.read_local(|view| {
                let ids = mail::unread_in(view, thread.pair(), before, limits::MAIL_SEEN_MAX)?;
                let oldest = ids.last().copied();
                Ok((oldest, if keeps_questions { without_questions(view, ids)? } else { ids }))
            });
            let (Some(oldest), ids) = batch.map_err(errors::read_failed)? else { break };
            before = oldest;
            mark_in_log(context, person, ids).await?;
        }
    }
    Ok(())
}
