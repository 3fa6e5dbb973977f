//! Reads where the agent's git stands, and copies the agent's commits into the replica.

use nexus_git::{Git, GitError};
use nexus_ids::CommitId;

use super::Workspace;
use super::private_git::Record;

/// The files that mark an unfinished operation other than a merge, each with its git command.
const OPERATIONS: [(&str, &str); 6] = [
    ("rebase-apply/applying", "am"),
    ("rebase-apply", "rebase"),
    ("rebase-merge", "rebase"),
    ("CHERRY_PICK_HEAD", "cherry-pick"),
    ("REVERT_HEAD", "revert"),
    ("sequencer", "cherry-pick"),
];

/// The commits on which a workspace's files build.
#[derive(Debug)]
pub(super) struct History {
    pub(super) head: CommitId,
    /// The other side of a merge in progress.
    pub(super) merge: Option<CommitId>,
    /// The tip from before a rebase in progress.
    pub(super) rebased: Option<CommitId>,
    /// The lines of a snapshot's message that describe its draft, stashes and branches.
    pub(super) other_work: String,
    /// Reads these commits, which the replica may lack; `None` if the agent's git is broken.
    pub(super) git: Option<Git>,
}

impl History {
    /// Returns a history with nothing in progress.
    pub(super) fn at(head: &CommitId) -> Self {
        Self {
            head: head.to_owned(),
            merge: None,
            rebased: None,
            other_work: String::new(),
            git: None,
        }
    }

    /// Returns `HEAD`, and the other side of a merge in progress.
    pub(super) fn tips(&self) -> Vec<&CommitId> {
        std::iter::once(&self.head).chain(&self.merge).collect()
    }
}

impl Workspace {
    /// Returns the agent's history, and the base of its files. The workspace knows that base better
    /// than the log, unless `logged` is a result of this workspace that has been published since.
    pub(super) fn history_and_base(
        &self,
        logged: &CommitId,
    ) -> Result<(History, CommitId), GitError> {
        let recorded = self.private.commit(Record::Base)?;
        let history = self.history(&recorded)?;
        let base = self.merged_base(&history, &recorded, logged)?;
        Ok((history, base))
    }

    /// Reads the agent's history. If the agent has broken its git, the files build on `base`.
    pub(super) fn history(&self, base: &CommitId) -> Result<History, GitError> {
        let agent = self.agent();
        let Some(git) = agent.open()? else { return Ok(History::at(base)) };
        let resolve = |name: Option<&str>| match name {
            Some(name) => git
                .line(&["rev-parse", "--verify", "--quiet", &format!("{name}^{{commit}}")])
                .map(|id| id.map(CommitId)),
            None => Ok(None),
        };
        let head = resolve(Some("HEAD"))?.unwrap_or_else(|| base.to_owned());
        let merge = resolve(agent.id_in("MERGE_HEAD").as_deref())?.filter(|merge| *merge != head);
        let rebased = agent.id_in("rebase-merge/orig-head");
        let rebased =
            resolve(rebased.or_else(|| agent.id_in("rebase-apply/orig-head")).as_deref())?
                .filter(|tip| *tip != head && Some(tip) != merge.as_ref());
        Ok(History { merge, rebased, git: Some(git), ..History::at(&head) })
    }

    /// Returns the git command that the agent began and did not finish, other than a merge.
    pub(super) fn unfinished_operation(&self) -> Option<&'static str> {
        OPERATIONS.iter().find(|(file, _)| self.agent().has(file)).map(|(_, command)| *command)
    }

    /// Returns the newest commit of `head` that the agent has merged in if it descends from `base`,
    /// or else `base`.
    pub(super) fn merged_base(
        &self,
        history: &History,
        base: &CommitId,
        head: &CommitId,
    ) -> Result<CommitId, GitError> {
        let tips = history.tips();
        let found = match &history.git {
            Some(git) if tips != [base] && head != base => git.line(
                &[
                    &["merge-base", head],
                    &tips.iter().map(|tip| tip.as_str()).collect::<Vec<_>>()[..],
                ]
                .concat(),
            )?,
            Some(_) | None => None,
        };
        // The agent can forge its objects, so the replica has to confirm the answer.
        if let Some(found) = found.map(CommitId).filter(|found| found != base)
            && self.replica.has(&found)?
            && self.replica.is_ancestor(&found, head)?
            && self.replica.is_ancestor(base, &found)?
        {
            return Ok(found);
        }
        Ok(base.to_owned())
    }

    /// Returns the part of a history that may leave the workspace, after copying it to the replica.
    /// `base` replaces a `HEAD` whose commits are invalid, or contain a secret or an included file.
    pub(super) fn import_history(
        &self,
        history: &History,
        base: &CommitId,
    ) -> Result<History, GitError> {
        let import = |commit: Option<&CommitId>| -> Result<Option<CommitId>, GitError> {
            match commit.zip(history.git.as_ref()) {
                Some((commit, git)) if self.import(git, commit, base)? => Ok(Some(commit.clone())),
                Some(_) | None => Ok(None),
            }
        };
        let head = import(Some(&history.head))?.unwrap_or_else(|| base.to_owned());
        let other = |commit: &CommitId| *commit != head;
        let merge = import(history.merge.as_ref())?.filter(other);
        let rebased = import(history.rebased.as_ref())?.filter(other);
        Ok(History { merge, rebased, ..History::at(&head) })
    }

    pub(super) fn import(
        &self,
        git: &Git,
        commit: &CommitId,
        base: &CommitId,
    ) -> Result<bool, GitError> {
        if commit == base {
            return Ok(true);
        }
        if self.replica.has(commit)? {
            // A move to a new base commits the files in the replica.
            return Ok(!self.replica.git().history_has_secret(base, commit)?);
        }
        let included = self.included()?;
        let touched = ["log", "-z", "--format=", "--name-only", "-c", commit, "--not", base, "--"];
        let import = || {
            if !included.is_empty() && !git.paths(&touched)?.is_disjoint(&included) {
                return Ok(false);
            }
            if git.history_has_secret(base, commit)? {
                return Ok(false);
            }
            self.replica.import_own(self.folder(), commit).map(|()| true)
        };
        match import() {
            Err(error) if !error.is_transient() => {
                tracing::warn!(%error, "an agent's commits are left out; its files are kept");
                Ok(false)
            }
            result => result,
        }
    }
}
