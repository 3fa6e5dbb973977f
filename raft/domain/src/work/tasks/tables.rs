//! The tables of tasks.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{NodeId, RepoId, TaskId};

use crate::kernel::tables::{Table, TableId};
use crate::protocol::command::board::Subtask;
use crate::work::tasks::model::{PauseChange, Step, Task, TaskTotals, WorkerConfig};

/// Tasks by number.
pub(crate) const TASKS: Table<TaskId, Task> = Table::new(TableId::Tasks);
/// Tasks by status: the status' number, the task's.
pub(crate) const TASKS_BY_STATUS: Table<(u8, TaskId), ()> = Table::new(TableId::TasksByStatus);
/// Unfinished tasks by target: target, the task's number.
pub(crate) const TASK_TARGETS: Table<(String, TaskId), ()> = Table::new(TableId::TaskTargets);
/// The counter of tasks, one row.
pub(crate) const TASK_TOTALS: Table<(), TaskTotals> = Table::new(TableId::TaskTotals);
/// Texts of tasks, by the task's number.
pub(crate) const TASK_TEXTS: Table<TaskId, String> = Table::new(TableId::TaskTexts);
/// Schedules by their next time: the time, the task's number.
pub(crate) const SCHEDULES: Table<(u64, TaskId), ()> = Table::new(TableId::Schedules);
/// The subtasks that were proposed last for a parent task, until they are confirmed.
pub(crate) const PROPOSED_PLANS: Table<TaskId, Vec<Subtask>> = Table::new(TableId::ProposedPlans);
/// Tasks of the board by stage: the stage's number, the task's. Ready ones that need no idle
/// candidate are also under 255. `tasks::priorities` has the numbers for other priorities.
pub(crate) const STAGES: Table<(u8, TaskId), ()> = Table::new(TableId::Stages);
/// Dependents: the task, the task that depends on it.
pub(crate) const DEPENDENTS: Table<(TaskId, TaskId), ()> = Table::new(TableId::Dependents);
/// The history of each task: the task, a number from 1.
pub(crate) const STEPS: Table<(TaskId, u64), Step> = Table::new(TableId::Steps);
/// The middles of long texts in histories: the task, the text's id, the part's position.
pub(crate) const TEXT_PARTS: Table<(TaskId, u64, u8), String> = Table::new(TableId::TextParts);
/// The configuration of worker machines, by node.
pub(crate) const WORKER_CONFIGS: Table<NodeId, WorkerConfig> = Table::new(TableId::WorkerConfigs);
/// The tasks that were assigned in each repository: its id, the group of the task, the task.
pub(crate) const REPO_TASKS: Table<(RepoId, u8, TaskId), ()> = Table::new(TableId::RepoTasks);
/// The unfinished tasks that name a profile: the profile, the task.
pub(crate) const PROFILE_TASKS: Table<(String, TaskId), ()> = Table::new(TableId::ProfileTasks);
/// The tasks that may wait for consent: the comma-separated ids of their sources, the task.
pub(crate) const TASK_SOURCES: Table<(String, TaskId), ()> = Table::new(TableId::TaskSources);
/// The task that was created under each key.
pub(crate) const TASK_KEYS: Table<String, TaskId> = Table::new(TableId::TaskKeys);
/// The remains of deleted tasks that have a key.
pub(crate) const DELETED_TASKS: Table<TaskId, Task> = Table::new(TableId::DeletedTasks);
/// Finished tasks by the time of their last change: the time, the task. It tells search and
/// replicas what to read again. Counts and lists come from `work/endings.rs`.
pub(crate) const FINISHED_TASKS: Table<(u64, TaskId), ()> = Table::new(TableId::FinishedTasks);
/// The starts and ends of each schedule's pauses: the schedule, a number from 1.
pub(crate) const PAUSE_CHANGES: Table<(TaskId, u64), PauseChange> =
    Table::new(TableId::PauseChanges);
