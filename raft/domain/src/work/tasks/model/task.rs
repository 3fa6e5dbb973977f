//! A task's row, and the counters of all tasks.

use alloc::boxed::Box;
use alloc::string::String;

use minicbor::{Decode, Encode};
use nexus_ids::TaskId;

use super::{CodeChange, Schedule, Stage, Workflow};
use crate::kernel::clock::Clock;
use crate::protocol::command::board::Priority;
use crate::protocol::command::tasks::TaskStatus;

/// The number of schedules in the index of statuses.
pub(crate) const SCHEDULED: u8 = u8::MAX;

/// A task.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Task {
    /// Its number, from 1.
    #[n(0)]
    pub id: TaskId,
    /// The projection of [`Task::stage`]. Without criteria, the row stores its stage only here.
    #[n(1)]
    pub status: TaskStatus,
    /// Its progress, in millionths.
    #[n(2)]
    pub progress: u32,
    /// The meeting in which the task originated.
    #[n(3)]
    pub source_meeting: Option<String>,
    /// Its metadata, a JSON object as given.
    #[n(4)]
    pub metadata: Option<String>,
    /// The part of its metadata that is compared with other tasks; empty if there is none.
    #[n(5)]
    pub target: String,
    /// The location of the result.
    #[n(6)]
    pub result_uri: Option<String>,
    /// The error message.
    #[n(7)]
    pub error_message: Option<String>,
    /// The creation time, in milliseconds since 1970.
    #[n(8)]
    pub created_at: u64,
    /// The id of the conversation or instance that created the task.
    #[n(9)]
    pub created_by: String,
    /// The time of the last change, in milliseconds since 1970. It rises with every change.
    #[n(10)]
    pub updated_at: u64,
    /// The author of the last change.
    #[n(11)]
    pub updated_by: String,
    /// Their name at that time; empty for an instance.
    #[n(12)]
    pub updated_by_name: String,
    /// The ticks (milliseconds) after which an unfinished task fails.
    #[n(13)]
    pub ttl: Option<u64>,
    /// The tick at which it was created, or reopened after it was finished; its time to live begins
    /// there.
    #[n(14)]
    pub opened_tick: u64,
    /// The tick at which it was finished.
    #[n(15)]
    pub finished_tick: Option<u64>,
    /// The title.
    #[n(16)]
    pub title: Option<String>,
    /// The criteria, assignment and review, if the task has criteria.
    #[n(17)]
    pub workflow: Option<Workflow>,
    /// The settings with which a to-do will start.
    #[n(18)]
    pub draft: Option<Box<Workflow>>,
    /// The key under which the task was created.
    #[n(19)]
    pub key: Option<String>,
    /// The schedule by which a to-do creates tasks.
    #[n(20)]
    pub schedule: Option<Box<Schedule>>,
    /// The schedule that has created this task.
    #[n(21)]
    pub scheduled_by: Option<TaskId>,
}

impl Task {
    /// Returns the task's stage.
    #[must_use]
    pub fn stage(&self) -> Stage {
        self.workflow.as_ref().map_or_else(|| Stage::from_status(self.status), |work| work.stage)
    }

    /// Returns the task's settings, whether or not it was started.
    #[must_use]
    pub fn settings(&self) -> Option<&Workflow> {
        self.workflow.as_ref().or(self.draft.as_deref())
    }

    /// Returns the [revision](Workflow::revision), whether or not the task was started.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.settings().map_or(0, Workflow::revision)
    }

    /// Moves the task to a stage. This is the only function that changes the status.
    ///
    /// The time at which a task was finished is kept as long as it stays finished. If it is
    /// reopened, its time to live starts again.
    pub(crate) fn set_stage(&mut self, stage: Stage, now: Clock) {
        match (self.status.is_finished(), stage.status().is_finished()) {
            (false, true) => self.finished_tick = Some(now.tick),
            (true, false) => {
                self.finished_tick = None;
                self.opened_tick = now.tick;
            }
            (false, false) | (true, true) => {}
        }
        self.status = stage.status();
        if let Some(work) = &mut self.workflow {
            work.stage = stage;
        }
    }

    /// Returns the target by which it is compared with others, as long as it is not finished.
    pub(crate) fn open_target(&self) -> Option<&str> {
        let compared = !self.status.is_finished() && !self.target.is_empty();
        compared.then_some(self.target.as_str())
    }

    /// Returns the length of its texts in bytes.
    pub(crate) fn text_bytes(&self) -> usize {
        let texts = [&self.metadata, &self.result_uri, &self.error_message, &self.title];
        let criteria = self.settings().into_iter().flat_map(|work| &work.criteria);
        texts.into_iter().flatten().chain(criteria).map(String::len).fold(0, usize::saturating_add)
    }

    /// Returns whether the task has a pull request that is open.
    #[must_use]
    pub fn has_open_pull_request(&self) -> bool {
        let code = self.workflow.as_ref().and_then(|work| work.code.as_ref());
        code.is_some_and(CodeChange::has_open_pull_request)
    }

    /// Returns the task's priority.
    #[must_use]
    pub fn priority(&self) -> Priority {
        self.settings().and_then(|work| work.priority).unwrap_or_default()
    }

    /// Returns the task's schedule, unless it was removed.
    #[must_use]
    pub fn live_schedule(&self) -> Option<&Schedule> {
        if self.status.is_finished() { None } else { self.schedule.as_deref() }
    }

    /// Returns its key in the index of schedules.
    pub(crate) fn schedule_key(&self) -> Option<(u64, TaskId)> {
        Some((self.live_schedule()?.index_time(), self.id))
    }

    /// Returns its key in the index of finished tasks.
    pub(crate) fn finished_key(&self) -> Option<(u64, TaskId)> {
        self.status.is_finished().then_some((self.updated_at, self.id))
    }

    /// Returns its number in the index of statuses. Schedules have their own, so that they do not
    /// crowd the pending tasks out of lists.
    pub(crate) fn status_number(&self) -> u8 {
        if self.live_schedule().is_some() { SCHEDULED } else { number(self.status) }
    }

    /// Returns the stage by which dependent tasks wait. A failed to-do counts as cancelled.
    pub(crate) fn stage_as_dependency(&self) -> Stage {
        if self.stage() == Stage::Failed { Stage::Cancelled } else { self.stage() }
    }
}

/// The counters of tasks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct TaskTotals {
    /// The newest task's number.
    #[n(0)]
    pub(crate) last: u64,
    /// The number of kept tasks.
    #[n(1)]
    pub(crate) count: u64,
    /// The number of deleted tasks whose keys are kept.
    #[n(2)]
    pub(crate) deleted_keys: Option<u64>,
}

/// Returns a status' number in the index. These numbers never change.
pub(crate) fn number(status: TaskStatus) -> u8 {
    match status {
        TaskStatus::Pending => 0,
        TaskStatus::Running => 1,
        TaskStatus::Completed => 2,
        TaskStatus::Failed => 3,
        TaskStatus::Cancelled => 4,
    }
}

/// Returns the time of a change. It is always later than that of the previous one, so that the two
/// can be told apart.
pub(crate) fn next_updated_at(task: &Task, now: Clock) -> u64 {
    now.at.max(task.updated_at.saturating_add(1))
}
