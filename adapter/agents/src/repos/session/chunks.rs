//! Splits a session's file into chunks, and joins them again.
//!
//! A chunk's path is `FILE/GROUP/OFFSET`: a hash of the file's name, and two numbers of fixed
//! width, so that chunks sort in the file's order. Groups keep the trees that change small.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use nexus_git::{Entries, Entry, Git};
use nexus_rt::secrets::Redactor;
use ring::digest::{SHA256, digest};

use crate::transfer::{MoveError, Part, at, damaged};

/// Maximum size of a chunk. Joining holds up to twice as much in memory.
const CHUNK_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// The range of offsets at which the chunks of one group start.
const GROUP_BYTES: u64 = 256 * 1024;
/// The number of bytes that show whether a file was appended to or rewritten.
const TAIL_BYTES: u64 = 4 * 1024;
/// The length of a hash, in bytes.
const HASH_BYTES: usize = 12;

/// Returns the hash of the last bytes before `end` in a file.
pub(super) fn tail_hash(path: &Path, end: u64) -> Result<String, MoveError> {
    let start = end.saturating_sub(TAIL_BYTES);
    let mut tail = vec![0; usize::try_from(end - start).unwrap_or_default()];
    File::open(path).and_then(|file| file.read_exact_at(&mut tail, start)).map_err(at(path))?;
    Ok(hash(&tail))
}

/// Copies a file from the offset `from` into chunks below `folder`, and returns their paths there.
/// Secrets are masked in the chunks.
pub(super) fn split(part: &Part, from: u64, folder: &Path) -> Result<Vec<String>, MoveError> {
    let file = File::open(&part.path).map_err(at(&part.path))?;
    let redactor = Redactor::new(Vec::new());
    // A secret can span two chunks.
    let margin = redactor.longest() as u64;
    let size = |bytes: u64| usize::try_from(bytes).unwrap_or_default();
    let prefix = hash(part.name.as_bytes());
    let mut offset = from;
    let mut names = Vec::new();
    while offset < part.bytes {
        let name = format!("{prefix}/{:08x}/{offset:012x}", offset / GROUP_BYTES);
        let path = folder.join(&name);
        let bytes = CHUNK_BYTES_MAX.min(part.bytes - offset);
        let start = offset.saturating_sub(margin);
        let mut chunk = vec![0; size(part.bytes.min(offset + bytes + margin) - start)];
        file.read_exact_at(&mut chunk, start).map_err(at(&part.path))?;
        redactor.mask(&mut chunk);
        chunk.drain(..size(offset - start));
        chunk.truncate(size(bytes));
        fs::create_dir_all(path.parent().unwrap_or(folder))
            .and_then(|()| fs::write(&path, chunk))
            .map_err(at(&path))?;
        offset += bytes;
        names.push(name);
    }
    Ok(names)
}

/// Returns the chunks of a file in a snapshot's tree, in order.
pub(super) fn of_file<'a>(
    tree: &'a Entries,
    name: &str,
) -> impl Iterator<Item = (&'a PathBuf, &'a Entry)> + use<'a> {
    let prefix = PathBuf::from(hash(name.as_bytes()));
    tree.range(prefix.clone()..).take_while(move |(path, _)| path.starts_with(&prefix))
}

/// Writes the chunks of a file to the new file `to`, and checks that it has this size.
pub(super) fn join(
    git: &Git,
    tree: &Entries,
    name: &str,
    bytes: u64,
    to: &Path,
) -> Result<(), MoveError> {
    let incomplete = || damaged(format!("{name:?} is incomplete"));
    let with_offset = |(path, entry): (&PathBuf, &Entry)| {
        Some((u64::from_str_radix(path.file_name()?.to_str()?, 16).ok()?, entry.id.clone()))
    };
    let chunks: Option<Vec<_>> = of_file(tree, name).map(with_offset).collect();
    let chunks = chunks.ok_or_else(incomplete)?;
    // The agents keep their session files private too.
    let file = File::options().write(true).create_new(true).mode(0o600).open(to);
    let mut file = file.map_err(at(to))?;
    let mut written = 0;
    let is_near = |one: &(u64, String), next: &(u64, String)| {
        one.0 / CHUNK_BYTES_MAX == next.0 / CHUNK_BYTES_MAX
    };
    for batch in chunks.chunk_by(is_near) {
        let ids: String = batch.iter().map(|(_, id)| format!("{id}\n")).collect();
        let output = git.run_with_input(&["cat-file", "--batch=%(objectsize)"], ids.as_bytes())?;
        let mut rest = output.as_slice();
        for (offset, _) in batch {
            let blob = next_blob(&mut rest).ok_or_else(incomplete)?;
            if *offset != written {
                return Err(incomplete());
            }
            file.write_all(blob).map_err(at(to))?;
            written += blob.len() as u64;
        }
    }
    if written != bytes {
        return Err(incomplete());
    }
    file.sync_all().map_err(at(to))
}

/// Takes a size, a newline, that many bytes and another newline off the output of `git cat-file`.
fn next_blob<'a>(output: &mut &'a [u8]) -> Option<&'a [u8]> {
    let all = *output;
    let (size, rest) = all.split_at(memchr::memchr(b'\n', all)?);
    let size = str::from_utf8(size).ok()?.parse().ok()?;
    let (blob, rest) = rest.get(1..)?.split_at_checked(size)?;
    *output = rest.get(1..)?;
    Some(blob)
}

fn hash(bytes: &[u8]) -> String {
    let digest = digest(&SHA256, bytes);
    digest.as_ref().iter().take(HASH_BYTES).map(|byte| format!("{byte:02x}")).collect()
}
