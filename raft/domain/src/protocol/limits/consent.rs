//! The bounds of consent. They decide what `apply` does, so a change needs a new state version.

/// Machines that one subject names as its sources. Further ones count as one untrusted machine.
pub const SOURCES_MAX: usize = super::MEMBERS_MAX;
/// Characters of the text that shows a head's change, which is part of its repository's row.
pub const CHANGE_CHARS_MAX: usize = 16_000;
/// Requests that are listed for tasks with the same sources, so that no machine hides another's.
pub const LISTED_MAX: usize = 50;
/// Temporary machines whose trust is remembered after they have left. Earlier ones count as
/// removed.
pub const DEPARTURES_MAX: usize = 256;
/// Pending settings that one timer puts in force; the next entry continues.
pub const SETTLED_MAX: usize = 16;
/// Removed machines whose names are remembered. Earlier ones are shown by their ids.
pub const FORMER_NAMES_MAX: usize = 256;
/// Messages that one entry sends about a removal, or about dropped settings.
pub const INFORMED_MAX: usize = 16;
