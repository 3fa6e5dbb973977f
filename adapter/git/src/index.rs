//! Compares and edits the entries of an index, without reading the files.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use crate::{Entry, Git, GitError, joined, records};

/// A path whose entry differs between two trees, or between a tree and an index.
#[derive(Debug)]
pub struct Change {
    /// The path in the work tree.
    pub path: PathBuf,
    /// The entry before the change.
    pub old: Option<Entry>,
    /// The entry after the change.
    pub new: Option<Entry>,
    /// True if the index has a conflict at the path.
    pub is_unmerged: bool,
}

impl Change {
    /// Returns whether either entry is a commit of another repository.
    pub fn has_gitlink(&self) -> bool {
        self.old.iter().chain(&self.new).any(Entry::is_gitlink)
    }
}

/// Returns the differences between two trees or commits.
///
/// # Errors
/// If git fails.
pub fn changes(git: &Git, from: &str, to: &str) -> Result<Vec<Change>, GitError> {
    let compare = ["diff-tree", "-r", "-z", "--raw", "--ignore-submodules=dirty", from, to];
    Ok(parse_changes(&git.run(&compare)?))
}

/// Returns the differences between `HEAD` and the index.
///
/// # Errors
/// If git fails.
pub fn staged(git: &Git) -> Result<Vec<Change>, GitError> {
    let compare =
        ["diff-index", "--cached", "-z", "--raw", "--ignore-submodules=dirty", "HEAD", "--"];
    Ok(parse_changes(&git.run(&compare)?))
}

/// Sets or removes entries of the index; returns false if there are none. `any_id` has the length
/// of the repository's object ids.
///
/// # Errors
/// If git fails.
pub fn set_entries<'a>(
    git: &Git,
    entries: impl IntoIterator<Item = (&'a PathBuf, Option<&'a Entry>)>,
    any_id: &str,
) -> Result<bool, GitError> {
    let mut input = Vec::new();
    for (path, entry) in entries {
        let fields = match entry {
            Some(entry) => format!("{} {}\t", entry.mode, entry.id),
            None => format!("0 {}\t", "0".repeat(any_id.len())),
        };
        input.extend([fields.as_bytes(), path.as_os_str().as_bytes(), b"\0"].concat());
    }
    if input.is_empty() {
        return Ok(false);
    }
    git.run_with_input(&["update-index", "-z", "--index-info"], &input).map(|_| true)
}

/// Returns those of these paths that match an ignore rule, whether or not they are tracked.
///
/// # Errors
/// If git fails.
pub fn ignored<'a>(
    git: &Git,
    paths: impl IntoIterator<Item = &'a PathBuf>,
) -> Result<BTreeSet<PathBuf>, GitError> {
    // Without the prefix, a leading colon would start a pathspec.
    let paths: Vec<_> = paths.into_iter().map(|path| Path::new(".").join(path)).collect();
    if paths.is_empty() {
        return Ok(BTreeSet::new());
    }
    let check = ["check-ignore", "--no-index", "-z", "--stdin"];
    let result = git.try_run(&check, &joined(&paths), u64::MAX)?;
    if !matches!(result.code, Some(0 | 1)) {
        return Err(GitError::Failed { command: "check-ignore".to_owned(), stderr: result.errors });
    }
    let names = records(&result.output).filter_map(|name| name.strip_prefix(b"./"));
    Ok(names.map(|name| OsStr::from_bytes(name).into()).collect())
}

/// Parses the output of a diff with `--raw -z`.
pub fn parse_changes(output: &[u8]) -> Vec<Change> {
    let entry = |mode: &str, id: &str| {
        (mode != "000000").then(|| Entry { mode: mode.to_owned(), id: id.to_owned() })
    };
    let change = |pair: &[&[u8]]| {
        let [fields, path] = *pair else { return None };
        let fields: Vec<_> = str::from_utf8(fields).ok()?.strip_prefix(':')?.split(' ').collect();
        let [old_mode, new_mode, old_id, new_id, status] = *fields.as_slice() else { return None };
        Some(Change {
            path: OsStr::from_bytes(path).into(),
            old: entry(old_mode, old_id),
            new: entry(new_mode, new_id),
            is_unmerged: status == "U",
        })
    };
    records(output).collect::<Vec<_>>().chunks(2).filter_map(change).collect()
}
