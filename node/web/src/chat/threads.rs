//! Read-only threads of the direct messages between two agents.

use maud::{Markup, html};
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_format::names::shown_name;
use nexus_node_tools::people::threads::{Thread, ThreadPage};

use super::direct;
use super::list::ChatList;
use super::stream::{self, Post};
use crate::address::query_link;
use crate::strings::chat::{earlier, threads as strings};
use crate::ui::{self, Load, lucide};
use crate::view::View;
use crate::visit::Visit;

/// The URL of the list of all threads.
pub(super) const LIST_URL: &str = "/chat?view=threads";

/// Returns the URL of a thread's newest messages, or of those before a message.
pub(super) fn url(thread: &Thread, before: Option<u64>) -> String {
    let [one, other] = &thread.ids;
    let before = before.map(|id| id.to_string()).unwrap_or_default();
    query_link(&["chat", "threads", one], &[("with", other.as_str()), ("before", before.as_str())])
}

/// Returns the names of a thread's agents, as one phrase.
pub(super) fn title(thread: &Thread) -> String {
    let [one, other] = &thread.ids;
    let [one_name, other_name] = &thread.names;
    strings::title(shown_name(one, one_name), shown_name(other, other_name))
}

/// `/chat?view=threads`.
pub(super) async fn list(visit: &Visit<'_>) -> Result<View, ApiError> {
    let list = Box::pin(ChatList::load(visit)).await?;
    let threads = visit.web.threads.list(&visit.node().context, visit.person, usize::MAX)?;
    let body = html! {
        div.chat-page {
            @if threads.is_empty() {
                (ui::empty(lucide::LuMessagesSquare, strings::no_threads(),
                    strings::threads_hint(), &html! {}))
            } @else {
                ul #threads.rows.boxed { @for thread in &threads { (row(thread)) } }
            }
        }
    };
    Ok(list.beside(visit, LIST_URL, View::new(strings::between_agents(), body)))
}

fn row(thread: &Thread) -> Markup {
    html! {
        li.row id={ "thread-" (thread.ids.join("+")) } data-row {
            (ui::icon(lucide::LuMessagesSquare))
            a.row-title href=(url(thread, None)) { (ui::text(&title(thread))) }
            span.row-meta { (ui::time(&thread.at)) }
        }
    }
}

/// `/chat/threads/{id}?with={id}`. With `&before=`, the view has only earlier messages.
pub(super) async fn view(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    // Loading the list brings the local state up to date, including the permissions.
    let list = Box::pin(ChatList::load(visit)).await?;
    let pair = [id, visit.address.get("with").unwrap_or_default()];
    let before = visit.address.number("before");
    let page = visit.web.threads.page(&visit.node().context, visit.person, pair, before)?;
    let page = page.ok_or_else(|| ApiError::new(ErrorCode::NotFound, strings::no_such_thread()))?;
    let title = title(&page.thread);
    let path = url(&page.thread, None);
    if before.is_some() {
        let body = html! { div.chat-earlier { (messages(&page, before)) } };
        return Ok(View::new(earlier(), body).parent(title, path));
    }
    let body = html! {
        div #thread-log.chat-log role="log" { (messages(&page, None)) }
        p #thread-note.chat-closed.muted.small { (strings::read_only()) }
    };
    Ok(list.beside(visit, &path, View::new(title, body)))
}

/// Renders a page's messages, below the link to earlier ones.
fn messages(page: &ThreadPage, before: Option<u64>) -> Markup {
    let posts = page.messages.iter().map(|message| Post {
        id: message.id.clone(),
        from: &message.from,
        name: &message.name,
        at: &message.at,
        page: url(&page.thread, before),
        marks: html! {},
        body: direct::text(message.text.as_deref()),
    });
    let posts: Vec<_> = posts.collect();
    html! {
        @if let Some(id) = page.earlier {
            @let to = url(&page.thread, Some(id));
            (ui::part(&format!("before-{id}"), &to, earlier(), Load::Click))
        }
        (stream::render(&posts, None))
    }
}
