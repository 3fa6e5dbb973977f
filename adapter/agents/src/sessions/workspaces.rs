//! The workspaces of the sessions that ran in a task's sandbox.
//!
//! There, the workspace has the path of the owner's clone, so that is the folder which the
//! transcript records. A message to such a session must continue it in the sandbox, not in the
//! clone.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::{fs, io};

use nexus_rt::lock;
use nexus_vendors::sessions::files::is_id;

/// A folder with a file for each such session, which names its workspace.
#[derive(Debug, Default)]
pub(super) struct Workspaces {
    /// `None` if the records last only as long as this value.
    folder: Option<PathBuf>,
    by_session: Mutex<BTreeMap<String, String>>,
}

impl Workspaces {
    /// Reads the records in a folder, which need not exist.
    pub(super) fn open(folder: PathBuf) -> Self {
        let entries = fs::read_dir(&folder).into_iter().flatten().flatten();
        let read = |entry: fs::DirEntry| {
            Some((entry.file_name().into_string().ok()?, fs::read_to_string(entry.path()).ok()?))
        };
        Self { by_session: Mutex::new(entries.filter_map(read).collect()), folder: Some(folder) }
    }

    pub(super) fn of(&self, session: &str) -> Option<String> {
        lock(&self.by_session).get(session).cloned()
    }

    pub(super) fn record(&self, session: &str, workspace: &Path) -> io::Result<()> {
        if !is_id(session) {
            return Ok(());
        }
        let workspace = workspace.display().to_string();
        let before = lock(&self.by_session).insert(session.to_owned(), workspace.clone());
        if let Some(folder) = &self.folder
            && before.as_ref() != Some(&workspace)
        {
            fs::create_dir_all(folder)?;
            nexus_rt::write_atomic(&folder.join(session), workspace.as_bytes(), 0o600)?;
        }
        Ok(())
    }
}
