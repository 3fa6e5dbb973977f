//! The list of all of a person's direct conversations.

use maud::html;
use nexus_contract::ApiError;
use nexus_node_format::names::shown_name;
use nexus_node_format::time;
use nexus_node_tools::people;

use super::list::ChatList;
use crate::address::link;
use crate::strings::chat as strings;
use crate::ui::{self, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;

/// The URL of the list.
pub(super) const LIST_URL: &str = "/chat?view=direct";
/// The number of conversations on a page, besides those with unread messages.
const PAGE: usize = 100;

/// `/chat?view=direct`. With `&before=`, it has older conversations.
pub(super) async fn list(visit: &Visit<'_>) -> Result<View, ApiError> {
    let list = Box::pin(ChatList::load(visit)).await?;
    let before = visit.address.number("before");
    let (page, _marks) =
        people::conversations(&visit.node().context, visit.person, before, PAGE).await?;
    let body = html! {
        div.chat-page {
            @if page.listed.is_empty() {
                (ui::empty(lucide::LuMessageSquare, strings::no_messages(),
                    strings::choose_chat_hint(), &html! {}))
            } @else {
                ul #conversations.rows.boxed {
                    @for it in &page.listed {
                        li.row id={ "conversation-" (it.with) } data-row {
                            (ui::avatar(&it.with, &it.name))
                            a.row-title href=(link(&["chat", "with", &it.with])) {
                                (ui::text(shown_name(&it.with, &it.name)))
                            }
                            span.row-meta {
                                @if it.unread > 0 {
                                    (ui::badge(Tone::Active, &strings::unread(it.unread)))
                                }
                                (ui::time(&time::text(it.at)))
                            }
                        }
                    }
                }
            }
            @if let Some(before) = page.earlier {
                div.actions {
                    a.button href={ (LIST_URL) "&before=" (before) } {
                        (strings::earlier_conversations())
                    }
                }
            }
        }
    };
    Ok(list.beside(visit, LIST_URL, View::new(strings::direct_messages(), body)))
}
