//! Makes a replica's refs follow those that the log records.
//!
//! | Ref | Commit |
//! | --- | --- |
//! | `refs/heads/BRANCH`, and `HEAD` | the head of a target branch; of the repository's own |
//! | `refs/heads/task/N` | a task's tip: its result or its checkpoint |
//! | `refs/heads/rescued/…` | work that would otherwise have been lost |
//! | `refs/nexus/tasks/N/…` | hidden: a task's base, checkpoint, session, result and so on |
//! | `refs/nexus/branches/…` | hidden: marks the other targets and rescued heads of the log |
//! | `refs/nexus/pushes/…` | hidden: the tip of a push whose outcome is unknown |

use std::collections::BTreeMap;
use std::fs;

use nexus_git::{GitError, at};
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
/// The prefix of the refs that tell the log's branches from those that only this replica has.
const LOGGED_BRANCHES: &str = "refs/nexus/branches/";
/// The prefix of the refs of pending pushes.
const PUSHES: &str = "refs/nexus/pushes/";
/// The file with the id of the cluster whose log the branches follow.
const CLUSTER: &str = "nexus-cluster";

/// The refs that the log records for a repository, or for some of its tasks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LoggedRefs {
    /// The cluster's id. A restore creates a new cluster, whose log may lack work that is here.
    pub cluster: String,
    /// The target branch and its head.
    pub target: Option<(String, CommitId)>,
    /// The other target branches and the rescued heads, with their commits.
    pub branches: Vec<(String, CommitId)>,
    /// The tips of pending pushes.
    pub pushes: Vec<CommitId>,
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
    /// Further commits that it needs, such as the approved ones.
    pub others: Vec<CommitId>,
    /// True if the change of its tip has landed, so that its branch may expire with it.
    pub has_landed: bool,
    /// True if its other branches are deleted even though they are not merged.
    pub is_withheld: bool,
    /// True if it has branches only while a target or a rescued head contains its base.
    pub may_have_dropped_base: bool,
}

impl TaskRefs {
    /// Deletes the task's branches. Their commits stay under hidden refs.
    pub fn hide_branches(&mut self) {
        self.tip = None;
        self.is_withheld = true;
        self.others.extend(self.rescued.drain(..).map(|(_, commit)| commit));
    }
}

impl LoggedRefs {
    /// Returns all refs except the branches that belong to no task.
    fn wanted(&self) -> Refs {
        let mut refs = Refs::new();
        for (task, own) in &self.tasks {
            let landed = if own.has_landed { own.tip.as_ref() } else { None };
            let named = [
                (format!("{TASK_REFS}{task}/base"), own.base.as_ref()),
                (format!("{TASK_REFS}{task}/checkpoint"), own.checkpoint.as_ref()),
                (format!("{TASK_REFS}{task}/session"), own.session.as_ref()),
                (format!("{TASK_REFS}{task}/result"), own.result.as_ref()),
                (format!("{TASK_REFS}{task}/landed"), landed),
                (format!("{TASK_BRANCHES}{task}"), own.tip.as_ref()),
            ];
            refs.extend(named.into_iter().filter_map(|(name, id)| Some((name, id?.clone()))));
            for (name, id) in &own.rescued {
                refs.insert(format!("{BRANCHES}{name}"), id.clone());
            }
            for id in &own.others {
                refs.insert(format!("{TASK_REFS}{task}/other-{id}"), id.clone());
            }
        }
        for (name, id) in &self.branches {
            refs.insert(format!("{LOGGED_BRANCHES}{name}"), id.clone());
        }
        refs.extend(self.pushes.iter().map(|id| (format!("{PUSHES}tip-{id}"), id.clone())));
        refs
    }

    /// Returns the branches that belong to no task.
    fn heads(&self) -> Refs {
        let heads = self.target.iter().chain(&self.branches);
        heads.map(|(name, id)| (format!("{BRANCHES}{name}"), id.clone())).collect()
    }

    /// Returns whether these records decide about a ref.
    fn covers(&self, name: &str) -> bool {
        let is_listed = task_of(name).is_some_and(|task| self.tasks.contains_key(&task));
        (is_task_ref(name) && (self.has_all_tasks || is_listed))
            || name.starts_with(LOGGED_BRANCHES)
            || name.starts_with(PUSHES)
    }
}

impl Replica {
    /// Moves the refs to the commits that the log records, and returns the commits that are missing
    /// here. The ref of a missing commit stays as it is.
    ///
    /// The branch of a task that the log does not record is deleted only if its work has landed.
    ///
    /// # Errors
    /// If git fails.
    pub fn follow(&self, log: &LoggedRefs) -> Result<Vec<CommitId>, GitError> {
        let log = &self.hide_dropped_bases(log)?;
        let refs = self.refs()?;
        let heads = log.heads();
        let mut wanted = log.wanted();
        let commits: Vec<_> = wanted.values().chain(heads.values()).cloned().collect();
        let missing = self.missing_given(&refs, &commits)?;
        let marker = self.folder.join(CLUSTER);
        let is_same_cluster = fs::read_to_string(&marker).is_ok_and(|id| id == log.cluster);
        if let Some((branch, _)) = &log.target {
            self.set_default_branch(branch)?;
        }
        let moves = |wanted: &Refs| -> RefUpdates {
            let moved = wanted.iter().filter(|(name, id)| refs.get(*name) != Some(*id));
            let here = moved.filter(|(_, id)| !missing.contains(id));
            here.map(|(name, id)| (name.clone(), Some(id.clone()))).collect()
        };
        let mut updates = moves(&heads);
        // Otherwise the log rescues heads. One that origin has dropped may contain a secret.
        if !is_same_cluster {
            let rescued = self.rescue_heads(&refs, &updates)?;
            updates.extend(rescued);
        }
        // A transaction of their own, so that a task's ref cannot make the heads fail.
        self.update_refs(&updates)?;
        let has_heads = heads.values().all(|head| !missing.contains(head));
        let mut updates = moves(&wanted);
        wanted.extend(heads);
        let mut branches = Vec::new();
        for name in refs.keys().filter(|name| !wanted.contains_key(*name)) {
            let task = task_of(name).and_then(|task| log.tasks.get(&task));
            let is_obsolete = (is_same_cluster && is_released(log, &refs, name))
                || task.is_some_and(|task| task.is_withheld)
                || (log.covers(name) && !name.starts_with(BRANCHES));
            if is_obsolete {
                updates.insert(name.clone(), None);
            } else if log.covers(name) {
                branches.push(name.as_str());
            }
        }
        if let Some((_, head)) = log.target.as_ref()
            && has_heads
            && !branches.is_empty()
        {
            let merged = format!("--merged={head}");
            let list = ["for-each-ref", "--format=%(refname)", &merged, BRANCHES];
            let merged = self.git().text(&list)?;
            branches.retain(|name| merged.lines().any(|merged| merged == *name));
            updates.extend(branches.into_iter().map(|name| (name.to_owned(), None)));
        }
        self.update_refs(&updates)?;
        if !is_same_cluster && has_heads && log.has_all_tasks {
            nexus_rt::write_atomic(&marker, log.cluster.as_bytes(), 0o600).map_err(at(&marker))?;
        }
        Ok(missing)
    }

    /// Returns the log's refs without the task branches that would serve dropped commits.
    fn hide_dropped_bases(&self, log: &LoggedRefs) -> Result<LoggedRefs, GitError> {
        let mut shown = log.clone();
        let suspects = log.tasks.values().filter(|task| task.may_have_dropped_base);
        let mut input: Vec<_> =
            suspects.filter_map(|it| Some(it.base.as_ref()?.to_string())).collect();
        if input.is_empty() {
            return Ok(shown);
        }
        input.extend(log.heads().values().map(|head| format!("^{head}")));
        let list = ["rev-list", "--ignore-missing", "--stdin"];
        let dropped = self.git().run_with_input(&list, input.join("\n").as_bytes())?;
        let dropped = String::from_utf8_lossy(&dropped);
        for task in shown.tasks.values_mut().filter(|task| task.may_have_dropped_base) {
            if task.base.as_ref().is_some_and(|base| dropped.contains(base.as_str())) {
                task.hide_branches();
            }
        }
        Ok(shown)
    }

    fn set_default_branch(&self, branch: &str) -> Result<(), GitError> {
        let name = format!("{BRANCHES}{branch}");
        let current = fs::read_to_string(self.folder.join("HEAD")).unwrap_or_default();
        if current.trim_end().strip_prefix("ref: ") != Some(name.as_str()) {
            self.repair_refs();
            self.git().run(&["symbolic-ref", "HEAD", &name])?;
        }
        Ok(())
    }

    /// Returns branches for the heads that these moves would lose. After an older backup is
    /// restored, only this replica may have them.
    fn rescue_heads(&self, refs: &Refs, moves: &RefUpdates) -> Result<RefUpdates, GitError> {
        let mut rescued = RefUpdates::new();
        for (name, new) in moves {
            if let Some((old, new)) = refs.get(name).zip(new.as_ref())
                && !self.is_ancestor(old, new)?
            {
                rescued.insert(format!("{RESCUED_BRANCHES}head-{old:.7}"), Some(old.clone()));
            }
        }
        Ok(rescued)
    }
}

/// Returns whether a branch that the log no longer has was deleted there, or is that of a landed
/// task. A change lands as a new commit, so git does not see the task's branch as merged.
fn is_released(log: &LoggedRefs, refs: &Refs, name: &str) -> bool {
    if let Some(task) = name.strip_prefix(TASK_BRANCHES) {
        return log.covers(name)
            && refs.get(&format!("{TASK_REFS}{task}/landed")) == refs.get(name);
    }
    let branch = if log.target.is_some() { name.strip_prefix(BRANCHES) } else { None };
    branch.is_some_and(|branch| refs.contains_key(&format!("{LOGGED_BRANCHES}{branch}")))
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
