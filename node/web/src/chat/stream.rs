//! The stream of messages that rooms and direct conversations share.

use maud::{Markup, html};
use nexus_domain::chat::CLUSTER;
use nexus_node_format::time;

use crate::strings::chat as strings;
use crate::ui;

/// The longest pause within a group of messages, in milliseconds.
const GROUP_GAP_MILLIS: u64 = 5 * 60 * 1000;

/// A message in a stream.
#[derive(Debug)]
pub(super) struct Post<'a> {
    /// The message's id.
    pub(super) id: String,
    /// The author's id.
    pub(super) from: &'a str,
    /// The author's name.
    pub(super) name: &'a str,
    /// The time of posting.
    pub(super) at: &'a str,
    /// The page that shows the message, without a fragment.
    pub(super) page: String,
    /// Badges and links after the time.
    pub(super) marks: Markup,
    /// The text, or a card.
    pub(super) body: Markup,
}

/// Renders messages, oldest first. Consecutive messages of one author share an avatar and a name.
/// `target` is the id of a message to highlight.
pub(super) fn render(posts: &[Post<'_>], target: Option<&str>) -> Markup {
    let previous = std::iter::once(None).chain(posts.iter().map(Some));
    html! {
        @for (post, previous) in posts.iter().zip(previous) {
            @let is_continued = previous.is_some_and(|previous| continues(previous, post));
            @let is_notice = post.from == CLUSTER;
            @let is_target = target == Some(post.id.as_str());
            article.chat-message.chat-continued[is_continued].chat-notice[is_notice]
                .chat-target[is_target] id={ "message-" (post.id) } {
                @if !is_continued { (ui::avatar(post.from, post.name)) }
                div.chat-byline {
                    @if !is_continued { (ui::name(post.from, post.name)) }
                    a.chat-time href={ (post.page) "#message-" (post.id) } { (ui::time(post.at)) }
                    (post.marks)
                }
                div.chat-text { (post.body) }
            }
        }
    }
}

fn continues(previous: &Post<'_>, post: &Post<'_>) -> bool {
    let times = time::millis(previous.at).zip(time::millis(post.at));
    previous.from == post.from
        && times.is_some_and(|(before, now)| now.saturating_sub(before) <= GROUP_GAP_MILLIS)
}

/// Renders the links from a page of old messages to the next page, and to the newest.
pub(super) fn newer_links(next: &str, newest: &str) -> Markup {
    html! {
        div #chat-newer.actions.chat-newer {
            a.button href=(next) { (strings::newer()) }
            a.button href=(newest) { (ui::icon(ui::lucide::LuArrowDown)) (strings::newest()) }
        }
    }
}

/// Renders the form that marks messages up to `upto` as read. `composer.js` sends it when the
/// reader can see the page.
pub(super) fn read_form(to: &str, upto: &str) -> Markup {
    html! {
        form #mark-read method="post" action=(to) data-mark-read {
            (ui::hidden("do", "seen")) (ui::hidden("upto", upto))
            button { (ui::icon(ui::lucide::LuCheck)) (strings::mark_read()) }
        }
    }
}
