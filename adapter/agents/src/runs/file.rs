//! The file with the last runs.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::sync::Mutex;

use nexus_contract::agents::Run;
use nexus_rt::lock;
use serde_json::Value;

const NAME: &str = "runs.json";

/// The file, which only its user can read: it holds what people have written.
#[derive(Debug)]
pub(super) struct RunsFile {
    folder: PathBuf,
    /// Held while it is written.
    writing: Mutex<()>,
}

impl RunsFile {
    pub(super) fn new(folder: PathBuf) -> Self {
        Self { folder, writing: Mutex::default() }
    }

    /// Reads the runs, oldest first. Rows that are none are left out; so is a file that is none.
    pub(super) fn load(&self) -> Vec<Run> {
        let path = self.folder.join(NAME);
        let rows = match fs::read(&path).map(|bytes| serde_json::from_slice::<Vec<Value>>(&bytes)) {
            Ok(Ok(rows)) => rows,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            Ok(Err(_)) | Err(_) => {
                tracing::warn!(path = %path.display(), "cannot be read: earlier runs are lost");
                Vec::new()
            }
        };
        rows.into_iter().filter_map(read_row).collect()
    }

    /// Writes the runs. They are asked for when it is this call's turn, so the last one to write
    /// writes the newest.
    pub(super) fn save(&self, runs: impl FnOnce() -> Vec<Run>) -> io::Result<()> {
        let _turn = lock(&self.writing);
        let text = serde_json::to_vec(&runs())?;
        fs::create_dir_all(&self.folder)?;
        let new = self.folder.join(format!("{NAME}.new"));
        // One that was left behind could have another mode.
        fs::remove_file(&new).ok();
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&new)?;
        file.write_all(&text)?;
        file.sync_all()?;
        fs::rename(&new, self.folder.join(NAME))
    }
}

fn read_row(row: Value) -> Option<Run> {
    serde_json::from_value(row).ok().filter(|run: &Run| !run.id.is_empty())
}
