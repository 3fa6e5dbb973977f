//! Compares a head with origin's tip, and finds the changes that origin lacks.

use std::collections::BTreeSet;

use nexus_agents::GitError;
use nexus_agents::repos::{OwnerClone, Replica};
use nexus_domain::CommitId;
use nexus_domain::tasks::Commits;

/// The largest rewrite, in commits, that is searched for rebased copies of landed commits.
const REBASED_MAX: usize = 500;

/// The relation of a head to origin's tip.
#[derive(Debug, Clone)]
pub(super) struct Relation {
    /// The head's commits that origin never had, oldest first and each with its parents.
    pub(super) own: Vec<(CommitId, Vec<CommitId>)>,
    /// True if the head has commits that origin once had and has dropped.
    pub(super) has_dropped: bool,
    /// True if origin's tip is an ancestor of the head.
    pub(super) contains_tip: bool,
}

/// Two ways to apply a head's own changes.
#[derive(Debug)]
pub(super) struct Plan {
    /// The commits of which origin has no copy, without merges.
    pub(super) steps: Vec<Commits>,
    /// All own commits as one change.
    pub(super) sum: Commits,
    /// The message of that change.
    pub(super) message: String,
}

impl Relation {
    /// Compares two commits of the replica. `seen` has earlier tips of origin's branch.
    pub(super) fn of(
        owner: &OwnerClone,
        replica: &Replica,
        [head, tip]: [&CommitId; 2],
        mut seen: Vec<CommitId>,
    ) -> Result<Self, GitError> {
        let ahead = owner.commits_beyond(replica, head, std::slice::from_ref(tip))?;
        if ahead.is_empty() {
            return Ok(Self { own: ahead, has_dropped: false, contains_tip: head == tip });
        }
        seen.push(tip.clone());
        let own = owner.commits_beyond(replica, head, &seen)?;
        let has_dropped = own.len() < ahead.len();
        Ok(Self { own, has_dropped, contains_tip: replica.is_ancestor(tip, head)? })
    }

    pub(super) fn has_merges(&self) -> bool {
        self.own.iter().any(|(_, parents)| parents.len() > 1)
    }

    /// Plans a replay; `None` if the own changes cannot be told from those that origin has had.
    pub(super) fn plan(
        &self,
        replica: &Replica,
        [head, tip]: [&CommitId; 2],
    ) -> Result<Option<Plan>, GitError> {
        let Some(base) = self.base(replica)? else { return Ok(None) };
        let message = replica.subjects(&base, head)?.join("\n\n");
        let steps = self.missing_changes(replica, replica.rival_changes(head, tip)?)?;
        Ok(Some(Plan { steps, sum: Commits { base, result: head.clone() }, message }))
    }

    /// Returns the ancestor of the head that contains all commits but the own ones.
    fn base(&self, replica: &Replica) -> Result<Option<CommitId>, GitError> {
        let own: BTreeSet<_> = self.own.iter().map(|(commit, _)| commit).collect();
        let parents = self.own.iter().flat_map(|(_, parents)| parents);
        let published: Vec<_> = parents.filter(|parent| !own.contains(parent)).collect();
        let Some(mut base) = published.first().copied() else { return Ok(None) };
        for &commit in published.iter().skip(1) {
            if replica.is_ancestor(base, commit)? {
                base = commit;
            }
        }
        for commit in published {
            if commit != base && !replica.is_ancestor(commit, base)? {
                return Ok(None);
            }
        }
        Ok(Some(base.clone()))
    }

    /// Leaves out the commits that origin has rebased or squashed into one of these changes.
    fn missing_changes(
        &self,
        replica: &Replica,
        mut theirs: Vec<String>,
    ) -> Result<Vec<Commits>, GitError> {
        let mut take_copy = |base: &CommitId, result: &CommitId| -> Result<bool, GitError> {
            if theirs.is_empty() {
                return Ok(false);
            }
            let id = replica.change_id(base, result)?;
            let found = theirs.iter().position(|known| *known == id);
            Ok(found.map(|at| theirs.swap_remove(at)).is_some())
        };
        let mut missing = Vec::<Commits>::new();
        let is_linear = !self.has_merges();
        for (commit, parents) in &self.own {
            let [parent] = parents.as_slice() else { continue };
            if take_copy(parent, commit)? {
                continue;
            }
            let start = if is_linear { missing.first() } else { None };
            if start.map_or(Ok(false), |first| take_copy(&first.base, commit))? {
                missing.clear();
            } else {
                missing.push(Commits { base: parent.clone(), result: commit.clone() });
            }
        }
        Ok(missing)
    }
}

/// Returns those of the `landed` commits that the head has, and whose changes `tip` lacks.
/// The head may have a rebased copy instead. Its `kept` commits are not lost.
pub(super) fn lost_commits(
    owner: &OwnerClone,
    replica: &Replica,
    [head, tip]: [&CommitId; 2],
    landed: &BTreeSet<CommitId>,
    kept: &[CommitId],
) -> Result<Vec<CommitId>, GitError> {
    let mut dropped = owner.commits_beyond(replica, head, std::slice::from_ref(tip))?;
    dropped.retain(|(commit, _)| !kept.contains(commit));
    if dropped.is_empty() || replica.tree_at(head, "")? == replica.tree_at(tip, "")? {
        return Ok(Vec::new());
    }
    let copies = replica.rival_changes(head, tip)?;
    let mut lost = Vec::new();
    let mut others = Vec::new();
    for (commit, parents) in &dropped {
        let is_landed = landed.contains(commit);
        if !is_landed && dropped.len() > REBASED_MAX {
            continue;
        }
        let id = parents.first().map(|parent| replica.change_id(parent, commit)).transpose()?;
        match id {
            Some(id) if copies.contains(&id) => {}
            _ if is_landed => lost.push(commit.clone()),
            id => others.extend(id),
        }
    }
    if others.is_empty() {
        return Ok(lost);
    }
    for commit in landed {
        if replica.has(commit)?
            && !replica.is_ancestor(commit, head)?
            && let Some(parent) = replica.parents(commit)?.first()
            && others.contains(&replica.change_id(parent, commit)?)
        {
            lost.push(commit.clone());
        }
    }
    Ok(lost)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;

    fn relation(repo: &Fixture, commits: [&CommitId; 2], seen: &CommitId) -> Relation {
        let owner = OwnerClone::open(&repo.folder.path().join("clone")).unwrap();
        let unknown = CommitId("1".repeat(40));
        Relation::of(&owner, &repo.replica, commits, vec![seen.clone(), unknown]).unwrap()
    }

    fn steps(repo: &Fixture, commits: [&CommitId; 2], seen: &CommitId) -> Vec<CommitId> {
        let plan = relation(repo, commits, seen).plan(&repo.replica, commits).unwrap().unwrap();
        plan.steps.into_iter().map(|step| step.result).collect()
    }

    #[test]
    fn commit_that_origin_has_dropped_is_never_replayed() {
        let repo = Fixture::new();
        let key = repo.commit(&repo.root, "key", "secret");
        let own = repo.commit(&key, "own", "");
        let amended = repo.commit(&repo.root, "new", "");
        for tip in [&repo.root, &amended] {
            let followed = relation(&repo, [&key, tip], &key);
            assert!(followed.own.is_empty() && followed.has_dropped);
            assert_eq!(steps(&repo, [&own, tip], &key), std::slice::from_ref(&own));
        }
        let both = [&repo.merge(&own, &amended), &amended];
        assert!(relation(&repo, both, &key).plan(&repo.replica, both).unwrap().is_none());
    }

    #[test]
    fn changes_are_recognised_after_a_rebase_or_a_squash() {
        let repo = Fixture::new();
        let first = repo.commit(&repo.root, "cart", "one\n");
        let second = repo.commit(&first, "cart", "one\ntwo\n");
        let head = repo.commit(&second, "tax", "");
        let theirs = repo.commit(&repo.root, "news", "");
        let missing = |copied: &str| {
            let tip = repo.commit(&repo.commit(&theirs, "cart", copied), "cart", "edited\n");
            steps(&repo, [&head, &tip], &repo.root)
        };
        assert_eq!(missing("one\n"), [second, head.clone()]);
        assert_eq!(missing("one\ntwo\n"), std::slice::from_ref(&head));
        assert_eq!(missing("one \n").len(), 3);
    }

    #[test]
    fn merges_of_origin_are_left_out() {
        let repo = Fixture::new();
        let own = repo.commit(&repo.root, "own", "");
        let tip = repo.commit(&repo.root, "news", "");
        let commits = [&repo.merge(&own, &tip), &tip];
        let plan = relation(&repo, commits, &tip).plan(&repo.replica, commits).unwrap().unwrap();
        assert_eq!(plan.sum.base, tip);
        assert_eq!(steps(&repo, commits, &tip), [own]);
    }
}
