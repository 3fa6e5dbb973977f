//! Where the worktree of a task is, what it builds on, and when it goes.

use std::collections::BTreeSet;
use std::path::Path;

use nexus_agents::GitError;
use nexus_agents::worktrees::{Groundwork, Worktree};
use nexus_domain::board::{self, Work};
use nexus_domain::tasks::{self, Task};
use nexus_domain::{Event, Fault, NodeId, Read};

use super::assignments::change;
use crate::service::Service;

/// On how many earlier tasks a worktree builds; older ones have been merged by then.
const EARLIER_MAX: usize = 64;

/// Returns the worktree of a task. Its folder is called as the project is, as agents are after it.
pub(super) fn worktree(trees: &Path, task: &Task, project: &str) -> Worktree {
    Worktree { folder: trees.join(name(task)).join(project), branch: branch(task), now: 0 }
}

/// Returns the results on which a task builds, each after those on which that does.
pub(super) fn groundwork(
    state: &impl Read,
    work: &Work,
    here: NodeId,
) -> Result<Vec<Groundwork>, Fault> {
    let (mut seen, mut next, mut found) = (BTreeSet::new(), work.needs.clone(), Vec::new());
    while let Some(id) = next.pop().filter(|_| seen.len() < EARLIER_MAX) {
        let Some(task) = tasks::task(state, id)?.filter(|_| seen.insert(id)) else { continue };
        let Some(earlier) = &task.work else { continue };
        next.splice(..0, earlier.needs.iter().copied());
        let shown = board::delivery(state, id)?.and_then(|step| step.evidence).unwrap_or_default();
        let has_changes = !shown.diff.is_empty() || !shown.files.is_empty();
        if has_changes && earlier.project == work.project {
            let branch =
                earlier.started.as_ref().filter(|it| it.node == here).map(|_| branch(&task));
            let name = format!("task {id} ({})", task.title.as_deref().unwrap_or_default());
            found.push((task.finished_tick, Groundwork { name, branch, diff: shown.diff }));
        }
    }
    found.sort_by_key(|(finished, _)| *finished);
    Ok(found.into_iter().map(|(_, result)| result).collect())
}

impl Service {
    /// Removes the worktrees of tasks when they are finished; their branches stay.
    pub(super) async fn clear_worktrees(&self, trees: &Path) {
        let (mut hints, mut failed) = (self.cluster.hints(), BTreeSet::new());
        loop {
            for tree in self.finished(trees) {
                let (folder, tree) = (tree.folder.clone(), self.dated(tree));
                if failed.contains(&folder) {
                    continue;
                }
                if let Err(why) = self.with_git(move || tree.remove()).await {
                    tracing::warn!("{} stays: {why}", folder.display());
                    failed.insert(folder);
                } else if let Some(around) = folder.parent() {
                    // What else somebody has put there stays.
                    std::fs::remove_dir(around).ok();
                }
            }
            change(&mut hints, |event| matches!(event, Event::Task { .. })).await;
        }
    }

    fn finished(&self, trees: &Path) -> Vec<Worktree> {
        let inside = |folder: &Path| {
            let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
            entries.filter_map(|entry| entry.file_name().into_string().ok()).collect::<Vec<_>>()
        };
        let of_folder = |folder: String| {
            let id = folder.split('-').nth(1)?.parse().ok()?;
            let task = self.cluster.read_local(|view| tasks::task(view, id)).ok()??;
            let project = inside(&trees.join(&folder)).pop()?;
            (task.status.is_finished() && name(&task) == folder)
                .then(|| worktree(trees, &task, &project))
        };
        inside(trees).into_iter().filter_map(of_folder).collect()
    }

    /// Returns a worktree whose commits are of now.
    pub(super) fn dated(&self, tree: Worktree) -> Worktree {
        Worktree { now: self.clock.wall_millis() / 1_000, ..tree }
    }

    /// Runs git where it holds up nothing else.
    pub(super) async fn with_git<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, GitError> + Send + 'static,
    ) -> Result<T, String> {
        let done = self.jobs.blocking("worktree", work).await.map_err(|error| error.to_string())?;
        done.map_err(|error| nexus_rt::error_chain(&error))
    }
}

/// Returns a name that the task of this number in another cluster does not have.
fn name(task: &Task) -> String {
    format!("task-{}-{:04x}", task.id, task.created_at & 0xffff)
}

fn branch(task: &Task) -> String {
    format!("nexus/{}", name(task))
}
