//! The tables of conversations.

use alloc::string::String;

use crate::conversation::conversations::turns::{EndedTurns, Watch};
use crate::conversation::conversations::{CallerRow, Totals};
use crate::kernel::tables::{Table, TableId};

/// Conversations and instances, by id.
pub(crate) const CALLERS: Table<String, CallerRow> = Table::new(TableId::Callers);
/// The holder of each name; offline conversations hold none.
pub(crate) const NAMES: Table<String, String> = Table::new(TableId::Names);
/// Peers by the tick of their last activity.
pub(crate) const ACTIVITY: Table<(u64, String), ()> = Table::new(TableId::Activity);
/// The instances that are not in [`ACTIVITY`], in the same order.
pub(crate) const INSTANCE_ACTIVITY: Table<(u64, String), ()> =
    Table::new(TableId::InstanceActivity);
/// The instances that are stored under another id than their calls have, by the latter.
pub(crate) const STORED_INSTANCES: Table<String, String> = Table::new(TableId::StoredInstances);
/// The number of conversations and instances, one row.
pub(crate) const TOTALS: Table<(), Totals> = Table::new(TableId::Totals);
/// Subscriptions to the end of a turn: watched conversation, subscriber.
pub(crate) const WATCHES: Table<(String, String), Watch> = Table::new(TableId::Watches);
/// Turns that an entry ended, by the entry's index, until all watchers are notified.
pub(crate) const TURNS: Table<u64, EndedTurns> = Table::new(TableId::Turns);
