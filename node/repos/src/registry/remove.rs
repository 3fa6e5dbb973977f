//! Removes a repository from this machine without losing a commit.
//!
//! The replica is deleted only if other machines have all of its branches. Otherwise a copy is set
//! aside, where a later `repo add` cannot move its refs.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use nexus_agents::GitError;
use nexus_agents::repos::{OwnerClone, Replica};
use nexus_contract::ApiError;
use nexus_contract::repos::Removed;
use nexus_domain::command::repos::{RepoCommand, Stored};
use nexus_domain::tasks::{self, Stage, Task};
use nexus_domain::{CommitId, Fault, NodeId, RepoId, repos};
use nexus_node_core::errors;
use nexus_node_core::machines::Machines;
use nexus_node_format::{join_names, time};
use nexus_rt::boxed;

use super::needed::{Needed, needed_commits};
use super::{Entry, Registry, check_person};
use crate::error::{RepoError, blocking};
use crate::log::repository;

/// The folder of the copies that were set aside, relative to the data folder.
const KEPT_FOLDER: &str = "removed-repos";
/// The wait for the removal of workspaces: 15 seconds in all.
const WORKSPACE_POLLS: u32 = 150;
const WORKSPACE_POLL_INTERVAL: std::time::Duration = std::time::Duration::from_millis(100);
/// The note on the owner's clone.
const REMOTE_REMOVED: &str = "the remote `nexus` was removed from your clone: if a branch tracked \
                              it, choose another upstream with `git branch --set-upstream-to`";

impl Registry {
    /// Stops holding a repository on this machine. The last holder removes it from the cluster.
    ///
    /// # Errors
    /// If one of its tasks runs here, if only this machine has a commit that others need, or if no
    /// quorum answers.
    #[boxed]
    pub async fn remove(&self, name: &str, by: &str) -> Result<Removed, ApiError> {
        check_person(by)?;
        let _change = self.changes.lock().await;
        let entry = self.current_entry(name).await?;
        let cluster = &self.context.cluster;
        let node = self.context.cluster.node();
        let state = cluster.read_local(|view| {
            let tasks: Result<Vec<Task>, Fault> = repos::tasks_of(view, &entry.id).collect();
            Ok((tasks?, Machines::load(view)?))
        });
        let (tasks, names) = state.map_err(errors::read_failed)?;
        let others: Vec<NodeId> =
            entry.holders.iter().map(|holder| holder.node).filter(|it| *it != node).collect();
        let machines: Vec<String> = others.iter().map(|other| names.name(*other)).collect();
        let is_witness = repository(cluster, &entry.id)?.holder(node).is_some_and(|it| it.is_copy);
        if entry.holder_on(node).is_none() && !is_witness && !others.is_empty() {
            return Err(RepoError::Conflict(format!(
                "this machine does not have {}: run the command on {}",
                entry.name,
                listed(&machines, "and")
            ))
            .into());
        }
        let mut elsewhere = BTreeSet::new();
        if others.is_empty() {
            // The copy that is kept should show the latest branches. It has their commits anyway.
            self.replicas.sync(&entry.id).await.ok();
        } else {
            check_none_runs_on(node, &tasks)?;
            for needed in needed_commits(&entry, &tasks) {
                self.ensure_copy(&entry.id, &needed, &others, &machines).await?;
                elsewhere.insert(needed.stored.commit.clone());
            }
        }
        let replica = self.replicas.open(&entry.id).await?;
        let clone = self.replicas.owner_clone(&entry.id).await.ok();
        if tasks.iter().all(|task| task.status.is_finished()) {
            self.wait_for_workspaces(&replica).await;
        }
        self.replicas.decline_copy(&entry.id)?;
        self.propose_as(by, RepoCommand::Remove { repo: entry.id.clone() }).await?;
        // Another holder may have left at the same time, and relied on this copy.
        let have_stayed = |now: Entry| others.iter().all(|other| now.holder_on(*other).is_some());
        if !self.current_entry(&entry.id).await.is_ok_and(have_stayed) {
            elsewhere.clear();
        }

        let stamp = time::file_timestamp(self.context.clock.wall_millis());
        let kept_name = format!("{:.12}-{stamp}.git", entry.id);
        let cleanup = Cleanup {
            replica,
            clone,
            aside: self.context.data.join(KEPT_FOLDER).join(kept_name),
            elsewhere,
            workspaces: self.context.data.join(tasks::WORKTREES),
        };
        let clean_up = move || {
            let had_remote = cleanup.has_remote();
            let (kept_in, mut notes) = cleanup.run();
            if had_remote && !cleanup.has_remote() {
                notes.push(REMOTE_REMOVED.to_owned());
            }
            Ok((kept_in, notes))
        };
        let (kept_in, notes) = blocking(&self.context.jobs, clean_up).await?;
        Ok(Removed { name: entry.name, machines, kept_in, notes })
    }

    /// Gives the worker time to remove the workspaces of tasks that have just ended. It can do that
    /// only while this machine has the repository.
    async fn wait_for_workspaces(&self, replica: &Replica) {
        for _ in 0..WORKSPACE_POLLS {
            let replica = replica.clone();
            let folder = self.context.data.join(tasks::WORKTREES);
            let is_borrowed =
                blocking(&self.context.jobs, move || Ok(replica.is_borrowed(&folder)));
            if !is_borrowed.await.unwrap_or(false) {
                return;
            }
            tokio::time::sleep(WORKSPACE_POLL_INTERVAL).await;
        }
    }

    /// Makes sure that one of the other holders has a commit, unless this machine lacks it too.
    async fn ensure_copy(
        &self,
        repo: &RepoId,
        Needed { what, stored, session }: &Needed<'_>,
        others: &[NodeId],
        machines: &[String],
    ) -> Result<(), RepoError> {
        let is_elsewhere = |stored: &Stored| stored.copies.iter().any(|it| others.contains(it));
        if is_elsewhere(stored) {
            return Ok(());
        }
        let replica = self.replicas.open(repo).await?;
        let commit = stored.commit.clone();
        if !blocking(&self.context.jobs, move || replica.has(&commit)).await? {
            return Ok(());
        }
        // Only the machine that wrote a session may decide who gets it.
        let is_source = stored.copies.first() == Some(&self.context.cluster.node());
        let session = if is_source { *session } else { None };
        let cause = match self.replicas.publish(repo, &stored.commit, session).await {
            Ok(published) if is_elsewhere(&published) => return Ok(()),
            Ok(_) => String::new(),
            Err(error) => format!(" ({error})"),
        };
        Err(RepoError::Conflict(format!(
            "this machine may have the only copy of {what}{cause}: bring {} online, and try again",
            listed(machines, "or")
        )))
    }
}

fn listed(names: &[String], last: &str) -> String {
    join_names(&names.iter().map(String::as_str).collect::<Vec<_>>(), last)
}

/// Refuses while an agent or a merge on this machine may have work that the log lacks.
fn check_none_runs_on(node: NodeId, tasks: &[Task]) -> Result<(), RepoError> {
    let runs_here = |task: &&Task| {
        let Some(work) = &task.workflow else { return false };
        let is_started_here = work.started.as_ref().is_some_and(|started| started.node == node);
        let is_merged_here = work.code.as_ref().is_some_and(|code| code.merger == Some(node));
        (work.stage == Stage::InProgress && is_started_here) || is_merged_here
    };
    tasks.iter().find(runs_here).map_or(Ok(()), |task| {
        Err(RepoError::Conflict(format!(
            "task {} is running on this machine: wait for it, or cancel it. `nexus repo add \
             --max-agents 0` keeps new tasks away",
            task.id
        )))
    })
}

/// The changes on disk after the log has removed this machine from the holders.
struct Cleanup {
    replica: Replica,
    /// The owner's clone, unless it is gone.
    clone: Option<OwnerClone>,
    /// The place for a copy of the replica, if one has to be kept.
    aside: PathBuf,
    /// The commits that stay in the cluster.
    elsewhere: BTreeSet<CommitId>,
    workspaces: PathBuf,
}

impl Cleanup {
    fn has_remote(&self) -> bool {
        self.clone.as_ref().is_some_and(|clone| matches!(clone.remote_url(), Ok(Some(_))))
    }

    /// Returns the folder in which commits were kept, and notes on what was left as it is.
    fn run(&self) -> (Option<String>, Vec<String>) {
        let mut notes = Vec::new();
        let mut note = |what: &str, error: GitError| {
            notes.push(format!("{what}: {}", RepoError::from(error)));
        };
        if let Some(Err(error)) = self.clone.as_ref().map(OwnerClone::remove_remote) {
            note("cannot remove the remote `nexus` from your clone", error);
        }
        let folder = self.replica.folder();
        let kept = match self.set_aside() {
            Ok(is_kept) => is_kept.then_some(self.aside.as_path()),
            Err(error) => {
                note("cannot set this machine's copy aside", error);
                return (Some(shown(folder)), notes);
            }
        };
        if self.replica.is_borrowed(&self.workspaces) {
            notes.push(format!("{} stays, because tasks on this machine use it", shown(folder)));
        } else if let Err(error) = self.replica.delete() {
            note("cannot delete this machine's copy", error);
        }
        (kept.map(shown), notes)
    }

    /// Copies the replica if it has a branch that the cluster may lack, and returns whether it did.
    fn set_aside(&self) -> Result<bool, GitError> {
        // A restore from a backup without the commits leaves an empty replica.
        let may_be_redundant = !self.elsewhere.is_empty() || self.replica.stored_bytes() == 0;
        if may_be_redundant && self.replica.branch_tips()?.is_subset(&self.elsewhere) {
            return Ok(false);
        }
        self.replica.copy_for_user(&self.aside).map(|()| true)
    }
}

fn shown(folder: &Path) -> String {
    std::path::absolute(folder).as_deref().unwrap_or(folder).display().to_string()
}
