//! Checkpoints: a running task's files and session, copied to another machine and named in the log.
//!
//! This file saves them. The other parts of a failover:
//!
//! - `recovery` resumes a task from its checkpoint, and rescues work that no checkpoint has;
//! - `sessions` saves and places the session;
//! - [`hold_lease`] keeps an agent or a command from acting once its task may have gone elsewhere;
//! - `departure` makes the tasks checkpoint before this machine stops or sleeps;
//! - `records` locks a workspace, and remembers which checkpoint it continues.

mod departure;
mod records;
mod recovery;
mod sessions;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use departure::Departure;
use nexus_agents::repos::Workspace;
use nexus_agents::runs::{Fence, Runs};
use nexus_domain::command::repos::{Checkpoint, Report};
use nexus_domain::tasks::{self, CodeChange, Stage};
use nexus_node_core::Context;
use nexus_node_repos::{Environments, Replicas, RepoError, hold_lease};
use nexus_rt::Timings;
use records::{CheckpointId, Records};
use sessions::TaskSessions;
use tokio::time::{Instant, sleep, sleep_until};

use super::assignments::{Assignment, Assignments};
use crate::components::Components;
use crate::peers::Peers;

/// The shortest pause between two checkpoints.
const PAUSE_MIN: Duration = Duration::from_secs(2);
/// The pause after a slow checkpoint, as a multiple of its duration.
const PAUSE_FACTOR: u32 = 3;
/// The delay after a tool call, in which the agent writes the result to its session.
const DEBOUNCE: Duration = Duration::from_millis(300);
/// The error of a run whose assignment is over.
const UNASSIGNED: &str = "the task is not assigned to this agent any more";

/// The state in which a task continues.
#[derive(Debug, Default)]
pub(crate) struct Resumed {
    /// True if the agent can resume the session of the task's owner.
    pub(crate) has_session: bool,
    /// The end of that session, for an agent that cannot resume it.
    pub(crate) summary: Option<String>,
    /// Notes on anything that could not be restored.
    pub(crate) notes: Vec<String>,
}

/// Saves and restores the state of this machine's tasks.
#[derive(Debug)]
pub(crate) struct Checkpoints {
    context: Context,
    runs: Runs,
    peers: Arc<Peers>,
    replicas: Arc<Replicas>,
    environments: Arc<Environments>,
    assignments: Arc<Assignments>,
    sessions: TaskSessions,
    records: Records,
    /// The notice that this machine is about to stop or sleep.
    pub(super) departure: Departure,
}

impl Checkpoints {
    pub(crate) fn new(components: &Components, assignments: &Arc<Assignments>) -> Arc<Self> {
        let context = &components.context;
        Arc::new(Self {
            context: context.clone(),
            runs: components.runs.clone(),
            peers: Arc::clone(&components.peers),
            replicas: Arc::clone(&components.repos.replicas),
            environments: Arc::clone(&components.repos.environments),
            assignments: Arc::clone(assignments),
            sessions: TaskSessions::new(components),
            records: Records::open(context.data.join("coding/checkpoints.json"), &context.jobs),
            departure: Departure::new(),
        })
    }

    /// Fences a run, and checkpoints after its tool calls, at intervals, and before this machine
    /// stops or sleeps. A caller that drops this future while the run lasts must stop the run.
    pub(crate) async fn guard(
        &self,
        assignment: &Assignment,
        workspace: &Workspace,
        run: &str,
    ) -> Infallible {
        self.runs.allow_until(run, Some(0));
        loop {
            let delay = self.departure.delay();
            tokio::select! {
                biased;
                () = self.departure.begun() => {}
                never = Box::pin(self.fence_run(assignment, run)) => match never {},
                never = Box::pin(self.save_regularly(assignment, workspace, run)) => match never {},
            }
            self.runs.suspend(run).await;
            let last_checkpoint = async {
                if let Err(error) = Box::pin(self.save(assignment, workspace)).await {
                    tracing::warn!(task = assignment.task.id.0, "no last checkpoint: {error}");
                }
                drop(delay);
                std::future::pending::<Infallible>().await
            };
            tokio::select! {
                () = self.departure.ended() => {}
                never = last_checkpoint => match never {},
            }
        }
    }

    /// Opens a fence while the commands of an assignment may run, and closes it before this machine
    /// stops or sleeps. Returns when the assignment is over.
    pub(crate) async fn fence_commands(&self, assignment: &Assignment, fence: &Fence) {
        loop {
            let lease = self.hold(assignment, false, |until| fence.allow_until(until));
            tokio::select! {
                biased;
                () = self.departure.begun() => fence.allow_until(Some(0)),
                () = Box::pin(lease) => return,
            }
            self.departure.ended().await;
        }
    }

    /// Renews a run's lease, and stops the run when its assignment is over.
    async fn fence_run(&self, assignment: &Assignment, run: &str) -> Infallible {
        let is_confined =
            assignment.workflow.repo().is_some_and(|repo| self.environments.is_confined(repo));
        self.hold(assignment, is_confined, |until| self.runs.allow_until(run, until)).await;
        self.runs.stop_with_reason(run, Some(UNASSIGNED));
        std::future::pending().await
    }

    async fn hold(
        &self,
        assignment: &Assignment,
        is_confined: bool,
        allow_until: impl Fn(Option<u64>) + Send,
    ) {
        let repo = &assignment.workflow.repo().cloned().unwrap_or_default();
        hold_lease(
            &self.context,
            repo,
            is_confined,
            |view| assignment.is_current(view),
            allow_until,
        )
        .await;
    }

    /// Makes a checkpoint, unless the log has the same one. Fails with a conflict, and changes
    /// nothing, if the assignment is over.
    pub(crate) async fn save(
        &self,
        assignment: &Assignment,
        workspace: &Workspace,
    ) -> Result<(), RepoError> {
        let _delay = self.departure.delay();
        let locked = self.records.lock(workspace).await;
        let (code, owner) = self.current(assignment)?;
        let base = code.base.map(|base| base.commit).ok_or_else(|| {
            RepoError::Invalid(format!("task {} has no base commit", assignment.task.id))
        })?;
        let record = locked.update(|record| record.base = Some(base.clone())).await?;
        let previous = code.checkpoint.as_ref().map(CheckpointId::of);
        // The session comes first, so that it never reports a change that the files lack.
        let own = if record.outdated_session != owner { owner.as_deref() } else { None };
        let earlier = previous.as_ref().and_then(|previous| previous.session.clone());
        let session = self.sessions.snapshot(&code.repo, own, earlier).await?;
        let snapshot = locked.git(move |workspace| workspace.snapshot(&base)).await?;
        let id = CheckpointId { files: snapshot.commit, session };
        let same = if previous.as_ref() == Some(&id) { code.checkpoint } else { None };
        let copies = same.map_or(0, |same| same.files.copies.len());
        if copies < 2 {
            let task = Some(assignment.task.id);
            let session = id.session.as_ref();
            let files = self.replicas.publish_for(task, &code.repo, &id.files, session).await?;
            if files.copies.len() > copies {
                locked.update(|record| record.propose(&id)).await?;
                let checkpoint =
                    Checkpoint { files, session: id.session.clone(), changed: snapshot.changed };
                Box::pin(self.report(assignment, owner.as_deref(), checkpoint)).await?;
            }
        }
        locked.update(|record| record.acknowledge(&id)).await.map(drop)
    }

    async fn report(
        &self,
        assignment: &Assignment,
        owner: Option<&str>,
        checkpoint: Checkpoint,
    ) -> Result<(), RepoError> {
        let used = match owner {
            Some(owner) => Some(self.assignments.costs.so_far(assignment, owner).await),
            None => None,
        };
        self.assignments.report_code(assignment, used, Report::Checkpoint(checkpoint)).await
    }

    async fn save_regularly(
        &self,
        assignment: &Assignment,
        workspace: &Workspace,
        run: &str,
    ) -> Infallible {
        let Some(mut tool_ends) = self.runs.tool_ends(run) else {
            return std::future::pending().await;
        };
        // The first checkpoint has the new session.
        sleep(PAUSE_MIN).await;
        let mut has_failed = false;
        loop {
            tool_ends.mark_unchanged();
            let begun = Instant::now();
            let error = Box::pin(self.save(assignment, workspace)).await.err();
            if !has_failed && let Some(error) = error.as_ref() {
                tracing::warn!(task = assignment.task.id.0, "cannot save a checkpoint: {error}");
            }
            has_failed = error.is_some();
            sleep(pause_after(begun.elapsed())).await;
            if error.is_none_or(|error| !error.is_transient()) {
                tokio::select! {
                    Ok(()) = tool_ends.changed() => sleep(DEBOUNCE).await,
                    () = sleep_until(begun + Timings::get().checkpoint_interval) => {}
                }
            }
        }
    }

    /// Returns the latest commits and the owner of an assignment's task, unless it is over.
    fn current(&self, assignment: &Assignment) -> Result<(CodeChange, Option<String>), RepoError> {
        let id = assignment.task.id;
        let task = self.context.cluster.read_local(|view| tasks::task(view, id))?;
        let work = task.and_then(|task| task.workflow);
        work.filter(|work| {
            (work.stage, work.epoch) == (Stage::InProgress, assignment.workflow.epoch)
        })
        .and_then(|work| Some((work.code?, work.owner)))
        .ok_or_else(|| RepoError::Conflict(format!("task {id} has left this machine")))
    }
}

/// Returns the pause after a checkpoint, which keeps a large workspace from occupying the machine.
fn pause_after(took: Duration) -> Duration {
    took.saturating_mul(PAUSE_FACTOR)
        .min(Timings::get().checkpoint_interval.saturating_sub(took))
        .max(PAUSE_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_grows_with_the_duration_but_keeps_the_interval() {
        let pause = |seconds| pause_after(Duration::from_secs(seconds)).as_secs();
        assert_eq!([0, 2, 10, 60].map(pause), [2, 6, 20, 2]);
    }
}
