//! Brings the results of earlier tasks into a new worktree, and finds those that an old one lacks.

use nexus_git::{Checkout, Git, GitError};

use super::{Worktree, has};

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
        let mut missing = Vec::new();
        let mut diffs = Vec::new();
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

    /// Returns the names of the results that an existing worktree lacks: those that could not be
    /// applied, and those that were added or changed after its creation.
    pub(super) fn missing_dependencies(
        &self,
        git: &Git,
        results: &[DependencyResult],
    ) -> Result<Vec<String>, GitError> {
        let mut missing = Vec::new();
        for result in results {
            if let Some(revision) = &result.revision
                && git.line(&["merge-base", "--is-ancestor", revision, "HEAD"])?.is_some()
            {
                continue;
            }
            // The agent may have changed the same lines since, so the base is compared.
            let base = git.with_index(None)?.0;
            base.run(&["read-tree", &self.base()])?;
            if !Patch::new(git, result)?.is_applied(&base, "HEAD")? {
                missing.push(result.name.clone());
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
        let patch = Patch::new(git, result)?;
        if patch.is_applied(git, added)? {
            return Ok(true);
        }
        if git.run_with_input(&["apply", "--3way"], patch.text.as_bytes()).is_err() {
            return Ok(false);
        }
        self.commit(checkout, &format!("{}\n\n{}", result.name, patch.trailer)).map(|_| true)
    }
}

/// The diff of a result.
struct Patch {
    text: String,
    /// The line that marks the commit which applied it.
    trailer: String,
}

impl Patch {
    fn new(git: &Git, result: &DependencyResult) -> Result<Self, GitError> {
        let end = if result.diff.ends_with('\n') { "" } else { "\n" };
        let text = format!("{}{end}", result.diff);
        let hash = git.run_with_input(&["hash-object", "--stdin"], text.as_bytes())?;
        let trailer = format!("Nexus-Diff: {}", String::from_utf8_lossy(&hash).trim_end());
        Ok(Self { text, trailer })
    }

    /// Returns whether a commit in a range has applied it, or the index has its changes.
    fn is_applied(&self, git: &Git, range: &str) -> Result<bool, GitError> {
        let reverse = ["apply", "--cached", "--reverse", "--check"];
        let reversed = git.try_run(&reverse, self.text.as_bytes(), u64::MAX)?;
        // git only warns if a file's mode differs.
        let is_in_index = reversed.code == Some(0) && !reversed.errors.contains(" has type ");
        // A later task may have changed the same lines, so only the history can tell.
        Ok(!git.run(&["rev-list", "-1", "--grep", &self.trailer, range, "--"])?.is_empty()
            || is_in_index)
    }
}
