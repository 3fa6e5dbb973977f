//! Finds the commits that an agent has pulled from origin's target branch, which are not its work.
//!
//! Origin may drop such a commit before the node has seen it, so the evidence is a reflog in the
//! agent's own git. An agent that forges it only removes content from its result.

use nexus_git::{GitError, joined, scratch_folder};
use nexus_ids::CommitId;

use super::Workspace;
use super::apply::UNMERGED;
use super::history::History;

/// The references that the agent's fetches update. Its `origin/BRANCH` is the cluster's head.
pub(super) const FETCHED: &str = "refs/remotes/origin-fetched";

/// Pulled commits that a base lacks.
#[derive(Debug)]
pub enum Pulled {
    /// They follow the base, and end at this commit.
    AfterBase(CommitId),
    /// They end at these commits, and the base has others, such as those of a dependency.
    BesideBase(Vec<CommitId>),
}

impl Pulled {
    fn tips(&self) -> &[CommitId] {
        match self {
            Self::AfterBase(tip) => std::slice::from_ref(tip),
            Self::BesideBase(tips) => tips,
        }
    }
}

impl Workspace {
    /// Sets the task's target branch; `None` for that of the repository.
    #[must_use]
    pub fn with_target(self, target: Option<&str>) -> Self {
        Self { target: target.map(str::to_owned), ..self }
    }

    /// Returns whether the agent has run `git fetch` or `git pull`.
    pub fn has_fetched(&self) -> bool {
        self.agent().has("FETCH_HEAD")
    }

    /// Returns the pulled commits that a result would have. [`Self::move_to_base`] leaves them out.
    /// The arguments are those of [`Self::commit`].
    ///
    /// # Errors
    /// If the workspace does not exist, or git fails.
    pub fn pulled_commits(
        &self,
        logged: &CommitId,
        head: &CommitId,
    ) -> Result<Option<Pulled>, GitError> {
        let _lock = self.open()?;
        let (history, base) = self.history_and_base(logged)?;
        self.pulled(&history, &self.merged_base(&history, &base, head)?)
    }

    /// Returns the pulled commits of a history that `base` lacks.
    pub(super) fn pulled(
        &self,
        history: &History,
        base: &CommitId,
    ) -> Result<Option<Pulled>, GitError> {
        let Some(git) = history.git.as_ref() else {
            return Ok(None);
        };
        if !self.has_fetched() {
            return Ok(None);
        }
        let default = self.replica.target()?.map(|(name, _)| name);
        let Some(target) = self.target.clone().or(default) else { return Ok(None) };
        let name = format!("{FETCHED}/{target}");
        let walk = ["rev-list", "--walk-reflogs", "--max-count=1000", &name, "--"];
        let Some(fetched) = git.line(&walk)? else { return Ok(None) };
        let mut shared = String::new();
        for tip in history.tips() {
            let mut arguments = vec!["merge-base", "--all", tip, base];
            arguments.extend(fetched.lines());
            shared.extend(git.line(&arguments)?.map(|lines| lines + "\n"));
        }
        let mut arguments = vec!["merge-base", "--independent", base];
        arguments.extend(shared.lines());
        let newest: Vec<_> = git.text(&arguments)?.lines().map(CommitId::from).collect();
        Ok(match newest.as_slice() {
            [only] => (only != base).then(|| Pulled::AfterBase(only.clone())),
            all => Some(Pulled::BesideBase(all.iter().filter(|it| *it != base).cloned().collect())),
        })
    }

    /// Returns the commit from which the agent's own change begins: `base` with the pulled commits.
    /// `None` if those may not leave the workspace.
    pub(super) fn own_base(
        &self,
        history: &History,
        base: &CommitId,
    ) -> Result<Option<CommitId>, GitError> {
        let Some((pulled, git)) = self.pulled(history, base)?.zip(history.git.as_ref()) else {
            return Ok(Some(base.clone()));
        };
        let mut start = base.clone();
        for tip in pulled.tips() {
            if !self.import(git, tip, base)? {
                return Ok(None);
            }
            start = match pulled {
                Pulled::AfterBase(_) => tip.clone(),
                Pulled::BesideBase(_) => self.merge_with_markers(&start, tip)?,
            };
        }
        Ok(Some(start))
    }

    /// Merges two commits outside the workspace's files. Conflicts stay as markers, so that a move
    /// from the merge asks the agent about any resolution that differs from the new base.
    fn merge_with_markers(&self, ours: &CommitId, theirs: &CommitId) -> Result<CommitId, GitError> {
        let scratch = scratch_folder()?;
        let git = self.private.git().with_index(None)?.0.in_work_tree(scratch.path());
        git.run(&["read-tree", ours])?;
        // `merge-tree --write-tree` would need git 2.38.
        let shared = git.line(&["merge-base", "--all", ours, theirs])?.unwrap_or_default();
        let mut merge = vec!["merge-recursive"];
        merge.extend(shared.lines().chain(["--", ours, theirs]));
        if let Err(error) = git.run(&merge) {
            let conflicts = git.paths(&UNMERGED)?;
            if conflicts.is_empty() {
                return Err(error);
            }
            let stage = ["update-index", "--add", "--remove", "-z", "--stdin"];
            git.run_with_input(&stage, &joined(&conflicts))?;
        }
        self.commit_tree(&git.text(&["write-tree"])?, &[ours, theirs], "Merge the pulled commits")
    }

    /// Returns the reason to refuse a result that still has pulled commits.
    pub(super) fn refuse_pulled(
        &self,
        history: &History,
        base: &CommitId,
    ) -> Result<Option<String>, GitError> {
        let pulled = self.pulled(history, base)?;
        Ok(pulled.as_ref().and_then(|it| it.tips().first()).map(|tip| {
            format!(
                "you have pulled commit {tip}, which this task's base lacks: put only your own \
                 changes on top of {base}"
            )
        }))
    }
}
