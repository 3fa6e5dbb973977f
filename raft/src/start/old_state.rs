//! Replaces the state of an older release with a migrated copy, and keeps the original.

use std::fs;
use std::io;
use std::path::Path;

use rocksdb::{DB, Options};

use crate::conversion::migration::{Age, check_tables, rewrite};
use crate::snapshot::build::copy_state;
use crate::store::StoreError;
use crate::store::failpoint::failpoint;
use crate::store::folder::{has_earlier_format, sync_files, sync_folder};
use crate::store::rocks::io_error;
use crate::store::state::{Generation, StateStore, current_folder};

/// Checks the state in a folder of an earlier release without changing a file, which even opening
/// its databases for writing would do. Blocks on the disk.
///
/// # Errors
/// Fails if the state is damaged or cannot be read.
pub(crate) fn check_earlier_folder(data: &Path) -> Result<(), StoreError> {
    if !has_earlier_format(data) {
        return Ok(());
    }
    let Some(path) = current_folder(data)? else { return Ok(()) };

    let opened = DB::open_for_read_only(&Options::default(), &path, false).map_err(io_error);
    let checked = opened.and_then(|database| check_tables(&database));
    checked.map_err(|source| StoreError::migration(&path, &source))
}

/// Makes a migrated copy the current generation, if the state is older than the store's version.
/// `last_version` is that of the folder's previous start. Blocks on the disk.
///
/// # Errors
/// Fails if the state is newer or damaged, or disk I/O fails. The current generation is then kept.
pub(crate) fn migrate_if_older(
    state: &StateStore,
    last_version: Option<u32>,
) -> Result<(), StoreError> {
    let old = state.current();
    let path = old.path().to_owned();
    let own = state.version();
    let age = Age::at_start(&*old, last_version, own);
    let from = match age.map_err(|fault| StoreError::damaged(&path, fault))? {
        Age::Current => return Ok(()),
        Age::Newer(text) => return Err(StoreError::TooNew { path, text }),
        Age::Older(from) => from,
    };
    tracing::info!(from, to = own, "state: migrating");

    // The original is set aside last, so that a failure leaves no copy that fills the disk.
    let kept = state.root().join(format!("before-{own}"));
    let fill = |target: &Path| {
        fs::remove_dir(target)?;
        copy_state(&old, target)
    };
    let prepare = |copy: &Generation| rewrite(copy, own).and_then(|()| keep(&old, &kept));
    state.install(fill, prepare).map_err(|source| StoreError::migration(&path, &source))
}

/// Copies a generation into a folder that nothing deletes. The copy shares its tables.
fn keep(generation: &Generation, path: &Path) -> io::Result<()> {
    // An interrupted attempt may have left one, which the older binary has continued since.
    if path.exists() {
        fs::remove_dir_all(path)?;
    }
    copy_state(generation, path)?;
    failpoint("migrate.kept");
    sync_files(path)?;
    path.parent().map_or(Ok(()), sync_folder)
}
