//! The tables of events.

use alloc::string::String;

use crate::cluster::events::{EventRow, Window};
use crate::kernel::tables::{Table, TableId};

/// Events by number.
pub(crate) const EVENTS: Table<u64, EventRow> = Table::new(TableId::Events);
/// The range of kept event numbers, one row.
pub(crate) const EVENT_WINDOW: Table<(), Window> = Table::new(TableId::EventWindow);
/// Events by action: the action, number. Without it, listing a rare action would scan all events.
pub(crate) const EVENT_ACTIONS: Table<(String, u64), ()> = Table::new(TableId::EventActions);
