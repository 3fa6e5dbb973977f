//! The point from which a task started, and the base of its review.

use super::Worktree;
use crate::git::{Git, GitError};

/// Facts from the creation of a task's branch. They are kept in the repository, as a blob with one
/// line for each, so that they outlast a restart and the worktree.
#[derive(Debug)]
pub(super) struct Start {
    /// The branch that the owner had checked out.
    pub(super) branch: Option<String>,
    /// The names of the dependencies that could not be applied.
    pub(super) missing: Vec<String>,
}

impl Worktree {
    /// Returns the recorded start. It is empty for a folder that came from another machine.
    pub(super) fn start(&self, git: &Git) -> Result<Start, GitError> {
        let text = git.line(&["cat-file", "blob", &self.start_ref()])?.unwrap_or_default();
        let mut lines = text.lines().map(str::to_owned);
        let branch = lines.next().filter(|branch| !branch.is_empty());
        Ok(Start { branch, missing: lines.collect() })
    }

    pub(super) fn set_start(&self, git: &Git, start: &Start) -> Result<(), GitError> {
        let branch = start.branch.as_deref().unwrap_or_default();
        let text = format!("{branch}\n{}", start.missing.join("\n"));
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
        if let Some(branch) = self.start(git)?.branch {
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
