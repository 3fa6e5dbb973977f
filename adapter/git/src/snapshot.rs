//! Makes an index match the files of a folder, for tasks, offers, checkpoints, moves and copies.
//!
//! Unlike `git add --all`, this never starts git inside a submodule, whose config an agent can
//! write, and never records a nested repository that nobody could check out. The [`Git`] decides
//! which index is changed, and whether filters convert the content.

mod flags;
mod spelling;

use std::collections::BTreeSet;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

pub use flags::Flags;
use nexus_rt::disk::CHECK_INTERVAL_BYTES;
use nexus_rt::no_follow::{self, Folder};
pub use spelling::has_other_spelling;
use tempfile::TempDir;

use crate::{Git, GitError, at, check_space, files, index, joined, listed};

/// Lists the files that may differ from the index.
pub const MODIFIED: [&str; 4] = ["diff-files", "-z", "--name-only", "--ignore-submodules=all"];
/// Lists the files that are neither in the index nor ignored.
pub const UNTRACKED: [&str; 4] = ["ls-files", "-z", "--others", "--exclude-standard"];

/// The paths at which a folder differs from its index.
#[derive(Debug, Default)]
pub struct Differences {
    /// Entries whose files may have changed, or are gone.
    pub modified: BTreeSet<PathBuf>,
    /// Files without an entry that git does not ignore.
    pub untracked: BTreeSet<PathBuf>,
    /// Repositories inside the folder that are not submodules.
    pub nested: BTreeSet<PathBuf>,
    /// Entries that stay as they are, because the disk takes their name for another entry's.
    hidden: BTreeSet<PathBuf>,
    /// Entries whose files now have a name in another letter case, with that name.
    renamed: Vec<(PathBuf, PathBuf)>,
}

impl Differences {
    /// Compares the folder with the index. `base` is the tree or commit that was checked out.
    ///
    /// # Errors
    /// If git fails.
    pub fn find(git: &Git, base: &str) -> Result<Self, GitError> {
        let mut others = git.paths(&UNTRACKED)?;
        if git.line(&["config", "--bool", "core.ignoreCase"])?.is_some_and(|it| it == "true") {
            // git then hides a rename that only changes letter case.
            let exact = &git.clone().set("core.ignoreCase", "false").paths(&UNTRACKED)? - &others;
            others.extend(&exact - &index::ignored(git, &exact)?);
        }
        let (nested, untracked) = others.into_iter().partition(|it| is_repository(it));
        let mut found =
            Self { modified: git.paths(&MODIFIED)?, untracked, nested, ..Self::default() };
        spelling::correct(git, base, &mut found)?;
        Ok(found)
    }

    /// Writes the differences to the index. Unreadable files keep their entry.
    ///
    /// With `pin_in`, git reads the files through links in that private folder, so that a running
    /// agent cannot swap a path for a symbolic link to a file that it must not read.
    ///
    /// # Errors
    /// If git fails, or the disk is too full.
    pub fn stage(&self, git: &Git, pin_in: Option<&Path>) -> Result<(), GitError> {
        let mut present = Vec::new();
        let mut bytes = 0_u64;
        let mut gone: Vec<_> = self.renamed.iter().map(|(old, _)| old).collect();
        for name in
            self.modified.union(&self.untracked).chain(self.renamed.iter().map(|(_, new)| new))
        {
            let path = git.folder.join(name);
            if !is_storable(&git.folder, name) {
                gone.push(name);
            } else if path.is_symlink() || no_follow::open_file(&path).is_ok() {
                bytes = bytes.saturating_add(path.symlink_metadata().map_or(0, |file| file.len()));
                present.push(name);
            }
        }
        // A small change may use the reserve, so that its task can leave a full disk.
        if bytes > CHECK_INTERVAL_BYTES {
            check_space(&git.folder, bytes)?;
        }
        if !gone.is_empty() {
            git.run_with_input(
                &["update-index", "--force-remove", "-z", "--stdin"],
                &joined(gone),
            )?;
        }
        let pinned = pin_in.map(|folder| pin(&git.folder, folder, &mut present)).transpose()?;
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

    /// Returns sentences on the files that an index still lacks after [`Self::stage`].
    pub fn notes(&self) -> impl Iterator<Item = String> + use<> {
        let unreadable = listed(self.untracked.union(&self.modified))
            .map(|names| format!("git could not add these files: {names}."));
        let hidden = listed(&self.hidden).map(|names| {
            format!(
                "These files are unchanged, because this disk cannot tell their names from \
                     those of other files: {names}."
            )
        });
        unreadable.into_iter().chain(hidden)
    }

    /// Returns the files that contain a secret which `base` lacks, without writing any object.
    ///
    /// # Errors
    /// If git or the disk fails.
    pub fn secret_files(&self, git: &Git, base: &str) -> Result<BTreeSet<PathBuf>, GitError> {
        let renamed = self.renamed.iter().map(|(_, new)| new);
        git.work_files_with_secrets(base, self.modified.union(&self.untracked).chain(renamed))
    }

    /// Leaves these paths as the index has them.
    pub fn without(mut self, paths: &BTreeSet<PathBuf>) -> Self {
        self.modified.retain(|path| !paths.contains(path));
        self.untracked.retain(|path| !paths.contains(path));
        self.renamed.retain(|(old, new)| !paths.contains(old) && !paths.contains(new));
        self
    }
}

/// Records in the index the commits that its submodules have checked out.
///
/// # Errors
/// If git fails.
pub fn stage_submodules(git: &Git) -> Result<(), GitError> {
    let update = ["update-index", "-z", "--remove", "--ignore-skip-worktree-entries", "--stdin"];
    git.run_with_input(&update, &joined(&git.gitlinks()?)).map(drop)
}

/// Returns whether git can store what is at this path as a blob.
pub fn is_storable(root: &Path, name: &Path) -> bool {
    let path = root.join(name);
    files::has_real_parents(root, name)
        && (files::is_file(&path) || (path.is_symlink() && !name.ends_with(".gitmodules")))
}

/// Returns whether a path from `git ls-files --others` is a nested repository.
pub fn is_repository(path: &Path) -> bool {
    path.as_os_str().as_bytes().ends_with(b"/")
}

/// Links files into a new work tree in `parent`, and drops the names of those that are gone.
fn pin(root: &Path, parent: &Path, names: &mut Vec<&PathBuf>) -> Result<TempDir, GitError> {
    let pinned = tempfile::tempdir_in(parent).map_err(at(parent))?;
    let root = Folder::open(root).map_err(at(root))?;
    let mut kept = Vec::new();
    for name in std::mem::take(names) {
        let Some((parent, file)) = name.parent().zip(name.file_name()) else { continue };
        if !files::create_parents(pinned.path(), name)? {
            continue;
        }
        let copy = pinned.path().join(name);
        let shared = root.folder(parent).and_then(|it| it.share(Path::new(file), &copy));
        // git stores a symbolic link without following it.
        kept.extend((shared.is_ok() || copy.is_symlink()).then_some(name));
    }
    *names = kept;
    Ok(pinned)
}
