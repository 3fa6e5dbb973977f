//! Keeps unreviewed work off the branch of an accepted task.

use std::path::Path;

use nexus_git::{Checkout, Git, GitError};
use nexus_ids::CommitId;

use super::Worktree;

/// The commit at which a task's branch stays when its worktree is removed. Any other work moves to
/// a branch under `abandoned/`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FinalTip {
    /// All work in the worktree.
    Latest,
    /// The commit that [`Worktree::collect`] returned last.
    Collected,
    /// A result that was made elsewhere. Without its commit, the branch is deleted.
    Elsewhere(Option<CommitId>),
}

/// Lists the branches that keep unreviewed work of the task branches that match a glob pattern.
///
/// # Errors
/// If git cannot be run, or refuses the repository.
pub fn abandoned_branches(repository: &Path, pattern: &str) -> Result<Vec<String>, GitError> {
    let Some(Checkout { git, .. }) = Checkout::find(repository)? else { return Ok(Vec::new()) };
    let pattern = format!("refs/heads/abandoned/{pattern}");
    let names = git.run(&["for-each-ref", "--format=%(refname:strip=2)", &pattern])?;
    Ok(String::from_utf8_lossy(&names).lines().map(str::to_owned).collect())
}

/// Returns the tip of such a branch; `None` if its commits after `base` contain a secret, and so
/// must not leave this machine.
///
/// # Errors
/// If the repository lacks the branch or `base`, or git fails.
pub fn abandoned_tip(
    repository: &Path,
    branch: &str,
    base: &CommitId,
) -> Result<Option<CommitId>, GitError> {
    let Some(Checkout { git, .. }) = Checkout::find(repository)? else { return Ok(None) };
    let tip = git.text(&["rev-parse", "--verify", &format!("refs/heads/{branch}")])?;
    Ok((!git.history_has_secret(base, &tip)?).then_some(CommitId(tip)))
}

impl Worktree {
    /// Moves the branch to `tip`, and returns a sentence on where its other commits are kept.
    pub(super) fn set_final_tip(
        &self,
        git: &Git,
        tip: &FinalTip,
    ) -> Result<Option<String>, GitError> {
        let resolve = |revision: &str| {
            git.line(&["rev-parse", "--verify", "--quiet", &format!("{revision}^{{commit}}")])
        };
        let own = format!("refs/heads/{}", self.branch);
        let current = resolve(&own)?;
        let accepted = match tip {
            FinalTip::Latest => return Ok(None),
            FinalTip::Collected => resolve(&self.collected())?.or_else(|| current.clone()),
            FinalTip::Elsewhere(Some(commit)) => resolve(commit)?,
            FinalTip::Elsewhere(None) => None,
        };
        if current == accepted {
            return Ok(None);
        }
        // The files are compared with HEAD later, so HEAD must not follow the branch.
        git.run(&["update-ref", "--no-deref", "HEAD", "HEAD"])?;
        let base = resolve(&self.base())?;
        let mut note = None;
        if let Some(work) = current.filter(|current| Some(current) != base.as_ref()) {
            let branch = format!("abandoned/{}-{work:.7}", self.branch);
            git.run(&["update-ref", &format!("refs/heads/{branch}"), &work])?;
            note = Some(format!("Work that was not reviewed is on the branch {branch}."));
        }
        match accepted {
            Some(commit) => git.run(&["update-ref", &own, &commit])?,
            None => git.run(&["update-ref", "-d", &own])?,
        };
        Ok(note)
    }
}
