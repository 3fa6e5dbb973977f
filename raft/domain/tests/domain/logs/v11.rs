//! A log of state version 11.

use nexus_domain::Entry;
use nexus_domain::command::{Command, SystemCommand};

use super::{Call, base, v4};

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    base::entries((2u64..).zip(begin()), u64::MAX)
}

/// Founds a cluster of state version 11, with the person anna.
pub(super) fn begin() -> Vec<Call> {
    let upgrades = (5..=11).map(|to| ("", Command::System(SystemCommand::Upgrade { to })));
    v4::begin(11).into_iter().chain(upgrades).collect()
}
