//! Shows a copy of the owner's hooks in a sandbox or a container, which an agent cannot weaken.
//!
//! Hooks find the project's scripts relative to themselves, so the copy lies beside the place that
//! the original has in the clone.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use nexus_git::{GitError, at, files};

use super::Workspace;
use crate::containers::Mount;
use crate::executor::Executor;

/// The name of the copy in the work tree.
const NAME: &str = ".nexus-hooks";
/// Its place if the original is outside the clone.
const ELSEWHERE: &str = "/nexus/hooks";
/// The depth to which the owner's folder is copied. A link could make a cycle.
const DEPTH_MAX: usize = 4;
/// The size limit of a script that is compared.
const SCRIPT_BYTES_MAX: u64 = 1 << 20;

impl Workspace {
    /// Gives a place the copy, and returns the folder of hooks there. The caller holds the lock.
    pub(super) fn mount_hooks(
        &self,
        hooks: &Path,
        executor: &mut Executor,
    ) -> Result<PathBuf, GitError> {
        // The hooks that husky generates in `_` run the scripts beside that folder.
        let top = if hooks.ends_with("_") { hooks.parent().unwrap_or(hooks) } else { hooks };
        let folder = self.folder().canonicalize().map_err(at(self.folder()))?;
        let source = self.private.directory.join("nexus-hooks");
        files::remove(&source)?;
        self.copy_hooks(top, &source, &folder, DEPTH_MAX).map_err(at(top))?;
        files::write(&source, ".gitignore", b"*\n")?;
        let mut target = PathBuf::from(ELSEWHERE);
        if let Some(parent) = top.strip_prefix(self.owner.root()).ok().and_then(Path::parent)
            && files::create_parents(&folder, &parent.join(NAME).join("hook"))?
        {
            target = folder.join(parent).join(NAME);
        }
        let inside = if top == hooks { target.clone() } else { target.join("_") };
        executor.add_mount(Mount { source, target, is_writable: false });
        Ok(inside)
    }

    /// Deletes the empty folder on which the copy was mounted. No command may be running.
    pub(super) fn remove_hook_mount_point(&self, hooks: &Path) {
        let Ok(folder) = self.folder().canonicalize() else { return };
        let point = hooks.ancestors().find(|it| it.ends_with(NAME));
        if let Some(name) = point.and_then(|point| point.strip_prefix(&folder).ok())
            && files::has_real_parents(&folder, name)
        {
            // git ignores an empty folder that stays.
            fs::remove_dir(folder.join(name)).ok();
        }
    }

    /// Copies a folder of the owner, with the targets of its links. A link to a script of the
    /// project leads to the workspace's, if that has the same content.
    fn copy_hooks(&self, from: &Path, to: &Path, folder: &Path, depth: usize) -> io::Result<()> {
        fs::create_dir(to)?;
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            let path = entry.path();
            let copy = to.join(entry.file_name());
            if let Some(script) = self.same_script(&path, folder) {
                std::os::unix::fs::symlink(script, copy)?;
            } else if path.is_file() {
                fs::copy(path, copy)?;
            } else if path.is_dir() && depth > 0 {
                self.copy_hooks(&path, &copy, folder, depth - 1)?;
            }
        }
        Ok(())
    }

    fn same_script(&self, link: &Path, folder: &Path) -> Option<PathBuf> {
        let real = link.canonicalize().ok()?;
        if !link.is_symlink() {
            return None;
        }
        let name = real.strip_prefix(self.owner.root()).ok()?;
        let own = Some(folder.join(name))?;
        if !files::has_real_parents(folder, name) {
            return None;
        }
        // git skips a hook that is not executable.
        let read = |path: &Path| {
            let is_executable = path.symlink_metadata().ok()?.permissions().mode() & 0o100 != 0;
            Some((files::read(path, SCRIPT_BYTES_MAX)?, is_executable))
        };
        (read(&own)? == read(&real)?).then_some(own)
    }
}
