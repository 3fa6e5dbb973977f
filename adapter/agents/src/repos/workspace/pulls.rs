//! Finds the commits that an agent has pulled from origin's target branch, which are not its work.
//!
//! Origin may drop such a commit before the node has seen it, so the evidence is a reflog in the
//! agent's own git. An agent that forges it only removes content from its result.

use nexus_git::GitError;
use nexus_ids::CommitId;

use super::Workspace;
use super::history::History;

/// The references that the agent's fetches update. Its `origin/BRANCH` is the cluster's head.
pub(super) const FETCHED: &str = "refs/remotes/origin-fetched";

/// Pulled commits that a base lacks.
#[derive(Debug)]
pub(super) enum Pulled {
    /// They follow the base, and end at this commit.
    AfterBase(CommitId),
    /// They end at these commits, and the base has others. Git cannot tell the task's change then.
    BesideBase(Vec<CommitId>),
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

    /// Moves the work onto `head` if the agent has pulled commits that `head` lacks, which leaves
    /// them out. The arguments are those of [`Self::move_to_base`].
    ///
    /// # Errors
    /// If the workspace does not exist, or git fails.
    pub fn drop_pulled_commits(
        &self,
        logged: &CommitId,
        head: &CommitId,
        title: &str,
    ) -> Result<(), GitError> {
        let pulled = {
            let _lock = self.open()?;
            let (history, base) = self.history_and_base(logged)?;
            self.pulled(&history, &self.merged_base(&history, &base, head)?)?
        };
        if let Some(Pulled::AfterBase(_)) = pulled {
            self.move_to_base(logged, head, title)?;
        }
        Ok(())
    }

    /// Returns the pulled commits of a history that `base` lacks.
    pub(super) fn pulled(
        &self,
        history: &History,
        base: &CommitId,
    ) -> Result<Option<Pulled>, GitError> {
        let Some(git) = history.git.as_ref().filter(|_| self.has_fetched()) else {
            return Ok(None);
        };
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

    /// Returns the commit from which the agent's own change begins, which is in the replica.
    pub(super) fn own_base(
        &self,
        history: &History,
        base: &CommitId,
    ) -> Result<CommitId, GitError> {
        match self.pulled(history, base)?.zip(history.git.as_ref()) {
            Some((Pulled::AfterBase(tip), git)) if self.import(git, &tip, base)? => Ok(tip),
            Some(_) | None => Ok(base.clone()),
        }
    }

    /// Returns a note on the pulled commits in a result, or refuses those that `head` lacks.
    pub(super) fn check_pulled(
        &self,
        history: &History,
        base: &CommitId,
        head: &CommitId,
    ) -> Result<Result<Option<String>, String>, GitError> {
        let tips = match self.pulled(history, base)? {
            None => return Ok(Ok(None)),
            Some(Pulled::AfterBase(tip)) => vec![tip],
            Some(Pulled::BesideBase(tips)) => tips,
        };
        for tip in tips {
            if !self.replica.has(&tip)? || !self.replica.is_ancestor(&tip, head)? {
                return Ok(Err(format!(
                    "you have pulled commit {tip}, which the target branch lacks: put only your \
                     own changes on top of {base}"
                )));
            }
        }
        Ok(Ok(Some("The diff includes commits that the agent has pulled from origin.".to_owned())))
    }
}
