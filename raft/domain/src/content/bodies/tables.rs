//! The tables of bodies.

use crate::content::bodies::{Chunk, Storage, Upload};
use crate::kernel::tables::{Table, TableId};

/// Chunks of bodies: body's number, position.
pub(crate) const CHUNKS: Table<(u64, u64), Chunk> = Table::new(TableId::Chunks);
/// Open uploads, by the number of their body.
pub(crate) const UPLOADS: Table<u64, Upload> = Table::new(TableId::Uploads);
/// The storage used by bodies, one row.
pub(crate) const STORAGE: Table<(), Storage> = Table::new(TableId::Storage);
