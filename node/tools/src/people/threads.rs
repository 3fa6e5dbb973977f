//! Threads: the direct messages between two agents, for the owners of those agents.
//!
//! All queries read the local state.

use std::cmp::Reverse;

use nexus_contract::ApiError;
use nexus_domain::mail::threads::{self, Pair, Side, Stored};
use nexus_domain::ownership::owner_of_caller;
use nexus_domain::people::is_person;
use nexus_domain::tokens::token_of;
use nexus_domain::{Fault, cluster};
use nexus_node_core::{Context, errors};
use nexus_node_format::time;
use nexus_raft::View;

use super::direct::name_of;
use super::paging::{self, Span};
use super::rooms::Window;
use crate::messaging::mail::message_id;

/// The number of threads that one list examines, including those that the person may not read.
const THREADS_EXAMINED_MAX: usize = 500;
/// The number of messages on a page.
const PAGE: usize = 50;
/// The number of messages that one page of a search examines.
const SEARCHED_MAX: usize = 5_000;
/// The size of text after which it examines no more.
const SEARCHED_BYTES_MAX: usize = 16 * 1024 * 1024;

/// A pair of agents that have exchanged messages.
#[derive(Debug)]
pub struct Thread {
    /// The agents' ids, sorted.
    pub ids: [String; 2],
    /// The agents' names, in the same order.
    pub names: [String; 2],
    /// The time of the newest message.
    pub at: String,
}

/// A page of the list of threads.
#[derive(Debug)]
pub struct ThreadList {
    /// The threads, newest first.
    pub threads: Vec<Thread>,
    /// The value of `before` for the next page, if there may be one.
    pub earlier: Option<u64>,
}

/// A message of a thread.
#[derive(Debug)]
pub struct ThreadMessage {
    /// The id.
    pub id: String,
    /// The sender's id.
    pub from: String,
    /// The sender's name at the time.
    pub name: String,
    /// The time of sending.
    pub at: String,
    /// The text, unless an earlier release has deleted it.
    pub text: Option<String>,
}

/// A part of a thread.
#[derive(Debug)]
pub struct ThreadPage {
    /// The thread.
    pub thread: Thread,
    /// The messages, oldest first.
    pub messages: Vec<ThreadMessage>,
    /// The value of `before` for the previous page, if there is one.
    pub earlier: Option<u64>,
    /// The id of the next message, if the page was opened at an old one.
    pub newer: Option<u64>,
}

/// Returns at most `limit` threads that a person may read, before a place in the list.
///
/// # Errors
/// If the local state cannot be read.
pub fn list(
    context: &Context,
    person: &str,
    before: Option<u64>,
    limit: usize,
) -> Result<ThreadList, ApiError> {
    let found = context.cluster.read_local(|view| {
        let owner = own_owner(context, view, person)?;
        let mut readable = Vec::new();
        let mut earlier = None;
        for (row, examined) in threads::recent(view, None, before.unwrap_or(u64::MAX)).zip(0..) {
            let row = row?;
            if readable.len() >= limit || examined >= THREADS_EXAMINED_MAX {
                earlier = Some(row.place + 1);
                break;
            }
            readable
                .extend(readable_thread(view, owner.as_deref(), &row)?.map(|it| (row.newest, it)));
        }
        readable.sort_by_key(|(newest, _)| Reverse(*newest));
        Ok(ThreadList { threads: readable.into_iter().map(|(_, it)| it).collect(), earlier })
    });
    found.map_err(errors::read_failed)
}

/// Returns a page of the messages between two agents; with `words`, of those that have them all.
/// Returns `None` if the thread does not exist or the person may not read it.
///
/// # Errors
/// If the local state cannot be read.
pub fn page(
    context: &Context,
    person: &str,
    [one, other]: [&str; 2],
    window: Window,
    words: Option<&str>,
) -> Result<Option<ThreadPage>, ApiError> {
    if is_person(one) || is_person(other) {
        return Ok(None);
    }
    let pair = (one.min(other), one.max(other));
    let found = context.cluster.read_local(|view| {
        let owner = own_owner(context, view, person)?;
        let Some(row) = threads::get(view, pair)? else { return Ok(None) };
        let Some(thread) = readable_thread(view, owner.as_deref(), &row)? else { return Ok(None) };
        let span = match (words, window) {
            (Some(words), Window::Before(id)) => search(view, pair, id, words)?,
            (Some(words), _) => search(view, pair, u64::MAX, words)?,
            (None, _) => paging::load(view, pair, window, PAGE)?,
        };
        let messages = span.messages.into_iter().map(to_message).collect();
        Ok(Some(ThreadPage { thread, messages, earlier: span.earlier, newer: span.newer }))
    });
    found.map_err(errors::read_failed)
}

/// Returns the newest matches before a message. No index has threads, because an agent can move to
/// another owner at any time.
fn search(view: &View<'_>, pair: Pair<'_>, before: u64, words: &str) -> Result<Span, Fault> {
    let mut span = Span::default();
    let mut bytes = 0;
    for (id, examined) in threads::before(view, pair, before, SEARCHED_MAX + 1)?.iter().zip(0..) {
        if span.messages.len() >= PAGE || examined >= SEARCHED_MAX || bytes >= SEARCHED_BYTES_MAX {
            span.earlier = Some(id + 1);
            break;
        }
        let message = threads::message(view, *id)?;
        let text = message.text.as_deref().unwrap_or_default();
        bytes += text.len();
        if matches(text, words) {
            span.messages.push(message);
        }
    }
    span.messages.reverse();
    Ok(span)
}

/// Returns whether a text has every word of a search, in any case. Quotes mark a phrase.
fn matches(text: &str, search: &str) -> bool {
    let text = text.to_lowercase();
    let search = search.to_lowercase();
    search.split('"').enumerate().all(|(position, part)| {
        let is_phrase = position % 2 == 1;
        if is_phrase {
            text.contains(part)
        } else {
            part.split_whitespace().all(|word| text.contains(word))
        }
    })
}

/// Returns the owner of this machine, unless the person belongs to another one.
fn own_owner(context: &Context, view: &View<'_>, person: &str) -> Result<Option<String>, Fault> {
    let of_person = owner_of_caller(view, person)?;
    let owner = cluster::owner_of(view, context.cluster.node())?;
    Ok(owner.filter(|owner| of_person.is_none_or(|it| it == *owner)))
}

/// Describes a thread, if one of its agents belongs to `owner`, or did when it was removed.
fn readable_thread(
    view: &View<'_>,
    owner: Option<&str>,
    row: &threads::Thread,
) -> Result<Option<Thread>, Fault> {
    let is_readable = |side: &Side| -> Result<bool, Fault> {
        let found = match owner_of_caller(view, &side.id)? {
            // A token's agent only connects through its home, which may be a colleague's machine.
            None if token_of(&side.id).is_none() => cluster::owner_of(view, side.home)?,
            found => found,
        };
        Ok(owner.is_some() && found.as_deref() == owner)
    };
    if !is_readable(&row.own)? && !is_readable(&row.other)? {
        return Ok(None);
    }
    Ok(Some(Thread {
        ids: [row.own.id.clone(), row.other.id.clone()],
        names: [name_of(view, &row.own)?, name_of(view, &row.other)?],
        at: time::text(row.at),
    }))
}

fn to_message(Stored { envelope, text, .. }: Stored) -> ThreadMessage {
    ThreadMessage {
        id: message_id(envelope.id),
        from: envelope.from,
        name: envelope.from_name,
        at: time::text(envelope.at),
        text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_needs_every_word_and_each_phrase_whole() {
        for search in ["fee", "200 FEE", "\"fee is\" the"] {
            assert!(matches("The Fee is 200.", search), "{search}");
        }
        for search in ["fee tax", "\"is fee\""] {
            assert!(!matches("The Fee is 200.", search), "{search}");
        }
    }
}
