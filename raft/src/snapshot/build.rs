//! Building a snapshot: the worker takes the checkpoint, and a job does everything slow.
//!
//! openraft stops the node when a snapshot fails. A snapshot is never urgent, so any failure only
//! postpones it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nexus_rt::KnownBug;
use openraft::RaftSnapshotBuilder;
use rocksdb::checkpoint::Checkpoint;
use rocksdb::{DB, IteratorMode, WriteBatch, WriteOptions};

use super::manifest::Manifest;
use super::{MANIFEST, SnapshotFolder, Snapshots};
use crate::store::failpoint::failpoint;
use crate::store::folder::{sync_files, sync_folder, write_file};
use crate::store::rocks::{self, io_error, state_options};
use crate::store::state::{Generation, position};
use crate::types::{SnapshotMeta, TypeConfig};

/// The size in bytes at which a batch of copied rows is written.
const COPY_BYTES: usize = 1 << 20;

/// Finishes a checkpoint that the worker has taken.
#[derive(Debug)]
pub(crate) struct Builder {
    snapshots: Arc<Snapshots>,
    checkpoint: io::Result<SnapshotSource>,
}

/// The source of a snapshot, as captured by the worker.
#[derive(Debug)]
enum SnapshotSource {
    /// A checkpoint that is still to be finished.
    Checkpoint(PathBuf, SnapshotMeta),
    /// No checkpoint could be taken: the rows are to be copied into the folder.
    Rows(PathBuf, Arc<Generation>),
    /// Nothing was applied since the newest snapshot, so that one is the result.
    Newest(SnapshotFolder),
}

impl Snapshots {
    /// Takes a checkpoint of a generation: one small flush, and hard links.
    ///
    /// An error is kept for [`Builder::build_snapshot`], which can report it.
    pub(crate) fn checkpoint(self: &Arc<Self>, generation: Arc<Generation>) -> Builder {
        let begun = tokio::time::Instant::now();
        let checkpoint = self.take(generation);
        metrics::histogram!("nexus_checkpoint_seconds").record(begun.elapsed());
        Builder { snapshots: self.clone(), checkpoint }
    }

    fn take(&self, generation: Arc<Generation>) -> io::Result<SnapshotSource> {
        let (last_log_id, last_membership) = generation.position()?;
        let meta = SnapshotMeta { last_log_id, last_membership };
        if let Some(newest) = self.newest_folder()
            && newest.manifest().meta()? == meta
        {
            return Ok(SnapshotSource::Newest(newest));
        }

        let index = last_log_id.map_or(0, |id| id.index);
        let path = self.root.join(format!("s-{index:020}.new"));
        if path.exists() {
            fs::remove_dir_all(&path)?;
        }
        if KnownBug::SnapshotWithoutRequests.is_on() {
            return Ok(SnapshotSource::Rows(path, generation));
        }

        // This always flushes the memtable (log size 0); with any other size it never would
        // (decision 4).
        let checkpoint = Checkpoint::new(&**generation)
            .and_then(|checkpoint| checkpoint.create_checkpoint(&path));
        if let Err(error) = checkpoint {
            // Some file systems (FAT, exFAT) have no hard links.
            tracing::debug!("snapshot: copied, since there can be no checkpoint: {error}");
            return Ok(SnapshotSource::Rows(path, generation));
        }
        failpoint("build.taken");
        Ok(SnapshotSource::Checkpoint(path, meta))
    }
}

impl Builder {
    async fn build(&mut self) -> io::Result<SnapshotFolder> {
        let taken = std::mem::replace(
            &mut self.checkpoint,
            Err(io::Error::other("snapshot: was built before")),
        );
        let finish = move || match taken? {
            SnapshotSource::Newest(folder) => Ok(folder),
            SnapshotSource::Checkpoint(path, meta) => finish(&path, &meta),
            SnapshotSource::Rows(path, generation) => {
                finish(&path, &copy_rows(&generation, &path)?)
            }
        };

        let jobs = &self.snapshots.jobs;
        let folder = jobs.blocking("snapshot-build", finish).await.map_err(io::Error::other)??;
        self.snapshots.adopt(&folder);
        tracing::info!(
            index = folder.manifest().index(),
            bytes = folder.manifest().total(),
            "snapshot built"
        );
        Ok(folder)
    }
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotFolder;

    async fn build_snapshot(&mut self) -> Result<crate::snapshot::Snapshot, io::Error> {
        let folder = match self.build().await {
            Ok(folder) => folder,
            Err(error) => {
                tracing::warn!("snapshot: could not be built, and is postponed: {error}");
                self.snapshots.newest_folder().unwrap_or_else(SnapshotFolder::none)
            }
        };
        Ok(openraft::Snapshot { meta: folder.manifest().meta()?, snapshot: folder })
    }
}

/// Copies a state into a new folder: by hard links, where the file system has them.
///
/// # Errors
/// Fails if disk I/O fails.
pub(crate) fn copy_state(generation: &Generation, path: &Path) -> io::Result<()> {
    fs::create_dir_all(path.parent().unwrap_or_else(|| Path::new(".")))?;
    let linked = Checkpoint::new(&**generation)
        .and_then(|checkpoint| checkpoint.create_checkpoint(path))
        .inspect_err(|error| tracing::debug!("state: copied, not linked: {error}"));
    match linked {
        Ok(()) => Ok(()),
        Err(_no_links) => copy_rows(generation, path).map(drop),
    }
}

/// Writes all rows of a state into a database in a new folder, and returns its snapshot metadata.
fn copy_rows(generation: &Generation, path: &Path) -> io::Result<SnapshotMeta> {
    let mut options = state_options(&rocks::cache());
    options.create_if_missing(true);
    options.set_error_if_exists(true);
    let copy = DB::open(&options, path).map_err(io_error)?;
    let mut unlogged = WriteOptions::default();
    unlogged.disable_wal(true);

    let view = generation.snapshot();
    let mut batch = WriteBatch::default();
    for row in view.iterator(IteratorMode::Start) {
        let (key, value) = row.map_err(io_error)?;
        // The tables 03 and 05 hold the records of answered requests.
        if KnownBug::SnapshotWithoutRequests.is_on() && matches!(key.first(), Some(0x03 | 0x05)) {
            continue;
        }
        batch.put(key, value);
        if batch.size_in_bytes() >= COPY_BYTES {
            copy.write_opt(std::mem::take(&mut batch), &unlogged).map_err(io_error)?;
        }
    }

    // The rows bypass the write-ahead log, so only the flush puts them into files.
    copy.write_opt(batch, &unlogged).map_err(io_error)?;
    copy.flush().map_err(io_error)?;
    let (last_log_id, last_membership) = position(&copy)?;
    Ok(SnapshotMeta { last_log_id, last_membership })
}

/// Makes a checkpoint durable and describes it; its final name marks it as complete.
fn finish(path: &Path, meta: &SnapshotMeta) -> io::Result<SnapshotFolder> {
    let manifest = Manifest::of(path, meta)?;
    write_file(&path.join(MANIFEST), &manifest.to_bytes())?;
    failpoint("build.described");
    sync_files(path)?;

    // The rename comes after the sync. openraft may purge the log once this returns, so a folder
    // with its final name must survive a power failure.
    let index = manifest.index();
    let root = path.parent().unwrap_or_else(|| Path::new("."));
    let name = root.join(format!("s-{index:020}-{}", manifest.id()));
    if name.exists() {
        super::remove_folder(&name)?;
    }
    failpoint("build.synced");
    fs::rename(path, &name)?;
    failpoint("build.renamed");
    sync_folder(root)?;
    Ok(SnapshotFolder::new(name, manifest))
}
