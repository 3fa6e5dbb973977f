//! The tables of documents.

use alloc::string::String;
use alloc::vec::Vec;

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
/// The earlier revisions of each document by its id, and those of the strategy by the empty id.
pub(crate) const REVISIONS: Table<String, Vec<Revision>> = Table::new(TableId::Revisions);
