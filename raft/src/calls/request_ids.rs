//! Request ids as callers see them: their own, and those that a node made and reported.

use nexus_domain::{NodeId, RequestId};

/// Parses a request id as callers give it: their own, or one that a node made and reported.
#[must_use]
pub fn request_id(text: &str) -> RequestId {
    parse_request_id(text).unwrap_or_else(|| RequestId::Client(text.to_owned()))
}

/// Formats a request id as callers see it and may send it back.
pub(crate) fn format_request_id(id: &RequestId) -> String {
    match id {
        RequestId::Client(id) => id.clone(),
        RequestId::Node { node, boot, counter } => format!("n{node}.{boot}.{counter}"),
    }
}

/// Parses what [`format_request_id`] returned for an id that a node made.
pub(crate) fn parse_request_id(text: &str) -> Option<RequestId> {
    let mut parts = text.strip_prefix('n')?.splitn(3, '.').map(str::parse::<u64>);
    let node = parts.next()?.ok()?;
    let boot = parts.next()?.ok()?;
    let counter = parts.next()?.ok()?;
    Some(RequestId::Node { node: NodeId(node), boot, counter })
}

/// Explains why a node-generated id cannot be used here, and gives the fix. `own` is this node.
pub(crate) fn expired_id_message(text: &str, node: NodeId, own: NodeId) -> String {
    if node == own {
        return format!(
            "{text} has expired, because this node has restarted or the id is more than an hour \
             old: check whether the call was applied"
        );
    }
    format!(
        "{text} was issued by node {node} for a call with an unknown outcome; retry on that node \
         within an hour, or check whether the call was applied"
    )
}
