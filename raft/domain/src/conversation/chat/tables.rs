//! The tables of the chat.

use alloc::string::String;

use crate::conversation::chat::{Cursor, Message, Pruning, RoomState};
use crate::kernel::tables::{Table, TableId};

/// Rooms by their key.
pub(crate) const ROOMS: Table<RoomKey, RoomState> = Table::new(TableId::Rooms);
/// Messages: room, number.
pub(crate) const MESSAGES: Table<(RoomKey, u64), Message> = Table::new(TableId::Messages);
/// Cursors: room, reader.
pub(crate) const CURSORS: Table<(RoomKey, String), Cursor> = Table::new(TableId::Cursors);
/// The last pruning of the global chat, one row.
pub(crate) const PRUNING: Table<(), Pruning> = Table::new(TableId::Pruning);

/// A room in a key: its kind and its id (empty for the global chat).
pub(crate) type RoomKey = (u8, String);
