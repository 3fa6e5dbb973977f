//! Resumes a task from its checkpoint, and rescues the work that a workspace has beyond it.

use std::path::Path;
use std::time::Duration;

use nexus_agents::GitError;
use nexus_agents::repos::Workspace;
use nexus_contract::ApiError;
use nexus_contract::agents::AgentKind;
use nexus_domain::command::repos::{RepoCommand, Stored};
use nexus_domain::tasks::{self, CodeChange, Task};
use nexus_domain::{CommitId, TaskId};
use nexus_node_repos::{RepoError, propose};
use tokio::time::{sleep, timeout};

use super::records::{CheckpointId, Locked, Record};
use super::sessions::Snapshot;
use super::{Checkpoints, Resumed};
use crate::sessions::ids::parse_session_key;
use crate::worker::assignments::{Assignment, RETRY_DELAY};

/// The timeout for the processes of an earlier run to end.
const VACATE_TIMEOUT: Duration = Duration::from_secs(15);
/// The number of retries before a task continues without its session.
const SESSION_RETRIES: u32 = 3;
/// Maximum length of a machine's name in a branch.
const MACHINE_CHARS_MAX: usize = 32;

impl Checkpoints {
    /// Makes a workspace and this machine's copy of the session match the task.
    ///
    /// A workspace that continues the log's checkpoint is kept. Any other is rescued and replaced.
    /// Returns `None` if there is nothing to continue; the caller must then create the workspace.
    pub(crate) async fn resume(
        &self,
        assignment: &Assignment,
        workspace: &Workspace,
    ) -> Result<Option<Resumed>, RepoError> {
        self.vacate(workspace).await?;
        let locked = self.records.lock(workspace).await;
        let (code, owner) = self.current(assignment)?;
        self.sessions.check_arrived(owner.as_deref())?;
        let files = code.checkpoint.as_ref().map(|it| &it.files).or(code.result.as_ref());
        let session = code.checkpoint.as_ref().and_then(|it| it.session.clone());
        let logged = files.map(|files| CheckpointId { files: files.commit.clone(), session });
        let base = code.base.as_ref().map(|base| &base.commit);
        let is_kept = workspace.exists() && locked.record().continues(logged.as_ref(), base);
        let mut resumed = Resumed::default();
        if !is_kept {
            let source = code.base.as_ref().zip(files);
            if let Some((base, files)) = source {
                let commits = [base.commit.clone(), files.commit.clone()];
                self.replicas.fetch(&code.repo, &commits, &files.copies).await?;
            }
            Box::pin(self.discard(&assignment.task, &locked)).await?;
            let Some((base, files)) = source else { return Ok(None) };
            resumed.notes = restore(&locked, assignment.task.id, base, files).await?;
            let restored = |record: &mut Record| {
                record.base = Some(base.commit.clone());
                record.acknowledged = logged;
                record.outdated_session.clone_from(&owner);
            };
            locked.update(restored).await?;
        }
        if let Some(owner) = &owner {
            let agent = self.agent_name(assignment)?;
            let names = (owner.as_str(), agent.as_str());
            Box::pin(self.resume_session(&locked, &code, names, &mut resumed)).await?;
        }
        Ok(Some(resumed))
    }

    /// Keeps the work in a workspace under a `rescued/` branch, unless the log has it already.
    pub(crate) async fn rescue(&self, task: &Task, workspace: &Workspace) -> Result<(), RepoError> {
        self.vacate(workspace).await?;
        let locked = self.records.lock(workspace).await;
        Box::pin(self.rescue_locked(task.id, &locked)).await
    }

    async fn vacate(&self, workspace: &Workspace) -> Result<(), RepoError> {
        let folder = workspace.folder();
        timeout(VACATE_TIMEOUT, self.runs.vacate(folder)).await.map_err(|_elapsed| {
            RepoError::Unavailable(format!("an agent is still running in {}", folder.display()))
        })
    }

    async fn rescue_locked(&self, task: TaskId, locked: &Locked<'_>) -> Result<(), RepoError> {
        let found = self.context.cluster.read_local(|view| tasks::task(view, task))?;
        let is_cancelled =
            found.as_ref().is_some_and(|task| task.stage() == tasks::Stage::Cancelled);
        let Some(code) = found.and_then(|task| task.workflow?.code) else { return Ok(()) };
        if !locked.workspace.exists() {
            return Ok(());
        }
        let replica = self.replicas.open(&code.repo).await?;
        let record = locked.record();
        // Without a base, the workspace was never ready for an agent.
        let base = record.base.or_else(|| Some(code.base.as_ref()?.commit.clone()));
        let Some(base) = base else { return Ok(()) };
        // A checkpoint that was only proposed does not count: it may never have reached the log.
        let mut known = Vec::from_iter(record.acknowledged.map(|id| id.files));
        let files = code.checkpoint.iter().map(|checkpoint| &checkpoint.files);
        let stored = files.chain(&code.result).chain(code.rescued.iter().map(|(_, it)| it));
        known.extend(stored.map(|stored| stored.commit.clone()));
        // The task's branch shows the result, and nothing resumes from a later checkpoint.
        if is_cancelled
            && code.result.is_some()
            && let Some(checkpoint) = &code.checkpoint
        {
            known.retain(|commit| *commit != checkpoint.files.commit);
        }
        let unsaved = locked.git(move |workspace| {
            let snapshot = workspace.snapshot(&base)?;
            // A commit that this machine lacks cannot be compared.
            let has_same_files = |commit: &CommitId| {
                *commit == snapshot.commit
                    || replica
                        .changes(commit, &snapshot.commit, 0)
                        .is_ok_and(|it| it.files.is_empty())
            };
            let is_saved = snapshot.changed.is_empty() || known.iter().any(has_same_files);
            Ok((!is_saved).then_some(snapshot.commit))
        });
        let Some(commit) = unsaved.await? else { return Ok(()) };
        let branch = rescue_branch(task, &self.peers.own_name(), &commit);
        let commit = self.replicas.publish_for(Some(task), &code.repo, &commit, None).await?;
        propose(&self.context.cluster, RepoCommand::Rescued { task, branch, commit }).await
    }

    /// Removes a workspace after rescuing its work. If that cannot succeed, for example because the
    /// agent has damaged the repository, the whole folder is set aside.
    async fn discard(&self, task: &Task, locked: &Locked<'_>) -> Result<(), RepoError> {
        let name = format!("task-{}-{}", task.id, self.context.clock.wall_millis());
        let aside = self.context.data.join("coding/set-aside").join(name);
        let is_rescued = match Box::pin(self.rescue_locked(task.id, locked)).await {
            Ok(()) => true,
            // A conflict means that a second copy has become possible.
            Err(error) if error.is_transient() || matches!(error, RepoError::Conflict(_)) => {
                return Err(RepoError::Unavailable(error.to_string()));
            }
            Err(error) => {
                let folder = aside.display();
                tracing::warn!(task = task.id.0, "moving an old workspace to {folder}: {error}");
                false
            }
        };
        let removed = locked.git(move |workspace| {
            if !is_rescued {
                let moved = std::fs::create_dir_all(&aside)
                    .and_then(|()| std::fs::rename(workspace.folder(), aside.join("workspace")));
                moved.map_err(|source| GitError::File { path: aside.clone(), source })?;
            }
            workspace.remove(&aside)
        });
        for note in removed.await? {
            tracing::info!(task = task.id.0, "an old workspace was removed. {note}");
        }
        locked.update(|record| *record = Record::default()).await.map(drop)
    }

    /// Places the session of `owner` if the named agent can resume it, and otherwise summarizes it.
    /// Without permission to read that session, the summary has only the changed files.
    async fn resume_session(
        &self,
        locked: &Locked<'_>,
        code: &CodeChange,
        (owner, agent): (&str, &str),
        resumed: &mut Resumed,
    ) -> Result<(), RepoError> {
        let Some((kind, id)) = parse_session_key(owner) else { return Ok(()) };
        let session = (kind, id.as_str());
        let folder = locked.workspace.folder();
        let is_here = self.sessions.is_here(kind, &id).await;
        let is_current = is_here && locked.record().outdated_session.as_deref() != Some(owner);
        let checkpoint = match &code.checkpoint {
            Some(it) if !is_current && self.replicas.may_use_session(&code.repo, it)? => Some(it),
            Some(_) | None => None,
        };
        let snapshot = checkpoint.and_then(|checkpoint| {
            let commit = checkpoint.session.as_ref()?;
            Some(Snapshot { repo: &code.repo, commit, copies: &checkpoint.files.copies })
        });
        if self.sessions.can_resume(agent, kind) {
            let is_movable = nexus_vendors::of(kind).is_some_and(|it| it.transfer().is_some());
            resumed.has_session = match snapshot {
                Some(snapshot) if is_movable => {
                    let restored = self.restore_session(session, snapshot, folder).await;
                    let note =
                        |error| format!("The agent's session could not be restored: {error}");
                    resumed.notes.extend(restored.as_ref().err().map(note));
                    restored.is_ok()
                }
                Some(_) | None => is_here,
            };
        }
        if resumed.has_session {
            return locked.update(|record| record.outdated_session = None).await.map(drop);
        }
        let last_steps = self.sessions.summarize(session, snapshot).await.unwrap_or_else(|error| {
            tracing::warn!("cannot summarize the session {owner}: {error}");
            None
        });
        // A transcript has no messages until its agent has written some text.
        let changed = code.checkpoint.as_ref().map(|checkpoint| checkpoint.changed.join(", "));
        let changed = changed.filter(|names| !names.is_empty());
        let changed = changed.map(|names| format!("Changed files: {names}"));
        let parts: Vec<_> = changed.into_iter().chain(last_steps).collect();
        resumed.summary = (!parts.is_empty()).then(|| parts.join("\n"));
        Ok(())
    }

    async fn restore_session(
        &self,
        session: (AgentKind, &str),
        snapshot: Snapshot<'_>,
        folder: &Path,
    ) -> Result<(), ApiError> {
        for _ in 0..SESSION_RETRIES {
            if Box::pin(self.sessions.restore(session, snapshot, folder)).await.is_ok() {
                return Ok(());
            }
            sleep(RETRY_DELAY).await;
        }
        Box::pin(self.sessions.restore(session, snapshot, folder)).await
    }

    /// Returns the name of the agent that runs an assignment on this machine.
    fn agent_name(&self, assignment: &Assignment) -> Result<String, RepoError> {
        let work = &assignment.workflow;
        let node = self.context.cluster.node();
        let configs = self.context.cluster.read_local(|view| tasks::worker_configs(view))?;
        let offer = configs.get(&node).zip(work.repo()).and_then(|(own, repo)| own.offer_in(repo));
        let named = work.placement.as_ref().and_then(|placement| placement.agent.clone());
        Ok(named.or_else(|| Some(offer?.agent.clone())).unwrap_or_default())
    }
}

async fn restore(
    locked: &Locked<'_>,
    task: TaskId,
    base: &Stored,
    files: &Stored,
) -> Result<Vec<String>, RepoError> {
    let branch = format!("task/{task}");
    let base = base.commit.clone();
    let files = files.commit.clone();
    locked.git(move |workspace| workspace.restore(&branch, &base, &files)).await
}

/// Returns the branch for rescued work. It is valid in git for any name of a machine.
fn rescue_branch(task: TaskId, machine: &str, commit: &CommitId) -> String {
    let words = machine.split(|letter: char| !letter.is_ascii_alphanumeric());
    let name = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-").to_lowercase();
    let name = if name.is_empty() { "machine" } else { name.as_str() };
    format!("rescued/{task}-{name:.MACHINE_CHARS_MAX$}-{commit:.7}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rescue_branch_is_valid_for_any_machine_name() {
        let branch = |machine: &str| rescue_branch(TaskId(12), machine, &"1a2b3c4d5e6f".into());
        assert_eq!(branch("desk"), "rescued/12-desk-1a2b3c4");
        assert_eq!(branch("../Ann's Mac.lock"), "rescued/12-ann-s-mac-lock-1a2b3c4");
        assert_eq!(branch("台所 @{"), "rescued/12-machine-1a2b3c4");
        assert_eq!(branch(&"x".repeat(300)), format!("rescued/12-{}-1a2b3c4", "x".repeat(32)));
    }
}
