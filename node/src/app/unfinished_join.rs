//! Gives a machine its old data back after a join that has failed, or was killed.
//!
//! The cluster may have admitted the machine although its answer was lost. So the key of that join
//! is kept inside the old data, and the next join continues with it.

use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};

use nexus_node_config::folder::{JOIN_MARK_FILE, file_error, replace_file};
use nexus_node_config::{Folder, FolderError};
use nexus_raft::Folder as FolderState;

/// The subfolder of the old data that has the key of an unfinished join.
const PENDING_FOLDER: &str = "pending-join";

/// Records where the old data was moved, and takes over the key of an earlier attempt.
pub(super) fn begin(folder: &Folder, aside: &Path) -> Result<(), FolderError> {
    replace_file(&folder.path().join(JOIN_MARK_FILE), aside.as_os_str().as_bytes(), 0o600)?;

    let pending = aside.join(PENDING_FOLDER);
    nexus_raft::move_pending_join(&pending, folder.path()).map_err(file_error(&pending, "moved"))
}

/// Records that the folder needs no restoring.
pub(super) fn finish(folder: &Folder) {
    // The mark has no effect in a member's folder.
    std::fs::remove_file(folder.path().join(JOIN_MARK_FILE)).ok();
}

/// Restores the data that a join has moved aside, unless that join has succeeded. Returns whether
/// it did. No other process may be using the folder.
pub(crate) fn undo(folder: &Folder) -> Result<bool, FolderError> {
    let Ok(mark) = std::fs::read(folder.path().join(JOIN_MARK_FILE)) else { return Ok(false) };
    let aside = PathBuf::from(OsString::from_vec(mark));
    let is_unfinished = matches!(
        nexus_raft::inspect(folder.path()),
        Ok(FolderState::Empty | FolderState::Joining { .. })
    );
    if !is_unfinished || !aside.is_dir() {
        return Ok(false);
    }

    let pending = aside.join(PENDING_FOLDER);
    nexus_raft::move_pending_join(folder.path(), &pending)
        .map_err(file_error(&pending, "written"))?;
    folder.put_back(&aside)?;
    finish(folder);
    Ok(true)
}
