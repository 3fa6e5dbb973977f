//! Lists, searches and deletes a person's direct messages by the name of the other side. None of
//! that marks a message as read.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use nexus_contract::inbox::{DeletedMessages, EarlierMessage, EarlierMessages};
use nexus_contract::mail::Receipt;
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::chat::CLUSTER;
use nexus_domain::command::MailCommand;
use nexus_domain::conversations::by_address;
use nexus_domain::mail::abandoned_inboxes;
use nexus_domain::mail::threads::{self, POINTERS, Thread};
use nexus_domain::{Command, Fault, Read, Reply};
use nexus_node_coding::{ClusterSearch, MessageSearch};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::{Call, Context, errors};
use nexus_node_format::names::shown_name;
use nexus_raft::View;
use nexus_rt::boxed;

use super::direct::{add_outbox, name_of, to_view};
use super::{DirectMessageView, Direction, paging};
use crate::messaging::mail::{message_id, parse_message_id};

/// The log entries that one call of [`delete`] writes.
const DELETIONS_MAX: usize = 50;
/// The text of a message that has none.
const DELETED_TEXT: &str = "(an earlier version of nexus has deleted this text)";

/// The messages that a request is about.
#[derive(Debug, Clone, Copy)]
pub struct Scope<'a> {
    /// The person: `person:NAME`.
    pub person: &'a str,
    /// The id or name of the other side; `None` for all conversations.
    pub with: Option<&'a str>,
    /// The id before which the messages are; `u64::MAX` for the newest.
    pub before: u64,
}

/// Parses the id of a direct message, or its number alone.
pub fn parse_id(given: &str) -> Option<u64> {
    parse_message_id(given).or_else(|| given.parse().ok())
}

/// Returns the newest `limit` messages, oldest first.
///
/// # Errors
/// If the local state cannot be read.
#[boxed]
pub async fn list(
    context: &Context,
    scope: &Scope<'_>,
    limit: usize,
) -> Result<EarlierMessages, ApiError> {
    let Scope { person, with, before } = *scope;
    let query = |view: &View<'_>| {
        let mut found = find(view, person, with)?;
        found.sort_by_key(|thread| Reverse(thread.newest));
        let mut ids: Vec<u64> = Vec::new();
        let mut names = BTreeMap::new();
        for thread in &found {
            // The remaining conversations have only older messages.
            if ids.get(limit).is_some_and(|oldest| thread.newest < *oldest) {
                break;
            }
            ids.extend(threads::before(view, thread.pair(), before, limit + 1)?);
            ids.sort_unstable_by_key(|id| Reverse(*id));
            ids.truncate(limit + 1);
            names.insert(thread.other.id.as_str(), name_of(view, &thread.other)?);
        }

        let span = paging::newest_of(view, &ids, limit)?;
        let mut messages = Vec::new();
        for stored in span.messages {
            let name = names.get(stored.to.as_str()).map_or("", String::as_str);
            messages.push(to_view(view, person, stored, name)?);
        }
        add_outbox(context, view, person, &mut messages)?;
        let is_wanted = |it: &DirectMessageView| {
            with.is_none_or(|with| has_address(&it.with, &it.name, with))
                || names.contains_key(it.with.as_str())
        };
        messages.retain(|it| it.logged_id().is_some() || (before == u64::MAX && is_wanted(it)));
        Ok(EarlierMessages {
            messages: messages.into_iter().map(listed).collect(),
            before: span.earlier.map(message_id),
            ..EarlierMessages::default()
        })
    };
    Ok(context.read(query).await?.value)
}

/// Returns the best `limit` matches of a search, oldest first.
///
/// # Errors
/// If the local state cannot be read, or the index cannot be built.
#[boxed]
pub async fn search(
    context: &Context,
    index: &ClusterSearch,
    scope: &Scope<'_>,
    words: &str,
    limit: usize,
) -> Result<EarlierMessages, ApiError> {
    let Scope { person, with, .. } = *scope;
    let mut others = Vec::new();
    if with.is_some() {
        let found = context.read(|view| find(view, person, with)).await?.value;
        others.extend(found.into_iter().map(|thread| thread.other.id));
        if others.is_empty() {
            return Ok(EarlierMessages::default());
        }
    }
    let request = MessageSearch { person, with: &others, words, limit, is_quick: false };
    let mut results = index.search_messages(&request).await?;
    results.hits.sort_by_key(|hit| hit.place);

    let load = |view: &View<'_>| {
        let mut messages = Vec::new();
        for hit in &results.hits {
            if let Some(id) = hit.place
                && threads::has(view, (person, &hit.id), id)?
            {
                let stored = threads::message(view, id)?;
                messages.push(listed(to_view(view, person, stored, &hit.title.text)?));
            }
        }
        Ok(messages)
    };
    let messages = context.cluster.read_local(load).map_err(errors::read_failed)?;
    let indexing = !results.gaps.is_empty();
    Ok(EarlierMessages { messages, before: None, more: results.more, indexing })
}

/// Deletes the oldest messages with one other side: about 5,000 in one call.
///
/// # Errors
/// If the name fits several agents, or the log refuses.
#[boxed]
pub async fn delete(context: &Context, scope: &Scope<'_>) -> Result<DeletedMessages, ApiError> {
    let Scope { person, with, before } = *scope;
    let found = context.read(|view| find(view, person, Some(with.unwrap_or_default()))).await?;
    let others = found.value.iter().map(|thread| &thread.other);
    let names: BTreeSet<&str> = others.map(|other| other.name.as_str()).collect();
    if names.len() > 1 {
        let names = Vec::from_iter(names).join(", ");
        let text = format!("the name fits several conversations ({names}): give one of them");
        return Err(ApiError::new(ErrorCode::Conflict, text));
    }

    let call = Call::new("read", CallerState::Known(person_caller(person)));
    let upto = before.saturating_sub(1);
    let mut deleted = 0;
    let mut entries = 0;
    for thread in &found.value {
        let oldest = |view: &View<'_>| threads::after(view, thread.pair(), 0, 1);
        let oldest = context.cluster.read_local(oldest).map_err(errors::read_failed)?;
        let mut has_more = oldest.first().is_some_and(|id| *id <= upto);
        while has_more {
            if entries == DELETIONS_MAX {
                return Ok(DeletedMessages { deleted, more: true });
            }
            entries += 1;
            let with = thread.other.id.clone();
            let command = MailCommand::Delete { with, upto, is_abandoned: None };
            let committed = context.propose(&call, Command::Mail(command)).await?;
            let Reply::Pruned { removed, remaining } = committed.reply else {
                return Err(errors::unexpected_reply(call.tool));
            };
            deleted += removed;
            has_more = removed > 0 && remaining > 0;
        }
    }
    Ok(DeletedMessages { deleted, more: false })
}

/// Deletes the oldest unread messages of agents that were removed: at most 5,000 in one call.
///
/// # Errors
/// If the log refuses.
#[boxed]
pub async fn delete_abandoned(
    context: &Context,
    person: &str,
) -> Result<DeletedMessages, ApiError> {
    let agents = context.read(|view| abandoned_inboxes(view)).await?.value;
    let call = Call::new("read", CallerState::Known(person_caller(person)));
    let mut deleted = 0;
    for with in agents.into_iter().take(DELETIONS_MAX) {
        let command = MailCommand::Delete { with, upto: u64::MAX, is_abandoned: Some(true) };
        let committed = context.propose(&call, Command::Mail(command)).await?;
        let Reply::Pruned { removed, .. } = committed.reply else {
            return Err(errors::unexpected_reply(call.tool));
        };
        deleted += removed;
    }
    Ok(DeletedMessages { deleted, more: deleted > 0 })
}

/// Returns a person's threads with an address. Several sessions may have had one name. The threads
/// of nexus include the notifications that pages show elsewhere.
fn find(state: &dyn Read, person: &str, with: Option<&str>) -> Result<Vec<Thread>, Fault> {
    let Some(with) = with else {
        let mut all = threads::of_person(state, person).collect::<Result<Vec<_>, _>>()?;
        all.retain(|thread| thread.other.id != POINTERS);
        return Ok(all);
    };
    if has_address(CLUSTER, "", with) {
        let mut found = Vec::from_iter(threads::get(state, (person, CLUSTER))?);
        found.extend(threads::get(state, (person, POINTERS))?);
        return Ok(found);
    }
    if let Some(thread) = threads::get(state, (person, with))? {
        return Ok(vec![thread]);
    }

    // The index has the names without the remark that `shown_name` may add.
    let name = with.split_once(" (").map_or(with, |(name, _)| name);
    let mut found = threads::named(state, person, name)?;
    found.extend(threads::get(state, (person, &with.to_lowercase()))?);
    found.retain(|thread| has_address(&thread.other.id, &thread.other.name, with));
    if let Some(holder) = by_address(state, with)? {
        found.extend(threads::get(state, (person, &holder.id))?);
    }
    found.sort_by(|one, two| one.other.id.cmp(&two.other.id));
    found.dedup_by(|one, two| one.other.id == two.other.id);
    Ok(found)
}

/// Returns whether an agent or person has an address, with or without its folder and machine.
fn has_address(id: &str, name: &str, address: &str) -> bool {
    let name = shown_name(id, name).to_lowercase();
    let address = address.to_lowercase();
    let is_qualified = name.strip_prefix(&address).is_some_and(|rest| rest.starts_with('@'));
    is_qualified || name == address || id.to_lowercase() == address
}

fn listed(message: DirectMessageView) -> EarlierMessage {
    let state = match message.direction {
        Direction::Sent { state: state @ (Receipt::Queued | Receipt::Refused), .. } => Some(state),
        Direction::Sent { .. } | Direction::Received { .. } => None,
    };
    EarlierMessage {
        state,
        is_received: message.is_received(),
        id: message.id,
        with: message.with,
        name: message.name,
        at: message.at,
        text: message.text.unwrap_or_else(|| DELETED_TEXT.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_may_leave_out_the_machine() {
        for address in ["codex@api@lap", "Codex@API", "codex", "codex:a"] {
            assert!(has_address("codex:a", "codex@api@lap", address), "{address}");
        }
        for address in ["codex@a", "api", "codex@api@desk", ""] {
            assert!(!has_address("codex:a", "codex@api@lap", address), "{address}");
        }
    }
}
