//! Makes a replica's refs follow those that the log records.
//!
//! | Ref | Commit |
//! | --- | --- |
//! | `refs/heads/BRANCH`, and `HEAD` | the head of the target branch |
//! | `refs/heads/task/N` | a task's tip: its result or its checkpoint |
//! | `refs/heads/rescued/…` | work that would otherwise have been lost |
//! | `refs/nexus/tasks/N/…` | hidden: a task's base, checkpoint, session and result |

use std::collections::BTreeMap;
use std::fs;

use nexus_git::GitError;
use nexus_ids::{CommitId, TaskId};

use super::Replica;
use super::refs::{RefUpdates, Refs};

/// The prefix of all branches.
const BRANCHES: &str = "refs/heads/";
/// The prefix of tasks' branches.
const TASK_BRANCHES: &str = "refs/heads/task/";
/// The prefix of branches with rescued work.
const RESCUED_BRANCHES: &str = "refs/heads/rescued/";
/// The prefix of tasks' hidden refs.
const TASK_REFS: &str = "refs/nexus/tasks/";

/// The refs that the log records for a repository, or for some of its tasks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LoggedRefs {
    /// The target branch and its head.
    pub target: Option<(String, CommitId)>,
    /// The refs of tasks, by number. A task that has expired has an empty entry.
    pub tasks: BTreeMap<TaskId, TaskRefs>,
    /// True if any task without an entry has expired. Otherwise its refs stay as they are.
    pub has_all_tasks: bool,
}

/// The commits of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TaskRefs {
    /// The commit from which it started.
    pub base: Option<CommitId>,
    /// The latest snapshot of its files.
    pub checkpoint: Option<CommitId>,
    /// The latest snapshot of its agent's session.
    pub session: Option<CommitId>,
    /// The submitted commit.
    pub result: Option<CommitId>,
    /// The commit of its branch: the result or the checkpoint.
    pub tip: Option<CommitId>,
    /// The branches with rescued work, and their commits.
    pub rescued: Vec<(String, CommitId)>,
}

impl LoggedRefs {
    fn task_refs(&self) -> Refs {
        let mut refs = Refs::new();
        for (task, TaskRefs { base, checkpoint, session, result, tip, rescued }) in &self.tasks {
            let named = [
                (format!("{TASK_REFS}{task}/base"), base.as_ref()),
                (format!("{TASK_REFS}{task}/checkpoint"), checkpoint.as_ref()),
                (format!("{TASK_REFS}{task}/session"), session.as_ref()),
                (format!("{TASK_REFS}{task}/result"), result.as_ref()),
                (format!("{TASK_BRANCHES}{task}"), tip.as_ref()),
            ];
            refs.extend(named.into_iter().filter_map(|(name, id)| Some((name, id?.clone()))));
            refs.extend(rescued.iter().map(|(name, id)| (format!("{BRANCHES}{name}"), id.clone())));
        }
        refs
    }

    /// Returns whether these records decide about a ref of a task.
    fn covers(&self, name: &str) -> bool {
        let is_target = |(branch, _): &(String, CommitId)| name == format!("{BRANCHES}{branch}");
        let is_listed = task_of(name).is_some_and(|task| self.tasks.contains_key(&task));
        is_task_ref(name)
            && (self.has_all_tasks || is_listed)
            && !self.target.as_ref().is_some_and(is_target)
    }
}

impl Replica {
    /// Moves the refs to the commits that the log records, and returns the commits that are missing
    /// here. The ref of a missing commit stays as it is.
    ///
    /// A branch that the log does not record is deleted only once it is merged.
    ///
    /// # Errors
    /// If git fails.
    pub fn follow(&self, log: &LoggedRefs) -> Result<Vec<CommitId>, GitError> {
        let (refs, wanted) = (self.refs()?, log.task_refs());
        let head = log.target.as_ref().map(|(_, head)| head);
        let commits: Vec<_> = wanted.values().chain(head).cloned().collect();
        let missing = self.missing_given(&refs, &commits)?;
        let head = head.filter(|head| !missing.contains(head));
        if let Some((branch, _)) = &log.target {
            self.set_target(&refs, branch, head)?;
        }
        let mut updates = RefUpdates::new();
        for (name, commit) in &wanted {
            if refs.get(name) != Some(commit) && !missing.contains(commit) {
                updates.insert(name.clone(), Some(commit.clone()));
            }
        }
        let obsolete = refs.keys().filter(|name| log.covers(name) && !wanted.contains_key(*name));
        let (mut branches, hidden): (Vec<_>, Vec<_>) =
            obsolete.partition(|name| name.starts_with(BRANCHES));
        match head {
            Some(head) if !branches.is_empty() => {
                let merged = format!("--merged={head}");
                let list = ["for-each-ref", "--format=%(refname)", &merged, BRANCHES];
                let merged = self.git().text(&list)?;
                branches.retain(|name| merged.lines().any(|merged| merged == name.as_str()));
            }
            _ => branches.clear(),
        }
        updates.extend(branches.into_iter().chain(hidden).map(|name| (name.clone(), None)));
        self.update_refs(&updates)?;
        Ok(missing)
    }

    /// Points `HEAD` to the target branch, and moves that if its head is here.
    fn set_target(
        &self,
        refs: &Refs,
        branch: &str,
        head: Option<&CommitId>,
    ) -> Result<(), GitError> {
        let name = format!("{BRANCHES}{branch}");
        let current = fs::read_to_string(self.folder.join("HEAD")).unwrap_or_default();
        if current.trim_end().strip_prefix("ref: ") != Some(name.as_str()) {
            self.repair_refs();
            self.git().run(&["symbolic-ref", "HEAD", &name])?;
        }
        let old = refs.get(&name);
        let Some(head) = head.filter(|head| old != Some(*head)) else { return Ok(()) };
        let mut updates = RefUpdates::from([(name.clone(), Some(head.clone()))]);
        // After an older backup is restored, only this replica may have the old head.
        if let Some(old) = old
            && !self.is_ancestor(old, head)?
        {
            let short = old.get(..7).unwrap_or_default();
            updates.insert(format!("{RESCUED_BRANCHES}head-{short}"), Some(old.clone()));
        }
        self.update_refs(&updates)
    }
}

/// Returns whether a ref is in one of the namespaces for tasks and rescued work.
pub(super) fn is_task_ref(name: &str) -> bool {
    after_task_prefix(name).is_some()
}

/// Returns the task that a ref belongs to.
pub(super) fn task_of(name: &str) -> Option<TaskId> {
    after_task_prefix(name)?.split(['/', '-']).next()?.parse().ok()
}

/// Returns whether a ref is a branch other than those of tasks.
pub(super) fn is_target_branch(name: &str) -> bool {
    name.starts_with(BRANCHES) && !is_task_ref(name)
}

fn after_task_prefix(name: &str) -> Option<&str> {
    [TASK_REFS, TASK_BRANCHES, RESCUED_BRANCHES].into_iter().find_map(|it| name.strip_prefix(it))
}
