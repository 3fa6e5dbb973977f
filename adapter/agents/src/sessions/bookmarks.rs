//! Incremental reading of sessions, for a search index that outlives the process.
//!
//! A [`Bookmark`] records how far a session was read. If the file has only grown since, reading
//! resumes at the last message, which may have been continued. After a rewind or a rewrite, it
//! starts again.

use std::fmt;
use std::hash::{DefaultHasher, Hasher as _};
use std::io;
use std::path::Path;
use std::sync::Arc;

use nexus_contract::agents::SessionMessage;
use nexus_vendors::sessions::files::{SessionFile, is_compressed};
use serde::{Deserialize, Serialize};

use super::cache::Scanned;
use super::describe::Describer;
use super::scan::{Depth, mark};
use super::{Sessions, Visible};

/// The state of a session when it was last read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bookmark {
    segment: String,
    size: u64,
    modified_millis: u64,
    /// The hash of the file's last bytes; `None` for a compressed file, which never grows.
    mark: Option<u64>,
    /// The paths of the earlier files that hold a part of the history.
    bases: Vec<String>,
    /// The index and the position of the last message.
    last: Option<(u32, u64)>,
    /// The working directory that the lines record.
    folder: String,
    /// The session's title.
    pub title: String,
    /// True if a file with a part of the history is missing.
    pub lacks_history: bool,
}

impl Bookmark {
    /// Returns true if the session has not changed.
    #[must_use]
    pub fn is_current(&self, file: &SessionFile) -> bool {
        (self.size, self.modified_millis) == (file.size, file.modified_millis())
            && self.has_same_files(file)
    }

    /// Returns true if lines were appended to the session, and nothing else has changed.
    #[must_use]
    pub fn has_grown(&self, file: &SessionFile) -> bool {
        file.size > self.size
            && self.has_same_files(file)
            && self.mark.is_some_and(|mark| hash_before(file, self.size) == Some(mark))
    }

    fn has_same_files(&self, file: &SessionFile) -> bool {
        self.segment == file.segment && self.bases.iter().all(|base| Path::new(base).exists())
    }
}

/// The messages of a session that a bookmark does not cover.
#[derive(Debug)]
pub struct Unread {
    scanned: Arc<Scanned>,
    /// The index of the bookmark's last message, which is read again; `None` if all are unread.
    pub resumes_at: Option<u32>,
    /// The bookmark after these messages.
    pub bookmark: Bookmark,
}

impl Unread {
    /// Returns true for the session of a subagent, which lists and searches leave out.
    #[must_use]
    pub fn is_hidden(&self) -> bool {
        self.scanned.scan.metadata.is_hidden
    }

    /// Passes each message to `each`, with its index and whether it is the last one.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn read(&self, mut each: impl FnMut(u32, SessionMessage, bool)) -> io::Result<()> {
        let scan = &self.scanned.scan;
        let file = &self.scanned.file;
        let end = scan.outline.messages();
        let places = self.resumes_at.unwrap_or(0)..end;
        scan.messages(file, places, |place, message| each(place, message, place + 1 == end))
    }
}

/// Describes bookmarked sessions without reading their files. Keep it for one request.
pub struct Labels<'a> {
    sessions: &'a Sessions,
    describer: Describer<'a>,
}

impl fmt::Debug for Labels<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Labels").finish_non_exhaustive()
    }
}

impl Labels<'_> {
    /// Returns the working directory, as a list of sessions has it.
    #[must_use]
    pub fn folder(&self, file: &SessionFile, bookmark: &Bookmark) -> String {
        self.describer.folder(file, &bookmark.folder)
    }

    /// Returns the title, which the user may have changed without a write to the session.
    #[must_use]
    pub fn title(&self, file: &SessionFile, bookmark: &Bookmark) -> String {
        let title = self.describer.external_title(file);
        if title.is_empty() { bookmark.title.clone() } else { title }
    }

    /// Names a session that could not be read, unless it is hidden, deleted or not visible.
    #[must_use]
    pub fn unreadable(&self, file: &SessionFile, visible: Visible<'_>) -> Option<String> {
        self.sessions.unreadable(file, &self.describer, visible)
    }
}

impl Sessions {
    /// Returns the part of a session after a bookmark; `None` if the session cannot be read.
    #[must_use]
    pub fn unread(&self, file: &SessionFile, bookmark: Option<&Bookmark>) -> Option<Unread> {
        let grown = bookmark.filter(|bookmark| bookmark.has_grown(file));
        if bookmark.is_some() && grown.is_none() {
            self.cache.forget(file.agent(), &file.id);
        }
        let is_in_use = grown.is_some() || self.cache.get(file.agent(), &file.id).is_some();
        // Taken before the scan, so that a rewrite during the scan is noticed the next time.
        let mark = hash_before(file, file.size);
        let scanned = self.cache.read(file, Depth::Whole)?;
        if !is_in_use {
            // Otherwise building an index would keep the scans of all sessions in memory.
            self.cache.forget(file.agent(), &file.id);
        }
        let scan = &scanned.scan;
        let outline = &scanned.scan.outline;
        let position = |place: u32| Some(outline.spans(place..place + 1, u64::MAX).first()?.start);
        // A message that is still part of the conversation has the same messages before it.
        let kept = grown.and_then(|it| it.last).filter(|(place, at)| position(*place) == Some(*at));
        let last = outline.messages().checked_sub(1);
        let bases = scan.lineage.bases.iter();
        let bookmark = Bookmark {
            segment: file.segment.clone(),
            size: file.size,
            modified_millis: file.modified_millis(),
            mark,
            bases: bases.map(|base| base.file.path.display().to_string()).collect(),
            last: last.and_then(|place| Some((place, position(place)?))),
            folder: scan.metadata.folder.clone(),
            title: self.labels().describer.session(file, scan, file.modified).title,
            lacks_history: scan.lineage.missing.is_some(),
        };
        Some(Unread { scanned, resumes_at: kept.map(|(place, _)| place), bookmark })
    }

    /// Returns the source of titles and folders for bookmarked sessions.
    #[must_use]
    pub fn labels(&self) -> Labels<'_> {
        Labels { sessions: self, describer: Describer::new(self) }
    }
}

/// Hashes the bytes before a position. If another build hashes differently, a session is only read
/// again.
fn hash_before(file: &SessionFile, end: u64) -> Option<u64> {
    let bytes = mark(file, end).ok()?;
    if is_compressed(&file.path) {
        return None;
    }
    let mut hasher = DefaultHasher::new();
    hasher.write(&bytes);
    Some(hasher.finish())
}
