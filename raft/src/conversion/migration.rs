//! Brings the rows of an older state into today's shapes, so that no other code reads an old one.

use std::cmp::Ordering;
use std::io;

use nexus_domain::migrate::{self, Migration};
use nexus_domain::{Fault, Overlay, Read, digest};
use rocksdb::{DB, ReadOptions};

use crate::store::failpoint::failpoint;
use crate::store::rocks::io_error;
use crate::store::state::Generation;

/// The state version of stored data, compared with that of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Age {
    /// The state has the node's version, or is empty.
    Current,
    /// The state has this older version.
    Older(u32),
    /// A newer binary has written the state. The text says so.
    Newer(String),
}

impl Age {
    /// Compares a state with the version `own`.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub(crate) fn of(state: &dyn Read, own: u32) -> Result<Self, Fault> {
        Self::at_start(state, None, own)
    }

    /// Like [`Self::of`], but an empty state has the version of the binary that started last. A
    /// power failure can empty a young state, whose entries are then all in the tail.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub(crate) fn at_start(state: &dyn Read, last: Option<u32>, own: u32) -> Result<Self, Fault> {
        let stored = migrate::stored_version(state)?.or(last).unwrap_or(own);
        Ok(Self::compare(stored, own))
    }

    fn compare(stored: u32, own: u32) -> Self {
        match stored.cmp(&own) {
            Ordering::Equal => Self::Current,
            Ordering::Less => Self::Older(stored),
            Ordering::Greater => Self::Newer(format!(
                "its data has state version {stored}, and this nexus knows {own}: install a newer \
                 nexus"
            )),
        }
    }
}

/// Migrates a generation to the version `own`, if it is older, and makes the result durable.
///
/// The generation must not be in use, and must be discarded after a failure: the steps are not
/// one atomic write, because a large state would not fit into memory.
///
/// # Errors
/// Fails if the state is damaged or newer, or disk I/O fails.
pub(crate) fn migrate(generation: &Generation, own: u32) -> io::Result<()> {
    match Age::of(generation, own).map_err(damaged)? {
        Age::Current => Ok(()),
        Age::Newer(text) => Err(io::Error::other(text)),
        Age::Older(_) => rewrite(generation, own),
    }
}

/// Like [`migrate()`], for a generation that is known to be older, or is empty.
///
/// # Errors
/// Fails if the state is damaged, or disk I/O fails.
pub(crate) fn rewrite(generation: &Generation, own: u32) -> io::Result<()> {
    check_tables(generation)?;

    let mut migration = Migration::to(generation, own).map_err(damaged)?;
    let mut is_done = false;
    while !is_done {
        let mut overlay = Overlay::new(generation);
        is_done = migration.step(&mut overlay).map_err(damaged)?;
        // No entry is applied, so the digests are not kept under an index.
        digest::seal(&mut overlay, 0).map_err(damaged)?;
        generation.write_rows(overlay.into_changes())?;
        failpoint("migrate.step");
    }

    // No log could repeat these writes after a power failure.
    generation.flush().map_err(io_error)
}

fn damaged(fault: Fault) -> io::Error {
    io::Error::other(fault.to_string())
}

/// Reads every row, which verifies the checksums of all tables. Any member may become the source,
/// and its damage would then be copied over the intact states of the others.
///
/// # Errors
/// Fails if a table is damaged or cannot be read.
pub(crate) fn check_tables(database: &DB) -> io::Result<()> {
    let mut options = ReadOptions::default();
    options.fill_cache(false);
    let mut rows = database.raw_iterator_opt(options);
    rows.seek_to_first();
    while rows.valid() {
        rows.next();
    }
    rows.status().map_err(io_error)
}
