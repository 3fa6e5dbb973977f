//! Sessions that span several files.
//!
//! After a rewind or a fork, an agent may continue in a new file that holds only the new turns.
//! That file refers to a base: the file with the earlier history, and how many of its bytes count.
//! Positions in a session are offsets in the concatenation of those bytes and the newest file.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, Read as _};

use super::files::{self, SessionFile};
use super::source::{self, LINE_BYTES_MAX};

/// Maximum number of earlier files. A longer chain is a cycle, and counts as incomplete.
const BASES_MAX: usize = 10_000;
/// Bytes read at once to find the first line, which holds the model's instructions.
const HEADER_BYTES: u64 = 64 * 1024;

/// The earlier files of a session. Empty for most sessions.
#[derive(Debug, Clone, Default)]
pub struct Lineage {
    /// Oldest first.
    pub bases: Vec<Base>,
    /// The file id at which the chain breaks: its file is missing or too short.
    pub missing: Option<String>,
}

/// An earlier file, whose beginning is part of the history.
#[derive(Debug, Clone)]
pub struct Base {
    /// The file.
    pub file: SessionFile,
    /// The length of that beginning.
    pub bytes: u64,
}

/// A file's reference to its [`Base`].
#[derive(Debug)]
pub struct Reference {
    /// The [`SessionFile::file_id`] of the base.
    pub file_id: String,
    /// The number of bytes that count.
    pub bytes: u64,
}

/// A range of session positions that lies in one file.
#[derive(Debug)]
pub struct Piece<'a> {
    /// The file.
    pub file: &'a SessionFile,
    /// The session position of the file's first byte.
    offset: u64,
    /// The first session position of the range.
    pub from: u64,
    to: u64,
}

impl Piece<'_> {
    /// Opens the range.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn open(&self) -> io::Result<Box<dyn io::BufRead>> {
        let SessionFile { path, other_home, .. } = self.file;
        source::open(path, other_home.as_deref(), self.from - self.offset, self.to - self.offset)
    }
}

impl Lineage {
    /// Follows the references from the newest file of a session; `find` looks up a file id.
    ///
    /// # Errors
    /// If a file cannot be read, or has a reference in an unknown format.
    pub fn resolve(
        head: &SessionFile,
        mut find: impl FnMut(&str) -> Option<SessionFile>,
    ) -> io::Result<Self> {
        let mut lineage = Self::default();
        let mut next = head.reader().base(head)?;
        while let Some(Reference { file_id, bytes }) = next {
            let is_new = lineage.bases.len() < BASES_MAX
                && file_id != head.file_id()
                && lineage.bases.iter().all(|base| base.file.file_id() != file_id);
            let is_long_enough =
                |file: &SessionFile| files::is_compressed(&file.path) || file.size >= bytes;
            let Some(file) = find(&file_id).filter(|file| is_new && is_long_enough(file)) else {
                lineage.missing = Some(file_id);
                break;
            };
            next = file.reader().base(&file)?;
            lineage.bases.push(Base { file, bytes });
        }
        lineage.bases.reverse();
        Ok(lineage)
    }

    /// Returns the session position at which the newest file starts.
    pub fn bytes(&self) -> u64 {
        self.bases.iter().fold(0, |sum, base| sum.saturating_add(base.bytes))
    }

    /// Returns whether the chain is complete, and no file has been archived or deleted since.
    pub fn is_current(&self) -> bool {
        self.missing.is_none() && self.bases.iter().all(|base| base.file.path.exists())
    }

    /// Returns the thread's own first file. The ones before it belong to the thread's parents.
    pub fn first_own<'a>(&'a self, head: &'a SessionFile) -> &'a SessionFile {
        self.bases.iter().map(|base| &base.file).find(|file| file.id == head.id).unwrap_or(head)
    }

    /// Splits a range of session positions by file.
    pub fn pieces<'a>(&'a self, head: &'a SessionFile, from: u64, to: u64) -> Vec<Piece<'a>> {
        let bases = self.bases.iter().map(|base| (&base.file, base.bytes));
        let mut pieces = Vec::new();
        let mut offset = 0_u64;
        for (file, bytes) in bases.chain([(head, u64::MAX)]) {
            let end = offset.saturating_add(bytes);
            let from = from.max(offset);
            let to = to.min(end);
            if from < to {
                pieces.push(Piece { file, offset, from, to });
            }
            offset = end;
        }
        pieces
    }
}

/// Indexes files by [`SessionFile::file_id`].
pub fn by_file_id(files: Vec<SessionFile>) -> BTreeMap<String, SessionFile> {
    files.into_iter().map(|file| (file.file_id().to_owned(), file)).collect()
}

/// Reads the first line of a file, with its line feed if it has one.
///
/// # Errors
/// If the file cannot be read.
pub fn first_line(file: &SessionFile) -> io::Result<Vec<u8>> {
    let open = |from, to| source::open(&file.path, file.other_home.as_deref(), from, to);
    let mut line = Vec::new();
    open(0, HEADER_BYTES)?.read_until(b'\n', &mut line)?;
    if line.len() as u64 == HEADER_BYTES && !line.ends_with(b"\n") {
        let rest = open(HEADER_BYTES, u64::MAX)?;
        rest.take(LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
    }
    Ok(line)
}
