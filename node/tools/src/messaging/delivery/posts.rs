//! Quotes a meeting's new posts in an announcement, so that the agent need not fetch them.

use std::collections::BTreeMap;

use nexus_domain::chat::{self, Message};
use nexus_domain::command::Category;
use nexus_domain::meetings::News as MeetingNews;
use nexus_domain::reply::IdRange;
use nexus_domain::{Fault, Read, rooms};
use nexus_node_format::names::shown_name;

use super::quoted::{plain, verbatim, verbatim_within};

/// The number of a meeting's newest posts that are considered.
const POSTS_MAX: u64 = 30;
/// The bytes of a person's message that are quoted even if the announcement is full.
const PERSON_BYTES_MIN: usize = 1_000;

/// Loads a meeting's newest unannounced posts, and a person's newest message if it is older than
/// those. Posts in a named room are only counted.
pub(super) fn load(
    state: &dyn Read,
    reader: &str,
    news: &MeetingNews,
) -> Result<Vec<Message>, Fault> {
    let MeetingNews { meeting, messages, .. } = news;
    if messages.count == 0 || rooms::is_named(&meeting.id) {
        return Ok(Vec::new());
    }

    let load = |after, upto| {
        chat::load(state, &meeting.room(), IdRange { after, upto }, reader, usize::MAX)
    };
    let after = messages.last.saturating_sub(POSTS_MAX).max(messages.first.saturating_sub(1));
    let mut posts = match meeting.person_message.filter(|id| (messages.first..=after).contains(id))
    {
        Some(id) => load(id.saturating_sub(1), id)?,
        None => Vec::new(),
    };
    posts.extend(load(after, messages.last)?);
    Ok(posts)
}

/// The posts that fit into an announcement.
pub(super) struct Quotes {
    /// The lines, by the numbers of their posts.
    pub(super) lines: BTreeMap<u64, String>,
    /// True if none of the given posts is cut or left out.
    pub(super) is_whole: bool,
}

/// Quotes posts within a budget, which it reduces. A person's newest message comes first, then the
/// draft, and then the newest posts.
pub(super) fn quote(news: &MeetingNews, mut posts: Vec<&Message>, budget: &mut usize) -> Quotes {
    let meeting = &news.meeting;
    let is_persons = |post: &Message| Some(post.id) == meeting.person_message;
    posts.sort_by_key(|post| (is_persons(post), post.id == meeting.draft_number(), post.id));

    let mut quotes = Quotes { lines: BTreeMap::new(), is_whole: true };
    for post in posts.into_iter().rev() {
        let from = plain(shown_name(&post.from, post.sender_name.as_deref().unwrap_or_default()));
        let role = if post.id == meeting.draft_number() {
            " (the draft)"
        } else if post.category == Category::Decision {
            " (the decision)"
        } else if nexus_domain::people::is_person(&post.from) {
            " (a person)"
        } else {
            ""
        };
        let text = if is_persons(post) {
            verbatim_within(&post.text, PERSON_BYTES_MIN.max(*budget))
        } else {
            verbatim(&post.text)
        };

        let line = format!("- #{} {from}{role}: {text}", post.id);
        let is_quoted = is_persons(post) || line.len() <= *budget;
        quotes.is_whole &= is_quoted && !text.ends_with('…');
        if is_quoted {
            *budget = budget.saturating_sub(line.len());
            quotes.lines.insert(post.id, line);
        }
    }
    quotes
}
