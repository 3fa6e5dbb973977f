//! Copies the ignored files that `.worktreeinclude` names, such as `.env`, from the owner's clone.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::private_git::Record;
use super::{Workspace, files, removal, staging};
use crate::git::{Git, GitError, at, joined, listed};
use crate::preserve::is_folder;

/// The file with the patterns, in the syntax of `.gitignore`.
const PATTERNS: &str = ".worktreeinclude";
/// The size limit of that file.
const PATTERNS_BYTES_MAX: u64 = 1 << 20;

impl Workspace {
    /// Copies the files, and deletes earlier copies that the owner has since removed. Returns a
    /// sentence on the files that were left out.
    pub(super) fn copy_included(&self, base: &str) -> Result<Option<String>, GitError> {
        let (mut wanted, earlier) = (self.find_included(base)?, self.included()?);
        if wanted.is_empty() && earlier.is_empty() {
            return Ok(None);
        }
        let tracked = self.private.git().paths(&["ls-files", "-z"])?;
        wanted.retain(|name| !tracked.contains(name));
        for name in earlier.difference(&wanted).filter(|name| !tracked.contains(*name)) {
            if files::has_real_parents(self.folder(), name) {
                // It may be gone, or a folder has taken its place.
                fs::remove_file(self.folder().join(name)).ok();
            }
        }
        self.private.write(Record::Included, &joined(&wanted))?;
        let mut failed = Vec::new();
        for name in &wanted {
            match self.copy_from_owner(name) {
                Ok(true) => {}
                Err(error) if error.is_transient() => return Err(error),
                Ok(false) | Err(_) => failed.push(name),
            }
        }
        self.private.write(Record::Copies, &removal::fingerprints(self.folder(), &wanted))?;
        Ok(listed(failed)
            .map(|names| format!("These files of {PATTERNS} could not be copied: {names}.")))
    }

    /// Returns the copied paths. They are often secrets, and never enter a commit or a snapshot.
    pub(super) fn included(&self) -> Result<BTreeSet<PathBuf>, GitError> {
        self.private.paths(Record::Included)
    }

    /// Lists the owner's ignored files that match the owner's patterns, or else those of `base`.
    fn find_included(&self, base: &str) -> Result<BTreeSet<PathBuf>, GitError> {
        let patterns = match files::read(&self.owner.root().join(PATTERNS), PATTERNS_BYTES_MAX) {
            None => self.replica.read_file(base, PATTERNS, PATTERNS_BYTES_MAX)?,
            own => own,
        };
        let Some(patterns) = patterns else { return Ok(BTreeSet::new()) };
        files::write(&self.private.directory, "nexus-patterns", &patterns)?;
        let option =
            format!("--exclude-from={}", self.private.directory.join("nexus-patterns").display());
        let git = Git::unconfined(self.owner.root());
        let matching = git.paths(&["ls-files", "-z", "--others", "--ignored", &option])?;
        staging::ignored(&git, matching.iter().filter(|name| !staging::is_repository(name)))
    }

    /// Copies one file; returns false if a link or a folder is in its way.
    fn copy_from_owner(&self, name: &Path) -> Result<bool, GitError> {
        let (from, to) = (self.owner.root().join(name), self.folder().join(name));
        if !files::create_parents(self.folder(), name)? || is_folder(&to) {
            return Ok(false);
        }
        let source = from.symlink_metadata().map_err(at(&from))?;
        if source.is_symlink() {
            // A copy of the target could show the agent a file that its sandbox hides.
            let target = match from.canonicalize() {
                Ok(target) if !target.starts_with(self.owner.root()) => target,
                Ok(_) | Err(_) => fs::read_link(&from).map_err(at(&from))?,
            };
            return files::link(&target, &to).map(|()| true);
        }
        let is_current = to.symlink_metadata().is_ok_and(|copy| {
            copy.len() == source.len() && copy.modified().ok() == source.modified().ok()
        });
        if !is_current {
            files::copy(&from, self.folder(), name)?;
        }
        Ok(true)
    }
}
