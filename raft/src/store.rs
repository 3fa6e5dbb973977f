//! A node's persistent storage.
//!
//! ```text
//! DATA/format     the format version of this folder; an unknown one is refused, nothing is touched
//! DATA/log/       RocksDB: entries, vote, committed marker, boot number; one flush thread
//! DATA/log.mark   how far the log was on disk a moment ago: last index and vote
//! DATA/log.torn   the last log whose unsynced tail was torn by a power failure, for inspection
//! DATA/state/     generations of the state, one current, and at most two snapshots
//! DATA/local/     node-local files: peer records and last known addresses
//! ```
//!
//! Everything depends on this order (decision 15): an entry is readable when `append` returns,
//! durable when its flush number is reached, and only then applied to `state/`. So `state/` is
//! never ahead of the log on disk, whatever is killed at whatever time.
//!
//! # Rationale (decision 13)
//!
//! The log is synced before an answer. The state may lose its tail, which the log replays, and a
//! snapshot replaces it entirely. One database would sync every state write, and could not swap the
//! state without the log. A third, `local/`, has this machine's own data, which no snapshot can
//! spread or overwrite. The price is two write-ahead logs that must stay in order (decision 15).

mod budget;
pub(crate) mod checksums;
pub(crate) mod counters;
pub(crate) mod database_guard;
pub(crate) mod failpoint;
pub(crate) mod flush;
pub(crate) mod folder;
pub(crate) mod local;
pub(crate) mod log;
mod log_recovery;
pub(crate) mod mark;
mod milestones;
pub(crate) mod rocks;
mod row_cache;
pub(crate) mod state;
mod worker;

use std::io;
use std::path::{Path, PathBuf};

use crate::wire::WireError;

/// A failure to open a store.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A file or folder cannot be read or written.
    #[error("{}: cannot be used", path.display())]
    Io {
        /// The affected path.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The folder was made by another version of the format.
    #[error(
        "{}: has data format {found}, but this version supports format {known}; use the version \
         that wrote it, or another --data folder (nothing was touched)",
        path.display()
    )]
    Format {
        /// The format file.
        path: PathBuf,
        /// The format that was found.
        found: String,
        /// The format that this binary supports.
        known: u32,
    },
    /// This process has the database open already.
    #[error("{}: is open in this process already: stop the node that uses it", path.display())]
    AlreadyOpen {
        /// The affected path.
        path: PathBuf,
    },
    /// A database cannot be opened.
    #[error("{}: cannot be opened: {text}", path.display())]
    Database {
        /// The affected path.
        path: PathBuf,
        /// RocksDB's error message.
        text: String,
    },
    /// Acknowledged entries are missing or unreadable: this member must be replaced.
    #[error(
        "{}: acknowledged entries are damaged or missing ({text}); this member must be replaced: \
         remove it from another node with `nexus machine remove`, then join again with an empty \
         folder. If it is the only machine, run `nexus restore` with a backup",
        path.display()
    )]
    Damaged {
        /// The path of the database.
        path: PathBuf,
        /// A description of the damage.
        text: String,
    },
    /// A newer binary has written to the store. The data is intact, but this binary is too old.
    #[error("{}: {text}", path.display())]
    TooNew {
        /// The path of the database.
        path: PathBuf,
        /// A description of the binary that can open it.
        text: String,
    },
    /// The state of an older release cannot be migrated. It is kept as it was.
    #[error(
        "{}: the data of the previous nexus cannot be converted ({text}), and is unchanged: \
         {remedy}",
        path.display()
    )]
    Migration {
        /// The path of the database.
        path: PathBuf,
        /// The cause.
        text: String,
        /// The fix.
        remedy: &'static str,
    },
}

/// Returns whether an error's text says that the disk is full: RocksDB gives no error code.
pub(crate) fn is_disk_full(error: &str) -> bool {
    error.contains("No space left on device")
}

impl StoreError {
    /// Returns the error for an older state that could not be migrated.
    pub(crate) fn migration(path: &Path, source: &io::Error) -> Self {
        let text = source.to_string();
        let remedy = if is_disk_full(&text) {
            "free space on that disk, then start the node again"
        } else {
            "if it is damaged, restore a backup with `nexus restore`, or remove this machine from \
             another one and join again"
        };
        Self::Migration { path: path.to_owned(), text, remedy }
    }

    /// Returns the error for data that is missing or unreadable.
    pub(crate) fn damaged(path: &Path, damage: impl ToString) -> Self {
        Self::Damaged { path: path.to_owned(), text: damage.to_string() }
    }

    /// Returns a function that adds a path to an I/O error.
    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Io { path, source }
    }
}

/// A row of the log's database that cannot be read.
#[derive(Debug, thiserror::Error)]
enum LogRowError {
    #[error(transparent)]
    Database(#[from] rocksdb::Error),
    /// A marker or a milestone does not decode.
    #[error(transparent)]
    Value(#[from] WireError),
    #[error("log entry: {0}")]
    Entry(WireError),
    #[error("a log size record has a damaged key")]
    MilestoneKey,
}
