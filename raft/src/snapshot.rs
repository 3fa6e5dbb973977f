//! Snapshots: checkpoints of the state, kept as folders, received file by file, and installed as a
//! generation. `network/snapshots.rs` sends them.
//!
//! ```text
//! build    worker: checkpoint (hard links) → job: fsync, checksums, manifest, rename  `build.rs`
//! receive  into r-ID/, resumable, checked before openraft sees it                     `receive.rs`
//! ```
//!
//! At most two snapshot folders exist: the newest, and one that is still being read.
//!
//! # Rationale (decision 4)
//!
//! openraft's defaults would take several snapshots a second under load, and restart a broken
//! transfer from zero, so a laptop that is online briefly would never catch up. nexus takes a
//! RocksDB checkpoint after 64 MiB of log, and keeps the log for the slowest member, up to 512 MiB
//! and seven days. Transfers resume, and send only the files that the receiver lacks. RocksDB's
//! table format is thus a wire format: its options are pinned, and change only with the state
//! version.

pub(crate) mod build;
pub(crate) mod manifest;
pub(crate) mod receive;

use std::fs;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};

pub(crate) use build::Builder;
use bytes::Bytes;
use manifest::Manifest;
use nexus_rt::{Jobs, lock};
use openraft::type_config::alias::SnapshotOf;
use receive::Receiver;

use crate::conversion::migration::{Age, migrate};
use crate::store::failpoint::failpoint;
use crate::store::folder::sync_files;
use crate::store::rocks::Direct;
use crate::store::state::StateStore;
use crate::types::{SnapshotMeta, TypeConfig};

/// A snapshot as openraft takes it.
pub(crate) type Snapshot = SnapshotOf<TypeConfig, SnapshotFolder>;

/// The file inside a snapshot's folder that describes it.
pub(crate) const MANIFEST: &str = "MANIFEST.nexus";

/// A snapshot on this disk. Its folder is deleted once it has been replaced and nobody reads it.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotFolder {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    path: PathBuf,
    manifest: Manifest,
    delete_on_drop: AtomicBool,
}

impl Drop for Inner {
    fn drop(&mut self) {
        if self.delete_on_drop.load(Ordering::Relaxed)
            && let Err(error) = remove_folder(&self.path)
        {
            tracing::warn!("{}: old snapshot cannot be deleted: {error}", self.path.display());
        }
    }
}

impl SnapshotFolder {
    fn new(path: PathBuf, manifest: Manifest) -> Self {
        Self { inner: Arc::new(Inner { path, manifest, delete_on_drop: AtomicBool::new(false) }) }
    }

    /// Creates a snapshot that is deleted with its last holder, unless it is adopted.
    fn provisional(path: PathBuf, manifest: Manifest) -> Self {
        Self { inner: Arc::new(Inner { path, manifest, delete_on_drop: AtomicBool::new(true) }) }
    }

    /// Returns the placeholder for no snapshot, which has no folder and no last log id.
    fn none() -> Self {
        Self::new(PathBuf::new(), Manifest::none())
    }

    /// Returns its folder.
    pub(crate) fn path(&self) -> &Path {
        &self.inner.path
    }

    /// Returns its manifest.
    pub(crate) fn manifest(&self) -> &Manifest {
        &self.inner.manifest
    }

    /// Checks its files, as [`verify`] does.
    pub(crate) fn verify(&self, version: u32) -> io::Result<Option<String>> {
        verify(self.path(), self.manifest(), version)
    }

    /// Reads a piece of the file at a position in the manifest.
    ///
    /// # Errors
    /// Fails if there is no such piece, or disk I/O fails.
    pub(crate) fn read(&self, file: u32, offset: u64, length: u64) -> io::Result<Bytes> {
        let entry = usize::try_from(file).ok().and_then(|file| self.manifest().files.get(file));
        let entry = entry.ok_or_else(|| io::Error::other("snapshot: no such file"))?;
        let mut bytes = vec![0; usize::try_from(length).map_err(io::Error::other)?];
        fs::File::open(self.path().join(&entry.name))?.read_exact_at(&mut bytes, offset)?;
        Ok(bytes.into())
    }
}

/// All snapshots of this node.
#[derive(Debug)]
pub(crate) struct Snapshots {
    root: PathBuf,
    newest: Mutex<Option<SnapshotFolder>>,
    /// Replaced snapshots that may still have readers.
    replaced: Mutex<Vec<Weak<Inner>>>,
    receiver: Receiver,
    jobs: Jobs,
}

impl Snapshots {
    /// Finds the newest snapshot in the state's folder, and deletes what is left of others. One
    /// that is ahead of the state was not installed in time, and counts as half received.
    ///
    /// # Errors
    /// Fails if the folder cannot be read or cleaned.
    pub(crate) fn open(state: &StateStore, jobs: Jobs) -> io::Result<Self> {
        let root = state.root();
        let (applied, _membership) = state.current().position()?;
        receive::demote(root, applied.map_or(0, |id| id.index))?;

        let mut found: Option<SnapshotFolder> = None;
        for entry in fs::read_dir(root)? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if !name.starts_with("s-") {
                continue;
            }

            // A name with an extension is that of an unfinished checkpoint, whatever it contains.
            let is_finished = !name.contains('.');
            let manifest = match Manifest::load(&path.join(MANIFEST)) {
                Ok(manifest) if is_finished => manifest,
                Ok(_) | Err(_) => {
                    remove_folder(&path)?;
                    continue;
                }
            };

            let folder = SnapshotFolder::new(path, manifest);
            match &found {
                Some(best) if best.manifest().index() >= folder.manifest().index() => {
                    folder.inner.delete_on_drop.store(true, Ordering::Relaxed);
                }
                Some(_) | None => {
                    if let Some(old) = found.replace(folder) {
                        old.inner.delete_on_drop.store(true, Ordering::Relaxed);
                    }
                }
            }
        }

        receive::sweep(root)?;
        let replaced = Mutex::default();
        let receiver = Receiver::new(root);
        Ok(Self { root: root.to_owned(), newest: Mutex::new(found), replaced, receiver, jobs })
    }

    /// Returns the receiver of the snapshots that a leader sends.
    pub(crate) fn receiver(&self) -> &Receiver {
        &self.receiver
    }

    /// Returns the newest snapshot in the form that openraft expects.
    ///
    /// # Errors
    /// Fails if its membership is invalid.
    pub(crate) fn newest(&self) -> io::Result<Option<Snapshot>> {
        let Some(folder) = lock(&self.newest).clone() else { return Ok(None) };
        let meta = folder.manifest().meta()?;
        Ok(Some(openraft::Snapshot { meta, snapshot: folder }))
    }

    /// Returns the newest snapshot's folder.
    pub(crate) fn newest_folder(&self) -> Option<SnapshotFolder> {
        lock(&self.newest).clone()
    }

    /// Returns whether another snapshot would be a third folder, because a replaced one is being
    /// read.
    pub(crate) fn previous_in_use(&self) -> bool {
        let mut replaced = lock(&self.replaced);
        replaced.retain(|inner| inner.strong_count() > 0);
        !replaced.is_empty()
    }

    /// Makes a finished folder the newest snapshot.
    fn adopt(&self, folder: &SnapshotFolder) {
        let mut newest = lock(&self.newest);
        let older = newest
            .as_ref()
            .is_some_and(|newest| newest.manifest().index() > folder.manifest().index());
        // An install may have brought a newer one while this one was being built.
        folder.inner.delete_on_drop.store(older, Ordering::Relaxed);
        if older {
            return;
        }

        // The old snapshot may still be sent or backed up. Its last reader deletes it.
        if let Some(old) = newest.replace(folder.clone())
            && old.path() != folder.path()
        {
            old.inner.delete_on_drop.store(true, Ordering::Relaxed);
            lock(&self.replaced).push(Arc::downgrade(&old.inner));
        }
    }

    /// Installs a received snapshot as a new generation of the state, on a thread for blocking
    /// work.
    ///
    /// # Errors
    /// Fails if disk I/O fails, or the files do not match the metadata.
    pub(crate) async fn install(
        self: &Arc<Self>,
        state: Arc<StateStore>,
        meta: SnapshotMeta,
        snapshot: SnapshotFolder,
    ) -> io::Result<()> {
        let snapshots = self.clone();
        let install = move || {
            state.install(
                |target| link_files(&snapshot, target),
                |generation| {
                    let (applied, membership) = generation.position()?;
                    if applied != meta.last_log_id || membership != meta.last_membership {
                        return Err(io::Error::other(
                            "snapshot: its state does not match its metadata",
                        ));
                    }
                    // A node that waits for its cluster's conversion may follow an older leader.
                    migrate(generation, state.version())
                },
            )?;
            snapshots.adopt(&snapshot);
            failpoint("install.adopted");
            Ok(())
        };
        self.jobs.blocking("snapshot-install", install).await.map_err(io::Error::other)?
    }
}

/// Opens the files of a snapshot before they are used, and compares them with its metadata. Returns
/// the reason if a binary with this state version cannot use the snapshot.
///
/// # Errors
/// Fails if they do not open, or hold another state.
pub(crate) fn verify(
    folder: &Path,
    manifest: &Manifest,
    version: u32,
) -> io::Result<Option<String>> {
    let mut options = rocksdb::Options::default();
    options.set_paranoid_checks(true);
    let db = rocksdb::DB::open_for_read_only(&options, folder, false)
        .map_err(crate::store::rocks::io_error)?;

    let meta = manifest.meta()?;
    let (applied, membership) = crate::store::state::position(&db)?;
    if applied != meta.last_log_id || membership != meta.last_membership {
        return Err(io::Error::other("snapshot: its state does not match its metadata"));
    }

    match Age::of(&Direct(&db), version) {
        Ok(Age::Current | Age::Older(_)) => Ok(None),
        Ok(Age::Newer(text)) => Ok(Some(text)),
        Err(fault) => Err(io::Error::other(fault.to_string())),
    }
}

/// Deletes a snapshot's folder. The manifest goes first, so that a half-deleted folder does not
/// count.
fn remove_folder(path: &Path) -> io::Result<()> {
    match fs::remove_file(path.join(MANIFEST)) {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    fs::remove_dir_all(path)
}

/// Fills a folder with a snapshot's files: tables are immutable and get linked, the rest is copied.
pub(crate) fn link_files(snapshot: &SnapshotFolder, target: &Path) -> io::Result<()> {
    for file in &snapshot.manifest().files {
        let from = snapshot.path().join(&file.name);
        let to = target.join(&file.name);
        let is_table = Path::new(&file.name).extension().is_some_and(|ending| ending == "sst");
        if !(is_table && fs::hard_link(&from, &to).is_ok()) {
            fs::copy(&from, &to)?;
        }
        failpoint("install.file");
    }
    sync_files(target)
}
