//! Turns a workspace's files into a tree, like `git add --all`, but in the node's own index.
//!
//! That index is kept between calls, so git reads only the files that have changed. Unlike
//! `git add`, nothing here starts git inside a submodule or lists the whole index.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use nexus_git::{Entry, Git, GitError, check_space, files, joined, records};
use nexus_rt::disk::CHECK_INTERVAL_BYTES;
use nexus_rt::no_follow;

use super::Workspace;

/// Lists the files that may differ from the index.
pub(super) const MODIFIED: [&str; 4] =
    ["diff-files", "-z", "--name-only", "--ignore-submodules=all"];
/// Lists the files that are neither in the index nor ignored.
pub(super) const UNTRACKED: [&str; 4] = ["ls-files", "-z", "--others", "--exclude-standard"];

/// A path whose entry differs between two trees, or between a tree and an index.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) path: PathBuf,
    pub(super) old: Option<Entry>,
    pub(super) new: Option<Entry>,
    is_unmerged: bool,
}

impl Change {
    pub(super) fn has_gitlink(&self) -> bool {
        self.old.iter().chain(&self.new).any(Entry::is_gitlink)
    }
}

impl Workspace {
    /// Updates the node's index from the files, and returns its tree.
    pub(super) fn stage(&self, base: &str) -> Result<String, GitError> {
        match self.try_stage(base) {
            // A power cut damaged the index, or its objects were collected.
            Err(GitError::Failed { command, stderr })
                if command == "write-tree" || stderr.contains("index file") =>
            {
                files::remove(&self.private.index())?;
                self.private.git().run(&["read-tree", base])?;
                self.try_stage(base)
            }
            result => result,
        }
    }

    fn try_stage(&self, base: &str) -> Result<String, GitError> {
        let (git, included) = (self.private.git(), self.included()?);
        let mut paths = git.paths(&MODIFIED)?;
        paths.extend(git.paths(&UNTRACKED)?.into_iter().filter(|path| !is_repository(path)));
        self.update_entries(&git, paths.difference(&included))?;
        let mut tree = git.text(&["write-tree"])?;
        if self.follow_agent_index(&git, &tree, &included)? {
            tree = git.text(&["write-tree"])?;
        }
        if included.is_empty() {
            return Ok(tree);
        }
        // A merge may have started or stopped tracking a file with the name of an included one.
        let changes = changes(&git, base, &tree)?;
        let reverted = changes.iter().filter(|change| included.contains(&change.path));
        if set_entries(&git, reverted.map(|change| (&change.path, change.old.as_ref())), base)? {
            tree = git.text(&["write-tree"])?;
        }
        Ok(tree)
    }

    /// Makes the index match the files at these paths. Unreadable files keep their entry.
    fn update_entries<'a>(
        &self,
        git: &Git,
        paths: impl IntoIterator<Item = &'a PathBuf>,
    ) -> Result<(), GitError> {
        let (mut present, mut gone, mut bytes) = (Vec::new(), Vec::new(), 0_u64);
        for name in paths {
            let path = self.folder().join(name);
            if !self.is_storable(name) {
                gone.push(name);
            } else if path.is_symlink() || no_follow::open_file(&path).is_ok() {
                bytes = bytes.saturating_add(path.symlink_metadata().map_or(0, |file| file.len()));
                present.push(name);
            }
        }
        // A small change may use the reserve, so that its task can leave a full disk.
        if bytes > CHECK_INTERVAL_BYTES {
            check_space(self.folder(), bytes)?;
        }
        if !gone.is_empty() {
            git.run_with_input(
                &["update-index", "--force-remove", "-z", "--stdin"],
                &joined(gone),
            )?;
        }
        let pinned = self.private.is_isolated().then(|| self.pin(&mut present)).transpose()?;
        let git = match &pinned {
            Some(pinned) => git.clone().in_work_tree(pinned.path()),
            None => git.clone(),
        };
        // Until the index is written again, git reads every file that is as new as the index.
        let update = [
            "update-index",
            "--force-write-index",
            "--add",
            "--remove",
            "--replace",
            "-z",
            "--stdin",
        ];
        git.run_with_input(&update, &joined(present)).map(drop)
    }

    /// Returns whether git can store what is at this path as a blob.
    fn is_storable(&self, name: &Path) -> bool {
        let path = self.folder().join(name);
        files::has_real_parents(self.folder(), name)
            && (files::is_file(&path) || (path.is_symlink() && !name.ends_with(".gitmodules")))
    }

    /// Takes from the agent's index what the files cannot tell: which ignored files are tracked,
    /// and the commits of submodules. Returns whether the node's index changed.
    fn follow_agent_index(
        &self,
        git: &Git,
        tree: &str,
        included: &BTreeSet<PathBuf>,
    ) -> Result<bool, GitError> {
        let Some(index) = self.agent().index() else { return Ok(false) };
        let compare = ["diff-index", "--cached", "-z", "--raw", "--ignore-submodules=dirty", tree];
        let result = git.clone().env("GIT_INDEX_FILE", index).try_run(&compare, &[], u64::MAX)?;
        if result.code != Some(0) {
            return Ok(false);
        }
        let changes = parse_changes(&result.output);
        let (mut entries, mut tracked, mut untracked) = (Vec::new(), Vec::new(), Vec::new());
        for change in changes.iter().filter(|change| !included.contains(&change.path)) {
            let path = &change.path;
            match (&change.old, &change.new) {
                (old, Some(new)) if new.is_gitlink() => {
                    let is_known =
                        old.as_ref().is_some_and(Entry::is_gitlink) || is_submodule(git, path)?;
                    entries.extend(is_known.then_some((path, Some(new))));
                }
                (None, _) if self.is_storable(path) => tracked.push(path),
                (Some(old), None) if !change.is_unmerged => match old.is_gitlink() {
                    true => entries.push((path, None)),
                    false => untracked.push(path),
                },
                _ => {}
            }
        }
        // An earlier snapshot may have added files that were ignored only afterwards.
        let ignored = ignored(git, untracked)?;
        entries.extend(ignored.iter().map(|path| (path, None)));
        let has_entries = set_entries(git, entries, tree)?;
        if tracked.is_empty() {
            return Ok(has_entries);
        }
        self.update_entries(git, tracked).map(|()| true)
    }
}

/// Returns the differences between two trees or commits.
pub(super) fn changes(git: &Git, from: &str, to: &str) -> Result<Vec<Change>, GitError> {
    let compare = ["diff-tree", "-r", "-z", "--raw", "--ignore-submodules=dirty", from, to];
    Ok(parse_changes(&git.run(&compare)?))
}

/// Returns the differences between `HEAD` and the index.
pub(super) fn staged(git: &Git) -> Result<Vec<Change>, GitError> {
    let compare =
        ["diff-index", "--cached", "-z", "--raw", "--ignore-submodules=dirty", "HEAD", "--"];
    Ok(parse_changes(&git.run(&compare)?))
}

/// Sets or removes entries of the index; returns false if there are none. `any_id` has the length
/// of the repository's object ids.
pub(super) fn set_entries<'a>(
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
pub(super) fn ignored<'a>(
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

/// Returns whether a path from `git ls-files --others` is a nested repository.
pub(super) fn is_repository(path: &Path) -> bool {
    path.as_os_str().as_bytes().ends_with(b"/")
}

/// Returns whether `.gitmodules` names a path. Nobody could check out any other nested repository.
fn is_submodule(git: &Git, path: &Path) -> Result<bool, GitError> {
    let list = ["config", "--file", ".gitmodules", "-z", "--get-regexp", r"^submodule\..*\.path$"];
    let list = git.try_run(&list, &[], u64::MAX)?.output;
    let value = [b"\n", path.as_os_str().as_bytes()].concat();
    Ok(records(&list).any(|setting| setting.ends_with(&value)))
}

/// Parses the output of a diff with `--raw -z`.
fn parse_changes(output: &[u8]) -> Vec<Change> {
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
