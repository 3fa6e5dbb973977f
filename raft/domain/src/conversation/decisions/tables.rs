//! The tables of decisions.

use alloc::string::String;

use crate::conversation::decisions::Decision;
use crate::kernel::tables::{Table, TableId};

/// Decisions by number.
pub(crate) const DECISIONS: Table<u64, Decision> = Table::new(TableId::Decisions);
/// The opener of each undecided decision.
pub(crate) const OPEN_DECISIONS: Table<u64, String> = Table::new(TableId::OpenDecisions);
/// Decisions by room: the room's id, the decision's number.
pub(crate) const ROOM_DECISIONS: Table<(String, u64), ()> = Table::new(TableId::RoomDecisions);
