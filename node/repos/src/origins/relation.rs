//! Compares origin's branch with the cluster's.

use nexus_agents::GitError;
use nexus_agents::repos::Replica;
use nexus_domain::CommitId;

/// The position of origin's tip relative to the head.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Relation {
    /// The head has all of origin's commits.
    Contained,
    /// The head can fast-forward to origin's tip.
    Ahead,
    /// Each has commits that the other lacks.
    Diverged,
    /// Origin has dropped commits. A merge or a push would bring them back unnoticed.
    Rewritten,
}

impl Relation {
    /// `recorded` is an earlier tip of origin that the head contains.
    pub(super) fn of(
        replica: &Replica,
        head: &CommitId,
        tip: &CommitId,
        recorded: Option<&CommitId>,
    ) -> Result<Self, GitError> {
        let Some(base) = replica.merge_base(head, tip)? else { return Ok(Self::Rewritten) };
        if let Some(recorded) = recorded.filter(|recorded| *recorded != tip)
            && !replica.is_ancestor(recorded, tip)?
        {
            // A person accepts a new history by merging it. A branch that was only reset to an
            // older commit is contained without anyone having decided that.
            let is_merged = base == *tip && !replica.is_ancestor(tip, recorded)?;
            return Ok(if is_merged { Self::Contained } else { Self::Rewritten });
        }
        Ok(if base == *tip {
            Self::Contained
        } else if base == *head {
            Self::Ahead
        } else {
            Self::Diverged
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;

    #[test]
    fn origin_is_contained_ahead_or_diverged() {
        let repo = Fixture::new();
        let root = &repo.root;
        let (ours, theirs) = (repo.commit(root, "ours", ""), repo.commit(root, "theirs", ""));
        let of =
            |head: &CommitId, tip: &CommitId| Relation::of(&repo.replica, head, tip, Some(root));
        assert_eq!(of(&ours, root).unwrap(), Relation::Contained);
        assert_eq!(of(root, &theirs).unwrap(), Relation::Ahead);
        assert_eq!(of(&ours, &theirs).unwrap(), Relation::Diverged);
    }

    #[test]
    fn rewritten_origin_counts_until_a_person_merges_it() {
        let repo = Fixture::new();
        let root = &repo.root;
        let (old, new) = (repo.commit(root, "old", ""), repo.commit(root, "new", ""));
        let of =
            |head: &CommitId, tip: &CommitId| Relation::of(&repo.replica, head, tip, Some(&old));
        assert_eq!(of(&old, &new).unwrap(), Relation::Rewritten);
        assert_eq!(of(&old, root).unwrap(), Relation::Rewritten, "reset to an older commit");
        assert_eq!(of(&repo.merge(&old, &new), &new).unwrap(), Relation::Contained);
    }
}
