//! Deletes the workspaces of checks, even if a container has left files of root in them.

use std::fs;
use std::path::Path;
use std::process::Command;

use nexus_agents::GitError;
use nexus_agents::sandbox::remove_folder;
use nexus_domain::RepoId;
use nexus_rt::boxed;

use super::Checks;
use crate::environments::file_error;
use crate::error::{RepoError, blocking};

/// The folder beside a repository's workspaces with the parts that cannot be deleted.
const UNDELETABLE: &str = "undeletable";

impl Checks {
    /// Waits for a repository's running checks, and deletes their workspaces with the build caches.
    #[boxed]
    pub(crate) async fn delete_workspaces(&self, repo: &RepoId) -> Result<(), RepoError> {
        let slots = self.pool(repo).all().await;
        let folder = self.folder.join(repo.as_str());
        let delete = move || {
            let _slots = slots;
            let entries = fs::read_dir(&folder).into_iter().flatten().flatten();
            let mut paths = entries.map(|it| it.path()).filter(|it| !it.ends_with(UNDELETABLE));
            paths.try_for_each(|path| clear_away(&path))?;
            // `undeletable` may remain.
            remove_folder(&folder).ok();
            Ok(())
        };
        blocking(&self.context.jobs, delete).await
    }

    /// Returns a warning if checks have left files that only root can delete.
    pub(crate) fn undeletable_warning(&self, repo: &RepoId) -> Option<String> {
        let folder = self.folder.join(repo.as_str()).join(UNDELETABLE);
        fs::read_dir(&folder).ok()?.next().is_some().then(|| {
            format!(
                "checks have left files of another user, as a container that runs as root does: \
                 delete them with `sudo rm -rf {}`",
                nexus_vendors::install::quoted(&folder.to_string_lossy())
            )
        })
    }
}

/// Frees the path of a workspace. Whatever cannot be deleted moves to [`UNDELETABLE`].
pub(super) fn clear_away(workspace: &Path) -> Result<(), GitError> {
    let Err(error) = remove_folder(workspace) else { return Ok(()) };
    tracing::warn!(%error, "cannot delete all of {}", workspace.display());
    // Unlike the standard library, `rm` continues after an error. A build cache must not stay.
    Command::new("rm").args(["-rf", "--"]).arg(workspace).output().ok();
    if !workspace.exists() {
        return Ok(());
    }

    let parent = workspace.with_file_name(UNDELETABLE);
    let name = format!("{:016x}", u64::from_le_bytes(nexus_rt::unique_bytes()));
    let aside = parent.join(name);
    fs::create_dir_all(&parent).map_err(file_error(&parent))?;
    fs::rename(workspace, aside).map_err(file_error(workspace))
}
