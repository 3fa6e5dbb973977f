//! Failovers in words, for a task, its parent and the Inbox's summary.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::inbox::Failover;
use nexus_node_core::errors::read_failed;
use nexus_node_tools::work::tasks::failovers;

use crate::strings::tasks::page as strings;
use crate::ui::{self, Tone};
use crate::visit::Visit;

/// Renders the failovers of a task and of its subtasks.
pub(super) fn of_task(visit: &Visit<'_>, id: &str) -> Result<Markup, ApiError> {
    let Ok(id) = id.parse() else { return Ok(html! {}) };
    let found = visit.node().cluster.read_local(|view| failovers::with_subtasks(view, id));
    Ok(render(&found.map_err(read_failed)?))
}

/// Renders one sentence for each failover.
pub(crate) fn render(failovers: &[Failover]) -> Markup {
    let lines = html! {
        @for failover in failovers {
            p {
                a href=(super::path(&failover.task)) { (sentence(failover)) } " "
                (ui::time(&failover.at))
            }
        }
    };
    html! { @if !failovers.is_empty() { div #failovers { (ui::callout(Tone::Active, &lines)) } } }
}

fn sentence(Failover { task, from, was_asleep, to, .. }: &Failover) -> String {
    if *was_asleep {
        strings::continued_after_sleep(from, task, to)
    } else {
        strings::continued_after_outage(from, task, to)
    }
}
