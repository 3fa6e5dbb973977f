//! The Usage page: the tokens and the time of the agents on all machines.

use maud::{Markup, html};
use nexus_contract::usage::{
    Cost, DAYS, Grouping, UNKNOWN_MODEL, UsageReport, UsageRow, whole_seconds,
};
use nexus_contract::{ApiError, CallerId as _};
use nexus_node_coding::WatchTarget;

use crate::address::link;
use crate::strings::{layout, ui as words, usage as strings};
use crate::ui::{self, Tone, duration, grouped, lucide};
use crate::view::View;
use crate::visit::Visit;

/// The maximum number of rows in the table. The total includes the others.
const ROWS_MAX: usize = 500;

/// `/usage`
pub(crate) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    visit.follow(WatchTarget::Runs);
    let address = visit.address;
    let per: Grouping = address.get("per").and_then(|per| per.parse().ok()).unwrap_or_default();
    let days = address.get("days").and_then(|days| days.parse().ok()).unwrap_or(DAYS);
    let reports = &visit.node().agents.usage_reports;
    let report = reports.collect(visit.person, None, per, days).await?;
    let start = html! { a.button.primary href="/agents#start" { (words::start_agent()) } };
    let body = html! {
        @for trouble in report.machines.iter().filter_map(|machine| machine.trouble.as_ref()) {
            @let why = ui::isolated(&crate::reasons::plain(trouble));
            (ui::callout(Tone::Neutral, &html! { (strings::not_counted(why)) }))
        }
        @if report.rows.is_empty() {
            (ui::empty(lucide::LuChartColumn, strings::no_usage(), strings::about_tokens(), &start))
        } @else {
            section.section {
                (table(&report, per))
                @if report.rows.len() > ROWS_MAX {
                    p.muted.small { (strings::first_rows(ROWS_MAX)) }
                }
                @if report.rows.iter().any(|row| row.cost.incomplete) {
                    p.muted.small { (strings::unrecorded_tokens()) }
                }
                p.muted.small { (strings::about_tokens()) }
            }
        }
        @if per != Grouping::Task { p.muted.small { (strings::deleted_sessions()) } }
    };
    let groups =
        Grouping::ALL.map(|it| (it.as_str(), address.with(&[("per", it.as_str())]), heading(it)));
    let periods =
        [("1", strings::today()), ("7", words::seven_days()), ("30", strings::thirty_days())]
            .map(|(days, title)| (days, address.with(&[("days", days)]), title));
    let toolbar = html! {
        (ui::tabs(words::period(), &days.to_string(), &periods))
        (ui::tabs(strings::group_by(), per.as_str(), &groups))
    };
    Ok(View::new(layout::usage(), body).toolbar(toolbar))
}

fn table(report: &UsageReport, per: Grouping) -> Markup {
    let headings = if per == Grouping::Task {
        vec![strings::tokens(), strings::time()]
    } else {
        vec![strings::input(), strings::output(), strings::cached(), strings::time()]
    };
    let tokens = report.rows.iter().filter_map(|row| row.cost.tokens());
    let total = tokens.fold(0, u64::saturating_add).max(1);
    let has_long_names = matches!(per, Grouping::Conversation | Grouping::Model);
    html! {
        div.table.usage-table.usage-stacked[has_long_names] tabindex="0"
            role="region" aria-label=(layout::usage()) {
            table {
                thead {
                    tr {
                        th scope="col" { (heading(per)) }
                        @for title in headings { th.number scope="col" { (title) } }
                        th.desktop-only scope="col" { (strings::share()) }
                    }
                }
                tbody {
                    @for row in report.rows.iter().take(ROWS_MAX) {
                        tr {
                            th scope="row" title=(ui::isolated(&row.name)) { (name(row, per)) }
                            (cells(&row.cost, per))
                            td.desktop-only {
                                progress max=(total) value=(row.cost.tokens().unwrap_or(0))
                                    aria-label=(strings::share()) {}
                            }
                        }
                    }
                }
                tfoot {
                    tr #total {
                        th scope="row" { (strings::total()) }
                        (cells(&report.total, per))
                        td.desktop-only {}
                    }
                }
            }
        }
    }
}

fn name(row: &UsageRow, per: Grouping) -> Markup {
    let title = if row.title.is_empty() { &row.name } else { &row.title };
    let title = ui::text(&ui::clipped(task_heading(title).unwrap_or(title.as_str())));
    let to = match per {
        Grouping::Conversation if row.name.caller_kind().is_conversation() => {
            Some(ui::profile_link(&row.name))
        }
        Grouping::Conversation => return html! { (strings::other_sessions()) },
        Grouping::Task => Some(link(&["tasks", &row.name])),
        Grouping::Model if row.name == UNKNOWN_MODEL => return html! { (words::unknown()) },
        Grouping::Machine | Grouping::Day | Grouping::Model => None,
    };
    html! { @if let Some(to) = to { a.name href=(to) { (title) } } @else { (title) } }
}

/// Returns the heading of a task's prompt, from a session title that continues with the attempt.
pub(crate) fn task_heading(title: &str) -> Option<&str> {
    let (heading, rest) = title.split_once(" Attempt ")?;
    let is_prompt =
        heading.starts_with("Task ") && rest.starts_with(|it: char| it.is_ascii_digit());
    is_prompt.then_some(heading)
}

/// Renders the cells of a cost. `Cost::cells` has the same columns, in English for the terminal.
fn cells(cost: &Cost, per: Grouping) -> Markup {
    let counts = if per == Grouping::Task {
        vec![cost.sum]
    } else {
        vec![
            cost.usage.map(|it| it.input_tokens.saturating_sub(it.cached_input_tokens)),
            cost.usage.map(|it| it.output_tokens),
            cost.usage.map(|it| it.cached_input_tokens),
        ]
    };
    let time = cost.duration_ms.map(|millis| duration(whole_seconds(millis)));
    let count = |count: u64| tokens(count, cost.incomplete);
    html! {
        @for cell in counts.into_iter().map(|it| it.map(count)).chain([time]) {
            td.number {
                @if let Some(cell) = cell { (cell) } @else { span.muted { (words::unknown()) } }
            }
        }
    }
}

/// Formats a number of tokens, and marks it if more may have been used.
pub(crate) fn tokens(count: u64, is_incomplete: bool) -> String {
    if is_incomplete { strings::at_least(grouped(count)) } else { grouped(count) }
}

fn heading(per: Grouping) -> &'static str {
    match per {
        Grouping::Conversation => strings::per_session(),
        Grouping::Machine => strings::per_machine(),
        Grouping::Day => strings::per_day(),
        Grouping::Task => strings::per_task(),
        Grouping::Model => strings::per_model(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_session_is_named_by_its_heading() {
        assert_eq!(task_heading("Task 3: Add codes Attempt 1 Accept"), Some("Task 3: Add codes"));
        assert_eq!(task_heading("Explain Attempt 1"), None);
    }
}
