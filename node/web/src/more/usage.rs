//! The page with the token and time usage of the agents on all machines.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::usage::{Cost, DAYS, Grouping};
use nexus_node_coding::WatchTarget;

use crate::address::{link, query_link};
use crate::layout::View;
use crate::ui;
use crate::visit::Visit;

/// The selectable periods, in days.
const SPANS: [(&str, &str); 3] = [("1", "Today"), ("7", "7 days"), ("30", "30 days")];

/// `/agents/usage`
pub(crate) async fn usage(visit: &Visit<'_>) -> Result<View, ApiError> {
    visit.follow(WatchTarget::Runs);
    let per: Grouping =
        visit.address.get("per").and_then(|per| per.parse().ok()).unwrap_or_default();
    let days = visit.address.get("days").and_then(|days| days.parse().ok()).unwrap_or(DAYS);
    let report = visit.node().agents.usage_reports.collect(visit.person, None, per, days).await?;
    let days = days.to_string();
    let to = |per: Grouping, days: &str| {
        query_link(&["agents", "usage"], &[("per", per.as_str()), ("days", days)])
    };
    let rows = Grouping::ALL.map(|per| (per.as_str(), to(per, &days), heading(per)));
    let spans = SPANS.map(|(days, label)| (days, to(per, days), label));
    let body = html! {
        div.head {
            h1 { "Usage" }
            (ui::filter_links("Group by", per.as_str(), &rows))
            (ui::filter_links("Period", &days, &spans))
        }
        p.quiet { "Tokens and time, as recorded by Claude Code and Codex." }
        @if report.rows.is_empty() {
            p.empty { "No usage was recorded in this period." }
        } @else {
            div.wide tabindex="0" {
                table {
                    thead {
                        tr {
                            th { (heading(per)) }
                            @for name in Cost::headings(per) { th { (name) } }
                        }
                    }
                    tbody {
                        @for row in &report.rows {
                            @let name = if row.title.is_empty() { &row.name } else { &row.title };
                            tr {
                                th scope="row" title=(row.name) { bdi { (name) } }
                                (cells(&row.cost, per))
                            }
                        }
                        tr #total {
                            th scope="row" { "Total" }
                            (cells(&report.total, per))
                        }
                    }
                }
            }
        }
        @for trouble in report.machines.iter().filter_map(|machine| machine.trouble.as_ref()) {
            p.quiet { "Not counted: " (trouble) "." }
        }
        p { a href=(link(&["agents"])) { "All sessions" } }
    };
    Ok(View::new("Usage", body))
}

/// Renders a row's cells, each with its heading, because phones hide the table header.
fn cells(cost: &Cost, per: Grouping) -> Markup {
    html! {
        @for (head, cell) in std::iter::zip(Cost::headings(per), cost.cells(per)) {
            td data-head=(head) { (cell) }
        }
    }
}

fn heading(per: Grouping) -> &'static str {
    match per {
        Grouping::Conversation => "Session",
        Grouping::Machine => "Machine",
        Grouping::Day => "Day",
        Grouping::Task => "Task",
    }
}
