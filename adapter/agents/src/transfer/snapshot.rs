//! A snapshot of the files in a folder, including uncommitted ones.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use nexus_git::snapshot::{Differences, UNTRACKED, stage_submodules};
use nexus_git::{GitError, IGNORED, listed};
use serde::{Deserialize, Serialize};

use super::MoveError;
use super::repository::Repository;
use super::shadow::Shadow;

/// Size limit of git's file list.
const LIST_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// Limits for the untracked files in a snapshot.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    pub(super) files: usize,
    pub(super) bytes: u64,
}

/// The ids of two git trees. Equal ids mean equal files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Snapshot {
    /// The work tree, without ignored files.
    pub(super) work: String,
    /// The staged files.
    pub(super) index: String,
}

impl Snapshot {
    /// Takes a snapshot, and adds notes on omitted files to `left_out`. `None` if a folder that is
    /// not a repository exceeds the limits.
    pub(super) fn take(
        shadow: &Shadow,
        repository: Option<&Repository>,
        limits: Limits,
        left_out: &mut Vec<String>,
    ) -> Result<Option<Self>, MoveError> {
        let git = &shadow.git;
        // An index with merge conflicts cannot be written as a tree.
        let index = match (git.line(&["write-tree"])?, repository) {
            (None, Some(repository)) => shadow.base(repository)?,
            (index, _) => index.unwrap_or_default(),
        };
        let fits = fits(shadow, limits)?;
        if !fits && repository.is_none() {
            return Ok(None);
        }
        let base = repository.map_or_else(|| Ok(index.clone()), |it| shadow.base(it))?;
        stage_submodules(git)?;
        let mut differences = Differences::find(git, &base)?;
        if !fits {
            left_out.push(format!("untracked files, because {limits}: commit them"));
            differences.untracked.clear();
        }
        differences.stage(git, None)?;
        if fits {
            let Differences { modified, untracked, nested, .. } = Differences::find(git, &base)?;
            left_out.extend(
                listed(nested.iter().chain(modified.union(&untracked)))
                    .map(|names| format!("nested repositories and unreadable files: {names}")),
            );
        }
        let ignored = git.paths(&IGNORED)?;
        left_out.extend(listed(ignored).map(|names| format!("files that git ignores: {names}")));
        Ok(Some(Self { work: git.run(&["write-tree"]).map(text)?, index }))
    }
}

impl std::fmt::Display for Limits {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let files = self.files;
        let megabytes = self.bytes / 1_000_000;
        write!(formatter, "they exceed {files} files or {megabytes} MB")
    }
}

/// Returns whether the untracked files are within the limits.
fn fits(shadow: &Shadow, limits: Limits) -> Result<bool, GitError> {
    let list = shadow.git.try_run(&UNTRACKED, &[], LIST_BYTES_MAX)?;
    let mut left = limits;
    Ok(!list.is_truncated
        && list.output.split(|byte| *byte == 0).filter(|name| !name.is_empty()).all(|name| {
            let path = shadow.root.join(Path::new(OsStr::from_bytes(name)));
            let bytes = fs::symlink_metadata(path).map_or(0, |metadata| metadata.len());
            let files = left.files.checked_sub(1);
            let bytes = left.bytes.checked_sub(bytes);
            files.zip(bytes).map(|(files, bytes)| left = Limits { files, bytes }).is_some()
        }))
}

/// Converts git's output to a string, without trailing white space.
pub(super) fn text(output: Vec<u8>) -> String {
    String::from_utf8_lossy(&output).trim_end().to_owned()
}
