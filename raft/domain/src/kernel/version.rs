//! The version of a stored state. It decides whether a binary can use the state, and no rule.

use crate::kernel::store::{Fault, Read};
use crate::kernel::tables::{Table, TableId};
use crate::protocol::STATE_VERSION;

/// The state version; one row, once a cluster is founded.
pub(crate) const VERSION: Table<(), u32> = Table::new(TableId::Version);

/// Returns the cluster's state version (decision 103). An empty state has this binary's.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn state_version(state: &dyn Read) -> Result<u32, Fault> {
    Ok(VERSION.get(state, ())?.unwrap_or(STATE_VERSION))
}
