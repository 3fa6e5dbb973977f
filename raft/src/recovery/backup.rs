//! A snapshot as one file, to be kept elsewhere: a tar archive that begins with the manifest.
//!
//! A backup holds all user content and no keys. Restoring it creates a new cluster
//! ([`crate::recovery::rebuild`]).
//!
//! Content outside the state, such as git objects, follows the snapshot as *attachments*: a list of
//! files with their checksums, and then the files. A reader that knows no attachments stops before
//! them.

use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek as _, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use nexus_domain::{Direction, Fault, KeyRange};
use sha2::{Digest as _, Sha256};
use tar::{Archive, Entries, Entry, EntryType, Header};
use tokio::time::Instant;

use crate::calls::read::{Fresh, ReadError};
use crate::core::Core;
use crate::snapshot::manifest::{self, FileEntry, Manifest};
use crate::snapshot::{MANIFEST, SnapshotFolder, verify};
use crate::store::folder::sync_files;
use crate::store::rocks::{Direct, io_error, scan};
use crate::wire::{seal, unseal};

/// The block size of a tar archive. Headers and contents fill whole blocks.
const TAR_BLOCK_BYTES: u64 = 512;
/// The size of the two empty blocks that end an archive.
const TAR_END_BYTES: u64 = 2 * TAR_BLOCK_BYTES;
/// The timeout for a snapshot, including the wait for an earlier backup that is still being read.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(120);
/// The interval between snapshot requests, and between checks of the newest snapshot.
const TRIGGER_INTERVAL: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Bytes that are read at a time.
const READ_BYTES: usize = 1 << 20;
/// The name of the list of attachments.
const ATTACHMENTS: &str = "attachments";
/// The maximum size of that list, which is enough for thousands of files.
const ATTACHMENTS_BYTES_MAX: u64 = 1 << 20;

/// A failure to create or read a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// A file or folder cannot be read or written.
    #[error("{}: cannot be used", path.display())]
    Io {
        /// The affected path.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The state cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// No snapshot was built in time.
    #[error(
        "no snapshot was made within {} s: another backup is still being read, or the disk is \
         full; the node's log says which",
        SNAPSHOT_TIMEOUT.as_secs()
    )]
    NoSnapshot,
    /// The file is not a backup.
    #[error("{}: is not a nexus backup", .0.display())]
    NotABackup(PathBuf),
    /// A newer binary made the backup.
    #[error("{}: was made by a newer nexus ({text}): restore it with that version", path.display())]
    TooNew {
        /// The backup file.
        path: PathBuf,
        /// The part that has a newer format.
        text: String,
    },
    /// The backup is truncated.
    #[error("{}: is truncated in {name}: copy it again, or use another backup", path.display())]
    Truncated {
        /// The backup file.
        path: PathBuf,
        /// The name of the incomplete part.
        name: String,
    },
    /// The backup is corrupt.
    #[error("{}: is damaged in {name}: copy it again, or use another backup", path.display())]
    Damaged {
        /// The backup file.
        path: PathBuf,
        /// The name of the damaged part.
        name: String,
    },
}

/// A backup that can be written. As long as it exists, its snapshot is kept.
#[derive(Debug)]
pub struct Backup {
    snapshot: SnapshotFolder,
    attachments: Vec<(FileEntry, File)>,
}

impl Backup {
    /// Returns its size in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let manifest = self.snapshot.manifest();
        let state = state_bytes(length_of(&manifest.to_bytes()), manifest);
        let list = self.attachment_list().map(|list| length_of(&list));
        let files = self.attachments.iter().map(|(entry, _)| entry.bytes);
        let attached = list.into_iter().chain(files).map(entry_bytes);
        attached.fold(state, u64::saturating_add).saturating_add(TAR_END_BYTES)
    }

    /// Opens the state that the backup holds. Blocks on the disk.
    ///
    /// # Errors
    /// Fails if the snapshot cannot be read.
    pub fn state(&self) -> Result<OpenBackup, BackupError> {
        OpenBackup::open(self.snapshot.path())
    }

    /// Adds a file, which a restore puts into [`crate::ATTACHMENTS_FOLDER`]. Blocks on the disk.
    ///
    /// # Errors
    /// Fails if the name is not a plain file name, or the file cannot be read.
    pub fn attach(&mut self, name: &str, mut file: File) -> io::Result<()> {
        if !manifest::is_plain(name) {
            return Err(io::Error::other(format!("{name:?} is not a plain file name")));
        }
        file.rewind()?;
        let (bytes, sha256) = manifest::checksum_of(&file)?;
        self.attachments.push((FileEntry { name: name.to_owned(), bytes, sha256 }, file));
        Ok(())
    }

    fn attachment_list(&self) -> Option<Vec<u8>> {
        let list: Vec<_> = self.attachments.iter().map(|(entry, _)| entry.clone()).collect();
        (!list.is_empty()).then(|| seal(&list))
    }

    /// Writes the backup as a tar archive. Blocks on the disk and the writer.
    ///
    /// # Errors
    /// Fails if a snapshot file cannot be read, or the writer fails.
    pub fn write(&self, to: impl Write) -> io::Result<()> {
        let manifest = self.snapshot.manifest();
        let mut archive = tar::Builder::new(to);
        let description = manifest.to_bytes();
        let length = length_of(&description);
        archive.append_data(&mut header(length), MANIFEST, description.as_slice())?;
        for FileEntry { name, bytes, .. } in &manifest.files {
            let file = File::open(self.snapshot.path().join(name))?;
            archive.append_data(&mut header(*bytes), name, file.take(*bytes))?;
        }
        if let Some(list) = self.attachment_list() {
            archive.append_data(&mut header(length_of(&list)), ATTACHMENTS, list.as_slice())?;
        }
        for (FileEntry { name, bytes, .. }, file) in &self.attachments {
            let mut file: &File = file;
            file.rewind()?;
            archive.append_data(&mut header(*bytes), name, file.take(*bytes))?;
        }
        archive.into_inner()?.flush()
    }
}

fn length_of(bytes: &[u8]) -> u64 {
    u64::try_from(bytes.len()).unwrap_or(u64::MAX)
}

/// Returns the room that a file takes in an archive, with its header.
fn entry_bytes(bytes: u64) -> u64 {
    bytes.div_ceil(TAR_BLOCK_BYTES).saturating_add(1).saturating_mul(TAR_BLOCK_BYTES)
}

/// Returns the position in an archive at which the snapshot ends.
fn state_bytes(manifest_bytes: u64, manifest: &Manifest) -> u64 {
    let files = manifest.files.iter().map(|file| entry_bytes(file.bytes));
    files.fold(entry_bytes(manifest_bytes), u64::saturating_add)
}

/// Returns the names of a backup file's attachments, without checking their contents.
///
/// # Errors
/// Fails if the file is not a backup, or cannot be read.
pub fn attachment_names(path: &Path) -> Result<Vec<String>, BackupError> {
    let unusable = |source| BackupError::Io { path: path.into(), source };
    let mut archive = Archive::new(File::open(path).map_err(unusable)?);
    let entries = archive.entries_with_seek().map_err(unusable)?;
    let mut unpacking = Unpacking { path, entries, read: 0, total: 0, progress: &|_, _| {} };
    unpacking.skip_state()?;
    Ok(unpacking.attachment_list()?.into_iter().map(|file| file.name).collect())
}

/// Cuts the attachments off a backup file, and returns its new size. The rest stays a valid backup.
///
/// # Errors
/// Fails if the file is not a backup, or cannot be changed.
pub fn remove_attachments(path: &Path) -> Result<u64, BackupError> {
    let unusable = |source| BackupError::Io { path: path.into(), source };
    let file = File::options().read(true).write(true).open(path).map_err(unusable)?;
    let total = file.metadata().map_err(unusable)?.len();
    let mut archive = Archive::new(&file);
    let entries = archive.entries_with_seek().map_err(unusable)?;
    let mut unpacking = Unpacking { path, entries, read: 0, total, progress: &|_, _| {} };
    // The sizes do not tell where the state ends: another tar program adds headers of its own.
    if let Some(mut last) = unpacking.skip_state()? {
        io::copy(&mut last, &mut io::sink()).map_err(unusable)?;
    }
    let end = (&file).stream_position().map_err(unusable)?.next_multiple_of(TAR_BLOCK_BYTES);
    let bytes = end.saturating_add(TAR_END_BYTES);
    if bytes < total {
        // Extending the file again fills it with the zeros that end an archive.
        file.set_len(end).and_then(|()| file.set_len(bytes)).map_err(unusable)?;
    }
    Ok(bytes.min(total))
}

fn header(bytes: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(EntryType::Regular);
    header.set_size(bytes);
    header.set_mode(0o600);
    header
}

impl Core {
    /// Makes a backup of all writes acknowledged before this call; without a quorum, of the local
    /// state.
    ///
    /// # Errors
    /// Fails if the state cannot be read, or the snapshot cannot be written.
    pub(crate) async fn backup(self: &Arc<Self>) -> Result<Fresh<Backup>, BackupError> {
        let Fresh { applied, stale, .. } = self.read(|_view| Ok(())).await?;
        let snapshot = self.snapshot_from(applied).await.ok_or(BackupError::NoSnapshot)?;
        let applied = snapshot.manifest().index();
        Ok(Fresh { value: Backup { snapshot, attachments: Vec::new() }, applied, stale })
    }

    /// Returns a snapshot that reaches at least up to an index, and makes one if there is none.
    async fn snapshot_from(&self, index: u64) -> Option<SnapshotFolder> {
        let newest = || {
            let folder = self.snapshots.newest_folder();
            folder.filter(|folder| folder.manifest().index() >= index)
        };
        let begun = Instant::now();
        while begun.elapsed() < SNAPSHOT_TIMEOUT {
            if let Some(folder) = newest() {
                return Some(folder);
            }
            self.snapshot().await;
            let asked = Instant::now();
            while asked.elapsed() < TRIGGER_INTERVAL && newest().is_none() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        newest()
    }
}

/// The state that a backup holds, for reading.
pub struct OpenBackup(rocksdb::DB);

impl OpenBackup {
    fn open(folder: &Path) -> Result<Self, BackupError> {
        let opened = rocksdb::DB::open_for_read_only(&rocksdb::Options::default(), folder, false);
        let unusable = |error| BackupError::Io { path: folder.into(), source: io_error(error) };
        opened.map(Self).map_err(unusable)
    }
}

impl std::fmt::Debug for OpenBackup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OpenBackup").finish_non_exhaustive()
    }
}

impl nexus_domain::Read for OpenBackup {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        Direct(&self.0).get(key)
    }

    fn scan(&self, range: KeyRange, direction: Direction) -> nexus_domain::store::Rows<'_> {
        scan(&self.0, &range, direction)
    }
}

/// Unpacks a backup into a new folder, and opens its state. `progress` is as for
/// [`crate::restore`].
///
/// # Errors
/// See [`BackupError`].
pub fn open_backup(
    path: &Path,
    to: &Path,
    progress: &dyn Fn(u64, u64),
) -> Result<OpenBackup, BackupError> {
    unpack(path, to, None, progress)?;
    OpenBackup::open(to)
}

/// Unpacks a backup's state into a new folder, checks all of it, and makes it durable. Unpacks its
/// attachments only if they have a folder too. `progress` receives the bytes read and the total.
///
/// # Errors
/// See [`BackupError`]; the folder then holds whatever was unpacked.
pub(crate) fn unpack(
    path: &Path,
    to: &Path,
    attachments_to: Option<&Path>,
    progress: &dyn Fn(u64, u64),
) -> Result<Manifest, BackupError> {
    let unusable = |path: &Path| {
        let path = path.to_owned();
        move |source| BackupError::Io { path, source }
    };
    fs::create_dir_all(to).map_err(unusable(to))?;
    let file = File::open(path).map_err(unusable(path))?;
    let total = file.metadata().map_err(unusable(path))?.len();
    let mut archive = Archive::new(BufReader::with_capacity(READ_BYTES, file));
    let entries = archive.entries().map_err(unusable(path))?;
    let mut unpacking = Unpacking { path, entries, read: 0, total, progress };
    let manifest = unpacking.manifest()?;
    for file in &manifest.files {
        unpacking.file(file, to)?;
    }
    sync_files(to).map_err(unusable(to))?;
    if let Some(text) = verify(to, &manifest).map_err(unusable(path))? {
        return Err(BackupError::TooNew { path: path.into(), text });
    }
    if let Some(folder) = attachments_to {
        for file in unpacking.attachment_list()? {
            fs::create_dir_all(folder).map_err(unusable(folder))?;
            unpacking.file(&file, folder)?;
        }
    }
    Ok(manifest)
}

/// A backup that is being unpacked.
struct Unpacking<'a, R: Read> {
    path: &'a Path,
    entries: Entries<'a, R>,
    read: u64,
    total: u64,
    progress: &'a dyn Fn(u64, u64),
}

impl<'a, R: Read> Unpacking<'a, R> {
    fn manifest(&mut self) -> Result<Manifest, BackupError> {
        let other = || BackupError::NotABackup(self.path.into());
        // A file that is not an archive has no first entry.
        let mut first = self.entries.next().and_then(Result::ok).ok_or_else(other)?;
        if first.path_bytes().as_ref() != MANIFEST.as_bytes() {
            return Err(other());
        }
        let mut bytes = Vec::new();
        let length = first.size();
        let read = first.read_to_end(&mut bytes);
        if read.is_err() || u64::try_from(bytes.len()).ok() != Some(length) {
            return Err(self.cut_short(MANIFEST));
        }
        self.read = length;
        Manifest::from_bytes(&bytes).map_err(|wrong| match wrong {
            manifest::ManifestError::TooNew(text) => {
                BackupError::TooNew { path: self.path.into(), text }
            }
            manifest::ManifestError::Damaged(text) => self.damaged(&format!("{MANIFEST} ({text})")),
        })
    }

    /// Skips the manifest and the state's files, and returns the last of those, still unread.
    fn skip_state(&mut self) -> Result<Option<Entry<'a, R>>, BackupError> {
        let mut last = None;
        for file in self.manifest()?.files {
            let entry = self.entries.next().and_then(Result::ok);
            last = Some(entry.ok_or_else(|| self.cut_short(&file.name))?);
        }
        Ok(last)
    }

    fn attachment_list(&mut self) -> Result<Vec<FileEntry>, BackupError> {
        let Some(entry) = self.entries.next() else { return Ok(Vec::new()) };
        let mut entry = entry.map_err(|_torn| self.cut_short(ATTACHMENTS))?;
        let length = entry.size();
        if entry.path_bytes().as_ref() != ATTACHMENTS.as_bytes() || length > ATTACHMENTS_BYTES_MAX {
            return Err(self.damaged(ATTACHMENTS));
        }
        let mut bytes = Vec::new();
        if entry.read_to_end(&mut bytes).is_err() || length_of(&bytes) != length {
            return Err(self.cut_short(ATTACHMENTS));
        }
        let list = unseal::<Vec<FileEntry>>(&bytes).ok();
        list.filter(|list| list.iter().all(|file| manifest::is_plain(&file.name)))
            .ok_or_else(|| self.damaged(ATTACHMENTS))
    }

    fn file(&mut self, expected: &FileEntry, to: &Path) -> Result<(), BackupError> {
        let name = &expected.name;
        let Some(Ok(mut entry)) = self.entries.next() else { return Err(self.cut_short(name)) };
        if entry.path_bytes().as_ref() != name.as_bytes() || entry.size() != expected.bytes {
            return Err(self.damaged(name));
        }
        let target = to.join(name);
        let unusable = |source| BackupError::Io { path: target.clone(), source };
        let mut file = File::create(&target).map_err(unusable)?;
        let mut hash = Sha256::new();
        let mut buffer = vec![0; READ_BYTES];
        let mut length = 0_u64;
        loop {
            let count = entry.read(&mut buffer).map_err(|_torn| self.cut_short(name))?;
            let Some(part) = buffer.get(..count).filter(|part| !part.is_empty()) else { break };
            hash.update(part);
            file.write_all(part).map_err(unusable)?;
            length = length.saturating_add(u64::try_from(count).unwrap_or(u64::MAX));
            (self.progress)(self.read.saturating_add(length), self.total);
        }
        self.read = self.read.saturating_add(length);
        if length != expected.bytes {
            return Err(self.cut_short(name));
        }
        if hash.finalize().as_slice() != expected.sha256 {
            return Err(self.damaged(name));
        }
        Ok(())
    }

    fn cut_short(&self, name: &str) -> BackupError {
        BackupError::Truncated { path: self.path.into(), name: name.to_owned() }
    }

    fn damaged(&self, name: &str) -> BackupError {
        BackupError::Damaged { path: self.path.into(), name: name.to_owned() }
    }
}
