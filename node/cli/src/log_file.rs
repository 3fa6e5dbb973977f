//! The log file of a node that runs in the background or in a terminal.

use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nexus_node_config::Folder;
use nexus_rt::{console, platform};

use crate::out::Out;

/// Returns the file's path. It is next to the data folder, which a join may rename.
pub(crate) fn path(folder: &Folder) -> PathBuf {
    let mut name = folder.path().as_os_str().to_owned();
    name.push(".log");
    name.into()
}

/// Opens the file for appending, because a task outlasts a restart of its node.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent)?;
    }
    platform::file_options(0o600).append(true).create(true).open(path)
}

/// Limits the file's size, and copies this node's log into it if that goes to a terminal, which
/// `nexus logs` cannot read.
pub fn attach(folder: &Folder, out: &mut Out) {
    let path = path(folder);
    let is_terminal = io::stderr().is_terminal();
    // A file of that name which this node does not write may be somebody else's.
    if is_terminal || is_stderr(&path).unwrap_or(false) {
        console::stderr().limit(path.clone());
    }
    if !is_terminal {
        return;
    }
    match open(&path) {
        Ok(file) => console::stderr().copy_to(file),
        Err(error) => out.warning(&format!(
            "cannot write {}, so only this terminal has the log: {error}",
            path.display()
        )),
    }
}

fn is_stderr(path: &Path) -> io::Result<bool> {
    let own = File::from(io::stderr().as_fd().try_clone_to_owned()?).metadata()?;
    path.metadata().map(|file| (file.dev(), file.ino()) == (own.dev(), own.ino()))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn earlier_lines_stay() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("share/data.log");
        for line in ["one", "two"] {
            writeln!(open(&path).unwrap(), "{line}").unwrap();
        }
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "one\ntwo\n");
    }
}
