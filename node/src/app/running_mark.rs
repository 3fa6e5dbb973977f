//! Records in the data folder on which machine its node runs, so that a copy does not start.
//!
//! A clean stop empties the mark, so a stopped folder can be moved. A recreated container may have
//! another machine id, but its volume still has the very same files.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

const MARK_FILE: &str = "running.json";
/// A file of the data folder that is written only once.
const LASTING_FILE: &str = "format";

/// The place of a running node.
#[derive(Serialize, Deserialize)]
struct Mark {
    machine: String,
    file: FileIdentity,
}

/// The properties that tell a file from its copy. Device numbers change with each mount.
#[derive(PartialEq, Serialize, Deserialize)]
struct FileIdentity {
    inode: u64,
    created: Option<SystemTime>,
}

impl FileIdentity {
    fn in_folder(data: &Path) -> io::Result<Self> {
        let metadata = std::fs::metadata(data.join(LASTING_FILE))?;
        Ok(Self { inode: metadata.ino(), created: metadata.created().ok() })
    }
}

/// Returns whether a member's folder was copied from another machine before its node had stopped.
/// A damaged mark counts as such a copy.
pub(super) fn is_copy(data: &Path, machine: &str) -> io::Result<bool> {
    let bytes = match std::fs::read(data.join(MARK_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        read => read?,
    };
    let Ok(mark) = serde_json::from_slice::<Mark>(&bytes) else { return Ok(!bytes.is_empty()) };
    Ok(mark.machine != machine && mark.file != FileIdentity::in_folder(data)?)
}

/// Records that the folder's node runs on this machine.
pub(super) fn set(data: &Path, machine: &str) -> io::Result<()> {
    let mark = Mark { machine: machine.to_owned(), file: FileIdentity::in_folder(data)? };
    nexus_rt::StagedFile::create(&data.join(MARK_FILE), &serde_json::to_vec(&mark)?, 0o600)?
        .commit()
}

/// Records that the node has stopped. The file stays, so that a second `rsync` updates it.
pub(super) fn clear(data: &Path) -> io::Result<()> {
    std::fs::write(data.join(MARK_FILE), "")
}
