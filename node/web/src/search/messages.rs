//! The reader's own direct messages among the results of a search.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::inbox::EarlierMessage;
use nexus_contract::search::Kind;
use nexus_node_format::names::shown_name;
use nexus_node_tools::people::earlier;
use nexus_vendors::sessions::text::one_line;

use super::Search;
use crate::address::link;
use crate::strings::search as strings;
use crate::ui::{self, lucide};
use crate::visit::Visit;

/// The number of characters that a row shows of a message.
const SNIPPET_CHARS_MAX: usize = 240;

/// Returns the messages that match, oldest first.
pub(super) async fn find(
    visit: &Visit<'_>,
    search: Search<'_>,
) -> Result<Vec<EarlierMessage>, ApiError> {
    if search.kind.is_some_and(|kind| kind != Kind::Chat) {
        return Ok(Vec::new());
    }
    earlier::search(&visit.node().context, visit.person, search.words).await
}

pub(super) fn row(message: &EarlierMessage) -> Markup {
    html! {
        li.row.search-hit id=(format!("result-{}", message.id)) data-row {
            (ui::icon(lucide::LuMessagesSquare))
            a.row-title href=(link(&["chat", "with", &message.with])) {
                (ui::text(shown_name(&message.with, &message.name)))
            }
            span.row-meta {
                span.search-kind { (strings::direct_message()) }
                (ui::time(&message.at))
            }
            p.search-snippet { (ui::text(&one_line(&message.text, SNIPPET_CHARS_MAX))) }
        }
    }
}
