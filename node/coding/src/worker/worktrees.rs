//! Creates and removes task worktrees, and finds the earlier results that they build on.

use std::collections::BTreeSet;
use std::path::Path;

use nexus_agents::GitError;
use nexus_agents::worktrees::{Groundwork, Worktree};
use nexus_domain::command::board::{Offer, Sighting};
use nexus_domain::tasks::{self, Task, Work};
use nexus_domain::{Event, Fault, NodeId, Read};

use super::agent_runs::PAUSE;
use super::assignments::{Assignment, Worker, change};

/// Maximum number of earlier tasks that a worktree builds on. Older ones are assumed merged.
const EARLIER_MAX: usize = 64;

/// Returns a task's worktree. The folder has the project's name, because agents are named after it.
fn worktree(trees: &Path, task: &Task, project: &str) -> Worktree {
    let aside = trees.with_file_name("coding").join("set-aside").join(name(task));
    Worktree { folder: trees.join(name(task)).join(project), branch: branch(task), now: 0, aside }
}

/// Returns the results that a task depends on, dependencies first.
fn groundwork(state: &impl Read, work: &Work, here: NodeId) -> Result<Vec<Groundwork>, Fault> {
    let (mut seen, mut next, mut found) = (BTreeSet::new(), work.needs.clone(), Vec::new());
    while let Some(id) = next.pop().filter(|_| seen.len() < EARLIER_MAX) {
        let Some(task) = tasks::task(state, id)?.filter(|_| seen.insert(id)) else { continue };
        let Some(earlier) = &task.work else { continue };
        next.splice(..0, earlier.needs.iter().copied());
        let shown = tasks::delivery(state, id)?.and_then(|step| step.evidence).unwrap_or_default();
        let has_changes = !shown.diff.is_empty() || !shown.files.is_empty();
        if has_changes && earlier.project == work.project {
            let is_here = earlier.started.as_ref().is_some_and(|it| it.node == here)
                && tasks::moved_to(state, earlier)?.is_none();
            let branch = is_here.then(|| branch(&task));
            let name = format!("task {id} ({})", task.title.as_deref().unwrap_or_default());
            found.push((task.finished_tick, Groundwork { name, branch, diff: shown.diff }));
        }
    }
    found.sort_by_key(|(finished, _)| *finished);
    Ok(found.into_iter().map(|(_, result)| result).collect())
}

impl Worker {
    /// Prepares an assignment's worktree, and returns it with the names of earlier results that it
    /// lacks. `None` means that the caller must retry.
    pub(crate) async fn workplace(
        &self,
        of: &Assignment,
        offer: &Offer,
        trees: &Path,
    ) -> Result<Option<(Worktree, Vec<String>)>, String> {
        let tree = self.dated(worktree(trees, &of.task, &offer.project));
        if self.has_moved(of) {
            return Ok(self.brought_along(of, tree).await?.map(|tree| (tree, Vec::new())));
        }
        let node = self.context.cluster.node();
        let earlier = self.context.cluster.read_local(|view| groundwork(view, &of.work, node));
        let earlier = earlier.map_err(|error| error.to_string())?;
        let (made, repository) = (tree.clone(), offer.folder.clone());
        let make = move || Ok((made.prepare(Path::new(&repository), &earlier)?, made.beginning()?));
        let (missing, base) = self.with_git(make).await?;
        if let Some(base) = base.filter(|base| of.work.base.as_ref() != Some(base)) {
            let tell = || self.tell(of, None, Sighting::Prepared(base.clone()));
            while tell().await.is_err() && self.stands(of) {
                tokio::time::sleep(PAUSE).await;
            }
        }
        Ok(Some((tree, missing)))
    }

    /// Returns whether an assignment's agent has come from another machine.
    pub(crate) fn has_moved(&self, of: &Assignment) -> bool {
        matches!(
            self.context.cluster.read_local(|view| tasks::moved_to(view, &of.work)),
            Ok(Some(_))
        )
    }

    /// Adopts the folder that arrived with a moved agent; `None` while it is in transit.
    async fn brought_along(
        &self,
        of: &Assignment,
        tree: Worktree,
    ) -> Result<Option<Worktree>, String> {
        let known = of.work.owner.as_ref().zip(of.work.base.clone());
        let (owner, base) = known.ok_or("where its agent began is not known")?;
        let folder =
            self.agents.owners.arrived_in(owner).await.map_err(|error| error.to_string())?;
        let Some(folder) = folder else { return Ok(None) };
        let tree = Worktree { folder, ..tree };
        self.with_git(move || tree.adopt(&base).map(|()| Some(tree))).await
    }

    /// Removes the worktrees of tasks when they are finished; their branches stay.
    pub(crate) async fn clear_worktrees(&self, trees: &Path) {
        let (mut hints, mut failed) = (self.context.cluster.hints(), BTreeSet::new());
        loop {
            for tree in self.finished(trees) {
                let (folder, tree) = (tree.folder.clone(), self.dated(tree));
                if failed.contains(&folder) {
                    continue;
                }
                let removed = self.with_git(move || tree.remove()).await;
                for note in removed.iter().flatten() {
                    tracing::info!("{} was removed. {note}", folder.display());
                }
                if let Err(why) = removed {
                    tracing::warn!("{} stays: {why}", folder.display());
                    failed.insert(folder);
                } else if let Some(around) = folder.parent() {
                    // The parent folder stays if it contains other files.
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
            let task = self.context.cluster.read_local(|view| tasks::task(view, id)).ok()??;
            let project = inside(&trees.join(&folder)).pop()?;
            (task.status.is_finished() && name(&task) == folder)
                .then(|| worktree(trees, &task, &project))
        };
        inside(trees).into_iter().filter_map(of_folder).collect()
    }

    /// Sets a worktree's commit timestamp to the current time.
    pub(crate) fn dated(&self, tree: Worktree) -> Worktree {
        Worktree { now: self.context.clock.wall_millis() / 1_000, ..tree }
    }

    /// Runs git on a blocking thread.
    pub(crate) async fn with_git<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, GitError> + Send + 'static,
    ) -> Result<T, String> {
        let done = self
            .context
            .jobs
            .blocking("worktree", work)
            .await
            .map_err(|error| error.to_string())?;
        done.map_err(|error| nexus_rt::error_chain(&error))
    }
}

/// Returns a task's folder name. The suffix distinguishes equal task ids of different clusters.
fn name(task: &Task) -> String {
    format!("task-{}-{:04x}", task.id, task.created_at & 0xffff)
}

fn branch(task: &Task) -> String {
    format!("nexus/{}", name(task))
}
