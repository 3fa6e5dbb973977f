//! What was read of a session's file: enough for a list, and to find each message again.
//!
//! Files only grow, so the next look reads what was added. Of one that is very long only the
//! beginning and the end are read.

use std::io::{self, BufRead as _, Read as _};

use nexus_contract::agents::SessionMessage;

use super::files::{Found, is_packed};
use super::lines::walk;
use super::notes::Notes;
use super::source::{WHOLE_BYTES_MAX, open};
use super::talk::{Messages, Talk};

/// How much is read of the beginning and the end of a longer one: more while there is no message in
/// that. The last step gets past a line of 100 MB; what lies further in is left out.
const END_BYTES: [u64; 3] = [4 * 1024 * 1024, 32 * 1024 * 1024, 128 * 1024 * 1024];
/// How much says in which folder a session is.
const HEAD_BYTES: u64 = 64 * 1024;
/// How many bytes before the place where it stopped tell whether a file is still the same.
const MARK_BYTES: u64 = 64;

/// How much of a file is wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Depth {
    /// Its first lines, for the folder.
    Head,
    /// All of it.
    Whole,
}

/// What was read of a session's file.
#[derive(Debug, Clone, Default)]
pub(super) struct Scan {
    pub(super) notes: Notes,
    pub(super) talk: Talk,
    /// Whether something was left out.
    pub(super) is_cut: bool,
    /// Up to where the file was read.
    end: u64,
    /// What stands before that place.
    mark: Vec<u8>,
    /// What was left out in the middle, from where to where.
    gap: Option<(u64, u64)>,
}

impl Scan {
    /// Returns whether the file goes on where this has stopped, with no more than is read at once.
    pub(super) fn goes_on_in(&self, file: &Found) -> bool {
        let same = || mark(file, self.end).is_ok_and(|mark| mark == self.mark);
        let added = file.size.checked_sub(self.end);
        !is_packed(&file.path) && added.is_some_and(|added| added <= WHOLE_BYTES_MAX) && same()
    }

    /// Reads what was not read yet.
    pub(super) fn read_on(&mut self, file: &Found, depth: Depth) -> io::Result<()> {
        let is_long = !is_packed(&file.path) && file.size > WHOLE_BYTES_MAX;
        if depth == Depth::Head {
            self.part(file, self.end, HEAD_BYTES)?;
            if self.notes.folder.is_empty() {
                // The line that names it may be long: with a picture, or with instructions.
                return self.read_on(file, Depth::Whole);
            }
        } else if is_long && self.end <= HEAD_BYTES {
            self.both_ends(file)?;
        } else {
            self.part(file, self.end, u64::MAX)?;
        }
        self.mark = mark(file, self.end)?;
        Ok(())
    }

    fn part(&mut self, file: &Found, from: u64, to: u64) -> io::Result<()> {
        let lines = open(&file.path, from, to)?;
        let talk = &mut self.talk;
        let walked = walk(file.agent, lines, from, &mut self.notes, |at, said| {
            talk.hear(at, said);
            true
        });
        talk.shorten();
        self.end = walked.end;
        // A packed file does not grow: what ends in the middle of a line was not unpacked further.
        let is_cut_there = walked.is_half || self.end >= WHOLE_BYTES_MAX;
        self.is_cut |= walked.is_cut || (is_packed(&file.path) && to == u64::MAX && is_cut_there);
        Ok(())
    }

    /// Reads the beginning up to the first message of the user, and the end from a message on.
    fn both_ends(&mut self, file: &Found) -> io::Result<()> {
        self.is_cut = true;
        let lengths = END_BYTES.map(|bytes| bytes.min(file.size));
        for bytes in lengths {
            self.part(file, self.end, bytes)?;
            if !self.talk.first_user.is_empty() {
                break;
            }
        }
        let (head, messages) = (self.end, self.talk.messages());
        for bytes in lengths {
            // The line in which this place is has lost its beginning, unless it begins there.
            let near = (file.size - bytes).max(head).saturating_sub(1);
            let tail = near + open(&file.path, near, u64::MAX)?.skip_until(b'\n')? as u64;
            self.gap = Some((head, tail));
            self.talk.skip();
            self.part(file, tail, u64::MAX)?;
            if self.talk.messages() > messages || near <= head {
                break;
            }
        }
        Ok(())
    }

    /// Reads the messages from one place on, up to another, until `each` returns false.
    pub(super) fn messages(
        &self,
        file: &Found,
        places: std::ops::Range<u32>,
        mut each: impl FnMut(u32, SessionMessage) -> bool,
    ) -> io::Result<()> {
        let Some(start) = self.talk.place(places.start) else { return Ok(()) };
        let mut notes = Notes { writing: String::new(), ..self.notes.clone() };
        let (head, tail) = self.gap.unwrap_or((self.end, self.end));
        let mut place = places.start;
        let mut messages = Messages::default();
        for (from, to) in [(0, head), (tail, self.end)] {
            let from = from.max(start);
            if from >= to || place >= places.end {
                continue;
            }
            messages.skip();
            walk(file.agent, open(&file.path, from, to)?, from, &mut notes, |_, said| {
                if let Some(message) = messages.hear(said) {
                    place = if each(place, message) { place + 1 } else { places.end };
                }
                place < places.end
            });
        }
        if let Some(message) = messages.last.filter(|_| place < places.end) {
            each(place, message);
        }
        Ok(())
    }
}

/// Reads what stands before a place in a file.
pub(super) fn mark(file: &Found, end: u64) -> io::Result<Vec<u8>> {
    let mut mark = Vec::new();
    if !is_packed(&file.path) {
        let from = end.saturating_sub(MARK_BYTES);
        open(&file.path, from, end)?.read_to_end(&mut mark)?;
    }
    Ok(mark)
}
