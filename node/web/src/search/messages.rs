//! The reader's own direct messages among the results of a search.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::search::{Hit, Kind, Results};
use nexus_node_coding::MessageSearch;
use nexus_node_format::names::message_id;

use super::{Search, snippet};
use crate::chat::message_path;
use crate::strings::search as strings;
use crate::ui::{self, lucide};
use crate::visit::Visit;

/// Returns the messages that match, best first.
pub(super) async fn find(
    visit: &Visit<'_>,
    search: Search<'_>,
    is_quick: bool,
) -> Result<Results, ApiError> {
    let Search { words, kind, limit, with, room } = search;
    if room.is_some() || kind.is_some_and(|kind| kind != Kind::Chat) {
        return Ok(Results::default());
    }
    let with = Vec::from_iter(with.map(str::to_owned));
    let request = MessageSearch { person: visit.person, with: &with, words, limit, is_quick };
    visit.node().agents.search.search_messages(&request).await
}

pub(super) fn row(hit: &Hit) -> Markup {
    html! {
        li.row.search-hit id={ "result-" (message_id(hit.place.unwrap_or_default())) } data-row {
            (ui::icon(lucide::LuMessageSquare))
            a.row-title href=(url(hit)) { (ui::text(&hit.title.text)) }
            span.row-meta {
                span.search-kind { (strings::direct_message()) }
                (ui::time(&hit.at))
            }
            p.search-snippet { (snippet(hit)) }
        }
    }
}

pub(super) fn palette_item(hit: &Hit) -> Markup {
    html! {
        a.palette-item.search-option role="option" href=(url(hit)) {
            (ui::icon(lucide::LuMessageSquare)) span { (ui::text(&hit.title.text)) }
            span.muted { (snippet(hit)) }
        }
    }
}

fn url(hit: &Hit) -> String {
    message_path(&hit.id, hit.place.unwrap_or_default())
}
