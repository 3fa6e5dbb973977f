//! The tables of documents.

use alloc::string::String;

use crate::content::documents::history::Revision;
use crate::content::documents::{Document, Strategy};
use crate::kernel::tables::{Table, TableId};

/// Documents by id.
pub(crate) const DOCUMENTS: Table<String, Document> = Table::new(TableId::Documents);
/// Documents by the index of the entry that last wrote them.
pub(crate) const DOCUMENT_ORDER: Table<(u64, String), ()> = Table::new(TableId::DocumentOrder);
/// The number of documents, one row.
pub(crate) const DOCUMENT_TOTALS: Table<(), u64> = Table::new(TableId::DocumentTotals);
/// The strategy, one row.
pub(crate) const STRATEGY: Table<(), Strategy> = Table::new(TableId::Strategy);
/// The earlier revisions of texts: the number of the history, the time of the write.
pub(crate) const REVISIONS: Table<(u64, u64), Revision> = Table::new(TableId::Revisions);
