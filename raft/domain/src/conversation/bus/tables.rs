//! The tables of bus.

use alloc::string::String;

use crate::conversation::bus::Agent;
use crate::kernel::tables::{Table, TableId};

/// Agents of the bus, by their conversation.
pub(crate) const BUS_AGENTS: Table<String, Agent> = Table::new(TableId::BusAgents);
/// The envelopes of their newest broadcasts: the time of the message, its number, its room.
pub(crate) const BROADCASTS: Table<(u64, u64, String), String> = Table::new(TableId::Broadcasts);
/// The keys of those broadcasts, in a ring buffer.
pub(crate) const BROADCAST_ORDER: Table<u64, (u64, u64, String)> =
    Table::new(TableId::BroadcastOrder);
