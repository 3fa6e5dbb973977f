//! Lets every tool take a meeting's short id.

use nexus_contract::chat::GLOBAL;
use nexus_domain::{meetings, rooms};
use nexus_node_core::Context;
use serde_json::Value;

/// The arguments that name a meeting.
const ARGUMENTS: [&str; 3] = ["meetingId", "source_meeting_id", "room"];

/// Replaces the short ids in a call's arguments. The tool itself reports an unknown one.
pub(crate) async fn expand_arguments(context: &Context, args: &mut Value) {
    for argument in ARGUMENTS {
        if let Some(Value::String(given)) = args.get_mut(argument)
            && let Some(id) = expand(context, given).await
        {
            *given = id;
        }
    }
}

/// Returns the id of the meeting with this short id.
pub(crate) async fn expand(context: &Context, given: &str) -> Option<String> {
    if given == GLOBAL || given.contains('-') {
        return None;
    }
    let known = context.cluster.read_local(|view| meetings::by_short_id(view, given)).ok()?;
    if known.is_some() || rooms::is_named(&given.trim_start_matches('#').to_ascii_lowercase()) {
        return known;
    }
    // The meeting may just have started on another machine.
    Box::pin(context.read(|view| meetings::by_short_id(view, given))).await.ok()?.value
}
