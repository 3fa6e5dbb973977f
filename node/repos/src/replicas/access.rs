//! The rules for serving a repository to other members.
//!
//! Any member may read a repository that has a target branch. One that is only offered is served
//! to its holders, and to other members only as the diff of a task. Sessions follow the rules in
//! `sessions`.

use std::collections::BTreeSet;

use nexus_agents::repos::Replica;
use nexus_agents::repos::session::Manifest;
use nexus_domain::repos::{self, Repository};
use nexus_domain::{CommitId, Fault, NodeId, Read, RepoId, tasks};
use nexus_raft::Cluster;

use super::plan::{current_code, logged_code, task_refs};
use super::protocol::Request;
use super::sessions::{Reader, Share};
use crate::error::RepoError;

/// A member's access to a repository.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Access {
    /// It may read the diffs of tasks.
    Diffs,
    /// It may read and send everything except sessions.
    Code,
    /// It may also read the commits of checks and merges, and some sessions.
    Work,
}

impl Access {
    fn of(row: &Repository, workers: &[NodeId], node: NodeId) -> Self {
        if workers.contains(&node) {
            Self::Work
        } else if row.target.is_some() || row.holder(node).is_some() {
            Self::Code
        } else {
            Self::Diffs
        }
    }
}

/// Checks a member's request against the local state. It runs git, so it blocks.
///
/// Returns the commits that a fetch has to leave out. Refusing all of it would keep a machine from
/// the code whenever it is wrong about one session.
pub(super) fn check(
    cluster: &Cluster,
    replica: Option<&Replica>,
    from: NodeId,
    reader: &Reader,
    request: &Request,
) -> Result<Vec<CommitId>, RepoError> {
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
            return allow(access == Access::Work, "it sends its tags only to workers");
        }
        Request::Copy { .. } => {
            // The sender stops asking once it has applied the removal.
            let removed = || RepoError::Unavailable("it does not hold this repository".to_owned());
            return row.holder(cluster.node()).map(|_| Vec::new()).ok_or_else(removed);
        }
        Request::Fetch { wanted, .. } => wanted.commits.clone(),
        Request::File { commit, .. } => vec![commit.clone()],
        Request::Diff { base, commit, approved, .. } => {
            approved.iter().flatten().chain([base, commit]).cloned().collect()
        }
    };
    let Some(replica) = replica else { return Ok(Vec::new()) };

    let current = cluster.read_local(|view| current_code(view, &row))?;
    let mut logged = None;
    let mut served = None;
    let mut withheld = Vec::new();
    for commit in commits.into_iter().filter(|commit| !current.contains(commit)) {
        // The repository's id is its root commit, from which no session descends.
        if !replica.has(&commit)?
            || matches!(replica.is_ancestor(&repo.as_str().into(), &commit), Ok(true))
        {
            continue;
        }
        if served.is_none() {
            served = Some(cluster.read_local(|view| served_sessions(view, repo, reader))?);
        }

        // The session decides, not the commit: a newer checkpoint may have replaced that since.
        let is_allowed = match Manifest::read(replica, &commit) {
            Ok(Manifest { agent, session, .. }) => {
                let key = format!("{}:{session}", agent.id());
                served.as_ref().is_some_and(|served| served.contains(&key))
            }
            // A worker also checks the commits of a target branch that has another root.
            Err(_) => access == Access::Work && is_on_a_target(replica, &row, &commit),
        };
        if is_allowed {
            continue;
        }
        // This reads every finished task, so it comes last.
        if logged.is_none() {
            logged = Some(cluster.read_local(|view| logged_code(view, &row))?);
        }
        if logged.as_ref().is_none_or(|logged| !logged.contains(&commit)) {
            withheld.push(commit);
        }
    }

    if withheld.is_empty() || matches!(request, Request::Fetch { .. }) {
        return Ok(withheld);
    }
    allow(false, "it shows only the files of commits that are code")
}

fn allow(is_allowed: bool, why_not: &str) -> Result<Vec<CommitId>, RepoError> {
    if is_allowed { Ok(Vec::new()) } else { Err(RepoError::Invalid(why_not.to_owned())) }
}

/// Returns the sessions that a machine may fetch, each as `agent:id`.
fn served_sessions(
    state: &dyn Read,
    repo: &RepoId,
    reader: &Reader,
) -> Result<BTreeSet<String>, Fault> {
    let mut served = BTreeSet::new();
    for task in repos::unfinished_tasks_of(state, repo) {
        let task = task?;
        if reader.share_of(&task) == Share::Served {
            served.extend(task.workflow.and_then(|work| work.owner));
        }
    }
    Ok(served)
}

/// Returns whether a commit is in the history of a target branch, or continues one.
fn is_on_a_target(replica: &Replica, row: &Repository, commit: &CommitId) -> bool {
    row.targets().iter().any(|target| {
        let head = &target.head.commit;
        matches!(replica.is_ancestor(head, commit), Ok(true))
            || matches!(replica.is_ancestor(commit, head), Ok(true))
    })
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
        let refs = task_refs(&code);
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
    fn offered_repository_is_for_its_holders() {
        let holders =
            [1, 2].map(|node| Holder { node: NodeId(node), ..Holder::default() }).to_vec();
        let offered = Repository { holders, ..Repository::default() };
        let each = |row: &Repository, workers: &[NodeId]| {
            [1, 2, 3].map(|node| Access::of(row, workers, NodeId(node)))
        };
        assert_eq!(each(&offered, &[]), [Access::Code, Access::Code, Access::Diffs]);
        let added = Repository { target: Some(Target::default()), ..offered };
        assert_eq!(each(&added, &[NodeId(1)]), [Access::Work, Access::Code, Access::Code]);
    }
}
