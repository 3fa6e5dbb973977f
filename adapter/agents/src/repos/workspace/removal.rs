//! Removes a workspace without losing anything that its agent made.
//!
//! A file is deleted if the last snapshot has it, or if it came from `setup` or `.worktreeinclude`
//! and has not changed since. A *fingerprint* of its size and time proves the latter. Build caches
//! are deleted too. Everything else is set aside.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nexus_git::preserve::{self, SetAside, is_folder};
use nexus_git::{Checkout, GitError, IGNORED, at, files, records};

use super::agent_git::AgentGit;
use super::caches::is_cache;
use super::private_git::{PrivateGit, Record};
use super::{Workspace, state_folder, submodules};

impl Workspace {
    /// Records ignored files and changes inside submodules as output of `setup`, which
    /// [`Self::remove`] may delete. Call it before an agent starts. Later calls do nothing.
    ///
    /// # Errors
    /// If the workspace does not exist, or git fails.
    pub fn record_setup(&self) -> Result<(), GitError> {
        let _lock = self.open()?;
        if self.is_set_up() {
            return Ok(());
        }
        self.private.write(Record::SetupOutput, &fingerprints(self.folder(), &self.local_files()?))
    }

    /// Returns the files that [`Self::record_repeated_setup`] has to leave out: the agent's ignored
    /// files, and its changes inside submodules.
    ///
    /// # Errors
    /// If the workspace does not exist, or git fails.
    pub fn work_before_setup(&self) -> Result<BTreeSet<PathBuf>, GitError> {
        let _lock = self.open()?;
        let root = self.folder();
        let disposable = self.disposable()?;
        let disposable: BTreeSet<_> = records(&disposable).collect();
        let mut work = self.local_files()?;
        work.retain(|name| {
            fingerprint(root, name).is_none_or(|it| !disposable.contains(it.as_slice()))
        });
        Ok(work)
    }

    /// Like [`Self::record_setup`], for a `setup` that has run after an agent's `work`.
    ///
    /// # Errors
    /// If the workspace does not exist, or git fails.
    pub fn record_repeated_setup(&self, work: &BTreeSet<PathBuf>) -> Result<(), GitError> {
        let _lock = self.open()?;
        let output = &self.local_files()? - work;
        self.private.write(Record::SetupOutput, &fingerprints(self.folder(), &output))
    }

    /// Returns whether [`Self::reset_clean`] has kept files of an earlier check.
    ///
    /// # Errors
    /// If git fails.
    pub fn has_caches(&self) -> Result<bool, GitError> {
        let mut ignored = self.private.git().paths(&IGNORED)?;
        let included = self.included()?;
        for (path, submodule) in submodules::checked_out(&self.private)? {
            ignored.extend(submodule.git().paths(&IGNORED)?.iter().map(|name| path.join(name)));
        }
        let is_included = |name: PathBuf| name.ancestors().any(|it| included.contains(it));
        Ok(!ignored.iter().flat_map(|it| leaves(self.folder(), it)).all(is_included))
    }

    /// Returns the ignored files outside build caches, and the changed files inside submodules.
    fn local_files(&self) -> Result<BTreeSet<PathBuf>, GitError> {
        let top_level = self.private.git().paths(&IGNORED)?;
        let mut ignored = top_level.clone();
        for (path, submodule) in submodules::checked_out(&self.private)? {
            ignored.extend(submodule.git().paths(&IGNORED)?.iter().map(|name| path.join(name)));
        }
        ignored.extend(submodules::changed_files(&self.private, &self.owner)?);
        ignored.retain(|name| !is_cache(self.folder(), name) || !top_level.contains(name));
        Ok(ignored.iter().flat_map(|it| leaves(self.folder(), it)).collect())
    }

    /// Returns whether [`Self::record_setup`] has run since the workspace was created.
    pub fn is_set_up(&self) -> bool {
        self.private.has(Record::SetupOutput)
    }

    /// Removes the workspace, or what a crash left of it. Content that the last snapshot or commit
    /// lacks moves to `aside`, and the returned sentence says so.
    ///
    /// # Errors
    /// If a file can be neither deleted nor moved. Then it stays.
    pub fn remove(&self, aside: &Path) -> Result<Vec<String>, GitError> {
        let state = state_folder(self.folder());
        if !state.exists() {
            return Ok(Vec::new());
        }
        let _lock = self.lock()?;
        let _commands = self.exclude_commands()?;
        self.remove_home()?;
        let mut notes = Vec::new();
        if self.private.has(Record::Branch) || self.private.has(Record::Removing) {
            self.private.write(Record::Removing, aside.as_os_str().as_bytes())?;
            self.private.delete(Record::Creating)?;
            self.private.delete(Record::Branch)?;
            notes = self.remove_folder(aside)?;
        } else if self.private.has(Record::Creating) {
            files::remove(self.folder())?;
        }
        files::remove(&state).map(|()| notes)
    }

    /// Returns the ignored files and folders with content that is not from `setup` or the owner.
    pub(super) fn ignored_work(&self) -> Result<Vec<PathBuf>, GitError> {
        let root = self.folder();
        let disposable = self.disposable()?;
        let disposable: BTreeSet<_> = records(&disposable).collect();
        let is_work = |name: PathBuf| {
            !is_folder(&root.join(&name))
                && fingerprint(root, &name).is_some_and(|it| !disposable.contains(it.as_slice()))
        };
        let ignored = self.private.git().paths(&IGNORED)?.into_iter();
        let ignored = ignored.filter(|name| !is_cache(root, name));
        Ok(ignored.filter(|name| leaves(root, name).any(is_work)).collect())
    }

    /// Returns the changed files inside submodules, except the output of `setup`.
    pub(super) fn submodule_work(&self) -> Result<Vec<PathBuf>, GitError> {
        let root = self.folder();
        let disposable = self.disposable()?;
        let disposable: BTreeSet<_> = records(&disposable).collect();
        // A deleted file has no fingerprint.
        let is_work = |name: PathBuf| {
            fingerprint(root, &name).is_none_or(|it| !disposable.contains(it.as_slice()))
        };
        let changed = submodules::changed_files(&self.private, &self.owner)?.into_iter();
        Ok(changed.filter(|name| leaves(root, name).any(is_work)).collect())
    }

    /// Empties and deletes the work tree.
    pub(super) fn remove_folder(&self, aside: &Path) -> Result<Vec<String>, GitError> {
        if !is_folder(self.folder()) {
            return Ok(Vec::new());
        }
        // Whatever cannot be listed or deleted here is set aside.
        for name in self.private.git().paths(&IGNORED).unwrap_or_default() {
            if is_cache(self.folder(), &name) {
                files::remove(&self.folder().join(name.components().as_path())).ok();
            }
        }
        self.delete_disposable()?;
        let mut aside = SetAside::new(aside);
        for (path, submodule) in submodules::checked_out(&self.private)?.iter().rev() {
            self.clear(submodule, None, &mut SetAside::new(&aside.folder().join(path)))?;
        }
        let target = self.replica.target()?.map(|(_, tip)| tip);
        self.clear(&self.private, target.as_deref(), &mut aside)?;
        fs::remove_dir(self.folder()).map_err(at(self.folder()))?;
        let note =
            format!("Files that are in no commit were saved in {}.", aside.folder().display());
        Ok(Vec::from_iter(aside.folder().exists().then_some(note)))
    }

    /// Empties the work tree of the workspace or of a submodule.
    fn clear(
        &self,
        private: &PrivateGit,
        target: Option<&str>,
        aside: &mut SetAside,
    ) -> Result<(), GitError> {
        let git = private.git();
        let agent = AgentGit(private);
        let saved = private.commit(Record::Saved)?;
        if agent.has_unsaved_work(&saved, target)? {
            aside.copy(&agent.directory(), Path::new(".git"))?;
        }
        agent.remove()?;
        // If the commit was collected, it proves nothing.
        let is_kept = git.line(&["cat-file", "-e", &format!("{saved}^{{tree}}")])?.is_some();
        let checkout = Checkout {
            root: private.folder.clone(),
            own: private.directory.clone(),
            common: private.directory.clone(),
            config: self.owner.checkout().config.clone(),
            git,
        };
        preserve::clear(&checkout, &private.folder, is_kept.then_some(saved.as_str()), aside)
    }

    /// Deletes the files whose fingerprints still match, and the folders that this empties.
    fn delete_disposable(&self) -> Result<(), GitError> {
        let root = self.folder();
        let disposable = self.disposable()?;
        for recorded in records(&disposable) {
            let name = recorded.splitn(2, |byte| *byte == b' ').nth(1).unwrap_or_default();
            let name = Path::new(OsStr::from_bytes(name));
            if fingerprint(root, name).as_deref() != Some(recorded) {
                continue;
            }
            // Whatever cannot be deleted here is set aside.
            let path = root.join(name);
            if fs::remove_file(&path).or_else(|_| fs::remove_dir(&path)).is_ok() {
                let mut parents = path.ancestors().skip(1).take_while(|parent| *parent != root);
                parents.try_for_each(fs::remove_dir).ok();
            }
        }
        Ok(())
    }

    fn disposable(&self) -> Result<Vec<u8>, GitError> {
        let mut recorded = self.private.read(Record::Copies)?.unwrap_or_default();
        recorded.extend(self.private.read(Record::SetupOutput)?.unwrap_or_default());
        Ok(recorded)
    }
}

/// Returns the fingerprints of those files that exist, each followed by a zero byte.
pub(super) fn fingerprints(root: &Path, names: &BTreeSet<PathBuf>) -> Vec<u8> {
    let found = names.iter().filter_map(|name| fingerprint(root, name));
    found.flat_map(|fingerprint| fingerprint.into_iter().chain([0])).collect()
}

/// Returns a file's size and time, a space, and its name.
fn fingerprint(root: &Path, name: &Path) -> Option<Vec<u8>> {
    let file = root.join(name).symlink_metadata().ok();
    let file = file?;
    if !files::has_real_parents(root, name) {
        return None;
    }
    let stamp = format!("{}:{}.{} ", file.len(), file.mtime(), file.mtime_nsec());
    Some([stamp.as_bytes(), name.as_os_str().as_bytes()].concat())
}

/// Returns the files, links and empty folders at or below `name`.
fn leaves(root: &Path, name: &Path) -> impl Iterator<Item = PathBuf> {
    // This drops a trailing slash, with which a link to a folder would be followed.
    let mut pending = vec![name.components().collect::<PathBuf>()];
    std::iter::from_fn(move || {
        loop {
            let name = pending.pop()?;
            let is_parent = is_folder(&root.join(&name));
            match is_parent.then(|| preserve::children(root, &name)) {
                Some(Ok(children)) if !children.is_empty() => pending.extend(children),
                Some(_) | None => return Some(name),
            }
        }
    })
}
