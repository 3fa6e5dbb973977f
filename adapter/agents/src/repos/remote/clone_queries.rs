//! Reads what `nexus repo add` needs to know about a clone before there is a replica.

use nexus_git::{Git, GitError};
use nexus_ids::CommitId;

use crate::repos::{OwnerClone, ProjectFile};

/// The maximum size of the project file.
const PROJECT_FILE_BYTES_MAX: u64 = 64 * 1024;

impl OwnerClone {
    /// Returns the commit that is checked out; `None` before the first commit.
    ///
    /// # Errors
    /// If git cannot be run.
    pub fn current_commit(&self) -> Result<Option<CommitId>, GitError> {
        Ok(Git::unconfined(self.root())
            .line(&["rev-parse", "--verify", "--quiet", "HEAD^{commit}"])?
            .map(CommitId))
    }

    /// Returns the URL of the remote `nexus`, even if the user added it.
    ///
    /// # Errors
    /// If git cannot be run.
    pub fn remote_url(&self) -> Result<Option<String>, GitError> {
        self.remote_setting("nexus", "url")
    }

    /// Returns the content of `.nexus.toml` in a commit, if it has that file.
    ///
    /// # Errors
    /// If git cannot be run, or the file is too large.
    pub fn project_file_at(&self, commit: &CommitId) -> Result<Option<Vec<u8>>, GitError> {
        let file = format!("{commit}:{}", ProjectFile::NAME);
        let result = Git::unconfined(self.root()).try_run(
            &["cat-file", "blob", &file],
            &[],
            PROJECT_FILE_BYTES_MAX,
        )?;
        if result.is_truncated {
            let name = ProjectFile::NAME;
            let limit = PROJECT_FILE_BYTES_MAX;
            return Err(GitError::Rejected(format!(
                "{name} is over {limit} bytes: make it smaller"
            )));
        }
        Ok((result.code == Some(0)).then_some(result.output))
    }
}
