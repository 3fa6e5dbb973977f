//! The work since the person last looked: its figures above the Inbox's rows, and its tasks below.

use maud::{Markup, html};
use nexus_contract::inbox::Summary;
use nexus_contract::usage::whole_seconds;

use crate::address::link;
use crate::reasons::stored_title;
use crate::strings::inbox as strings;
use crate::ui::{self, duration, grouped, lucide};
use crate::usage::tokens;

/// Renders the figures on one line, and the failovers.
pub(super) fn figures(summary: &Summary) -> Markup {
    let figure = |label: &str, value: String| html! { div { dt { (label) } dd { (value) } } };
    let seconds = whole_seconds(summary.duration_ms);
    html! {
        section.inbox-summary #inbox-summary aria-labelledby="inbox-summary-title" {
            h2 #inbox-summary-title {
                @if let Some(at) = &summary.since { (strings::since_visit()) " " (ui::time(at)) }
                @else { (strings::so_far()) }
            }
            dl {
                (figure(strings::finished(), grouped(summary.finished)))
                @if summary.failed > 0 { (figure(strings::failed(), grouped(summary.failed))) }
                @if summary.tokens > 0 {
                    (figure(strings::tokens(), tokens(summary.tokens, summary.tokens_incomplete)))
                }
                @if seconds > 0 { (figure(strings::work_time(), duration(seconds))) }
            }
            (crate::tasks::failovers::render(&summary.failovers))
            @if summary.more_failovers { a href="/activity" { (strings::more_failovers()) } }
        }
    }
}

/// Renders the tasks that have finished, if there are any.
pub(super) fn finished(summary: &Summary) -> Markup {
    if summary.tasks.is_empty() {
        return html! {};
    }
    html! {
        section.inbox-finished #inbox-finished aria-labelledby="inbox-finished-title" {
            h2 #inbox-finished-title { (strings::finished()) }
            ul {
                @for task in &summary.tasks {
                    li id={ "finished-" (task.id) } {
                        a href=(link(&["tasks", &task.id])) {
                            (ui::icon(lucide::LuCircleCheck))
                            span.muted { "#" (task.id) }
                            span.truncate { (ui::text(&stored_title(&task.title))) }
                        }
                    }
                }
                @if summary.unlisted() > 0 {
                    li {
                        a href="/tasks?status=completed&view=list" {
                            (strings::more_finished(summary.unlisted()))
                        }
                    }
                }
            }
        }
    }
}
