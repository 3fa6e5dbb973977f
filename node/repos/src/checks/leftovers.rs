//! Deletes the files that checks have left of a purged task.

use nexus_agents::sandbox::remove_folder;
use nexus_domain::RepoId;
use nexus_rt::boxed;

use super::Checks;
use crate::environments::file_error;
use crate::error::{RepoError, blocking};

impl Checks {
    /// Waits for a repository's running checks, and deletes their workspaces with the build caches.
    #[boxed]
    pub(crate) async fn delete_workspaces(&self, repo: &RepoId) -> Result<(), RepoError> {
        let slots = self.pool(repo).all().await;
        let folder = self.folder.join(repo.as_str());
        let delete = move || {
            let _slots = slots;
            remove_folder(&folder).map_err(file_error(&folder))
        };
        blocking(&self.context.jobs, delete).await
    }
}
