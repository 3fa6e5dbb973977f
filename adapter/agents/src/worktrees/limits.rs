//! Tells a reviewer where a worktree's result falls short of a commit by the clone's owner.

use std::path::PathBuf;

use nexus_git::{Checkout, Git, GitError, listed};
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
        let outside = self.work_outside(git)?;
        if files.is_empty() {
            return Ok(Vec::from_iter(outside));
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
        let all = [outside, rules, large, self.unshared_commits(checkout, base)?];
        Ok(all.into_iter().flatten().collect())
    }

    /// Names the agent's stashes and branches that the result lacks. The clone shares both with its
    /// owner and other tasks, so only the reflogs tell whose they are.
    fn work_outside(&self, git: &Git) -> Result<Option<String>, GitError> {
        let reflog = |format: &str, name: &str| {
            git.line(&["log", "--walk-reflogs", "--no-show-signature", format, name, "--"])
        };
        let visited = reflog("--format=%H %gs", "HEAD")?.unwrap_or_default();
        let format = "--format=%(objectname) %(refname:strip=2)";
        let unmerged = git.line(&["for-each-ref", "--no-merged=HEAD", format, "refs/heads"])?;
        let tips = unmerged.iter().flat_map(|all| all.lines()).filter_map(|it| it.split_once(' '));
        let own = tips.filter(|(tip, _)| visited.contains(&format!("{tip} commit")));
        let branches: Vec<_> = own.map(|(_, name)| name).collect();
        let stashes = reflog("--format=%P %gs", "refs/stash")?.unwrap_or_default();
        let mut names = Vec::new();
        for (at, stash) in stashes.lines().enumerate() {
            // The commit below it comes first. The subject starts with "WIP on BRANCH:" or "On
            // BRANCH:", and names a detached HEAD "(no branch)".
            let start = stash.split(':').next().unwrap_or_default();
            let below = start.split(' ').next().unwrap_or_default();
            let branch = start.rsplit(' ').next().unwrap_or_default();
            let was_checked_out = visited.lines().any(|it| it.starts_with(below))
                && visited.lines().filter(|it| it.contains(" checkout: moving from ")).any(|it| {
                    start.ends_with("(no branch)") || it.ends_with(&format!(" to {branch}"))
                });
            if branch == self.branch || branches.contains(&branch) || was_checked_out {
                names.push(format!("stash@{{{at}}}"));
            }
        }
        names.extend(branches.iter().map(|name| format!("the branch {name}")));
        Ok(listed(names).map(|names| format!("Work that is not in the commit: {names}.")))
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
