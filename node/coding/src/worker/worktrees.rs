//! Creates and removes task worktrees, and finds the earlier results that they build on.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use nexus_agents::GitError;
use nexus_agents::worktrees::{DependencyResult, FinalTip, Worktree};
use nexus_domain::command::board::{Observation, Offer};
use nexus_domain::tasks::{self, Task, Work};
use nexus_domain::{Event, Fault, NodeId, Read};
use nexus_node_core::Context;
use nexus_rt::Jobs;

use super::assignments::{Assignment, Assignments, RETRY_DELAY, wait_for_event};
use crate::components::Components;
use crate::sessions::owners::SessionOwners;

/// Maximum number of earlier tasks that a worktree builds on. Older ones are assumed merged.
const DEPENDENCIES_MAX: usize = 64;

/// Manages the worktrees of this machine's tasks.
#[derive(Debug)]
pub(crate) struct Worktrees {
    context: Context,
    owners: Arc<SessionOwners>,
    assignments: Arc<Assignments>,
}

impl Worktrees {
    pub(crate) fn new(components: &Components, assignments: &Arc<Assignments>) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            owners: Arc::clone(&components.owners),
            assignments: Arc::clone(assignments),
        })
    }

    /// Prepares an assignment's worktree, and returns it with the names of earlier results that it
    /// lacks. `None` means that the caller must retry.
    pub(crate) async fn prepare(
        &self,
        assignment: &Assignment,
        offer: &Offer,
        root: &Path,
    ) -> Result<Option<(Worktree, Vec<String>)>, String> {
        let tree = self.with_current_time(worktree(root, &assignment.task, &offer.project));
        if self.assignments.has_moved(assignment) {
            return Ok(self.adopt(assignment, tree).await?.map(|tree| (tree, Vec::new())));
        }
        let node = self.context.cluster.node();
        let earlier = self
            .context
            .cluster
            .read_local(|view| dependency_results(view, &assignment.work, node));
        let earlier = earlier.map_err(|error| error.to_string())?;
        let (made, repository) = (tree.clone(), offer.folder.clone());
        let make =
            move || Ok((made.prepare(Path::new(&repository), &earlier)?, made.base_commit()?));
        let (missing, base) = run_git(&self.context.jobs, make).await?;
        if let Some(base) = base.filter(|base| assignment.work.base.as_ref() != Some(base)) {
            let report =
                || self.assignments.report(assignment, None, Observation::Prepared(base.clone()));
            while report().await.is_err() && self.assignments.is_current(assignment) {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
        Ok(Some((tree, missing)))
    }

    /// Removes the worktrees of tasks when they are finished; their branches stay.
    pub(crate) async fn remove_finished(&self, root: &Path) {
        let (mut hints, mut failed) = (self.context.cluster.hints(), BTreeSet::new());
        loop {
            for tree in self.finished(root) {
                let (folder, tree) = (tree.folder.clone(), self.with_current_time(tree));
                if failed.contains(&folder) {
                    continue;
                }
                let removed =
                    run_git(&self.context.jobs, move || tree.remove(&FinalTip::Latest)).await;
                for note in removed.iter().flatten() {
                    tracing::info!("{} was removed. {note}", folder.display());
                }
                if let Err(why) = removed {
                    tracing::warn!("{} stays: {why}", folder.display());
                    failed.insert(folder);
                } else if let Some(parent) = folder.parent() {
                    // The parent folder stays if it contains other files.
                    std::fs::remove_dir(parent).ok();
                }
            }
            wait_for_event(&mut hints, |event| matches!(event, Event::Task { .. })).await;
        }
    }

    /// Sets a worktree's commit timestamp to the current time.
    pub(crate) fn with_current_time(&self, tree: Worktree) -> Worktree {
        Worktree { now: self.context.clock.wall_millis() / 1_000, ..tree }
    }

    /// Adopts the folder that arrived with a moved agent; `None` while it is in transit.
    async fn adopt(
        &self,
        assignment: &Assignment,
        tree: Worktree,
    ) -> Result<Option<Worktree>, String> {
        let known = assignment.work.owner.as_ref().zip(assignment.work.base.clone());
        let (owner, base) = known.ok_or("the commit at which the agent started is unknown")?;
        let folder = self.owners.arrival_folder(owner).await.map_err(|error| error.to_string())?;
        let Some(folder) = folder else { return Ok(None) };
        let tree = Worktree { folder, ..tree };
        run_git(&self.context.jobs, move || tree.adopt(&base).map(|()| Some(tree))).await
    }

    fn finished(&self, root: &Path) -> Vec<Worktree> {
        let inside = |folder: &Path| {
            let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
            entries.filter_map(|entry| entry.file_name().into_string().ok()).collect::<Vec<_>>()
        };
        let of_folder = |folder: String| {
            let id = folder.split('-').nth(1)?.parse().ok()?;
            let task = self.context.cluster.read_local(|view| tasks::task(view, id)).ok()??;
            let project = inside(&root.join(&folder)).pop()?;
            (task.status.is_finished() && folder_name(&task) == folder)
                .then(|| worktree(root, &task, &project))
        };
        inside(root).into_iter().filter_map(of_folder).collect()
    }
}

/// Runs git on a blocking thread.
pub(crate) async fn run_git<T: Send + 'static>(
    jobs: &Jobs,
    work: impl FnOnce() -> Result<T, GitError> + Send + 'static,
) -> Result<T, String> {
    let done = jobs.blocking("worktree", work).await.map_err(|error| error.to_string())?;
    done.map_err(|error| nexus_rt::error_chain(&error))
}

/// Returns a task's worktree. The folder has the project's name, because agents are named after it.
fn worktree(root: &Path, task: &Task, project: &str) -> Worktree {
    let aside = root.with_file_name("coding").join("set-aside").join(folder_name(task));
    Worktree {
        folder: root.join(folder_name(task)).join(project),
        branch: branch_name(task),
        now: 0,
        aside,
    }
}

/// Returns the results that a task depends on, dependencies first.
fn dependency_results(
    state: &impl Read,
    work: &Work,
    here: NodeId,
) -> Result<Vec<DependencyResult>, Fault> {
    let (mut seen, mut next, mut found) = (BTreeSet::new(), work.needs.clone(), Vec::new());
    while let Some(id) = next.pop().filter(|_| seen.len() < DEPENDENCIES_MAX) {
        let Some(task) = tasks::task(state, id)?.filter(|_| seen.insert(id)) else { continue };
        let Some(earlier) = &task.work else { continue };
        next.splice(..0, earlier.needs.iter().copied());
        let shown =
            tasks::last_submission(state, id)?.and_then(|step| step.evidence).unwrap_or_default();
        let has_changes = !shown.diff.is_empty() || !shown.files.is_empty();
        if has_changes && earlier.project == work.project {
            let is_here = earlier.started.as_ref().is_some_and(|it| it.node == here)
                && tasks::moved_to(state, earlier)?.is_none();
            let revision = is_here.then(|| branch_name(&task));
            let name = format!("task {id} ({})", task.title.as_deref().unwrap_or_default());
            found.push((task.finished_tick, DependencyResult { name, revision, diff: shown.diff }));
        }
    }
    found.sort_by_key(|(finished, _)| *finished);
    Ok(found.into_iter().map(|(_, result)| result).collect())
}

/// Returns a task's folder name. The suffix distinguishes equal task ids of different clusters.
fn folder_name(task: &Task) -> String {
    format!("task-{}-{:04x}", task.id, task.created_at & 0xffff)
}

fn branch_name(task: &Task) -> String {
    format!("nexus/{}", folder_name(task))
}
