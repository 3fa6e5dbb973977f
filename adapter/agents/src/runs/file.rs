//! The file with the last runs.

use std::io;
use std::path::PathBuf;
use std::sync::Mutex;

use nexus_contract::agents::Run;
use nexus_rt::lock;
use nexus_rt::state_file::StateFile;
use serde_json::Value;

const NAME: &str = "runs.json";

/// The file, which only its user can read: it holds what people have written.
#[derive(Debug)]
pub(super) struct RunsFile {
    file: StateFile,
    /// Held while it is written.
    writing: Mutex<()>,
}

impl RunsFile {
    pub(super) fn new(folder: PathBuf) -> Self {
        Self { file: StateFile::new(folder.join(NAME)), writing: Mutex::default() }
    }

    /// Reads the runs, oldest first. A file with invalid rows is set aside, and its valid rows are
    /// written to a new one.
    pub(super) fn load(&self) -> Vec<Run> {
        let rows = self.file.load(|bytes| serde_json::from_slice::<Vec<Value>>(bytes));
        let rows = rows.unwrap_or_default();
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

    /// Writes the runs. They are asked for when it is this call's turn, so the last one to write
    /// writes the newest.
    pub(super) fn save(&self, runs: impl FnOnce() -> Vec<Run>) -> io::Result<()> {
        let _turn = lock(&self.writing);
        self.file.save(&serde_json::to_vec(&runs())?)
    }
}

fn read_row(row: Value) -> Option<Run> {
    serde_json::from_value(row).ok().filter(|run: &Run| !run.id.is_empty())
}
