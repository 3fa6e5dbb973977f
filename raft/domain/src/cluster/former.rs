//! The machines that have been removed.

use nexus_ids::NodeId;

use crate::cluster::{owners, tables};
use crate::kernel::context::Context;
use crate::kernel::store::{Fault, Read};
use crate::protocol::limits::consent::FORMER_NAMES_MAX;

/// Returns whether a node that is not a member may have been one. If not, and it has a certificate,
/// it was admitted by an entry that this state lacks.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn may_have_left(state: &dyn Read, node: NodeId) -> Result<bool, Fault> {
    let above = tables::CLUSTER.get(state, ())?.map(|row| row.remembered_above);
    let names = tables::FORMER_NAMES.get(state, ())?.unwrap_or_default();
    Ok(above.is_none_or(|above| node <= above) || names.iter().any(|(id, _)| *id == node))
}

/// Records that machines up to this id may have been removed and forgotten.
pub(crate) fn remember_removals_above(
    context: &mut Context<'_>,
    node: NodeId,
) -> Result<(), Fault> {
    let Some(mut row) = tables::CLUSTER.get(context.state, ())? else { return Ok(()) };
    row.remembered_above = row.remembered_above.max(node);
    tables::CLUSTER.put(context.state, (), &row)
}

/// Remembers a removed machine.
pub(crate) fn remember(context: &mut Context<'_>, node: NodeId, name: &str) -> Result<(), Fault> {
    let mut names = tables::FORMER_NAMES.get(context.state, ())?.unwrap_or_default();
    if names.len() >= FORMER_NAMES_MAX {
        let (forgotten, _) = names.remove(0);
        remember_removals_above(context, forgotten)?;
        owners::forget_temporary(context.state, forgotten)?;
    }
    names.push((node, name.into()));
    tables::FORMER_NAMES.put(context.state, (), &names)
}
