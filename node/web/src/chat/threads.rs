//! Read-only threads of the direct messages between two agents.

use maud::{Markup, html};
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_format::names::{message_id, shown_name};
use nexus_node_tools::people::rooms::Window;
use nexus_node_tools::people::threads::{self, Thread, ThreadPage};

use super::direct;
use super::list::ChatList;
use super::stream::{self, Post};
use crate::address::query_link;
use crate::strings::chat::{
    earlier, earlier_conversations, search_conversation, threads as strings,
};
use crate::ui::{self, Load, lucide};
use crate::view::View;
use crate::visit::Visit;

/// The URL of the list of all threads.
pub(super) const LIST_URL: &str = "/chat?view=threads";

/// The number of threads on a page of that list.
const PAGE: usize = 100;

/// Returns the URL of a thread, with further parameters.
pub(super) fn url(thread: &Thread, more: &[(&str, &str)]) -> String {
    let [one, other] = &thread.ids;
    query_link(&["chat", "threads", one], &[[("with", other.as_str())].as_slice(), more].concat())
}

/// Returns the names of a thread's agents, as one phrase.
pub(super) fn title(thread: &Thread) -> String {
    let [one, other] = &thread.ids;
    let [one_name, other_name] = &thread.names;
    strings::title(shown_name(one, one_name), shown_name(other, other_name))
}

/// `/chat?view=threads`. With `&before=`, it has older threads.
pub(super) async fn list(visit: &Visit<'_>) -> Result<View, ApiError> {
    let list = Box::pin(ChatList::load(visit)).await?;
    let before = visit.address.number("before");
    let page = threads::list(&visit.node().context, visit.person, before, PAGE)?;
    let body = html! {
        div.chat-page {
            @if page.threads.is_empty() {
                (ui::empty(lucide::LuMessagesSquare, strings::no_threads(),
                    strings::threads_hint(), &html! {}))
            } @else {
                ul #threads.rows.boxed { @for thread in &page.threads { (row(thread)) } }
            }
            @if let Some(before) = page.earlier {
                div.actions {
                    a.button href={ (LIST_URL) "&before=" (before) } { (earlier_conversations()) }
                }
            }
        }
    };
    Ok(list.beside(visit, LIST_URL, View::new(strings::between_agents(), body)))
}

fn row(thread: &Thread) -> Markup {
    html! {
        li.row id={ "thread-" (thread.ids.join("+")) } data-row {
            (ui::icon(lucide::LuMessagesSquare))
            a.row-title href=(url(thread, &[])) { (ui::text(&title(thread))) }
            span.row-meta { (ui::time(&thread.at)) }
        }
    }
}

/// `/chat/threads/{id}?with={id}`. With `&before=`, the view has only earlier messages, and with
/// `&q=` only those with these words.
pub(super) async fn view(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    // Loading the list brings the local state up to date, including the permissions.
    let list = Box::pin(ChatList::load(visit)).await?;
    let pair = [id, visit.address.get("with").unwrap_or_default()];
    let window = direct::window(visit);
    let words = visit.address.get("q");
    let page = threads::page(&visit.node().context, visit.person, pair, window, words)?;
    let page = page.ok_or_else(|| ApiError::new(ErrorCode::NotFound, strings::no_such_thread()))?;
    let title = title(&page.thread);
    let path = url(&page.thread, &[]);
    if let Window::Before(_) = window {
        let body = html! { div.chat-earlier { (messages(visit, &page)) } };
        return Ok(View::new(earlier(), body).parent(title, path));
    }

    let body = html! {
        div #thread-log.chat-log role=[(window == Window::Latest).then_some("log")] {
            (messages(visit, &page))
            @if page.messages.is_empty() { p #no-matches.muted { (strings::no_matches()) } }
            @if let Some(next) = page.newer.map(message_id) {
                @let to = url(&page.thread, &[("message", &next)]);
                (stream::newer_links(&format!("{to}#message-{next}"), &path))
            }
        }
        p #thread-note.chat-closed.muted.small { (strings::read_only()) }
    };
    let search = html! {
        form.document-find method="get" action=(visit.address.path()) role="search" {
            (ui::hidden("with", visit.address.get("with").unwrap_or_default()))
            input type="search" name="q" value=[words] dir="auto"
                aria-label=(search_conversation()) placeholder=(search_conversation());
        }
    };
    Ok(list.beside(visit, &path, View::new(title, body).toolbar(search)))
}

/// Renders a page's messages, below the link to earlier ones.
fn messages(visit: &Visit<'_>, page: &ThreadPage) -> Markup {
    let posts = page.messages.iter().map(|message| Post {
        id: message.id.clone(),
        from: &message.from,
        name: &message.name,
        at: &message.at,
        page: url(&page.thread, &[("message", &message.id)]),
        marks: html! {},
        body: direct::text(message.text.as_deref()),
    });
    let posts: Vec<_> = posts.collect();
    html! {
        @if let Some(id) = page.earlier.map(|id| id.to_string()) {
            @let words = visit.address.get("q").unwrap_or_default();
            @let to = url(&page.thread, &[("before", &id), ("q", words)]);
            (ui::part(&format!("before-{id}"), &to, earlier(), Load::Click))
        }
        (stream::render(&posts, visit.address.get("message")))
    }
}
