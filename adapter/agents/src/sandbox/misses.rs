//! The files that commands have looked for in a sandbox, and that only the host has.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// One such file. Commands can invent these, so a person has to judge each.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Miss {
    /// The path inside the sandbox. For one in the workspace, the owner's clone has the file.
    pub path: PathBuf,
    /// The highest folder above it that is missing too, or the path itself.
    pub top: PathBuf,
}

impl Miss {
    /// Reads a log. A missing file is an empty one.
    pub fn read_log(file: &Path) -> Vec<Self> {
        let text = std::fs::read_to_string(file).unwrap_or_default();
        text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }
}

/// Returns the host's counterpart of a path. `twins` are the workspace and the owner's clone.
pub(super) fn host_path(path: &Path, twins: Option<&[PathBuf; 2]>) -> PathBuf {
    let in_clone =
        |[workspace, clone]: &[PathBuf; 2]| Some(clone.join(path.strip_prefix(workspace).ok()?));
    twins.and_then(in_clone).unwrap_or_else(|| path.to_owned())
}
