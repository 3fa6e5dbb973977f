//! Messages from nexus to the owners of machines.

use alloc::collections::BTreeSet;

use nexus_ids::NodeId;

use super::inform;
use crate::cluster::owner_of;
use crate::kernel::context::Context;
use crate::kernel::store::Fault;
use crate::protocol::limits::consent::INFORMED_MAX;

/// Sends a message to the owners of some machines, except the owner of the proposing one.
pub(crate) fn tell_owners(
    context: &mut Context<'_>,
    machines: &[NodeId],
    text: &str,
) -> Result<(), Fault> {
    let mut told = BTreeSet::from_iter(owner_of(context.state, context.node)?);
    for node in machines {
        if told.len() <= INFORMED_MAX
            && let Some(owner) = owner_of(context.state, *node)?
            && told.insert(owner.clone())
        {
            inform(context, &owner, text)?;
        }
    }
    Ok(())
}
