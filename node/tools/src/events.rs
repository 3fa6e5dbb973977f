//! The tool that lists the cluster's events, newest first.

use nexus_contract::events::{Event, ListEventsInput, ListEventsOutput};
use nexus_domain::events;
use nexus_node_core::{Call, Context, ToolResult};
use nexus_node_format::time;

/// `list_events`: a read.
pub(crate) async fn list_events(
    context: &Context,
    call: &Call<'_>,
    input: ListEventsInput,
) -> ToolResult {
    let limit = usize::try_from(input.limit).unwrap_or(usize::MAX);
    let action = input.action.as_deref().filter(|action| !action.is_empty());
    let fresh = context.read(|view| events::list_for_display(view, action, limit)).await?;
    let shown = |row: &events::EventRow| Event {
        timestamp: time::text(row.at),
        actor: row.actor.clone(),
        action: row.action.clone(),
        target: row.target.clone(),
        detail: row.detail.clone(),
    };
    let list: Vec<Event> = fresh.value.iter().map(shown).collect();
    let count = u32::try_from(list.len()).unwrap_or(u32::MAX);
    context.marks(call, &fresh).stamp(&ListEventsOutput { count, events: list })
}
