//! The session archive: a tar file with `manifest.json`, the session, and then the folder.
//!
//! The manifest lists every other file with its size, so a truncated or altered archive is detected
//! before anything is placed.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use serde::Deserialize;
use tar::{Archive, Builder, EntryType, Header};

use super::session::Part;
use super::state::BUNDLE;
use super::{FORMAT, Manifest, MoveError, at, damaged};

const MANIFEST: &str = "manifest.json";
/// Size limit of a manifest, which lists up to hundreds of files.
const MANIFEST_BYTES_MAX: u64 = 4 * 1024 * 1024;
const BUFFER_BYTES: usize = 256 * 1024;

/// Writes an archive atomically.
pub(super) fn write(
    manifest: &mut Manifest,
    parts: &[Part],
    bundle: Option<&Path>,
    scratch: &Path,
    to: &Path,
) -> Result<(), MoveError> {
    let bundle = bundle.map(|path| Part::whole(path, BUNDLE)).transpose()?;
    let parts = || parts.iter().chain(&bundle);
    manifest.files = parts().map(|part| (part.name.clone(), part.bytes)).collect();
    // Temporary files are readable by their owner only.
    let file = tempfile::NamedTempFile::new_in(scratch).map_err(at(scratch))?;
    let mut archive = Builder::new(BufWriter::with_capacity(BUFFER_BYTES, file));
    let text = serde_json::to_vec_pretty(manifest).map_err(|error| at(to)(error.into()))?;
    append(&mut archive, MANIFEST, text.len() as u64, 0, &*text).map_err(at(to))?;
    for part in parts() {
        let mut file = File::open(&part.path).map_err(at(&part.path))?.take(part.bytes);
        append(&mut archive, &part.name, part.bytes, part.modified, &mut file).map_err(at(to))?;
        if file.limit() > 0 {
            let shorter = io::Error::other("the file shrank while it was being read: try again");
            return Err(at(&part.path)(shorter));
        }
    }
    let written = archive.into_inner().and_then(|mut file| {
        file.flush()?;
        file.into_inner().map_err(io::IntoInnerError::into_error)
    });
    let file = written.map_err(at(to))?;
    file.as_file().sync_all().map_err(at(to))?;
    file.persist(to).map_err(|error| at(to)(error.error))?;
    Ok(())
}

fn append(
    archive: &mut Builder<impl io::Write>,
    name: &str,
    bytes: u64,
    modified: u64,
    from: impl Read,
) -> io::Result<()> {
    let mut header = Header::new_gnu();
    header.set_entry_type(EntryType::Regular);
    header.set_mode(0o600);
    header.set_size(bytes);
    header.set_mtime(modified);
    archive.append_data(&mut header, name, from)
}

/// Reads the manifest of an archive.
pub(super) fn manifest(archive_path: &Path) -> Result<Manifest, MoveError> {
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    let mut archive = Archive::new(open(archive_path)?);
    let mut entries = archive.entries().map_err(damaged)?;
    let first = entries.next().transpose().map_err(damaged)?;
    let first = first.filter(|entry| *entry.path_bytes() == *MANIFEST.as_bytes());
    let first = first.ok_or_else(|| damaged("it has no manifest"))?;
    let mut text = Vec::new();
    first.take(MANIFEST_BYTES_MAX).read_to_end(&mut text).map_err(damaged)?;
    let Format { format } = serde_json::from_slice(&text).map_err(damaged)?;
    if format > FORMAT {
        return Err(MoveError::Newer(format));
    }
    let manifest: Manifest = serde_json::from_slice(&text).map_err(damaged)?;
    match &manifest.state {
        Some(state) if !state.is_valid(&manifest) => Err(damaged("inconsistent manifest")),
        _ => Ok(manifest),
    }
}

/// Unpacks the other files of an archive into new files at the paths that `place` returns.
pub(super) fn unpack(
    archive_path: &Path,
    manifest: &Manifest,
    place: impl Fn(&str) -> PathBuf,
) -> Result<(), MoveError> {
    let mut missing = manifest.files.clone();
    let mut archive = Archive::new(open(archive_path)?);
    for entry in archive.entries().map_err(damaged)?.skip(1) {
        let mut entry = entry.map_err(damaged)?;
        let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let bytes = missing.remove(&name);
        if bytes != Some(entry.size()) || entry.header().entry_type() != EntryType::Regular {
            return Err(damaged(format!("{name:?} does not match the manifest")));
        }
        let path = place(&name);
        // The agents keep their session files private too.
        let mut file = File::options();
        let file = file.write(true).create_new(true).mode(0o600).open(&path);
        let mut file = file.map_err(at(&path))?;
        let written = io::copy(&mut entry, &mut file).map_err(at(&path))?;
        if Some(written) != bytes {
            return Err(damaged(format!("{name:?} is truncated")));
        }
        let modified = entry.header().mtime().map_err(damaged)?;
        let modified = UNIX_EPOCH.checked_add(Duration::from_secs(modified)).unwrap_or(UNIX_EPOCH);
        file.set_modified(modified).and_then(|()| file.sync_all()).map_err(at(&path))?;
    }
    match missing.keys().next() {
        Some(name) => Err(damaged(format!("{name:?} is missing"))),
        None => Ok(()),
    }
}

fn open(archive_path: &Path) -> Result<BufReader<File>, MoveError> {
    let file = File::open(archive_path).map_err(at(archive_path))?;
    Ok(BufReader::with_capacity(BUFFER_BYTES, file))
}
