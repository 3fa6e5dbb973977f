//! Shows a workspace to its sandboxes at the path of the owner's clone.
//!
//! A project's tools know that path: an editable install imports from it, and `../fixtures` leads
//! from it to a folder that the owner has allowed.

use std::fs;
use std::path::{Path, PathBuf};

use nexus_git::{Git, GitError, files, index};

use super::Workspace;
use crate::containers::Mount;
use crate::sandbox::Sandbox;

/// The folder of git-crypt's keys in a git directory.
const KEYS: &str = "git-crypt";

impl Workspace {
    /// Returns the path at which commands work; `folder` is the workspace's real one. A clone of
    /// dotfiles is the home itself, which the workspace must not cover.
    pub(super) fn path_in(&self, sandbox: &Sandbox, folder: &Path) -> PathBuf {
        let clone = self.owner.root();
        let real_home = sandbox.home.canonicalize().unwrap_or_else(|_| sandbox.home.clone());
        let needed = [&*sandbox.home, &real_home, &sandbox.data, folder];
        let would_cover = needed.iter().any(|path| path.starts_with(clone));
        if would_cover { folder.to_owned() } else { clone.to_owned() }
    }

    /// Returns the allowed paths inside the clone that can be shown inside the workspace. A tracked
    /// one would hide the task's change from its check. The mount point of a file is an empty file,
    /// which only an ignore rule keeps out of the commit.
    pub(super) fn allowed_in_clone(&self, sandbox: &Sandbox) -> Result<Vec<PathBuf>, GitError> {
        let clone = self.owner.root();
        let git = Git::unconfined(clone);
        let mut shown = Vec::new();
        for rule in &sandbox.rules.paths {
            let path = Path::new(rule.strip_suffix(":rw").unwrap_or(rule));
            let Ok(name) = path.strip_prefix(clone) else { continue };
            if name.as_os_str().is_empty() || name.starts_with(".git") {
                continue;
            }

            let pattern = format!(":(literal){}", name.display());
            let is_tracked = !git.paths(&["ls-files", "-z", "--", &pattern])?.is_empty();
            if is_tracked || !files::has_real_parents(clone, name) {
                continue;
            }
            if path.is_dir() || !index::ignored(&git, [&name.to_owned()])?.is_empty() {
                shown.push(path.to_owned());
            }
        }
        Ok(shown)
    }

    /// Returns the mount of git-crypt's keys, without which even `git status` fails. They lie in
    /// the clone, so the agent's git has to find them at another path.
    pub(super) fn mount_keys(&self) -> Result<Option<Mount>, GitError> {
        let target = self.private.directory.join(KEYS);
        let Ok(source) = fs::read_link(&target) else { return Ok(None) };

        let link = Path::new(".git").join(KEYS);
        if files::has_real_parents(self.folder(), &link) {
            files::link(&target, &self.folder().join(link))?;
        }
        Ok(Some(Mount { source, target, is_writable: false }))
    }
}
