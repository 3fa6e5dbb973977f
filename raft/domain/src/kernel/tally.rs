//! Named counters of team activity. They are the same on every node, and are never reset.

use alloc::collections::BTreeMap;
use alloc::string::String;

use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::kernel::tables::{Table, TableId};

/// Counters by name.
pub(crate) const TALLY: Table<String, u64> = Table::new(TableId::Tally);

/// Returns all counters that are not zero.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn all(state: &dyn Read) -> Result<BTreeMap<String, u64>, Fault> {
    TALLY.rows(state, TALLY.all(), Direction::Forward).collect()
}

/// Increments a counter, and returns its new value.
pub(crate) fn count(state: &mut dyn Store, name: &'static str) -> Result<u64, Fault> {
    let count = TALLY.get(state, name)?.unwrap_or_default().saturating_add(1);
    TALLY.put(state, name, &count)?;
    Ok(count)
}
