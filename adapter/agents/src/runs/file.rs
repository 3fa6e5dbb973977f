//! The file with the last runs.

use std::io;
use std::path::PathBuf;
use std::sync::Mutex;

use nexus_contract::agents::Run;
use nexus_rt::{JsonFile, lock};
use serde_json::Value;

const NAME: &str = "runs.json";

/// The file, which only its user can read: it holds prompts.
#[derive(Debug)]
pub(super) struct RunsFile {
    /// Rows are parsed one by one, so that an invalid row does not lose the others.
    file: JsonFile<Vec<Value>>,
    /// Held while it is written.
    writing: Mutex<()>,
}

impl RunsFile {
    pub(super) fn new(folder: PathBuf) -> Self {
        Self { file: JsonFile::new(folder.join(NAME)), writing: Mutex::default() }
    }

    /// Reads the runs, oldest first. A file with invalid rows is set aside, and its valid rows are
    /// written to a new one.
    pub(super) fn load(&self) -> Vec<Run> {
        let rows = self.file.load().unwrap_or_default();
        let count = rows.len();
        let runs: Vec<Run> = rows.into_iter().filter_map(read_row).collect();
        if runs.len() < count {
            self.file.set_aside("some rows are not runs");
            if let Err(error) = self.save(|| runs.clone()) {
                tracing::warn!("cannot write {}: {error}", self.file.path().display());
            }
        }
        runs
    }

    /// Writes the runs. `runs` is called under the lock, so the last write has the newest state.
    pub(super) fn save(&self, runs: impl FnOnce() -> Vec<Run>) -> io::Result<()> {
        let _turn = lock(&self.writing);
        let rows = runs().iter().map(serde_json::to_value).collect::<Result<_, _>>()?;
        self.file.save(&rows)
    }
}

fn read_row(row: Value) -> Option<Run> {
    serde_json::from_value(row).ok().filter(|run: &Run| !run.id.is_empty())
}
