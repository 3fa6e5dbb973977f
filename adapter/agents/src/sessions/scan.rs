//! The index of a session: enough for a list, and to find each message again.
//!
//! Files only grow, so the next scan reads what was appended. For a list, only the beginning and
//! the end of a very long session are read; transcripts and searches read all of it.

use std::io::{self, BufRead as _, Read as _};
use std::ops::Range;

use nexus_contract::agents::SessionMessage;
use nexus_vendors::sessions::Metadata;
use nexus_vendors::sessions::files::{SessionFile, is_compressed};
use nexus_vendors::sessions::lineage::{Lineage, first_line};
use nexus_vendors::sessions::source::{UNPACKED_BYTES_MAX, WHOLE_BYTES_MAX, open};

use super::lines::walk;
use super::outline::{Messages, Outline};
use super::segments::SegmentIndex;

/// Sizes read from both ends of a very long session, increasing while no message is found. The last
/// step gets past a line of 100 MB.
const END_BYTES: [u64; 3] = [4 * 1024 * 1024, 32 * 1024 * 1024, 128 * 1024 * 1024];
/// Number of leading bytes that usually record the working directory.
const HEAD_BYTES: u64 = 64 * 1024;
/// Number of bytes before the last position that identify an unchanged file.
const MARK_BYTES: u64 = 64;

/// The part of a file to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Depth {
    /// Its first lines, for the folder.
    Head,
    /// All of it, or both ends of a very long one.
    Summary,
    /// All of it.
    Whole,
}

/// The index of a session.
#[derive(Debug, Clone, Default)]
pub(super) struct Scan {
    pub(super) metadata: Metadata,
    pub(super) outline: Outline,
    pub(super) lineage: Lineage,
    /// Set if a scan of [`Depth::Whole`] would find more.
    pub(super) is_partial: bool,
    /// Set if something cannot be read: an overlong line, a damaged or a missing file.
    is_damaged: bool,
    /// The position up to which the session was read.
    end: u64,
    /// The bytes before that position.
    mark: Vec<u8>,
    /// The skipped range in the middle.
    gap: Option<(u64, u64)>,
}

impl Scan {
    /// Returns true if part of the session was not read.
    pub(super) fn is_truncated(&self) -> bool {
        self.is_partial || self.is_damaged
    }

    /// Returns the position up to which the session was read.
    pub(super) fn end(&self) -> u64 {
        self.end
    }

    /// Returns true if the file continues this scan, with at most one read's worth of new bytes.
    pub(super) fn continues_in(&self, file: &SessionFile) -> bool {
        let Some(end) = self.end.checked_sub(self.lineage.bytes()) else { return false };
        let same = || mark(file, end).is_ok_and(|mark| mark == self.mark);
        let added = file.size.checked_sub(end);
        !is_compressed(&file.path) && added.is_some_and(|added| added <= WHOLE_BYTES_MAX) && same()
    }

    /// Reads what was not read yet.
    pub(super) fn read_more(
        &mut self,
        file: &SessionFile,
        depth: Depth,
        index: &SegmentIndex,
    ) -> io::Result<()> {
        if self.end == 0 {
            *self = Self::start(file, index.lineage(file)?)?;
        }
        let size = self.lineage.bytes().saturating_add(file.size);
        let compressed = is_compressed(&file.path);
        if depth == Depth::Head {
            self.part(file, self.end, HEAD_BYTES)?;
            if self.metadata.folder.is_empty() {
                // The line with the folder may be long, because of an image or instructions.
                return self.read_more(file, Depth::Summary, index);
            }
        } else if compressed {
            let bytes = if depth == Depth::Whole { UNPACKED_BYTES_MAX } else { WHOLE_BYTES_MAX };
            let to = self.lineage.bytes().saturating_add(bytes);
            // A compressed file does not grow, so a partial line means that the limit was reached.
            if self.part(file, self.end, to)? || self.end >= to {
                self.is_partial = depth == Depth::Summary;
                self.is_damaged |= depth == Depth::Whole;
            }
        } else if depth == Depth::Summary && size > WHOLE_BYTES_MAX && self.end <= HEAD_BYTES {
            self.both_ends(file, size)?;
        } else {
            self.part(file, self.end, u64::MAX)?;
        }
        if std::mem::take(&mut self.outline.is_rewound) {
            self.reread_last(file)?;
        }
        self.mark = mark(file, self.end.saturating_sub(self.lineage.bytes()))?;
        Ok(())
    }

    /// Starts a scan. A fork is described by its own first line, not by that of its parent.
    fn start(file: &SessionFile, lineage: Lineage) -> io::Result<Self> {
        let mut metadata = Metadata::default();
        if !lineage.bases.is_empty() {
            let header = first_line(lineage.first_own(file))?;
            walk(file.reader(), header.as_slice(), 0, &mut metadata, |_, _| true);
        }
        Ok(Self { metadata, is_damaged: lineage.missing.is_some(), lineage, ..Self::default() })
    }

    /// Reads a range; returns whether it ends in the middle of a line.
    fn part(&mut self, file: &SessionFile, from: u64, to: u64) -> io::Result<bool> {
        let mut is_incomplete = false;
        for piece in self.lineage.pieces(file, from, to) {
            let folder = (piece.file.id != file.id).then(|| self.metadata.folder.clone());
            let outline = &mut self.outline;
            let walked =
                walk(file.reader(), piece.open()?, piece.from, &mut self.metadata, |at, record| {
                    outline.push(at, record);
                    true
                });
            if let Some(folder) = folder {
                // A fork is not in the folder of its parent, nor in the middle of its turn.
                self.metadata.folder = folder;
                self.metadata.is_in_turn = false;
            }
            self.end = walked.end;
            is_incomplete = walked.is_incomplete;
            self.is_damaged |= walked.is_truncated;
        }
        self.outline.shorten();
        Ok(is_incomplete)
    }

    /// Reads the beginning up to the first message of the user, and the end from a message on.
    fn both_ends(&mut self, file: &SessionFile, size: u64) -> io::Result<()> {
        self.is_partial = true;
        let lengths = END_BYTES.map(|bytes| bytes.min(size));
        for bytes in lengths {
            self.part(file, self.end, bytes)?;
            if !self.outline.first_user.is_empty() {
                break;
            }
        }
        let head = self.end;
        let messages = self.outline.messages();
        for bytes in lengths {
            // Skips the rest of the line that contains this position.
            let near = (size - bytes).max(head).saturating_sub(1);
            let skipped = match self.lineage.pieces(file, near, u64::MAX).first() {
                Some(piece) => piece.open()?.skip_until(b'\n')?,
                None => 0,
            };
            let tail = near + skipped as u64;
            self.gap = Some((head, tail));
            self.outline.skip();
            self.part(file, tail, u64::MAX)?;
            if self.outline.messages() != messages || near <= head {
                break;
            }
        }
        Ok(())
    }

    /// Replaces the last messages of the summary, which may have been rewound.
    fn reread_last(&mut self, file: &SessionFile) -> io::Result<()> {
        let mut last = Vec::new();
        for place in self.outline.last_of_each_role() {
            self.messages(file, place..place + 1, |_, message| last.push(message))?;
        }
        self.outline.set_last(last);
        Ok(())
    }

    /// Reads a range of messages, and passes each to `each` with its index.
    pub(super) fn messages(
        &self,
        file: &SessionFile,
        places: Range<u32>,
        mut each: impl FnMut(u32, SessionMessage),
    ) -> io::Result<()> {
        let (head, tail) = self.gap.unwrap_or((self.end, self.end));
        let mut places = places;
        for span in self.outline.spans(places.clone(), self.end) {
            let mut metadata = self.metadata.for_rereading();
            let mut messages = Messages::default();
            let mut emit = |message: Option<SessionMessage>| {
                if let Some((message, place)) = message.and_then(|it| Some((it, places.next()?))) {
                    each(place, message);
                }
            };
            for (from, to) in [(span.start, span.end.min(head)), (span.start.max(tail), span.end)] {
                messages.skip();
                for piece in self.lineage.pieces(file, from, to) {
                    walk(file.reader(), piece.open()?, piece.from, &mut metadata, |_, record| {
                        emit(messages.push(record));
                        true
                    });
                }
            }
            emit(messages.last);
        }
        Ok(())
    }
}

/// Reads the bytes before a position in a file.
pub(super) fn mark(file: &SessionFile, end: u64) -> io::Result<Vec<u8>> {
    let mut mark = Vec::new();
    if !is_compressed(&file.path) {
        let from = end.saturating_sub(MARK_BYTES);
        open(&file.path, file.other_home.as_deref(), from, end)?.read_to_end(&mut mark)?;
    }
    Ok(mark)
}
