//! Codex threads that span several files.
//!
//! Codex calls a file a rollout. A rewind continues the thread in a new rollout, named
//! `rollout-TIME-THREAD_ROLLOUT.jsonl`, and a fork starts a new thread with only its new turns.
//! In both cases the first line has a `history_base`: the rollout that holds the earlier history,
//! and how many of its bytes count. Positions in a session are offsets in the concatenation of
//! those bytes and the newest file.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, Read as _};
use std::path::Path;
use std::sync::Mutex;

use nexus_contract::agents::AgentKind;
use serde::Deserialize;

use super::files::{self, Found};
use super::lines::LINE_BYTES_MAX;
use super::source;
use crate::homes::Homes;

/// Maximum number of earlier files. A longer chain is a cycle, and counts as incomplete.
const BASES_MAX: usize = 10_000;
/// Bytes read at once to find the first line, which holds the model's instructions.
const HEADER_BYTES: u64 = 64 * 1024;

/// The earlier files of a session. Empty for most sessions.
#[derive(Debug, Clone, Default)]
pub(crate) struct Lineage {
    /// Oldest first.
    pub(crate) bases: Vec<Base>,
    /// The rollout at which the chain breaks: its file is missing or too short.
    pub(crate) missing: Option<String>,
}

/// An earlier file, of which the beginning is part of the history.
#[derive(Debug, Clone)]
pub(crate) struct Base {
    pub(crate) file: Found,
    pub(crate) bytes: u64,
}

/// The `history_base` of a rollout.
#[derive(Debug, Deserialize)]
pub(crate) struct Reference {
    #[serde(rename = "thread_id")]
    pub(crate) rollout: String,
    #[serde(rename = "end_byte_offset")]
    pub(crate) bytes: u64,
}

/// A range of session positions that lies in one file.
pub(super) struct Piece<'a> {
    pub(super) file: &'a Found,
    /// The session position of the file's first byte.
    offset: u64,
    pub(super) from: u64,
    to: u64,
}

impl Piece<'_> {
    pub(super) fn open(&self) -> io::Result<Box<dyn io::BufRead>> {
        source::open(&self.file.path, self.from - self.offset, self.to - self.offset)
    }
}

impl Lineage {
    /// Follows the references from the newest file of a session; `find` looks up a rollout.
    pub(crate) fn resolve(
        head: &Found,
        mut find: impl FnMut(&str) -> Option<Found>,
    ) -> io::Result<Self> {
        let mut lineage = Self::default();
        let mut next = if head.agent == AgentKind::Codex { reference(&head.path)? } else { None };
        while let Some(Reference { rollout, bytes }) = next {
            let is_new = lineage.bases.len() < BASES_MAX
                && rollout != head.rollout()
                && lineage.bases.iter().all(|base| base.file.rollout() != rollout);
            let is_long_enough = |file: &Found| files::is_packed(&file.path) || file.size >= bytes;
            let Some(file) = find(&rollout).filter(|file| is_new && is_long_enough(file)) else {
                lineage.missing = Some(rollout);
                break;
            };
            next = reference(&file.path)?;
            lineage.bases.push(Base { file, bytes });
        }
        lineage.bases.reverse();
        Ok(lineage)
    }

    /// Returns the session position at which the newest file starts.
    pub(super) fn bytes(&self) -> u64 {
        self.bases.iter().fold(0, |sum, base| sum.saturating_add(base.bytes))
    }

    /// Returns whether the chain is complete, and no file has been archived or deleted since.
    pub(super) fn is_current(&self) -> bool {
        self.missing.is_none() && self.bases.iter().all(|base| base.file.path.exists())
    }

    /// Returns the thread's own first file. The ones before it belong to the thread's parents.
    pub(super) fn first_own<'a>(&'a self, head: &'a Found) -> &'a Found {
        self.bases.iter().map(|base| &base.file).find(|file| file.id == head.id).unwrap_or(head)
    }

    /// Splits a range of session positions by file.
    pub(super) fn pieces<'a>(&'a self, head: &'a Found, from: u64, to: u64) -> Vec<Piece<'a>> {
        let bases = self.bases.iter().map(|base| (&base.file, base.bytes));
        let (mut pieces, mut offset) = (Vec::new(), 0_u64);
        for (file, bytes) in bases.chain([(head, u64::MAX)]) {
            let end = offset.saturating_add(bytes);
            let (from, to) = (from.max(offset), to.min(end));
            if from < to {
                pieces.push(Piece { file, offset, from, to });
            }
            offset = end;
        }
        pieces
    }
}

/// Finds Codex's files by rollout id, without listing all folders for every session.
#[derive(Debug)]
pub(super) struct Rollouts {
    homes: Homes,
    listed: Mutex<BTreeMap<String, Found>>,
}

impl Rollouts {
    pub(super) fn new(homes: Homes) -> Self {
        Self { homes, listed: Mutex::default() }
    }

    pub(super) fn lineage(&self, head: &Found) -> io::Result<Lineage> {
        Lineage::resolve(head, |rollout| {
            let mut listed = nexus_rt::lock(&self.listed);
            listed.get(rollout).and_then(Found::again).or_else(|| {
                *listed = by_rollout(files::segments(&self.homes, AgentKind::Codex));
                listed.get(rollout).cloned()
            })
        })
    }
}

/// Indexes Codex's files by rollout id.
pub(crate) fn by_rollout(files: Vec<Found>) -> BTreeMap<String, Found> {
    files.into_iter().map(|file| (file.rollout().to_owned(), file)).collect()
}

/// Reads the `history_base` of a rollout. One in an unknown form is an error: the history would
/// look complete without it.
pub(crate) fn reference(path: &Path) -> io::Result<Option<Reference>> {
    #[derive(Deserialize)]
    struct Line {
        payload: Meta,
    }
    #[derive(Deserialize)]
    struct Meta {
        history_base: Option<Reference>,
    }
    let line = first_line(path)?;
    if !line.ends_with(b"\n") || memchr::memmem::find(&line, b"\"history_base\"").is_none() {
        return Ok(None);
    }
    let line = line.strip_prefix(b"\xEF\xBB\xBF").unwrap_or(&line);
    Ok(serde_json::from_slice::<Line>(line)?.payload.history_base)
}

/// Reads the first line of a file, with its line feed if it has one.
pub(super) fn first_line(path: &Path) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    source::open(path, 0, HEADER_BYTES)?.read_until(b'\n', &mut line)?;
    if line.len() as u64 == HEADER_BYTES && !line.ends_with(b"\n") {
        let rest = source::open(path, HEADER_BYTES, u64::MAX)?;
        rest.take(LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
    }
    Ok(line)
}
