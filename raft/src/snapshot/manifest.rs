//! The snapshot manifest: the log position, and the files with their sizes and checksums.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use minicbor::{Decode, Encode};
use sha2::{Digest as _, Sha256};

use crate::types::SnapshotMeta;
use crate::wire::{InvalidMembership, WireError, WireSnapshotMeta, seal, unseal};

/// The snapshot format that this program writes and reads; the handshake carries it.
pub(crate) const FORMAT: u32 = 1;
/// The most files of a snapshot: a state of 1 GiB has some hundred.
const FILES_MAX: usize = 10_000;
/// The length of a SHA-256.
const SHA_BYTES: usize = 32;
/// The longest file name: those of RocksDB are below 32 bytes.
const NAME_BYTES_MAX: usize = 64;

/// A snapshot's table of contents.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Manifest {
    #[n(0)]
    pub(crate) format: u32,
    #[n(1)]
    pub(crate) meta: WireSnapshotMeta,
    #[n(2)]
    pub(crate) files: Vec<FileEntry>,
    /// Set only in a backup, never in a snapshot that is sent to a member.
    #[n(3)]
    pub(crate) keys: Option<SecretKeys>,
}

/// The secret keys in a backup, in the node's format. `Debug` hides them.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub(crate) struct SecretKeys(#[cbor(n(0), with = "minicbor::bytes")] pub(crate) Vec<u8>);

impl std::fmt::Debug for SecretKeys {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("SecretKeys(..)")
    }
}

/// One file of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct FileEntry {
    #[n(0)]
    pub(crate) name: String,
    #[n(1)]
    pub(crate) bytes: u64,
    #[cbor(n(2), with = "minicbor::bytes")]
    pub(crate) sha256: Vec<u8>,
}

/// An unusable manifest.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ManifestError {
    #[error(transparent)]
    Undecodable(#[from] WireError),
    #[error("snapshot format {0}: this version reads {FORMAT}")]
    Format(u32),
    #[error("snapshot: {0} files, at most {FILES_MAX}")]
    TooManyFiles(usize),
    #[error("snapshot: has no log position")]
    NoPosition,
    #[error("snapshot membership: {0}")]
    Membership(InvalidMembership),
    #[error("snapshot: file name {0:?} is not a plain file name")]
    UnsafeName(String),
    #[error("snapshot: file {0} is named twice")]
    DuplicateName(String),
    #[error("snapshot: file {0} has no SHA-256")]
    NoChecksum(String),
    #[error("snapshot: the total size is impossible")]
    TotalSize,
}

impl ManifestError {
    /// Returns whether a newer binary wrote the manifest, as opposed to it being damaged.
    pub(crate) fn is_too_new(&self) -> bool {
        matches!(self, Self::Format(found) if *found > FORMAT)
    }
}

impl Manifest {
    /// Describes the files of a folder.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub(crate) fn of(folder: &Path, meta: &SnapshotMeta) -> io::Result<Self> {
        let mut files = Vec::new();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            if !entry.file_type()?.is_file() {
                continue;
            }
            let (bytes, sha256) = checksum(&entry.path())?;
            let name = entry.file_name().to_string_lossy().into_owned();
            files.push(FileEntry { name, bytes, sha256 });
        }
        files.sort_by(|left, right| left.name.cmp(&right.name));
        Ok(Self { format: FORMAT, meta: meta.into(), files, keys: None })
    }

    /// Returns the placeholder manifest for no snapshot.
    pub(super) fn none() -> Self {
        Self {
            format: FORMAT,
            meta: (&SnapshotMeta::default()).into(),
            files: Vec::new(),
            keys: None,
        }
    }

    /// Decodes and validates the contents of a manifest's file.
    ///
    /// # Errors
    /// Fails if the manifest is damaged, or has a newer format.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Self, ManifestError> {
        let manifest: Self = unseal(bytes)?;
        manifest.check()?;
        Ok(manifest)
    }

    /// Reads a manifest from its file.
    ///
    /// # Errors
    /// Fails if it does not exist, is damaged, or names files that it may not.
    pub(crate) fn load(path: &Path) -> io::Result<Self> {
        Self::from_bytes(&fs::read(path)?).map_err(io::Error::other)
    }

    /// Encodes the manifest for its file.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        seal(self)
    }

    /// Validates an untrusted manifest: format, log position, names and sizes.
    ///
    /// # Errors
    /// Returns the first problem. The format comes first, since a newer one may have other rules.
    pub(crate) fn check(&self) -> Result<(), ManifestError> {
        if self.format != FORMAT {
            return Err(ManifestError::Format(self.format));
        }
        if self.files.len() > FILES_MAX {
            return Err(ManifestError::TooManyFiles(self.files.len()));
        }
        if self.meta.last.is_none() {
            return Err(ManifestError::NoPosition);
        }
        self.meta.to_meta().map_err(ManifestError::Membership)?;

        let mut names = BTreeSet::new();
        let mut total = 0_u64;
        for FileEntry { name, bytes, sha256 } in &self.files {
            if !is_plain(name) {
                return Err(ManifestError::UnsafeName(name.clone()));
            }
            if !names.insert(name.to_ascii_lowercase()) {
                return Err(ManifestError::DuplicateName(name.clone()));
            }
            if sha256.len() != SHA_BYTES {
                return Err(ManifestError::NoChecksum(name.clone()));
            }
            total = total.checked_add(*bytes).ok_or(ManifestError::TotalSize)?;
        }
        Ok(())
    }

    /// Returns the last log index that the snapshot covers.
    pub(crate) fn index(&self) -> u64 {
        self.meta.last.map_or(0, |last| last.index)
    }

    /// Converts the metadata to openraft's.
    ///
    /// # Errors
    /// Fails if its membership is invalid.
    pub(crate) fn meta(&self) -> io::Result<SnapshotMeta> {
        self.meta.to_meta().map_err(io::Error::other)
    }

    /// Returns the snapshot's id, a hash of its contents.
    pub(crate) fn id(&self) -> String {
        let digest = Sha256::digest(self.to_bytes());
        data_encoding::HEXLOWER.encode(digest.get(..12).unwrap_or_default())
    }

    /// Returns the total size of its files.
    pub(crate) fn total(&self) -> u64 {
        self.files.iter().fold(0, |sum, file| sum.saturating_add(file.bytes))
    }
}

/// Returns whether a name can be joined to a folder without leaving it.
pub(crate) fn is_plain(name: &str) -> bool {
    !name.is_empty()
        && name.len() <= NAME_BYTES_MAX
        && !name.starts_with('.')
        && !name.contains("..")
        // The manifest does not list itself.
        && !name.eq_ignore_ascii_case(super::MANIFEST)
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

/// Returns a file's size and SHA-256.
///
/// # Errors
/// Fails if it cannot be read.
pub(crate) fn checksum(path: &Path) -> io::Result<(u64, Vec<u8>)> {
    checksum_of(File::open(path)?)
}

/// Like [`checksum`], for the rest of an open file.
///
/// # Errors
/// Fails if it cannot be read.
pub(crate) fn checksum_of(mut file: impl Read) -> io::Result<(u64, Vec<u8>)> {
    let mut hash = Sha256::new();
    let mut buffer = vec![0_u8; 256 << 10];
    let mut total = 0_u64;
    loop {
        let count = file.read(&mut buffer)?;
        if count == 0 {
            return Ok((total, hash.finalize().to_vec()));
        }
        hash.update(buffer.get(..count).unwrap_or_default());
        total = total.saturating_add(u64::try_from(count).unwrap_or(u64::MAX));
    }
}
