//! The tables of profiles.

use alloc::string::String;

use crate::conversation::profiles::{Mention, Profile};
use crate::kernel::tables::{Table, TableId};

/// Profiles by name.
pub(crate) const PROFILES: Table<String, Profile> = Table::new(TableId::Profiles);
/// The mentions of profiles that have no answer yet, by number.
pub(crate) const MENTIONS: Table<u64, Mention> = Table::new(TableId::Mentions);
