//! The items that wait for a person, apart from direct messages. The web UI and `nexus inbox` both
//! show this list.

use nexus_contract::ApiError;
use nexus_contract::inbox::Pending;
use nexus_node_coding::Approver;
use nexus_node_core::Context;

use crate::people;
use crate::work::decisions;

/// Returns the items that wait for a person. Approvals come without their contents, which
/// [`Approver::with_details`] fetches from their machines.
///
/// # Errors
/// If the local state cannot be read.
pub async fn pending(
    context: &Context,
    approver: &Approver,
    person: &str,
) -> Result<Pending, ApiError> {
    let (drafts, tasks) = people::pending_items(context, person).await?;
    Ok(Pending {
        approvals: approver.pending_approvals(person)?,
        access_requests: approver.access_requests(),
        drafts,
        tasks,
        decisions: decisions::decisions_for(context, person),
        review_notifications: people::review_notifications(context, person)?,
    })
}
