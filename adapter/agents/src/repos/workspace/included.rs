//! Copies the ignored files that `.worktreeinclude` names, such as `.env`, from the owner's clone.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use nexus_git::preserve::is_folder;
use nexus_git::{Git, GitError, at, files, index, joined, listed, snapshot};
use nexus_ids::CommitId;

use super::private_git::{PrivateGit, Record};
use super::{Workspace, removal};
use crate::repos::OwnerClone;

/// The file with the patterns, in the syntax of `.gitignore`.
const PATTERNS: &str = ".worktreeinclude";
/// The size limit of that file.
const PATTERNS_BYTES_MAX: u64 = 1 << 20;
/// The number of its lines whose files are looked for.
const NAMED_MAX: usize = 20;

impl OwnerClone {
    /// Returns the lines of the clone's `.worktreeinclude` that name one path, which it lacks.
    pub fn missing_included_files(&self) -> Vec<String> {
        let list = files::read(&self.root().join(PATTERNS), PATTERNS_BYTES_MAX).unwrap_or_default();
        let list = String::from_utf8_lossy(&list);
        let lines = list.trim_start_matches('\u{feff}').lines().map(str::trim);
        let names = lines.filter(|it| !it.is_empty() && !it.contains(['#', '!', '*', '?', '[']));
        let git = Git::unconfined(self.root());
        // A name without a slash matches in any folder.
        let is_missing = |name: &&str| {
            let list = ["ls-files", "-z", "--others", "--ignored", "--exclude", name];
            !files::exists(&self.root().join(name.trim_start_matches('/')))
                && git.paths(&list).is_ok_and(|found| found.is_empty())
        };
        names.take(NAMED_MAX).filter(is_missing).map(str::to_owned).collect()
    }
}

impl Workspace {
    /// Copies the files, and deletes earlier copies that the owner has since removed. Returns a
    /// sentence on the files that were left out.
    pub(super) fn copy_included(&self) -> Result<Option<String>, GitError> {
        let mut wanted = self.find_included()?;
        let earlier = self.included()?;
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

    /// Returns the names, sizes and times of the copies, which change with the owner's files.
    ///
    /// # Errors
    /// If the workspace's state cannot be read.
    pub fn included_fingerprints(&self) -> Result<Vec<u8>, GitError> {
        self.private.read(Record::Copies).map(Option::unwrap_or_default)
    }

    /// Returns the copied paths. They are often secrets, and never enter a commit or a snapshot.
    pub(super) fn included(&self) -> Result<BTreeSet<PathBuf>, GitError> {
        self.private.paths(Record::Included)
    }

    /// Lists the owner's ignored files that match the target branch's patterns or the owner's.
    ///
    /// The workspace's own commit has no say, because an agent may have written it.
    fn find_included(&self) -> Result<BTreeSet<PathBuf>, GitError> {
        let tip = self.replica.target()?.map(|(_, tip)| tip);
        let shared = match &tip {
            Some(tip) => self.replica.read_file(tip, PATTERNS, PATTERNS_BYTES_MAX)?,
            None => None,
        };
        let own = files::read(&self.owner.root().join(PATTERNS), PATTERNS_BYTES_MAX);
        // The last match wins, so the owner can leave a file out with `!`.
        let lists = shared.as_deref().into_iter().chain(own.as_deref());
        // git skips a byte order mark only at the start of the joined file.
        let lists: Vec<&[u8]> =
            lists.map(|list| list.strip_prefix("\u{feff}".as_bytes()).unwrap_or(list)).collect();
        if lists.is_empty() {
            return Ok(BTreeSet::new());
        }
        files::write(&self.private.directory, "nexus-patterns", &lists.join(&b'\n'))?;
        let option =
            format!("--exclude-from={}", self.private.directory.join("nexus-patterns").display());
        let git = Git::unconfined(self.owner.root());
        let matching = git.paths(&["ls-files", "-z", "--others", "--ignored", &option])?;
        let matching: Vec<&PathBuf> =
            matching.iter().filter(|name| !snapshot::is_repository(name)).collect();
        let mut found = index::ignored(&git, matching.iter().copied())?;
        // The owner's checkout may be older than the commit that ignores a file.
        let rest: Vec<&PathBuf> =
            matching.into_iter().filter(|name| !found.contains(*name)).collect();
        if let Some(tip) = tip
            && !rest.is_empty()
        {
            found.extend(self.ignored_at(&tip, &rest)?);
        }
        Ok(found)
    }

    /// Returns the paths that the `.gitignore` files of a commit ignore.
    fn ignored_at(
        &self,
        commit: &CommitId,
        names: &[&PathBuf],
    ) -> Result<BTreeSet<PathBuf>, GitError> {
        let directory = self.private.directory.clone();
        let scratch = PrivateGit { folder: directory.join("nexus-ignores"), directory };
        files::remove(&scratch.folder)?;
        fs::create_dir(&scratch.folder).map_err(at(&scratch.folder))?;
        let parents = names.iter().flat_map(|name| name.ancestors().skip(1));
        let lists: BTreeSet<PathBuf> = parents.map(|parent| parent.join(".gitignore")).collect();
        for list in lists.iter().filter_map(|list| list.to_str()) {
            if let Some(rules) = self.replica.read_file(commit, list, PATTERNS_BYTES_MAX)?
                && files::create_parents(&scratch.folder, Path::new(list))?
            {
                files::write(&scratch.folder, list, &rules)?;
            }
        }
        index::ignored(&scratch.git(), names.iter().copied())
    }

    /// Copies one file; returns false if a link or a folder is in its way.
    fn copy_from_owner(&self, name: &Path) -> Result<bool, GitError> {
        let from = self.owner.root().join(name);
        let to = self.folder().join(name);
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
