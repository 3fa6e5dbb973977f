//! Caches for files beside the sessions: title indexes and project folders.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::files::{SessionFile, within};
use super::slug;

/// Size limit of a file that describes a session or a project.
const FILE_BYTES_MAX: u64 = 64 * 1024;

/// Lazily loaded data of one agent, kept for the duration of one request.
#[derive(Debug)]
pub struct Lookup<'a> {
    /// The agent's configuration folder.
    pub home: &'a Path,
    /// Titles by session id, for agents that keep them in an index.
    pub(crate) titles: OnceCell<BTreeMap<String, String>>,
    /// Metadata folders by session id, for agents that keep them apart from the transcript.
    pub(crate) locations: OnceCell<BTreeMap<String, BTreeSet<PathBuf>>>,
    /// The most likely working directory for each project name.
    projects: RefCell<BTreeMap<String, String>>,
    /// All existing directories for each project name.
    candidates: RefCell<BTreeMap<String, Vec<String>>>,
}

impl<'a> Lookup<'a> {
    /// Returns empty caches.
    pub fn new(home: &'a Path) -> Self {
        let titles = OnceCell::new();
        let locations = OnceCell::new();
        let projects = RefCell::default();
        let candidates = RefCell::default();
        Self { home, titles, locations, projects, candidates }
    }

    /// Returns the directory of a session's project: the `stated` one, or a guess from its name.
    pub(crate) fn project(
        &self,
        file: &SessionFile,
        stated: impl FnOnce() -> Option<String>,
    ) -> String {
        let mut projects = self.projects.borrow_mut();
        let by_name = || slug::folder(&file.project, &folders_in);
        let project = projects.entry(file.project.clone());
        project.or_insert_with(|| stated().unwrap_or_else(by_name)).clone()
    }

    /// Returns all existing directories that have the name of a session's project.
    pub(crate) fn candidates(&self, file: &SessionFile) -> Vec<String> {
        let mut candidates = self.candidates.borrow_mut();
        let all = || slug::candidates(&file.project, &folders_in);
        candidates.entry(file.project.clone()).or_insert_with(all).clone()
    }

    /// Opens a regular file only: opening a named pipe would block.
    pub(crate) fn open(path: &Path) -> Option<File> {
        path.is_file().then(|| File::open(path).ok())?
    }

    /// Reads a small JSON file, unless a symbolic link leads out of the root.
    pub(crate) fn read_json(root: &Path, path: &Path) -> Option<Value> {
        serde_json::from_str(&Self::read_text(root, path)?).ok()
    }

    /// Reads a small text file, unless a symbolic link leads out of the root.
    pub(crate) fn read_text(root: &Path, path: &Path) -> Option<String> {
        let mut text = String::new();
        Self::open(&within(root, path)?)?.take(FILE_BYTES_MAX).read_to_string(&mut text).ok()?;
        Some(text)
    }
}

fn folders_in(parent: &str) -> Vec<String> {
    let entries = fs::read_dir(parent).ok().into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.path().is_dir());
    folders.filter_map(|entry| entry.file_name().into_string().ok()).collect()
}
