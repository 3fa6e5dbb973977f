//! The point from which a task started, and the base of its review.

use nexus_git::{Git, GitError};

use super::Worktree;

impl Worktree {
    /// Returns the branch that the owner had checked out when the task started; `None` for a folder
    /// that came from another machine.
    pub(super) fn start_branch(&self, git: &Git) -> Result<Option<String>, GitError> {
        let text = git.line(&["cat-file", "blob", &self.start_ref()])?.unwrap_or_default();
        Ok(text.lines().next().filter(|branch| !branch.is_empty()).map(str::to_owned))
    }

    /// Records that branch as the first line of a blob, which outlasts a restart and the worktree.
    pub(super) fn set_start_branch(&self, git: &Git, branch: Option<&str>) -> Result<(), GitError> {
        let text = format!("{}\n", branch.unwrap_or_default());
        let blob = git.run_with_input(&["hash-object", "-w", "--stdin"], text.as_bytes())?;
        let blob = String::from_utf8_lossy(&blob);
        git.run(&["update-ref", &self.start_ref(), blob.trim_end()]).map(drop)
    }

    /// Moves the base to the merge base with the branch from which the task started, and returns
    /// it. Commits that the agent merged from that branch then do not count as its changes.
    pub(super) fn update_base(&self, git: &Git) -> Result<String, GitError> {
        let merge_base = |other: &str| git.line(&["merge-base", "HEAD", other]);
        let recorded = git.text(&["rev-parse", "--verify", &self.base()])?;
        let mut base = merge_base(&recorded)?.unwrap_or(recorded);
        if let Some(branch) = self.start_branch(git)? {
            for prefix in ["refs/heads", "refs/remotes/origin"] {
                if let Some(common) = merge_base(&format!("{prefix}/{branch}"))?
                    && git.line(&["merge-base", "--is-ancestor", &common, &base])?.is_none()
                {
                    base = common;
                }
            }
        }
        git.run(&["update-ref", &self.base(), &base])?;
        Ok(base)
    }

    fn start_ref(&self) -> String {
        format!("refs/nexus/start/{}", self.branch)
    }
}
