//! The table of this machine's runs: active, queued and ended.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use nexus_contract::agents::{AgentKind, Run, RunStatus};
use nexus_contract::limits::ENDED_RUNS_MAX;
use nexus_rt::CancellationToken;
use tokio::sync::{mpsc, watch};

use super::exchange::Input;
use super::fence::Fence;
use super::record::{Outcome, Record};
use super::{PriorSession, RunError, RunRequest};

const ACTIVE_MAX: usize = 4;
const QUEUED_MAX: usize = 20;

/// The work of a run.
#[derive(Debug)]
pub(super) struct Task {
    pub(super) run: String,
    pub(super) request: RunRequest,
    pub(super) folder: PathBuf,
    pub(super) stop: CancellationToken,
    /// The queue of inputs for the agent.
    pub(super) inputs: (mpsc::Sender<Input>, mpsc::Receiver<Input>),
    pub(super) fence: Arc<Fence>,
    /// True while the run has to pause.
    pub(super) paused: watch::Sender<bool>,
}

/// All runs, oldest first.
#[derive(Debug, Default)]
pub(super) struct RunTable {
    entries: Vec<Entry>,
    is_closed: bool,
}

#[derive(Debug)]
struct Entry {
    record: Record,
    state: State,
}

#[derive(Debug)]
enum State {
    /// Queued behind another run in the same session.
    Queued(String, Box<Task>),
    /// Active: its processes may still write to the session, even after a stop.
    Active(Active),
    Ended,
}

/// The handles of an active run.
#[derive(Debug, Clone)]
struct Active {
    stop: CancellationToken,
    /// `None` for a run that an earlier node process left behind.
    inputs: Option<mpsc::Sender<Input>>,
    /// `None` for such a run, too.
    fence: Option<Arc<Fence>>,
    paused: watch::Sender<bool>,
}

impl Active {
    fn of(task: &Task) -> Self {
        let inputs = Some(task.inputs.0.clone());
        let fence = Some(Arc::clone(&task.fence));
        Self { stop: task.stop.clone(), inputs, fence, paused: task.paused.clone() }
    }
}

impl RunTable {
    /// Adds a run; returns its task if it can begin at once.
    pub(super) fn add(&mut self, mut run: Run, task: Task) -> Result<Option<Task>, RunError> {
        if self.is_closed {
            return Err(RunError::Stopping);
        }
        // A paused run has no process, and must not keep other people's work from starting.
        let working_count = self.active().filter(|entry| !entry.record.run.paused).count();
        let (state, task) = match self.first_in_session(&run) {
            Some(first) => {
                let waits =
                    |entry: &&Entry| matches!(&entry.state, State::Queued(run, _) if *run == first);
                if self.entries.iter().filter(waits).count() >= QUEUED_MAX {
                    return Err(RunError::TooManyWaiting);
                }
                run.status = RunStatus::Queued;
                (State::Queued(first, Box::new(task)), None)
            }
            None if working_count >= ACTIVE_MAX => return Err(RunError::TooManyLive),
            None => (State::Active(Active::of(&task)), Some(task)),
        };
        self.entries.push(Entry { record: Record::new(run), state });
        self.forget_oldest();
        Ok(task)
    }

    /// Adds a run of an earlier node process. If its processes may still exist, it counts as active
    /// until it is finished.
    pub(super) fn add_earlier(&mut self, run: Run, left: Option<CancellationToken>) {
        let paused = watch::Sender::new(false);
        let active = |stop| State::Active(Active { stop, inputs: None, fence: None, paused });
        let state = left.map_or(State::Ended, active);
        self.entries.push(Entry { record: Record::new(run), state });
        self.forget_oldest();
    }

    /// Stops a run; returns false if it is neither running nor queued. A reason becomes its error.
    pub(super) fn stop(&mut self, run: &str, reason: Option<&str>, now: f64) -> bool {
        let Some(entry) = self.entries.iter_mut().find(|entry| entry.record.run.id == run) else {
            return false;
        };
        match &entry.state {
            State::Queued(..) => {
                entry.state = State::Ended;
                entry.record.mark_stopped(reason);
                entry.record.end(Outcome::Stopped, now);
                true
            }
            State::Active(active) if entry.record.run.status == RunStatus::Running => {
                active.stop.cancel();
                entry.record.mark_stopped(reason);
                true
            }
            State::Active(_) | State::Ended => false,
        }
    }

    /// Returns the active run of a session, and its input queue.
    pub(super) fn active_run(
        &self,
        agent: AgentKind,
        session: &str,
    ) -> Option<(&Run, mpsc::Sender<Input>)> {
        self.entries.iter().find_map(|entry| {
            let run = &entry.record.run;
            let is_same_session = run.agent == agent && run.session_id == session;
            match &entry.state {
                State::Active(Active { inputs: Some(inputs), .. })
                    if is_same_session && run.status == RunStatus::Running =>
                {
                    Some((run, inputs.clone()))
                }
                State::Queued(..) | State::Active(_) | State::Ended => None,
            }
        })
    }

    /// Returns the fence of an active or queued run.
    pub(super) fn fence(&self, run: &str) -> Option<Arc<Fence>> {
        match &self.entries.iter().find(|entry| entry.record.run.id == run)?.state {
            State::Queued(_, task) => Some(Arc::clone(&task.fence)),
            State::Active(active) => active.fence.clone(),
            State::Ended => None,
        }
    }

    /// Returns the switch that pauses an active or queued run.
    pub(super) fn pause_switch(&self, run: &str) -> Option<&watch::Sender<bool>> {
        match &self.entries.iter().find(|entry| entry.record.run.id == run)?.state {
            State::Queued(_, task) => Some(&task.paused),
            State::Active(active) => Some(&active.paused),
            State::Ended => None,
        }
    }

    /// Replaces the input queue of an active run.
    pub(super) fn set_inputs(&mut self, run: &str, inputs: mpsc::Sender<Input>) {
        let entry = self.entries.iter_mut().find(|entry| entry.record.run.id == run);
        if let Some(Entry { state: State::Active(active), .. }) = entry {
            active.inputs = Some(inputs);
        }
    }

    /// Returns the ids of the active runs in any of these folders.
    pub(super) fn active_in(&self, folders: &[&Path]) -> Vec<String> {
        let runs = self.active().map(|entry| &entry.record.run);
        let inside = runs.filter(|run| folders.iter().any(|it| *it == Path::new(&run.workspace)));
        inside.map(|run| run.id.clone()).collect()
    }

    /// Stops all runs, and refuses new ones.
    pub(super) fn close(&mut self, now: f64) {
        self.is_closed = true;
        let runs: Vec<_> = self.entries.iter().map(|entry| entry.record.run.id.clone()).collect();
        for run in runs {
            self.stop(&run, None, now);
        }
    }

    /// Ends an active run, and returns the task that was queued behind it.
    ///
    /// If the run continued in a new session, the queued runs follow it there.
    pub(super) fn finish(&mut self, run: &str, outcome: Option<Outcome>, now: f64) -> Option<Task> {
        let entry = self.entries.iter_mut().find(|entry| entry.record.run.id == run)?;
        entry.state = State::Ended;
        if let Some(outcome) = outcome {
            // The caller of `stop` was told that the run is stopped.
            let is_stopped = entry.record.run.status == RunStatus::Stopped;
            entry.record.end(if is_stopped { Outcome::Stopped } else { outcome }, now);
            if self.is_closed && entry.record.run.status == RunStatus::Stopped {
                "the node stopped during this run".clone_into(&mut entry.record.run.error);
            }
        }
        let ended = entry.record.run.clone();
        let mut next: Option<Task> = None;
        for entry in &mut self.entries {
            let State::Queued(first, task) = &mut entry.state else { continue };
            if first.as_str() != run {
                continue;
            }
            if let Some(next) = &next {
                first.clone_from(&next.run);
                continue;
            }
            let active = State::Active(Active::of(task));
            if let State::Queued(_, task) = std::mem::replace(&mut entry.state, active) {
                let task = follow(*task, &ended);
                let run = &mut entry.record.run;
                run.status = RunStatus::Running;
                run.started_at = now;
                run.session_id.clone_from(&ended.session_id);
                run.workspace = task.folder.to_string_lossy().into_owned();
                next = Some(task);
            }
        }
        self.forget_oldest();
        next
    }

    pub(super) fn record(&self, run: &str) -> Option<&Record> {
        self.entries.iter().map(|entry| &entry.record).find(|record| record.run.id == run)
    }

    pub(super) fn record_mut(&mut self, run: &str) -> Option<&mut Record> {
        self.entries.iter_mut().map(|entry| &mut entry.record).find(|record| record.run.id == run)
    }

    /// Returns all runs, oldest first.
    pub(super) fn runs(&self) -> impl DoubleEndedIterator<Item = &Run> {
        self.entries.iter().map(|entry| &entry.record.run)
    }

    /// Returns true if no run is active.
    pub(super) fn is_idle(&self) -> bool {
        self.active().next().is_none()
    }

    fn active(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| matches!(entry.state, State::Active(_)))
    }

    /// Returns the active run that a new one has to wait for.
    fn first_in_session(&self, new: &Run) -> Option<String> {
        let session = Some(&new.asked_session_id).filter(|session| !session.is_empty())?;
        self.entries.iter().rev().find_map(|entry| {
            let run = &entry.record.run;
            let is_same = run.agent == new.agent
                && (run.session_id == *session || run.asked_session_id == *session);
            match &entry.state {
                State::Queued(first, _) if is_same => Some(first.clone()),
                State::Active(_) if is_same => Some(run.id.clone()),
                State::Queued(..) | State::Active(_) | State::Ended => None,
            }
        })
    }

    fn forget_oldest(&mut self) {
        let is_ended = |entry: &Entry| matches!(entry.state, State::Ended);
        let mut excess = self.entries.len().saturating_sub(ENDED_RUNS_MAX);
        self.entries.retain(|entry| {
            let is_dropped = excess > 0 && is_ended(entry);
            excess -= usize::from(is_dropped);
            !is_dropped
        });
    }
}

/// Moves a task to the session and folder in which the previous run ended. An agent may not find
/// the session from another folder.
fn follow(mut task: Task, ended: &Run) -> Task {
    if task.request.session_id.as_ref() != Some(&ended.session_id) {
        task.request.session_id = Some(ended.session_id.clone());
        task.folder = PathBuf::from(&ended.workspace);
        let prior = task.request.prior.take().unwrap_or_default();
        task.request.prior =
            Some(PriorSession { folder: Some(task.folder.clone()), resumable: true, ..prior });
    }
    task
}
