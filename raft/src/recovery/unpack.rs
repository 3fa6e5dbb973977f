//! Reading and checking a backup file. [`super::backup`] describes its format.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write as _};
use std::path::Path;

use nexus_domain::STATE_VERSION;
use sha2::{Digest as _, Sha256};
use tar::{Archive, Entries, Entry};

use super::backup::{
    ATTACHMENTS, BackupError, OpenBackup, TAR_BLOCK_BYTES, TAR_END_BYTES, length_of,
};
use crate::conversion::migration::migrate;
use crate::snapshot::manifest::{self, FileEntry, Manifest};
use crate::snapshot::{MANIFEST, verify};
use crate::store::folder::sync_files;
use crate::store::rocks::cache;
use crate::store::state::{StateStore, first_generation};
use crate::wire::unseal;

/// Bytes that are read at a time.
const READ_BYTES: usize = 1 << 20;
/// The maximum size of the list of attachments, which is enough for thousands of files.
const ATTACHMENTS_BYTES_MAX: u64 = 1 << 20;

/// Returns the names of a backup file's attachments, without checking their contents.
///
/// # Errors
/// Fails if the file is not a backup, or cannot be read.
pub fn attachment_names(path: &Path) -> Result<Vec<String>, BackupError> {
    let unusable = |source| BackupError::Io { path: path.into(), source };
    let at_end = &Cell::new(false);
    let mut archive = Archive::new(Source { file: File::open(path).map_err(unusable)?, at_end });
    let entries = archive.entries_with_seek().map_err(unusable)?;
    let mut unpacking =
        Unpacking { path, entries, at_end, read: 0, total: 0, progress: &|_, _| {} };
    unpacking.skip_state()?;
    Ok(unpacking.attachment_list()?.into_iter().map(|file| file.name).collect())
}

/// Returns the secret keys in a backup file. One from an older release has none.
///
/// # Errors
/// Fails if the file is not a backup, or cannot be read.
pub fn keys_in_backup(path: &Path) -> Result<Option<Vec<u8>>, BackupError> {
    let unusable = |source| BackupError::Io { path: path.into(), source };
    let at_end = &Cell::new(false);
    let mut archive = Archive::new(Source { file: File::open(path).map_err(unusable)?, at_end });
    let entries = archive.entries().map_err(unusable)?;
    let mut unpacking =
        Unpacking { path, entries, at_end, read: 0, total: 0, progress: &|_, _| {} };
    Ok(unpacking.manifest()?.keys.map(|keys| keys.0))
}

/// Cuts the attachments off a backup file, and returns its new size. The rest stays a valid backup.
///
/// # Errors
/// Fails if the file is not a backup, or cannot be changed.
pub fn remove_attachments(path: &Path) -> Result<u64, BackupError> {
    let unusable = |source| BackupError::Io { path: path.into(), source };
    let file = File::options().read(true).write(true).open(path).map_err(unusable)?;
    let total = file.metadata().map_err(unusable)?.len();
    let at_end = &Cell::new(false);
    let mut archive = Archive::new(Source { file: &file, at_end });
    let entries = archive.entries_with_seek().map_err(unusable)?;
    let mut unpacking = Unpacking { path, entries, at_end, read: 0, total, progress: &|_, _| {} };

    // The sizes do not tell where the state ends: another tar program adds headers of its own.
    if let Some(mut last) = unpacking.skip_state()? {
        io::copy(&mut last, &mut io::sink()).map_err(unusable)?;
    }
    let end = (&file).stream_position().map_err(unusable)?.next_multiple_of(TAR_BLOCK_BYTES);

    let bytes = end.saturating_add(TAR_END_BYTES);
    if bytes < total {
        // The zeros come first, so that the next call completes an interrupted removal.
        (&file).seek(SeekFrom::Start(end)).map_err(unusable)?;
        io::copy(&mut io::repeat(0).take(TAR_END_BYTES), &mut &file).map_err(unusable)?;
        file.set_len(bytes).map_err(unusable)?;
    }
    Ok(bytes.min(total))
}

/// Unpacks a backup into a new folder, and opens its state in today's shapes. `progress` is as for
/// [`crate::restore`].
///
/// # Errors
/// See [`BackupError`].
pub fn open_backup(
    path: &Path,
    to: &Path,
    progress: &dyn Fn(u64, u64),
) -> Result<OpenBackup, BackupError> {
    let folder = first_generation(to);
    unpack(path, &folder, None, progress)?;

    let state = StateStore::open(to, &cache()).map_err(io::Error::other);
    let migrated = state.and_then(|state| migrate(&state.current(), STATE_VERSION));
    migrated.map_err(|source| BackupError::Io { path: path.into(), source })?;
    OpenBackup::open(&folder)
}

/// Unpacks a backup's state into a new folder, checks all of it, and makes it durable. Unpacks its
/// attachments only if they have a folder too. `progress` receives the bytes read and the total.
///
/// Damaged attachments are left out, and the first such damage is returned.
///
/// # Errors
/// See [`BackupError`]; the folder then holds whatever was unpacked.
pub(crate) fn unpack(
    path: &Path,
    to: &Path,
    attachments_to: Option<&Path>,
    progress: &dyn Fn(u64, u64),
) -> Result<Option<BackupError>, BackupError> {
    let unusable = |path: &Path| {
        let path = path.to_owned();
        move |source| BackupError::Io { path, source }
    };
    fs::create_dir_all(to).map_err(unusable(to))?;
    let file = File::open(path).map_err(unusable(path))?;
    let total = file.metadata().map_err(unusable(path))?.len();
    let file = BufReader::with_capacity(READ_BYTES, file);
    let at_end = &Cell::new(false);
    let mut archive = Archive::new(Source { file, at_end });
    let entries = archive.entries().map_err(unusable(path))?;
    let mut unpacking = Unpacking { path, entries, at_end, read: 0, total, progress };

    let manifest = unpacking.manifest()?;
    for file in &manifest.files {
        unpacking.file(file, to)?;
    }
    sync_files(to).map_err(unusable(to))?;
    if let Some(text) = verify(to, &manifest, STATE_VERSION).map_err(unusable(path))? {
        return Err(BackupError::TooNew { path: path.into(), text });
    }

    // The state is intact from here on. Damage after it is returned as a value, so that the restore
    // can continue.
    let Some(folder) = attachments_to else { return Ok(None) };
    let list = match unpacking.attachment_list() {
        Ok(list) => list,
        Err(damage) => return Ok(Some(damage)),
    };
    if list.is_empty() {
        let damage = unpacking.damaged(ATTACHMENTS);
        return Ok((!is_end(archive.into_inner())).then_some(damage));
    }
    fs::create_dir_all(folder).map_err(unusable(folder))?;
    unpacking.intact_files(&list, folder)
}

/// Returns whether the block of zeros at which `tar` has stopped is certainly the end of the
/// archive. `rest` follows that block. Padding cannot be told apart from zeroed attachments.
fn is_end(rest: impl Read) -> bool {
    let mut bytes = Vec::new();
    rest.take(TAR_END_BYTES).read_to_end(&mut bytes).is_ok()
        && length_of(&bytes) <= TAR_BLOCK_BYTES
        && bytes.iter().all(|byte| *byte == 0)
}

/// A file that records when a read reaches its end, which the errors of `tar` do not tell.
struct Source<'a, F> {
    file: F,
    at_end: &'a Cell<bool>,
}

impl<F: Read> Read for Source<'_, F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read(buffer)?;
        if count == 0 && !buffer.is_empty() {
            self.at_end.set(true);
        }
        Ok(count)
    }
}

impl<F: Seek> Seek for Source<'_, F> {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.file.seek(position)
    }
}

/// A backup that is being unpacked.
struct Unpacking<'a, R: Read> {
    path: &'a Path,
    entries: Entries<'a, R>,
    at_end: &'a Cell<bool>,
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
        let bytes = self.content(&mut first, MANIFEST)?;
        self.read = length_of(&bytes);
        Manifest::from_bytes(&bytes).map_err(|error| {
            if error.is_too_new() {
                BackupError::TooNew { path: self.path.into(), text: error.to_string() }
            } else {
                self.damaged(&format!("{MANIFEST} ({error})"))
            }
        })
    }

    /// Skips the manifest and the state's files, and returns the last of those, still unread.
    fn skip_state(&mut self) -> Result<Option<Entry<'a, R>>, BackupError> {
        let mut last = None;
        for file in self.manifest()?.files {
            last = Some(self.next_entry(&file.name)?.ok_or_else(|| self.damaged(&file.name))?);
        }
        Ok(last)
    }

    fn attachment_list(&mut self) -> Result<Vec<FileEntry>, BackupError> {
        let Some(mut entry) = self.next_entry(ATTACHMENTS)? else { return Ok(Vec::new()) };
        let length = entry.size();
        if entry.path_bytes().as_ref() != ATTACHMENTS.as_bytes() || length > ATTACHMENTS_BYTES_MAX {
            return Err(self.damaged(ATTACHMENTS));
        }
        let bytes = self.content(&mut entry, ATTACHMENTS)?;
        let list = unseal::<Vec<FileEntry>>(&bytes).ok();
        list.filter(|list| list.iter().all(|file| manifest::is_plain(&file.name)))
            .ok_or_else(|| self.damaged(ATTACHMENTS))
    }

    /// Unpacks the files that match their checksums, and returns the first damage. Fails only if
    /// the folder cannot be written.
    fn intact_files(
        &mut self,
        files: &[FileEntry],
        to: &Path,
    ) -> Result<Option<BackupError>, BackupError> {
        let mut first_damage = None;
        for file in files {
            let Err(error) = self.file(file, to) else { continue };
            let target = to.join(&file.name);
            if matches!(&error, BackupError::Io { path, .. } if *path == target) {
                return Err(error);
            }
            if let Err(source) = fs::remove_file(&target)
                && source.kind() != io::ErrorKind::NotFound
            {
                return Err(BackupError::Io { path: target, source });
            }
            first_damage.get_or_insert(error);
        }
        Ok(first_damage)
    }

    fn file(&mut self, expected: &FileEntry, to: &Path) -> Result<(), BackupError> {
        let name = &expected.name;
        let mut entry = self.next_entry(name)?.ok_or_else(|| self.damaged(name))?;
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
            let count = entry.read(&mut buffer).map_err(|error| self.unreadable(name, error))?;
            let Some(part) = buffer.get(..count).filter(|part| !part.is_empty()) else { break };
            hash.update(part);
            file.write_all(part).map_err(unusable)?;
            length = length.saturating_add(u64::try_from(count).unwrap_or(u64::MAX));
            (self.progress)(self.read.saturating_add(length), self.total);
        }
        self.read = self.read.saturating_add(length);

        if length != expected.bytes {
            return Err(self.truncated(name));
        }
        if hash.finalize().as_slice() != expected.sha256 {
            return Err(self.damaged(name));
        }
        Ok(())
    }

    /// Returns the next entry, or `None` at the zeros that end an archive. `name` is for errors.
    fn next_entry(&mut self, name: &str) -> Result<Option<Entry<'a, R>>, BackupError> {
        match self.entries.next() {
            None if self.at_end.get() => Err(self.truncated(name)),
            entry => entry.transpose().map_err(|error| self.unreadable(name, error)),
        }
    }

    fn content(&self, entry: &mut Entry<'a, R>, name: &str) -> Result<Vec<u8>, BackupError> {
        let mut bytes = Vec::new();
        entry.read_to_end(&mut bytes).map_err(|error| self.unreadable(name, error))?;
        if length_of(&bytes) != entry.size() {
            return Err(self.truncated(name));
        }
        Ok(bytes)
    }

    /// Attributes an error of `tar` to the disk, to the end of the file, or to a damaged header.
    fn unreadable(&self, name: &str, source: io::Error) -> BackupError {
        if source.raw_os_error().is_some() {
            BackupError::Io { path: self.path.into(), source }
        } else if self.at_end.get() {
            self.truncated(name)
        } else {
            self.damaged(name)
        }
    }

    fn truncated(&self, name: &str) -> BackupError {
        BackupError::Truncated { path: self.path.into(), name: name.to_owned() }
    }

    fn damaged(&self, name: &str) -> BackupError {
        BackupError::Damaged { path: self.path.into(), name: name.to_owned() }
    }
}
