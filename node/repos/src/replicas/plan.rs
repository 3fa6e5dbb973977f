//! Reads the refs that a replica should have from the log.

use std::collections::{BTreeMap, BTreeSet};

use nexus_agents::repos::{LoggedRefs, TaskRefs};
use nexus_domain::command::repos::Stored;
use nexus_domain::repos::{self, Repository};
use nexus_domain::tasks::{self, CodeChange, Outcome, Stage, Task, Workflow};
use nexus_domain::{CommitId, Fault, NodeId, Read, RepoId, TaskId, cluster};

use super::sessions::{Reader, Share};
use super::withheld::is_withheld;

/// The tasks whose refs may be out of date. The target branches are always compared.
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
    /// The sessions whose refs stay if they are here, but which no machine would send.
    pub(super) unserved: BTreeSet<CommitId>,
    copies: BTreeMap<CommitId, Vec<NodeId>>,
}

impl Plan {
    /// Reads the plan of one machine; `None` if the cluster does not have the repository.
    pub(super) fn read(
        state: &dyn Read,
        repo: &RepoId,
        reader: &Reader,
        scope: &Scope,
    ) -> Result<Option<Self>, Fault> {
        let Some(row) = repos::repository(state, repo)? else { return Ok(None) };
        let mut plan = Self::default();
        plan.refs.has_all_tasks = scope.has_all_tasks;
        plan.refs.cluster = cluster::info(state)?.map(|info| info.cluster).unwrap_or_default();
        plan.add_targets(&row);
        if scope.has_all_tasks {
            for task in repos::tasks_of(state, repo) {
                let task = task?;
                plan.add_task(state, task.id, Some(task), &row, reader)?;
            }
        } else {
            for &id in &scope.tasks {
                plan.add_task(state, id, tasks::task(state, id)?, &row, reader)?;
            }
        }
        Ok(Some(plan))
    }

    fn add_targets(&mut self, row: &Repository) {
        let named = |branch: &String, head: &Stored| (branch.clone(), head.commit.clone());
        let refs = &mut self.refs;
        let others = row.branches.iter();
        refs.target = row.target.as_ref().map(|it| named(&it.branch, &it.head));
        refs.branches.extend(others.clone().map(|it| named(&it.branch, &it.head)));
        for target in row.target.iter().chain(others) {
            let rescued = target.rescued.iter();
            refs.branches.extend(rescued.map(|it| named(&it.branch, &it.head)));
            refs.pushes.extend(target.pushes.iter().map(|it| it.tip.commit.clone()));
        }
        for Stored { commit, copies } in target_commits(row) {
            self.copies.entry(commit.clone()).or_default().extend(copies);
        }
    }

    fn add_task(
        &mut self,
        state: &dyn Read,
        id: TaskId,
        task: Option<Task>,
        row: &Repository,
        reader: &Reader,
    ) -> Result<(), Fault> {
        let share = task.as_ref().map_or(Share::Denied, |task| reader.share_of(task));
        let is_suspect = task.as_ref().is_some_and(|task| may_have_dropped_commits(task, row));
        let tip = task.as_ref().and_then(|task| tip_of(task.workflow.as_ref()?).cloned());
        let code = task.and_then(|task| code_in(task, &row.id));
        let tip = if code.is_some() { tip.map(|tip| tip.commit) } else { None };
        let code = code.unwrap_or_default();
        let mut refs = TaskRefs { tip, ..task_refs(&code) };
        if share != Share::Denied {
            refs.session = code.checkpoint.as_ref().and_then(|it| it.session.clone());
        }
        if share == Share::Kept {
            self.unserved.extend(refs.session.clone());
        }
        let shows_unhooked_files = refs.tip != refs.result || !refs.rescued.is_empty();
        if code.purged_at.is_some() {
            refs = TaskRefs { is_withheld: true, ..TaskRefs::default() };
        } else if is_suspect && code.is_dropped() {
            refs.hide_branches();
        } else if shows_unhooked_files && is_withheld(state, id)? {
            refs.tip = refs.result.clone();
            refs.is_withheld = true;
            refs.others.extend(refs.rescued.drain(..).map(|(_, commit)| commit));
        }
        if code.is_dormant && code.landed.is_some() && !code.is_dropped() {
            // The target has its change, and the hidden refs keep its commits.
            refs.tip = None;
        }
        if let Some((session, checkpoint)) = refs.session.as_ref().zip(code.checkpoint.as_ref()) {
            self.copies.insert(session.clone(), checkpoint.files.copies.clone());
        }
        for Stored { commit, copies } in commits_of(&code) {
            self.copies.entry(commit.clone()).or_default().extend(copies);
        }
        refs.may_have_dropped_base = is_suspect;
        self.refs.tasks.insert(id, refs);
        Ok(())
    }

    /// Returns the machines that had any of these commits when their refs moved.
    pub(super) fn copies_of(&self, commits: &[CommitId]) -> Vec<NodeId> {
        commits.iter().filter_map(|commit| self.copies.get(commit)).flatten().copied().collect()
    }
}

/// The times at which targets last dropped a task, and their rescued heads.
pub(super) type Drops = Vec<(u64, Vec<CommitId>)>;

/// Returns the part of a repository's row whose change can hide the branch of any finished task.
pub(super) fn drops_of(row: &Repository) -> Drops {
    let targets = row.targets();
    let heads = targets.iter().flat_map(|target| target.rescued.iter());
    let rescued: Vec<CommitId> = heads.map(|it| it.head.commit.clone()).collect();
    targets.iter().filter_map(|target| Some((target.dropped_at?, rescued.clone()))).collect()
}

/// Returns whether a finished task existed when its target branch last dropped a task. An approved
/// change that a person has yet to merge is exempt, because its branch is still needed.
fn may_have_dropped_commits(task: &Task, row: &Repository) -> bool {
    let Some(work) = task.workflow.as_ref().filter(|it| it.repo().is_some()) else { return false };
    let is_unmerged = work.stage == Stage::Done
        && work.code.as_ref().is_some_and(|it| it.landed.is_none() && it.has_changes());
    let dropped_at = row.target_for(work.branch()).and_then(|target| target.dropped_at);
    task.status.is_finished() && !is_unmerged && dropped_at.is_some_and(|at| task.created_at <= at)
}

/// Returns the commit of a task's branch. An agent that asks or gives up submits only the base, so
/// the branch shows its checkpoint, unless the task is in progress and may be pushed to.
fn tip_of(work: &Workflow) -> Option<&Stored> {
    let is_unfinished = matches!(work.outcome(), Outcome::Question | Outcome::GaveUp)
        && !matches!(work.stage, Stage::InProgress | Stage::Merging | Stage::Done);
    let code = work.code.as_ref().filter(|code| is_unfinished && !code.has_changes());
    code.and_then(|code| Some(&code.checkpoint.as_ref()?.files)).or_else(|| work.branch_tip())
}

/// Returns a task's code, if it belongs to this repository.
pub(super) fn code_in(task: Task, repo: &RepoId) -> Option<CodeChange> {
    task.workflow?.code.filter(|code| code.repo == *repo)
}

/// Returns a task's refs, without its branch and its session.
pub(super) fn task_refs(code: &CodeChange) -> TaskRefs {
    let commit = |stored: &Stored| stored.commit.clone();
    let checkpoint = code.checkpoint.as_ref();
    let pushed = code.pull.as_ref().map(|pull| commit(&pull.tip));
    TaskRefs {
        base: code.base.as_ref().map(commit),
        checkpoint: checkpoint.map(|checkpoint| commit(&checkpoint.files)),
        session: None,
        result: code.result.as_ref().map(commit),
        tip: None,
        rescued: code.rescued.iter().map(|(name, stored)| (name.clone(), commit(stored))).collect(),
        others: approved_commits(code).chain(pushed).collect(),
        has_landed: code.landed.is_some(),
        is_withheld: false,
        may_have_dropped_base: false,
    }
}

/// Returns the commits that the log records for a repository, without the sessions.
pub(crate) fn logged_code(state: &dyn Read, row: &Repository) -> Result<BTreeSet<CommitId>, Fault> {
    code_of(row, &mut repos::tasks_of(state, &row.id))
}

/// Like [`logged_code`], without the commits of finished tasks.
pub(super) fn current_code(
    state: &dyn Read,
    row: &Repository,
) -> Result<BTreeSet<CommitId>, Fault> {
    code_of(row, &mut repos::unfinished_tasks_of(state, &row.id))
}

fn code_of(
    row: &Repository,
    tasks: &mut dyn Iterator<Item = Result<Task, Fault>>,
) -> Result<BTreeSet<CommitId>, Fault> {
    let mut commits: BTreeSet<_> = target_commits(row).map(|it| it.commit.clone()).collect();
    for task in tasks {
        if let Some(code) = code_in(task?, &row.id).filter(|code| code.purged_at.is_none()) {
            commits.extend(commits_of(&code).map(|stored| stored.commit.clone()));
            commits.extend(approved_commits(&code));
        }
    }
    Ok(commits)
}

/// Returns the heads, rescued heads and pending pushes of all target branches.
fn target_commits(row: &Repository) -> impl Iterator<Item = &Stored> {
    row.target.iter().chain(row.branches.iter()).flat_map(|target| {
        let rescued = target.rescued.iter().map(|rescued| &rescued.head);
        let pushes = target.pushes.iter().map(|batch| &batch.tip);
        std::iter::once(&target.head).chain(rescued).chain(pushes)
    })
}

/// Returns a task's commits whose copies the log records.
fn commits_of(code: &CodeChange) -> impl Iterator<Item = &Stored> {
    let checkpoint = code.checkpoint.as_ref().map(|checkpoint| &checkpoint.files);
    let rescued = code.rescued.iter().map(|(_, stored)| stored);
    let pushed = code.pull.as_ref().map(|pull| &pull.tip);
    code.base.iter().chain(checkpoint).chain(&code.result).chain(rescued).chain(pushed)
}

fn approved_commits(code: &CodeChange) -> impl Iterator<Item = CommitId> {
    code.approved.iter().flat_map(|it| [it.commits.base.clone(), it.commits.result.clone()])
}
