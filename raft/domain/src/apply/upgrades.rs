//! The changes that an upgrade makes to the existing state.

use nexus_ids::NodeId;

use crate::cluster;
use crate::conversation::meetings;
use crate::kernel::context::Context;
use crate::kernel::store::Fault;
use crate::protocol::compat::versions::{
    VERSION_CALLER_INDEXES, VERSION_CHANGES, VERSION_CONSENT, VERSION_OWNERS,
};
use crate::work::tasks;

/// Prepares the state for the version that it has just got.
pub(super) fn on_upgrade(context: &mut Context<'_>, to: u32) -> Result<(), Fault> {
    match to {
        VERSION_CALLER_INDEXES => meetings::begin_index(context.state),
        // The rule for choosing a merger changes.
        VERSION_CHANGES | VERSION_CONSENT => tasks::schedule_failover(context),
        VERSION_OWNERS => cluster::remember_removals_above(context, NodeId(context.index)),
        _ => Ok(()),
    }
}
