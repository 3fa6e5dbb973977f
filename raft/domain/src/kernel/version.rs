//! The cluster's state version, which decides the [`Rule`]s that hold.

use crate::kernel::store::{Fault, Read};
use crate::kernel::tables::{Table, TableId};
use crate::protocol::compat::Rule;
use crate::protocol::compat::versions::FIRST_VERSION;

/// The state version, one row.
pub(crate) const VERSION: Table<(), u32> = Table::new(TableId::Version);

/// Returns the cluster's state version (decision 103).
///
/// # Errors
/// A fault if the state cannot be read.
pub fn state_version(state: &dyn Read) -> Result<u32, Fault> {
    Ok(VERSION.get(state, ())?.unwrap_or(FIRST_VERSION))
}

impl Rule {
    /// Returns whether the version of a state has the rule.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn holds_in(self, state: &dyn Read) -> Result<bool, Fault> {
        Ok(self.holds_at(state_version(state)?))
    }
}
