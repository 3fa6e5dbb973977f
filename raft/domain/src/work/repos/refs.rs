//! The head of a repository, and the rules for everything that a ref consists of.

use alloc::collections::BTreeSet;
use alloc::format;

use nexus_ids::{CommitId, NodeId, RepoId};

use super::{Repository, Target, existing, save};
use crate::cluster;
use crate::conversation::conversations::node_state;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Read;
use crate::protocol::command::presence::NodeState;
use crate::protocol::command::repos::Stored;
use crate::protocol::limits::MEMBERS_MAX;
use crate::protocol::limits::repos::BRANCH_BYTES_MAX;
use crate::protocol::problem::Problem;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::texts;
use crate::work::consent::{self, Mover};

/// Checks the id of a commit: SHA-1 or SHA-256, in lower-case hexadecimal digits.
pub(crate) fn check_commit(field: &str, commit: &str) -> Result<(), Rejection> {
    let is_hex = commit.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    if is_hex && matches!(commit.len(), 40 | 64) {
        return Ok(());
    }
    Err(Rejection::invalid(field, "must be a commit id of 40 or 64 lower-case hex digits"))
}

/// Checks the name of a branch by the rules of `git check-ref-format --branch`. Every holder must
/// be able to create the ref.
pub(crate) fn check_branch(branch: &str) -> Result<(), Rejection> {
    let is_valid_part =
        |part: &str| !(part.is_empty() || part.starts_with('.') || part.ends_with(".lock"));
    let is_invalid = branch.len() > BRANCH_BYTES_MAX
        || !branch.split('/').all(is_valid_part)
        || !texts::is_plain(branch)
        || branch.contains([' ', '~', '^', ':', '?', '*', '[', '\\'])
        || branch.contains("..")
        || branch.contains("@{")
        || branch.starts_with('-')
        || branch.ends_with('.')
        || matches!(branch, "@" | "HEAD");
    if is_invalid {
        return Err(Rejection::invalid(
            "branch",
            "must be a valid git branch name of at most 200 bytes",
        ));
    }
    Ok(())
}

/// Checks that a machine holds a repository.
pub(crate) fn check_holder(repo: &Repository, node: NodeId) -> Result<(), Rejection> {
    if repo.holder(node).is_some() {
        return Ok(());
    }
    Err(Rejection::conflict(format!(
        "repo: this machine does not have {}; run `nexus repo add` in a clone of it",
        repo.name
    )))
}

/// Checks that a ref may move to a commit: it needs two copies whenever two holders are up.
///
/// A commit that the head or one of the `known` refs already names has passed this check.
pub(crate) fn check_stored(
    state: &dyn Read,
    repo: &Repository,
    stored: &Stored,
    known: &[&str],
) -> Result<(), CommandError> {
    check_commit("commit", &stored.commit)?;
    if !(1..=MEMBERS_MAX).contains(&stored.copies.len()) {
        return Err(Rejection::invalid("copies", "must name 1 to 128 machines").into());
    }
    let copies: BTreeSet<NodeId> = stored.copies.iter().copied().collect();
    let is_known = repo.stored_targets().any(|target| target.head.commit == stored.commit)
        || known.contains(&stored.commit.as_str());
    if repo.target.is_none() || is_known || copies.len() > 1 {
        return Ok(());
    }
    for holder in repo.holders.iter().filter(|holder| !copies.contains(&holder.node)) {
        if node_state(state, holder.node)? == NodeState::Up {
            return Err(Rejection::conflict(format!(
                "commit {:.7}: has no second copy, although {} is online; try again once that \
                 machine is reachable",
                stored.commit,
                cluster::display_name(state, holder.node)?
            ))
            .into());
        }
    }
    Ok(())
}

/// Moves the head of a repository by compare-and-set.
pub(crate) fn move_head(
    context: &mut Context<'_>,
    id: &RepoId,
    branch: Option<&str>,
    from: &CommitId,
    to: &Stored,
    movers: &[Mover],
) -> Result<Reply, CommandError> {
    let mut repo = existing(context.state, id)?;
    check_holder(&repo, context.node)?;
    let target = repo.target_mut(branch)?;
    if target.head.commit != *from {
        return Err(target.has_moved().into());
    }
    check_stored(context.state, &repo, to, &[])?;
    if to.commit != *from {
        repo.target_mut(branch)?.head = to.clone();
        consent::record_move(context, &mut repo, branch, movers)?;
        save(context, &repo)?;
    }
    Ok(Reply::Done)
}

pub(super) fn set_origin(
    context: &mut Context<'_>,
    id: &RepoId,
    tip: Option<CommitId>,
    problem: Option<Problem>,
) -> Result<Reply, CommandError> {
    tip.as_ref().map_or(Ok(()), |tip| check_commit("tip", tip))?;
    let mut repo = existing(context.state, id)?;
    check_holder(&repo, context.node)?;
    let target = repo.target_mut(None)?;
    target.origin_tip = tip.or(target.origin_tip.take());
    target.problem = problem;
    save(context, &repo)?;
    Ok(Reply::Done)
}

impl Target {
    /// Returns the refusal of a command that expects another head.
    pub(crate) fn has_moved(&self) -> Rejection {
        let branch = &self.branch;
        let head = &self.head.commit;
        Rejection::conflict(format!("head: has moved to {head:.7}; fetch {branch} and try again"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn branch_names_follow_the_rules_of_git() {
        for valid in ["main", "release/1.2", "größe", "a@b", "rescued/12-desk#2-1a2b3c4"] {
            assert_eq!(check_branch(valid), Ok(()), "{valid}");
        }
        let long = "a".repeat(BRANCH_BYTES_MAX + 1);
        for invalid in [
            "",
            "/a",
            "a/",
            "a//b",
            ".a",
            "a/.b",
            "a.lock",
            "a.lock/b",
            "a..b",
            "a.",
            "a b",
            "a\n",
            "a~1",
            "a^",
            "a:b",
            "a?",
            "a*",
            "a[",
            "a\\b",
            "a@{1}",
            "@",
            "HEAD",
            "-a",
            long.as_str(),
        ] {
            assert!(check_branch(invalid).is_err(), "{invalid:?}");
        }
    }
}
