//! What a driver knows of its program's files. What is kept of them, and how the sessions of all
//! programs become one list, is the same for all.

use std::collections::BTreeMap;
use std::io;

use super::beside::Beside;
use super::files::Found;
use super::ledger::Ledger;
use super::notes::{Notes, Said};
use super::tool_output::ToolOutput;
use crate::homes::Homes;

/// Lists and reads the sessions of one program.
pub(crate) trait Reader: Sync {
    /// Returns the files of its sessions; one session can have several.
    fn list(&self, homes: &Homes) -> Vec<Found>;

    /// Takes notes of a line of such a file, and returns what is said in it.
    fn read(&self, notes: &mut Notes, object: &[u8]) -> serde_json::Result<Option<Said>>;

    /// Returns the patterns of lines that a search can skip.
    fn tool_output(&self) -> Option<&ToolOutput> {
        None
    }

    /// Returns how the program itself shows a session.
    fn label(&self, beside: &Beside<'_>, file: &Found, notes: &Notes) -> Label;

    /// Returns the folder that a session is about, given the one that its lines name.
    fn folder(&self, beside: &Beside<'_>, file: &Found, noted: &str) -> String;

    /// Returns whether lines name a folder at all: else they are not read to find it.
    fn names_folder(&self) -> bool {
        true
    }

    /// Notes what the answers have cost that were added to a file; fails if it does not say.
    fn count(&self, _ledger: &mut Ledger, _file: &Found) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Returns the files of agents that a session has started, if no list has them.
    fn parts(&self, _file: &Found) -> Vec<Found> {
        Vec::new()
    }

    /// Returns the files of subagents whose session only their lines name.
    fn loose_parts(&self, _homes: &Homes) -> Vec<Found> {
        Vec::new()
    }

    /// Returns the open sessions of which the program says whether a turn goes on there.
    fn turns(&self, _homes: &Homes) -> BTreeMap<String, bool> {
        BTreeMap::new()
    }
}

/// How a program shows a session.
pub(crate) struct Label {
    /// The title that it was given.
    pub(super) named: String,
    /// What one without any title is called.
    pub(super) untitled: &'static str,
    /// From where it was begun.
    pub(super) source: String,
    /// When, in seconds since 1970.
    pub(super) created_at: Option<f64>,
    /// Whether the program can go on with it.
    pub(super) resumable: bool,
}

impl Label {
    /// Returns what the lines say.
    pub(super) fn noted(notes: &Notes, untitled: &'static str) -> Self {
        let (named, source) = (notes.named.clone(), notes.source.clone());
        Self { named, untitled, source, created_at: notes.created_at, resumable: true }
    }
}
