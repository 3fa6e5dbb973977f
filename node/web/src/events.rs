//! The page of the cluster's events.

use maud::html;
use nexus_contract::events::{ListEvents, ListEventsInput};
use nexus_contract::{ApiError, limits};

use crate::address::query_link;
use crate::layout::View;
use crate::ui;
use crate::visit::Visit;

/// The default number of events on the page.
const PAGE: u32 = 100;

/// `/events`
pub(crate) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let action = visit.address.get("action").map(str::to_owned);
    let limit = if visit.address.get("show").is_some() { limits::EVENTS_MAX } else { PAGE };
    let found =
        visit.query::<ListEvents>(&ListEventsInput { limit, action: action.clone() }).await?;
    let only = |action: &str| query_link(&["events"], &[("action", action)]);
    let is_full = found.count >= limit && limit < limits::EVENTS_MAX;
    let all = [("action", action.as_deref().unwrap_or_default()), ("show", "all")];
    let body = html! {
        div.head {
            h1 { "Events" }
            @if let Some(action) = &action {
                p { "Only " b { (action) } ". " a href="/events" { "All" } }
            }
        }
        @if found.events.is_empty() { p.empty { "Nothing has happened." } }
        div.wide {
            table {
                thead { tr { th { "When" } th { "What" } th { "Who" } th { "Whom or what" } } }
                tbody {
                    @for event in &found.events {
                        tr {
                            td { (ui::time(&event.timestamp)) }
                            td { a href=(only(&event.action)) { (event.action) } }
                            td { (visit.name_of(&event.actor)) }
                            td {
                                @if let Some(target) = &event.target { bdi { (target) } }
                                @if let Some(detail) = &event.detail { " " bdi.quiet { (detail) } }
                            }
                        }
                    }
                }
            }
        }
        @if is_full { p { a href=(query_link(&["events"], &all)) { "More" } } }
    };
    Ok(View::new("Events", body))
}
