//! Asks git which commits a task has put on its target branch.
//!
//! The log's records do not say that. A task's commit lacks whatever the branch had already, and if
//! the branch had the whole change, the recorded commit is someone else's.

use nexus_agents::GitError;
use nexus_agents::repos::{LoggedCommit, Replica};
use nexus_domain::CommitId;
use nexus_domain::tasks::{CodeChange, Commits};

/// The number of a branch's commits that are searched for a rebased copy.
const SEARCHED_MAX: usize = 10_000;

/// A landed task.
pub(crate) struct Landed<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) code: &'a CodeChange,
    pub(crate) title: &'a str,
}

impl Landed<'_> {
    /// Returns the commits before and after the task's part of `head`; `None` if the task has added
    /// no commit, or git cannot tell which.
    pub(crate) fn change(
        &self,
        head: &CommitId,
        was_reopened: bool,
    ) -> Result<Option<Commits>, GitError> {
        if let Some(pull) = &self.code.pull {
            return self.merged_change(&pull.tip.commit, head, was_reopened);
        }
        let Some(whole) = self.code.commits() else { return Ok(None) };
        if self.code.landed.is_none() {
            return self.if_in(head, whole);
        }
        let own = self.own_commit()?;
        // Older releases landed several commits by fast-forward.
        if own
            .as_ref()
            .is_some_and(|it| it.id == whole.result && it.parents != [whole.base.clone()])
        {
            return Ok(Some(whole));
        }
        let result = self.describe(&whole.result)?;
        let later = self.replica.log(Some(&whole.base), head, SEARCHED_MAX)?;
        let same = later.iter().find(|it| own.as_ref().is_some_and(|own| own.id == it.id));
        // A rebase onto origin may have taken more away.
        let copy =
            || later.iter().find(|it| result.as_ref().is_some_and(|of| self.is_copy(it, of)));
        Ok(same.or_else(copy).or(own.as_ref()).and_then(change_of))
    }

    /// Returns the recorded commit if the merge queue has made it from the task's result.
    pub(crate) fn own_commit(&self) -> Result<Option<LoggedCommit>, GitError> {
        let Some((landed, result)) = self.code.landed.as_ref().zip(self.code.result.as_ref())
        else {
            return Ok(None);
        };
        let Some(result) = self.describe(&result.commit)? else { return Ok(None) };
        // Older releases made merge commits.
        let is_own =
            |it: &LoggedCommit| it.parents.get(1) == Some(&result.id) || self.is_copy(it, &result);
        Ok(self.describe(landed)?.filter(is_own))
    }

    /// Returns whether a commit has the author and a subject that the queue would give it.
    fn is_copy(&self, commit: &LoggedCommit, result: &LoggedCommit) -> bool {
        let message = self.code.change.as_ref().map_or(self.title, |it| &it.message);
        commit.author == result.author
            && (commit.subject == result.subject || message.lines().next() == Some(&commit.subject))
    }

    /// Returns the change that the merge of a pull request has made. `tip` is nexus's last push.
    fn merged_change(
        &self,
        tip: &CommitId,
        head: &CommitId,
        was_reopened: bool,
    ) -> Result<Option<Commits>, GitError> {
        let replica = self.replica;
        let landed = self.code.landed.as_ref().map(|it| self.describe(it)).transpose()?.flatten();
        // A merge commit also has the commits that reviewers added to the pull request.
        if let Some(landed) = &landed
            && let [before, merged] = landed.parents.as_slice()
            && replica.is_ancestor(tip, merged)?
            && !replica.is_ancestor(tip, before)?
        {
            return Ok(change_of(landed));
        }
        let Some(base) = replica.merge_base(head, tip)? else { return Ok(None) };
        if base == *tip {
            let described = self.describe(tip)?;
            // A fast-forward hides where the first of several rounds began.
            return Ok(if was_reopened { None } else { described.as_ref().and_then(change_of) });
        }
        let whole = Commits { base, result: tip.clone() };
        let Some(landed) = landed.filter(|it| it.id != *tip) else {
            return self.if_in(head, whole);
        };
        let proposed = replica.log(Some(&whole.base), tip, SEARCHED_MAX)?;
        let merged = replica.log(Some(&whole.base), &landed.id, SEARCHED_MAX)?;
        let is_proposed = |it: &&LoggedCommit| {
            proposed.iter().any(|own| own.author == it.author && own.subject == it.subject)
        };
        let rebased = merged.iter().skip_while(|it| !is_proposed(it)).take_while(is_proposed);
        let rebased: Vec<_> = rebased.collect();
        if let Some((last, first)) = rebased.first().zip(rebased.last()) {
            return Ok(change_of(first).map(|it| Commits { result: last.id.clone(), ..it }));
        }
        if landed.parents.len() == 1 {
            // The forge has squashed them.
            return Ok(change_of(&landed));
        }
        self.if_in(head, whole)
    }

    /// Returns a change if `head` has its result, or one commit with the very same diff.
    fn if_in(&self, head: &CommitId, change: Commits) -> Result<Option<Commits>, GitError> {
        let id = self.replica.change_id(&change.base, &change.result)?;
        let is_in = self.replica.is_ancestor(&change.result, head)?
            || self.replica.rival_changes(&change.result, head)?.contains(&id);
        Ok(is_in.then_some(change))
    }

    fn describe(&self, commit: &CommitId) -> Result<Option<LoggedCommit>, GitError> {
        if !self.replica.has(commit)? {
            return Ok(None);
        }
        Ok(self.replica.log(None, commit, 1)?.pop())
    }
}

/// Returns the change of a commit, which `git revert -m 1` would undo.
pub(crate) fn change_of(commit: &LoggedCommit) -> Option<Commits> {
    Some(Commits { base: commit.parents.first()?.clone(), result: commit.id.clone() })
}

#[cfg(test)]
mod tests {
    use nexus_domain::command::repos::Stored;
    use nexus_domain::tasks::PullRequest;

    use super::*;
    use crate::fixture::Fixture;

    #[test]
    fn change_is_what_the_landing_added_and_nothing_else() {
        let git = Fixture::new();
        let stored = |commit: &CommitId| Stored { commit: commit.clone(), copies: Vec::new() };
        let first = git.reword(&git.commit(&git.root, "cart", "one"), "Add a cart");
        let second = git.reword(&git.commit(&first, "total", "two"), "Add a total");
        let colleague = git.commit(&git.root, "tax", "tax");
        let merge = git.merge(&colleague, &second);
        let theirs = git.commit(&colleague, "total", "two");
        let first_copy = git.pick(&colleague, &first);
        let second_copy = git.pick(&first_copy, &second);
        let change = |landed: &CommitId, head: &CommitId, has_pull: bool| {
            let pull = PullRequest { tip: stored(&second), ..PullRequest::default() };
            let code = CodeChange {
                base: Some(stored(&first)),
                result: Some(stored(&second)),
                landed: Some(landed.clone()),
                pull: has_pull.then_some(pull),
                ..CodeChange::default()
            };
            let task = Landed { replica: &git.replica, code: &code, title: "Total" };
            task.change(head, true).unwrap().map(|it| [it.base, it.result])
        };
        for (what, landed, head, has_pull, before) in [
            ("an older release's merge", &merge, &merge, false, Some(&colleague)),
            ("the head had the change", &theirs, &theirs, false, None),
            ("applied to a newer head", &second_copy, &second_copy, false, Some(&first_copy)),
            ("rebased after landing", &second, &second_copy, false, Some(&first_copy)),
            ("a merged pull request", &merge, &merge, true, Some(&colleague)),
            ("a squashed one", &theirs, &theirs, true, Some(&colleague)),
            ("a rebased one", &second_copy, &second_copy, true, Some(&colleague)),
            ("a fast-forward of two rounds", &second, &second, true, None),
        ] {
            let expected = before.map(|before| [before.clone(), head.clone()]);
            assert_eq!(change(landed, head, has_pull), expected, "{what}");
        }
    }
}
