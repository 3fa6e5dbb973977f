//! Opening the log after a crash or a power failure.
//!
//! The strict recovery mode accepts only an incomplete last record. If a power failure has torn a
//! page of the unsynced tail, it refuses. Then a copy is opened in a mode that reads as far as it
//! can, and the durable mark tells whether anything acknowledged is missing. Nothing acknowledged
//! is ever dropped silently.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use rocksdb::{Cache, DB, DBRecoveryMode, ErrorKind};

use super::StoreError;
use super::failpoint::failpoint;
use super::folder::{sync_files, sync_folder};
use super::log::{last_entry, purged_index, voted};
use super::mark::Mark;
use super::rocks::log_options;

/// Opens the log database, repairing a torn unsynced tail.
///
/// # Errors
/// [`StoreError::Damaged`] when something at or below the mark is missing or unreadable.
pub(super) fn open(path: &Path, mark: Mark, cache: &Cache) -> Result<DB, StoreError> {
    let copy = sibling_path(path, "recovered");
    let torn = sibling_path(path, "torn");
    finish_swap(path, &copy, &torn).map_err(StoreError::io(path))?;

    let refused = match open_with(path, DBRecoveryMode::TolerateCorruptedTailRecords, cache) {
        Ok(db) => return check_mark(&db, path, mark).map(|_reaches| db),
        Err(error) => error,
    };
    if refused.kind() != ErrorKind::Corruption || !path.is_dir() {
        return Err(database(path, refused));
    }

    // The lenient mode drops everything after the damage. It gets a copy, so that the original is
    // intact if acknowledged entries turn out to be missing.
    tracing::warn!(
        "{}: the log's tail was torn ({}); reading a copy as far as it goes",
        path.display(),
        refused.into_string()
    );
    let reaches = match recover(path, &copy, mark, cache) {
        Ok(reaches) => reaches,
        Err(error) => {
            fs::remove_dir_all(&copy).map_err(StoreError::io(&copy))?;
            return Err(error);
        }
    };

    swap(path, &copy, &torn).map_err(StoreError::io(path))?;
    tracing::warn!(
        "{}: kept everything up to entry {reaches}, dropped what came after it; up to entry {} \
         the log was known to be on disk, so no acknowledged write is missing; the torn log is \
         kept as {}",
        path.display(),
        mark.index,
        torn.display()
    );
    open_with(path, DBRecoveryMode::TolerateCorruptedTailRecords, cache)
        .map_err(|error| database(path, error))
}

/// Copies the log, opens the copy as far as it can be read, and returns its last index.
fn recover(path: &Path, copy: &Path, mark: Mark, cache: &Cache) -> Result<u64, StoreError> {
    copy_folder(path, copy).map_err(StoreError::io(copy))?;
    let db = open_with(copy, DBRecoveryMode::PointInTime, cache)
        .map_err(|error| StoreError::damaged(path, error))?;
    let reaches = check_mark(&db, path, mark)?;
    drop(db);
    sync_files(copy).map_err(StoreError::io(copy))?;
    Ok(reaches)
}

/// Checks that the log reaches the durable mark, and returns its last index.
fn check_mark(db: &DB, path: &Path, mark: Mark) -> Result<u64, StoreError> {
    let last = last_entry(db).map_err(|error| StoreError::damaged(path, error))?.map(|id| id.index);
    let purged = purged_index(db).map_err(|error| StoreError::damaged(path, error))?;
    let reaches = last.max(purged).unwrap_or(0);
    if reaches < mark.index {
        let text = format!("the log ends at entry {reaches}, but entry {} was on disk", mark.index);
        return Err(StoreError::damaged(path, text));
    }

    // A node that has forgotten its vote could vote twice in one term.
    let vote = voted(db).map_err(|error| StoreError::damaged(path, error))?;
    if vote < mark.vote {
        let text = format!(
            "the stored vote is for term {}, but a vote was cast in term {}",
            vote.0, mark.vote.0
        );
        return Err(StoreError::damaged(path, text));
    }
    Ok(reaches)
}

fn open_with(path: &Path, recovery: DBRecoveryMode, cache: &Cache) -> Result<DB, rocksdb::Error> {
    let mut options = log_options(cache, recovery);
    options.create_if_missing(true);
    DB::open(&options, path)
}

fn database(path: &Path, error: rocksdb::Error) -> StoreError {
    StoreError::Database { path: path.to_owned(), text: error.into_string() }
}

/// Returns a sibling path of the log, with a suffix after its name.
fn sibling_path(path: &Path, word: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".");
    name.push(word);
    path.with_file_name(name)
}

fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        if entry.file_type()?.is_file() && entry.file_name() != "LOCK" {
            fs::copy(entry.path(), to.join(entry.file_name()))?;
        }
    }
    sync_files(to)
}

/// Puts the checked copy in the log's place. The torn log is kept next to it; an older one is
/// deleted.
fn swap(path: &Path, copy: &Path, torn: &Path) -> io::Result<()> {
    if torn.exists() {
        fs::remove_dir_all(torn)?;
    }
    fs::rename(path, torn)?;
    failpoint("recover.torn");
    fs::rename(copy, path)?;
    sync_folder(path.parent().unwrap_or_else(|| Path::new(".")))
}

/// Finishes a swap that was interrupted between its two renames, and deletes a copy that was never
/// checked.
fn finish_swap(path: &Path, copy: &Path, torn: &Path) -> io::Result<()> {
    if !copy.exists() {
        return Ok(());
    }
    if path.exists() {
        return fs::remove_dir_all(copy);
    }
    if torn.exists() {
        fs::rename(copy, path)?;
        sync_folder(path.parent().unwrap_or_else(|| Path::new(".")))?;
    }
    Ok(())
}
