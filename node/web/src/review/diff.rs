//! A parsed diff: its files, their lines, and the chunks in which pages load them.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;

use nexus_node_format::generated;

/// The maximum number of lines in a chunk.
const CHUNK_LINES_MAX: usize = 400;
/// The size after which a chunk ends.
const CHUNK_BYTES_MAX: usize = 48 * 1024;
/// The number of lines above which a file is large.
const LARGE_LINES: usize = 1_200;
/// The size above which a file is large.
const LARGE_BYTES: usize = 96 * 1024;

/// A diff. All of its texts are safe to display: invisible characters are already escaped.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Diff {
    pub(super) files: Vec<File>,
    /// The number of files beyond the limit.
    pub(super) files_left_out: usize,
    /// The approximate size in memory.
    pub(super) bytes: usize,
}

/// The changes to one file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct File {
    /// The path. It is empty if the diff has no file headers.
    pub(super) name: String,
    pub(super) status: Status,
    /// The path before a rename or a copy.
    pub(super) old_name: Option<String>,
    pub(super) old_mode: Option<String>,
    pub(super) new_mode: Option<String>,
    /// The ids of the contents before and after, as git's `index` line gives them.
    pub(super) blobs: Option<String>,
    pub(super) is_binary: bool,
    pub(super) is_generated: bool,
    /// True if invalid UTF-8 or an invisible character was escaped.
    pub(super) has_escapes: bool,
    /// True if some lines end with CRLF and others with LF.
    pub(super) has_mixed_endings: bool,
    pub(super) added: usize,
    pub(super) removed: usize,
    pub(super) lines: Vec<Line>,
    /// The number of lines beyond the limit. `added` and `removed` include them.
    pub(super) lines_left_out: usize,
    pub(super) chunks: Vec<Chunk>,
    /// A hash of the path and the changes, by which a browser remembers that they were viewed.
    pub(super) fingerprint: u64,
    /// The approximate size of the lines in memory.
    pub(super) bytes: usize,
}

/// The kind of change to a file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Status {
    #[default]
    Modified,
    Added,
    Deleted,
    Renamed,
    Copied,
}

/// Consecutive lines that are loaded and highlighted together.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Chunk {
    pub(super) lines: Range<usize>,
    pub(super) bytes: usize,
}

/// A line, without its sign and its line ending.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Line {
    pub(super) kind: Kind,
    /// The number in the old file.
    pub(super) old: Option<u64>,
    /// The number in the new file.
    pub(super) new: Option<u64>,
    pub(super) text: String,
    /// The length of the end of a very long line, which `text` lacks.
    pub(super) bytes_left_out: usize,
    pub(super) ending: Ending,
}

/// The role of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Kind {
    Context,
    Added,
    Removed,
    /// The `@@` line of a hunk.
    Hunk,
    /// Text that is not part of the format.
    Other,
}

/// The line ending in the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Ending {
    Lf,
    CrLf,
    /// The file ends without one.
    Missing,
}

impl File {
    /// Derives the chunks and the flags, once all lines are known.
    pub(super) fn finish(&mut self) {
        let mut chunk = Chunk::default();
        for line in &self.lines {
            if chunk.lines.len() >= CHUNK_LINES_MAX || chunk.bytes >= CHUNK_BYTES_MAX {
                let next = Chunk { lines: chunk.lines.end..chunk.lines.end, bytes: 0 };
                self.chunks.push(std::mem::replace(&mut chunk, next));
            }
            chunk.lines.end += 1;
            chunk.bytes += line.text.len();
        }
        self.chunks.extend(Some(chunk).filter(|chunk| !chunk.lines.is_empty()));
        let has = |ending: Ending| {
            let is_code = |line: &&Line| !matches!(line.kind, Kind::Hunk | Kind::Other);
            self.lines.iter().filter(is_code).any(|line| line.ending == ending)
        };
        self.has_mixed_endings = has(Ending::CrLf) && has(Ending::Lf);
        let is_mark = |line: &Line| line.new.is_some_and(|it| generated::is_mark(it, &line.text));
        self.is_generated = generated::is_name(&self.name) || self.lines.iter().any(is_mark);
        let mut hasher = DefaultHasher::new();
        (&self.name, &self.old_name, &self.new_mode, &self.blobs, &self.lines).hash(&mut hasher);
        self.fingerprint = hasher.finish();
    }

    /// Returns the lines of a chunk.
    pub(super) fn lines_of(&self, chunk: &Chunk) -> &[Line] {
        self.lines.get(chunk.lines.clone()).unwrap_or_default()
    }

    /// Returns whether the file has too much text to be unfolded by default.
    pub(super) fn is_large(&self) -> bool {
        self.lines.len() > LARGE_LINES
            || self.chunks.iter().map(|chunk| chunk.bytes).sum::<usize>() > LARGE_BYTES
    }

    /// Returns whether another diff certainly makes the same changes to this file.
    pub(super) fn has_same_changes(&self, other: &Self) -> bool {
        let is_whole = !self.is_binary
            && self.lines_left_out == 0
            && self.lines.iter().all(|line| line.bytes_left_out == 0);
        (is_whole || self.blobs.is_some())
            && (self.status, &self.old_name, &self.new_mode, &self.blobs, &self.lines)
                == (other.status, &other.old_name, &other.new_mode, &other.blobs, &other.lines)
    }
}

/// Splits lines into blocks. A block is removed lines with the added lines that replace them, or a
/// single line of another kind.
pub(super) fn blocks(lines: &[Line]) -> impl Iterator<Item = &[Line]> {
    lines.chunk_by(|one, next| {
        matches!(
            (one.kind, next.kind),
            (Kind::Removed, Kind::Removed | Kind::Added) | (Kind::Added, Kind::Added)
        )
    })
}
