//! Brings the results of earlier tasks into a new worktree.

use super::{Worktree, has};
use crate::git::{Checkout, GitError};

/// The result of a task that another task depends on.
#[derive(Debug, Clone)]
pub struct DependencyResult {
    /// The task's name.
    pub name: String,
    /// The commit or branch that holds the result.
    pub revision: Option<String>,
    /// The task's changes. They are applied only if the repository lacks the revision.
    pub diff: String,
}

impl Worktree {
    /// Applies results, and returns the names of those that conflict or are unavailable.
    ///
    /// Commits are merged first, because they may contain the diffs already.
    pub(super) fn apply_dependencies(
        &self,
        checkout: &Checkout,
        results: &[DependencyResult],
    ) -> Result<Vec<String>, GitError> {
        let git = &checkout.git;
        let added = format!("{}..HEAD", git.text(&["rev-parse", "HEAD"])?);
        let (mut missing, mut diffs) = (Vec::new(), Vec::new());
        let mut give_up = |result: &DependencyResult| {
            missing.push(result.name.clone());
            // No agent has worked here since the checkout: this discards only the conflict.
            git.run(&["reset", "-q", "--hard"]).map(drop)
        };
        for result in results {
            match &result.revision {
                Some(revision) if has(git, &format!("{revision}^{{commit}}"))? => {
                    if git.line(&["merge", "--ff", "--no-edit", revision])?.is_none() {
                        give_up(result)?;
                    }
                }
                Some(_) | None => diffs.push(result),
            }
        }
        for result in diffs {
            if !self.apply_diff(checkout, result, &added)? {
                give_up(result)?;
            }
        }
        Ok(missing)
    }

    /// Commits a diff, unless a commit in the range `added` has applied it. Returns false if the
    /// diff does not apply.
    fn apply_diff(
        &self,
        checkout: &Checkout,
        result: &DependencyResult,
        added: &str,
    ) -> Result<bool, GitError> {
        let git = &checkout.git;
        let end = if result.diff.ends_with('\n') { "" } else { "\n" };
        let diff = format!("{}{end}", result.diff);
        // A later task may have changed the same lines, so only the history can tell.
        let hash = git.run_with_input(&["hash-object", "--stdin"], diff.as_bytes())?;
        let trailer = format!("Nexus-Diff: {}", String::from_utf8_lossy(&hash).trim_end());
        let is_applied = !git.run(&["rev-list", "-1", "--grep", &trailer, added])?.is_empty()
            || git.run_with_input(&["apply", "--reverse", "--check"], diff.as_bytes()).is_ok();
        if is_applied {
            return Ok(true);
        }
        if git.run_with_input(&["apply", "--3way"], diff.as_bytes()).is_err() {
            return Ok(false);
        }
        self.commit(checkout, &format!("{}\n\n{trailer}", result.name)).map(|_| true)
    }
}
