//! The names of tasks' folders, and a lock for each task's folder.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};

use nexus_domain::TaskId;
use nexus_domain::tasks::{self, Task};
use nexus_node_core::Context;
use tokio::sync::OwnedMutexGuard;

use super::placeholders::Placeholders;
use crate::components::Components;

/// The folders in which this machine's agents work on tasks.
#[derive(Debug)]
pub(crate) struct Folders {
    context: Context,
    root: PathBuf,
    /// The removal of the folders directly below the root.
    pub(crate) placeholders: Arc<Placeholders>,
    locks: Mutex<BTreeMap<TaskId, Weak<tokio::sync::Mutex<()>>>>,
}

impl Folders {
    pub(crate) fn new(components: &Components) -> Arc<Self> {
        let context = components.context.clone();
        let root = components.repos.folders.tasks.clone();
        let placeholders = Placeholders::new(&components.runs, &root);
        Arc::new(Self { context, root, placeholders, locks: Mutex::default() })
    }

    /// Waits until no earlier attempt and no removal uses a task's folder.
    pub(crate) async fn lock(&self, task: TaskId) -> OwnedMutexGuard<()> {
        let lock = {
            let mut locks = nexus_rt::lock(&self.locks);
            locks.retain(|_, lock| lock.strong_count() > 0);
            let lock = locks.get(&task).and_then(Weak::upgrade).unwrap_or_default();
            locks.insert(task, Arc::downgrade(&lock));
            lock
        };
        lock.lock_owned().await
    }

    /// Returns a task's folder. The state machine derives its agent's name from this path.
    pub(crate) fn of(&self, task: &Task, project: &str) -> PathBuf {
        self.root.join(folder_name(task)).join(project)
    }

    /// Returns the folder for a task's files that are in no commit.
    pub(crate) fn aside(&self, task: &Task) -> PathBuf {
        let folder = self.context.data.join("coding/set-aside").join(folder_name(task));
        std::path::absolute(&folder).unwrap_or(folder)
    }

    /// Returns the task's folder that a path lies in.
    pub(crate) fn around(&self, path: &Path) -> Option<PathBuf> {
        let root = path.ancestors().find(|folder| folder.ends_with(tasks::WORKTREES))?;
        let mut names = path.strip_prefix(root).ok()?.iter();
        let is_own = root.canonicalize().ok()? == self.root.canonicalize().ok()?;
        is_own.then_some(self.root.join(names.next()?).join(names.next()?))
    }

    /// Returns the tasks that have a folder here, each with the folder's project.
    pub(crate) fn list(&self) -> Vec<(Task, String)> {
        let task_of = |name: &str| {
            let id = name.split('-').nth(1)?.parse().ok()?;
            let task = self.context.cluster.read_local(|view| tasks::task(view, id)).ok()??;
            (folder_name(&task) == name).then_some(task)
        };
        let mut found = Vec::new();
        for name in subfolders(&self.root) {
            let Some(task) = task_of(&name) else { continue };
            let mut names = subfolders(&self.root.join(name));
            // This folder lies beside a worktree of `task offer`.
            names.retain(|name| name != ".nexus");
            let projects: BTreeSet<_> = names.iter().map(|name| project_of(name)).collect();
            found.extend(projects.into_iter().map(|project| (task.clone(), project.to_owned())));
        }
        found
    }
}

/// Returns a task's folder name. The suffix distinguishes equal task ids of different clusters.
fn folder_name(task: &Task) -> String {
    format!("task-{}-{:04x}", task.id, task.created_at & 0xffff)
}

/// Returns the project of a task's subfolder. A workspace keeps its state in `.PROJECT.nexus`,
/// which is all that an interrupted removal may leave.
fn project_of(name: &str) -> &str {
    name.strip_prefix('.').and_then(|name| name.strip_suffix(".nexus")).unwrap_or(name)
}

fn subfolders(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    folders.filter_map(|entry| entry.file_name().into_string().ok()).collect()
}
