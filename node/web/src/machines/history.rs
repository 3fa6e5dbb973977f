//! The latest events of the machines, and the pauses of writes that this machine has observed.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::http::{ClusterView, PauseView};
use nexus_domain::events;
use nexus_domain::{Fault, Read};
use nexus_node_core::errors::read_failed;
use nexus_node_format::{links, time};

use crate::activity::Entry;
use crate::strings::machines as strings;
use crate::ui::{self, Tone, lucide};
use crate::visit::Visit;

/// The number of rows.
const ROWS_MAX: usize = 8;
/// The actions that change which machines are there, or where the work runs.
const ACTIONS: [&str; 10] = [
    "task.move",
    "task.interrupt",
    "node.online",
    "node.offline",
    "node.sleep",
    "node.away",
    "node.back",
    "node.join",
    "node.remove",
    "node.expire",
];

/// Renders the history, unless it is empty.
pub(super) fn section(visit: &Visit<'_>, cluster: &ClusterView) -> Result<Markup, ApiError> {
    let entries = visit.node().cluster.read_local(|state| load(state)).map_err(read_failed)?;
    let mut rows: Vec<_> = entries.iter().map(|entry| (entry.event.at, entry.row(visit))).collect();
    for pause in &cluster.pauses {
        let at = time::millis(&pause.ended_at).unwrap_or_default();
        rows.push((at, pause_row(pause, at)));
    }
    rows.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
    rows.truncate(ROWS_MAX);

    Ok(html! {
        @if !rows.is_empty() {
            section.section #history {
                div.section-head {
                    h2 { (strings::history()) }
                    div.actions {
                        a.button.quiet.small href="/activity?show=machines&period=all" {
                            (strings::all_history())
                        }
                    }
                }
                ul.rows.boxed.activity-feed { @for (_, row) in rows { (row) } }
            }
        }
    })
}

fn load(state: &dyn Read) -> Result<Vec<Entry>, Fault> {
    let mut newest = Vec::new();
    for action in ACTIONS {
        newest.extend(events::list(state, Some(action), ROWS_MAX)?);
    }
    newest.sort_by_key(|event| std::cmp::Reverse(event.at));
    newest.truncate(ROWS_MAX);

    // The number is only the id of the row.
    (0..).zip(newest).map(|(number, event)| Entry::load(state, number, event)).collect()
}

fn pause_row(pause: &PauseView, at: u64) -> Markup {
    let (symbol, title) = match &pause.new_leader {
        Some(name) => (lucide::LuCrown, strings::new_leader(ui::isolated(name))),
        None => (lucide::LuCircleCheck, strings::writes_resumed().to_owned()),
    };
    html! {
        li.row id={ "pause-" (at) } data-row {
            span.toned.(Tone::Active.class()) { (ui::icon(symbol)) }
            span.row-title { (title) }
            span.row-detail { (strings::paused_for(links::duration(pause))) }
            span.row-meta { (ui::time(&pause.ended_at)) }
        }
    }
}
