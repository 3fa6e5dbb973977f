//! A snapshot as one file, to be kept elsewhere: a tar archive that begins with the manifest.
//!
//! A backup holds all user content, and none of the cluster's keys. Restoring it creates a new
//! cluster ([`crate::recovery::rebuild`]). The keys that open its person's messages are in the
//! manifest, so they stay when attachments are cut off.
//!
//! Content outside the state, such as git objects, follows the snapshot as *attachments*: a list of
//! files with their checksums, and then the files. A reader that knows no attachments stops before
//! them.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nexus_domain::{Direction, Fault, KeyRange};
use tar::{EntryType, Header};

use crate::calls::read::{Fresh, ReadError};
use crate::core::Core;
use crate::jobs::upkeep::SNAPSHOT_TIMEOUT;
use crate::snapshot::manifest::{self, FileEntry, Manifest, SecretKeys};
use crate::snapshot::{MANIFEST, SnapshotFolder};
use crate::store::rocks::{Direct, io_error, scan};
use crate::wire::seal;

/// The block size of a tar archive. Headers and contents fill whole blocks.
pub(super) const TAR_BLOCK_BYTES: u64 = 512;
/// The size of the two empty blocks that end an archive.
pub(super) const TAR_END_BYTES: u64 = 2 * TAR_BLOCK_BYTES;
/// The name of the list of attachments.
pub(super) const ATTACHMENTS: &str = "attachments";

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
    #[error(
        "{} is not a nexus backup, or its start is damaged: use a file from `nexus backup`, and \
         decompress it if needed",
        .0.display()
    )]
    NotABackup(PathBuf),
    /// A newer binary made the backup.
    #[error("{} was made by a newer nexus ({text}): restore it with that version", path.display())]
    TooNew {
        /// The backup file.
        path: PathBuf,
        /// The part that has a newer format.
        text: String,
    },
    /// The backup is truncated.
    #[error("{} is truncated in {name}: copy it again, or use another backup", path.display())]
    Truncated {
        /// The backup file.
        path: PathBuf,
        /// The name of the incomplete part.
        name: String,
    },
    /// The backup is corrupt.
    #[error("{} is damaged in {name}: copy it again, or use another backup", path.display())]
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
    keys: Option<SecretKeys>,
    attachments: Vec<(FileEntry, File)>,
}

impl Backup {
    /// Returns its size in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let manifest = self.manifest();
        let state = state_bytes(length_of(&manifest.to_bytes()), &manifest);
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

    /// Adds the node's secret keys, which [`crate::keys_in_backup`] returns.
    pub fn set_keys(&mut self, keys: Vec<u8>) {
        self.keys = Some(SecretKeys(keys));
    }

    fn manifest(&self) -> Manifest {
        Manifest { keys: self.keys.clone(), ..self.snapshot.manifest().clone() }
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
        let manifest = self.manifest();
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

pub(super) fn length_of(bytes: &[u8]) -> u64 {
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
        let value = Backup { snapshot, keys: None, attachments: Vec::new() };
        Ok(Fresh { value, applied, stale })
    }
}

/// The state that a backup holds, for reading.
pub struct OpenBackup(rocksdb::DB);

impl OpenBackup {
    /// Returns the index of the last applied entry.
    pub(crate) fn applied(&self) -> io::Result<u64> {
        Ok(crate::store::state::position(&self.0)?.0.map_or(0, |id| id.index))
    }

    pub(crate) fn open(folder: &Path) -> Result<Self, BackupError> {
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
