//! Tells a reviewer where a worktree's result falls short of a commit by the clone's owner.

use std::path::PathBuf;

use nexus_git::{Checkout, GitError, listed};
use nexus_ids::CommitId;

use super::Worktree;

impl Worktree {
    /// Returns a sentence for each limit that affects a result with these changed files.
    pub(super) fn limits(
        &self,
        checkout: &Checkout,
        base: &CommitId,
        files: &[String],
    ) -> Result<Vec<String>, GitError> {
        let Checkout { git, config, common, .. } = checkout;
        if files.is_empty() {
            return Ok(Vec::new());
        }
        let has_hooks = config.get("core.hookspath").is_some()
            || ["pre-commit", "commit-msg"].iter().any(|it| common.join("hooks").join(it).exists());
        let is_on =
            |value: &str| ["true", "yes", "on", "1"].contains(&value.to_lowercase().as_str());
        let rules = (has_hooks || config.get("commit.gpgsign").is_some_and(is_on)).then(|| {
            "nexus neither signed the commit nor ran commit hooks; after `nexus repo add` it \
             does."
                .to_owned()
        });
        let filtered = git.filters_of(&files.iter().map(PathBuf::from).collect::<Vec<_>>())?;
        let large =
            filtered.into_iter().filter(|(_, filter)| filter == "lfs").map(|(path, _)| path);
        let large = listed(large).map(|names| {
            format!("The content of these Git LFS files is only in the worker's clone: {names}.")
        });
        let all = [rules, large, self.unshared_commits(checkout, base)?];
        Ok(all.into_iter().flatten().collect())
    }

    /// Describes the owner's commits below the task, which a merge of its branch would bring along.
    fn unshared_commits(
        &self,
        checkout: &Checkout,
        base: &CommitId,
    ) -> Result<Option<String>, GitError> {
        let git = &checkout.git;
        let Some(branch) = self.start_branch(git)? else { return Ok(None) };
        let Some(start) = git.line(&["merge-base", base, &format!("refs/heads/{branch}")])? else {
            return Ok(None);
        };
        for shared in ["origin/HEAD", "origin/main", "origin/master", "main", "master"] {
            if let Some(count) =
                git.line(&["rev-list", "--count", &start, "--not", shared, "--"])?
            {
                return Ok((count != "0").then(|| {
                    format!(
                        "The task started from the branch {branch}, whose commits that \
                             {shared} lacks ({count}) are not in this review."
                    )
                }));
            }
        }
        Ok(None)
    }
}
