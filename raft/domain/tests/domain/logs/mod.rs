//! The logs for the golden files, each for some of the families.
//!
//! Each has its own files in `tests/golden/`, in the folder of its state version, so that a later
//! family does not change the lines of an earlier one.

mod base;
pub(crate) mod bus;
mod eighth;
pub(crate) mod fifth;
pub(crate) mod fourth;
pub(crate) mod meetings;
mod projects;
mod second;
mod seventh;
mod sixth;
mod third;
mod work;

use nexus_domain::Entry;
use nexus_domain::command::Command;

/// A command and its caller; an empty name is a node.
type Said = (&'static str, Command);

/// A log.
pub(crate) struct Log {
    /// The folder and the prefix of its files.
    pub(crate) prefix: &'static str,
    /// Its entries.
    pub(crate) entries: Vec<Entry>,
    /// The number of entries that are already in another log's files.
    pub(crate) shared: usize,
}

/// Returns all logs.
pub(crate) fn all() -> [Log; 12] {
    let shared = base::SHARED;
    [
        Log { prefix: "v1/", entries: base::log(), shared: 0 },
        Log { prefix: "v1/projects-", entries: projects::log(), shared: 0 },
        Log { prefix: "v1/meetings-", entries: meetings::log(), shared },
        Log { prefix: "v1/work-", entries: work::log(), shared },
        Log { prefix: "v2/", entries: second::log(), shared: 0 },
        Log { prefix: "v3/", entries: third::log(), shared: 0 },
        Log { prefix: "v4/", entries: fourth::log(), shared: 0 },
        Log { prefix: "v5/", entries: fifth::log(), shared: 0 },
        Log { prefix: "v5/bus-", entries: bus::log(), shared: 0 },
        Log { prefix: "v6/", entries: sixth::log(), shared: 0 },
        Log { prefix: "v7/", entries: seventh::log(), shared: 0 },
        Log { prefix: "v8/", entries: eighth::log(), shared: 0 },
    ]
}
