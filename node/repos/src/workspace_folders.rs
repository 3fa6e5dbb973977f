//! The folders of workspaces. Their paths have no spaces, on which make and node-gyp fail.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use nexus_domain::tasks::WORKTREES;

/// The absolute parents of workspaces.
#[derive(Debug, Clone)]
pub struct WorkspaceFolders {
    /// Those of tasks.
    pub tasks: PathBuf,
    /// Those of checks and merges.
    pub(crate) checks: PathBuf,
}

impl WorkspaceFolders {
    /// Returns the folders in the data folder. If its path has a space, as on macOS, they are links
    /// to `~/.nexus`, except while tasks still have their workspaces in the old place.
    pub(crate) fn prepare(data: &Path, home: &Path) -> Self {
        let data = std::path::absolute(data).unwrap_or_else(|_| data.to_owned());
        let tasks = data.join(WORKTREES);
        let checks = data.join("repos/checks");
        let has_space = |path: &Path| path.to_string_lossy().contains(char::is_whitespace);
        if !has_space(&data) || has_space(home) {
            return Self { tasks, checks };
        }
        if let Err(error) = relocate(&tasks, &checks, home) {
            tracing::warn!(%error, "workspaces stay in {}, whose path has a space", data.display());
        }
        let resolve = |link: PathBuf| match fs::read_link(&link) {
            // The user may have deleted the target. A failure shows when a task needs the folder.
            Ok(target) => fs::create_dir_all(&target).map_or(link, |()| target),
            Err(_) => link,
        };
        Self { tasks: resolve(tasks), checks: resolve(checks) }
    }
}

fn relocate(tasks: &Path, checks: &Path, home: &Path) -> io::Result<()> {
    if tasks.is_symlink() {
        return Ok(());
    }
    fs::create_dir_all(tasks).and_then(|()| fs::remove_dir(tasks))?;
    let parent = home.join(".nexus");
    fs::create_dir_all(&parent)?;
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    let own = tempfile::Builder::new().prefix("node-").permissions(private).tempdir_in(parent)?;
    let own = own.keep().canonicalize()?;
    // The workspaces of checks are only caches.
    fs::create_dir_all(checks).and_then(|()| fs::remove_dir_all(checks))?;
    symlink(own.join("checks"), checks).and_then(|()| symlink(own.join(WORKTREES), tasks))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workspaces_leave_a_path_with_a_space_once_no_task_uses_it() {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("Application Support");
        let prepare = || WorkspaceFolders::prepare(&data, home.path());
        let task = data.join(WORKTREES).join("task-1");
        fs::create_dir_all(&task).unwrap();
        assert_eq!(prepare().tasks, data.join(WORKTREES));

        fs::remove_dir(task).unwrap();
        let WorkspaceFolders { tasks, checks } = prepare();
        assert!(!format!("{tasks:?}{checks:?}").contains(' '));
        assert_eq!(data.join(WORKTREES).canonicalize().unwrap(), tasks);
        assert_eq!(prepare().tasks, tasks);
    }
}
