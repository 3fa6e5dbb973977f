//! Reads the refs that a replica should have from the log.

use std::collections::{BTreeMap, BTreeSet};

use nexus_agents::repos::{LoggedRefs, TaskRefs};
use nexus_domain::command::repos::Stored;
use nexus_domain::repos::{self, Target};
use nexus_domain::tasks::{self, Code, Outcome, Stage, Task, Work};
use nexus_domain::{CommitId, Fault, NodeId, Read, RepoId, TaskId};

/// The tasks whose refs may be out of date. The target branch is always compared.
#[derive(Debug, Clone, Default)]
pub(super) struct Scope {
    pub(super) has_all_tasks: bool,
    pub(super) tasks: BTreeSet<TaskId>,
}

impl Scope {
    pub(super) fn all() -> Self {
        Self { has_all_tasks: true, tasks: BTreeSet::new() }
    }

    pub(super) fn add(&mut self, other: Self) {
        self.has_all_tasks |= other.has_all_tasks;
        self.tasks.extend(other.tasks);
    }
}

/// The refs in a scope, and the machines that have their commits.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) refs: LoggedRefs,
    copies: BTreeMap<CommitId, Vec<NodeId>>,
}

impl Plan {
    /// Reads the plan of one machine; `None` if the cluster does not have the repository.
    pub(super) fn read(
        state: &dyn Read,
        repo: &RepoId,
        node: NodeId,
        scope: &Scope,
    ) -> Result<Option<Self>, Fault> {
        let Some(row) = repos::repository(state, repo)? else { return Ok(None) };
        let is_worker = repos::workers(state, repo)?.contains(&node);
        let mut plan = Self::default();
        plan.refs.has_all_tasks = scope.has_all_tasks;
        if let Some(Target { branch, head, .. }) = row.target {
            plan.copies.insert(head.commit.clone(), head.copies);
            plan.refs.target = Some((branch, head.commit));
        }
        if scope.has_all_tasks {
            for task in repos::tasks_of(state, repo) {
                let task = task?;
                plan.add_task(task.id, Some(task), repo, is_worker);
            }
        } else {
            for &id in &scope.tasks {
                plan.add_task(id, tasks::task(state, id)?, repo, is_worker);
            }
        }
        Ok(Some(plan))
    }

    fn add_task(&mut self, id: TaskId, task: Option<Task>, repo: &RepoId, is_worker: bool) {
        let tip = task.as_ref().and_then(|task| tip_of(task.work.as_ref()?).cloned());
        let code = task.and_then(|task| code_in(task, repo));
        let tip = tip.filter(|_| code.is_some()).map(|tip| tip.commit);
        let code = code.unwrap_or_default();
        let refs = TaskRefs { tip, ..task_refs(&code, is_worker) };
        if let Some((session, checkpoint)) = refs.session.as_ref().zip(code.checkpoint.as_ref()) {
            self.copies.insert(session.clone(), checkpoint.files.copies.clone());
        }
        for Stored { commit, copies } in commits_of(&code) {
            self.copies.entry(commit.clone()).or_default().extend(copies);
        }
        self.refs.tasks.insert(id, refs);
    }

    /// Returns the machines that had any of these commits when their refs moved.
    pub(super) fn copies_of(&self, commits: &[CommitId]) -> Vec<NodeId> {
        commits.iter().filter_map(|commit| self.copies.get(commit)).flatten().copied().collect()
    }
}

/// Returns the commit of a task's branch. An agent that asks or gives up submits only the base, so
/// the branch shows its checkpoint, unless the task is in progress and may be pushed to.
fn tip_of(work: &Work) -> Option<&Stored> {
    let is_unfinished = matches!(work.outcome(), Outcome::Question | Outcome::GaveUp)
        && !matches!(work.stage, Stage::InProgress | Stage::Merging | Stage::Done);
    let code = work.code.as_ref().filter(|code| is_unfinished && !code.has_changes());
    code.and_then(|code| Some(&code.checkpoint.as_ref()?.files)).or_else(|| work.branch_tip())
}

/// Returns a task's code, if it belongs to this repository.
pub(super) fn code_in(task: Task, repo: &RepoId) -> Option<Code> {
    task.work?.code.filter(|code| code.repo == *repo)
}

/// Returns a task's refs, without its branch. Only a worker's replica has the session.
pub(super) fn task_refs(code: &Code, is_worker: bool) -> TaskRefs {
    let commit = |stored: &Stored| stored.commit.clone();
    let checkpoint = code.checkpoint.as_ref();
    TaskRefs {
        base: code.base.as_ref().map(commit),
        checkpoint: checkpoint.map(|checkpoint| commit(&checkpoint.files)),
        session: checkpoint.filter(|_| is_worker).and_then(|checkpoint| checkpoint.session.clone()),
        result: code.result.as_ref().map(commit),
        tip: None,
        rescued: code.rescued.iter().map(|(name, stored)| (name.clone(), commit(stored))).collect(),
    }
}

/// Returns a task's commits, without its session.
pub(super) fn commits_of(code: &Code) -> impl Iterator<Item = &Stored> {
    let checkpoint = code.checkpoint.as_ref().map(|checkpoint| &checkpoint.files);
    let rescued = code.rescued.iter().map(|(_, stored)| stored);
    code.base.iter().chain(checkpoint).chain(&code.result).chain(rescued)
}
