//! Pages of one thread of direct messages.

use nexus_domain::mail::threads::{self, Pair, Stored};
use nexus_domain::{Fault, Read, limits};

use super::rooms::Window;

/// The number of messages before the one that a page is opened at.
const CONTEXT_BEFORE: usize = 10;

/// Consecutive messages of a thread.
#[derive(Debug, Default)]
pub(super) struct Span {
    /// The messages, oldest first.
    pub(super) messages: Vec<Stored>,
    /// The id before which there are more messages, if there are any.
    pub(super) earlier: Option<u64>,
    /// The id of the next message, if the page was opened at an old one.
    pub(super) newer: Option<u64>,
}

/// Loads about `count` messages of a thread. The numbers of the window are ids.
pub(super) fn load(
    state: &dyn Read,
    pair: Pair<'_>,
    window: Window,
    count: usize,
) -> Result<Span, Fault> {
    let ending = |before, count: usize| {
        newest_of(state, &threads::before(state, pair, before, count.saturating_add(1))?, count)
    };
    let id = match window {
        Window::Latest => return ending(u64::MAX, count),
        Window::Before(id) => return ending(id, count),
        Window::Around(id) => id,
    };

    let latest = ending(u64::MAX, count)?;
    if latest.earlier.is_none_or(|first| first <= id) {
        return Ok(latest);
    }
    let mut span = ending(id.saturating_add(1), CONTEXT_BEFORE + 1)?;
    let later = threads::after(state, pair, id, count.saturating_add(1))?;
    let loaded = first_of(state, &later, count)?;
    span.newer = later.get(loaded.len()).copied();
    span.messages.extend(loaded);
    Ok(span)
}

/// Loads the newest `count` of some ids, which are ordered newest first.
pub(super) fn newest_of(state: &dyn Read, ids: &[u64], count: usize) -> Result<Span, Fault> {
    let mut messages = first_of(state, ids, count)?;
    let oldest = messages.last().map(|message| message.envelope.id);
    let earlier = if messages.len() < ids.len() { oldest } else { None };
    messages.reverse();
    Ok(Span { messages, earlier, newer: None })
}

/// Loads the first `count` of some ids, or fewer if their texts are long.
fn first_of(state: &dyn Read, ids: &[u64], count: usize) -> Result<Vec<Stored>, Fault> {
    let mut messages = Vec::new();
    let mut bytes = 0;
    for id in ids.iter().take(count) {
        if bytes >= limits::TAKE_TEXT_BYTES_MAX {
            break;
        }
        let message = threads::message(state, *id)?;
        bytes += message.text.as_ref().map_or(0, String::len);
        messages.push(message);
    }
    Ok(messages)
}
