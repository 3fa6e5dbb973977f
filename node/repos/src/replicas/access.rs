//! The rules for serving a repository to other members.
//!
//! Any member may read a repository that has a target branch. One that is only offered is served
//! to its holders, and to other members only as the diff of a task. Sessions go only to workers.

use nexus_agents::repos::Replica;
use nexus_domain::repos::{self, Repository};
use nexus_domain::{CommitId, Fault, NodeId, Read, RepoId, tasks};
use nexus_node_format::tasks::short_commit;
use nexus_raft::Cluster;

use super::plan::{logged_code, task_refs};
use super::protocol::Request;
use crate::error::RepoError;

/// A member's access to a repository.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Access {
    /// It may read the diffs of tasks.
    Diffs,
    /// It may read and send everything except sessions.
    Code,
    /// It may read and send everything.
    Sessions,
}

impl Access {
    fn of(row: &Repository, workers: &[NodeId], node: NodeId) -> Self {
        if workers.contains(&node) {
            Self::Sessions
        } else if row.target.is_some() || row.holder(node).is_some() {
            Self::Code
        } else {
            Self::Diffs
        }
    }
}

/// Checks a member's request against the local state. It runs git, so it blocks.
pub(super) fn check(
    cluster: &Cluster,
    replica: Option<&Replica>,
    from: NodeId,
    request: &Request,
) -> Result<(), RepoError> {
    let repo = request.repo();
    let (row, workers) = cluster.read_local(|view| {
        Ok((repos::repository(view, repo)?.unwrap_or_default(), repos::workers(view, repo)?))
    })?;
    let access = Access::of(&row, &workers, from);
    let commits = match request {
        Request::Diff { base, commit, approved, .. } if access == Access::Diffs => {
            let is_task_diff = cluster.read_local(|view| {
                Ok(is_task_diff(view, repo, base, commit)?
                    || is_submitted_diff(view, repo, base, commit)?)
            })?;
            let is_allowed = is_task_diff && approved.is_none();
            return allow(is_allowed, "these commits are not those of a task");
        }
        Request::Fetch { .. } | Request::Copy { .. } | Request::File { .. }
            if access == Access::Diffs =>
        {
            return allow(false, "it serves this repository only to machines that offer it");
        }
        Request::CloneFacts { .. } => {
            return allow(access == Access::Sessions, "it sends its tags only to workers");
        }
        Request::Copy { .. } => {
            // The sender stops asking once it has applied the removal.
            let removed = || RepoError::Unavailable("it does not hold this repository".to_owned());
            return row.holder(cluster.node()).map(drop).ok_or_else(removed);
        }
        Request::Fetch { wanted, .. } => wanted.commits.clone(),
        Request::File { commit, .. } => vec![commit.clone()],
        Request::Diff { base, commit, approved, .. } => {
            approved.iter().flatten().chain([base, commit]).cloned().collect()
        }
    };
    let Some(replica) = replica else { return Ok(()) };
    if access == Access::Sessions {
        return Ok(());
    }
    let logged = cluster.read_local(|view| logged_code(view, &row))?;
    for commit in commits.iter().filter(|commit| !logged.contains(*commit)) {
        // The repository's id is its root commit, from which no session descends.
        if replica.has(commit)?
            && !matches!(replica.is_ancestor(&repo.as_str().into(), commit), Ok(true))
        {
            let why = format!(
                "commit {} is not code, and sessions go only to workers",
                short_commit(commit)
            );
            return allow(false, &why);
        }
    }
    Ok(())
}

fn allow(is_allowed: bool, why_not: &str) -> Result<(), RepoError> {
    if is_allowed { Ok(()) } else { Err(RepoError::Invalid(why_not.to_owned())) }
}

/// Returns whether a task of a repository has this base, and this commit as its work.
fn is_task_diff(
    state: &dyn Read,
    repo: &RepoId,
    base: &CommitId,
    commit: &CommitId,
) -> Result<bool, Fault> {
    for task in repos::tasks_of(state, repo) {
        let Some(code) = task?.workflow.and_then(|work| work.code) else { continue };
        let refs = task_refs(&code, false);
        let is_work = [refs.result, refs.checkpoint].into_iter().flatten().any(|it| it == *commit);
        if is_work && refs.base.as_deref() == Some(base) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether a task of a repository has submitted this diff, or both commits on one base.
fn is_submitted_diff(
    state: &dyn Read,
    repo: &RepoId,
    from: &CommitId,
    to: &CommitId,
) -> Result<bool, Fault> {
    for task in repos::tasks_of(state, repo) {
        let mut submitted = Vec::new();
        for step in tasks::steps(state, task?.id) {
            submitted.extend(step?.commits);
        }
        if has_diff(&submitted, from, to) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Results on different bases do not count: their diff would show changes that are not the task's.
fn has_diff(submitted: &[tasks::Commits], from: &CommitId, to: &CommitId) -> bool {
    let has = |base: &CommitId, result: &CommitId| {
        submitted.iter().any(|it| it.base == *base && it.result == *result)
    };
    has(from, to) || submitted.iter().any(|it| it.result == *from && has(&it.base, to))
}

#[cfg(test)]
mod tests {
    use nexus_domain::repos::{Holder, Target};

    use super::*;

    #[test]
    fn submissions_are_compared_only_on_the_same_base() {
        let submitted = [("a", "1"), ("a", "2"), ("b", "3")]
            .map(|(base, result)| tasks::Commits { base: base.into(), result: result.into() });
        for (from, to) in [("a", "1"), ("1", "2"), ("b", "3")] {
            assert!(has_diff(&submitted, &from.into(), &to.into()), "{from}..{to}");
        }
        for (from, to) in [("a", "b"), ("2", "3"), ("a", "3"), ("1", "x")] {
            assert!(!has_diff(&submitted, &from.into(), &to.into()), "{from}..{to}");
        }
    }

    #[test]
    fn offered_repository_is_for_its_holders_and_sessions_are_for_workers() {
        let holders =
            [1, 2].map(|node| Holder { node: NodeId(node), ..Holder::default() }).to_vec();
        let offered = Repository { holders, ..Repository::default() };
        let each = |row: &Repository, workers: &[NodeId]| {
            [1, 2, 3].map(|node| Access::of(row, workers, NodeId(node)))
        };
        assert_eq!(each(&offered, &[]), [Access::Code, Access::Code, Access::Diffs]);
        let added = Repository { target: Some(Target::default()), ..offered };
        assert_eq!(each(&added, &[NodeId(1)]), [Access::Sessions, Access::Code, Access::Code]);
    }
}
