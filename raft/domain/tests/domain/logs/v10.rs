//! A log of state version 10.

use nexus_domain::Entry;
use nexus_domain::command::{Command, SystemCommand};

use super::{Call, base, v4};

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    base::entries((2u64..).zip(begin()), u64::MAX)
}

/// Founds a cluster of state version 10, with the person anna.
pub(super) fn begin() -> Vec<Call> {
    let upgrades = (5..=10).map(|to| ("", Command::System(SystemCommand::Upgrade { to })));
    v4::begin(10).into_iter().chain(upgrades).collect()
}
