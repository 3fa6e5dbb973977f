//! Tasks: work that people and conversations give each other.
//!
//! ```text
//! unconfirmed → waiting → ready → in progress ⇄ review → (merging →) done
//!                           ↑──────────┘ └→ escalated: a person assigns or cancels it
//! ```
//!
//! Every task has a [`Stage`], and its status is a projection of that stage. [`Action::stages`]
//! says which actions a stage allows. A task's id is the next number of a counter.
//!
//! A task with acceptance criteria is assigned, submitted with evidence, and approved by someone
//! other than its owner. Each assignment has an epoch and a lease, and commands for an earlier
//! epoch change nothing. Every loop between agents escalates to a person: after two expired leases,
//! three submissions without evidence, or three change requests.
//!
//! A to-do is a task that was not started; `todos` starts it. Until then it goes from ready through
//! in progress to done, and fails when its time to live is over. A change may state the task's
//! expected state. If another caller was first, the refusal gives the actual state and its author,
//! so exactly one of several concurrent claims succeeds.
//!
//! Read `stages` first, then `commands` and `expiry`. All changes to a task with criteria go
//! through `card`, from `plans`, `transitions`, `edits`, `review`, `leases`, `scheduler`,
//! `migration` and `promises`. `notifications` sends their messages, and `workers` has the worker
//! machines. `activity` records their milestones as events.
//!
//! A task of a repository also has commits, in `code`. `reports` applies what its worker reports,
//! `failover` moves it when that machine is away, `result_checks` handles its check, and `queue`
//! lands it. `machines` chooses a worker for any task, and `waiting` explains why there is none.
//! `profile_choice` applies the profile that a task names, and `first_review` that of a repository.
//! `change` has the state of a change on its way to the branch, `landing` the outcomes of a merge,
//! `stacks` and `holds` the reasons to wait, `pull_requests` the forge's news, and `undo` reverts
//! and purges. `routing` keeps a task away from the machines that do not consent to it.
//! `whereabouts` reads where tasks run, and how they have moved.
//!
//! `breakdown` has the parent task of a plan, `plan_checks` validates its proposal, and `subtasks`
//! keeps the parent and its subtasks in step.
//!
//! # Rationale (decision 152)
//!
//! The tools of n2n-nexus have five statuses and allow any change between them, while tasks with
//! acceptance criteria have more stages and strict rules. Existing logs contain both kinds, so one
//! stored form would need a state version and still keep the old commands. A task without criteria
//! stores its stage as its status, and `board` changes it by compare-and-set. Its settings wait in
//! [`Task::draft`].

mod activity;
mod breakdown;
mod card;
mod change;
mod code;
mod commands;
mod edits;
mod evidence;
mod expiry;
mod failover;
mod first_review;
mod holds;
mod keys;
mod landing;
mod leases;
mod machines;
mod migration;
mod notifications;
mod occurrences;
mod plan_checks;
mod plans;
mod priorities;
mod profile_choice;
mod promises;
mod pull_requests;
mod queue;
mod remarks;
mod reports;
mod result_checks;
mod review;
mod routing;
mod rows;
mod scheduler;
mod schedules;
mod stacks;
mod stages;
mod subtasks;
mod todos;
mod transitions;
mod undo;
mod waiting;
mod whereabouts;
mod workers;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::clock::Clock;
use crate::command::BoardCommand;
use crate::command::tasks::TaskStatus;
use crate::context::{CommandError, Context};
use crate::reply::Reply;
use crate::store::{Direction, Fault, KeyRange, Read};
use crate::{TaskId, limits, tables};

pub use crate::tasks::breakdown::{Breakdown, Phase, proposal};
#[cfg(feature = "testing")]
pub(crate) use crate::tasks::card::index_keys;
pub use crate::tasks::change::{Approved, Hold, PullRequest, PullRequestState, Tracking};
pub use crate::tasks::code::{Code, last_check, overlaps};
pub(crate) use crate::tasks::code::{keep_rescued, push_result};
pub(crate) use crate::tasks::commands::{NewTask, answer, new, next_updated_at, run};
pub use crate::tasks::edits::{comments_for_owner, comments_for_prompt, plan_notes};
#[cfg(feature = "testing")]
pub(crate) use crate::tasks::expiry::timer;
pub(crate) use crate::tasks::expiry::{expire, fire_timer, remove, save};
pub(crate) use crate::tasks::failover::schedule_failover;
#[cfg(feature = "testing")]
pub(crate) use crate::tasks::failover::stranded;
pub use crate::tasks::first_review::first_review_machine;
pub(crate) use crate::tasks::first_review::report_first_review;
pub use crate::tasks::holds::held;
#[cfg(feature = "testing")]
pub(crate) use crate::tasks::holds::release_of;
pub(crate) use crate::tasks::holds::schedule_release;
pub use crate::tasks::keys::deleted_with_key;
pub(crate) use crate::tasks::landing::finish_batch;
pub(crate) use crate::tasks::migration::follow_session;
pub use crate::tasks::migration::{moved_to, started_for};
pub use crate::tasks::notifications::brief;
pub use crate::tasks::occurrences::overlapping_task;
pub use crate::tasks::plan_checks::check_plan;
pub(crate) use crate::tasks::plans::project_name;
pub(crate) use crate::tasks::profile_choice::follow_profile;
pub use crate::tasks::profile_choice::with_profile;
pub(crate) use crate::tasks::promises::fire_promise_alarm;
pub use crate::tasks::pull_requests::followed_pull_requests;
pub(crate) use crate::tasks::pull_requests::{awaits_pull_request, observe_pull_request};
pub(crate) use crate::tasks::queue::mergers;
pub use crate::tasks::queue::{first_in_queue, mergeable};
pub use crate::tasks::remarks::{Outcome, Remarks};
pub(crate) use crate::tasks::reports::report;
pub use crate::tasks::result_checks::checker;
pub(crate) use crate::tasks::routing::{Routing, save_answer};
pub(crate) use crate::tasks::rows::History;
pub use crate::tasks::rows::{
    Commits, Promise, PromiseStatus, Started, Step, StepDetail, StepKind, Work,
};
pub use crate::tasks::scheduler::{WORKTREES, is_in_project};
pub(crate) use crate::tasks::scheduler::{assign_ready, on_status_change, schedule_assignment};
pub use crate::tasks::schedules::{
    PauseCause, PauseChange, Schedule, blocked_schedules, failed_schedules, next_schedule,
    schedules, stalled_schedules,
};
#[cfg(feature = "testing")]
pub(crate) use crate::tasks::stacks::unmet_needs;
pub use crate::tasks::stacks::{needs_with_subtasks, unlanded_below};
pub use crate::tasks::stages::{Action, Stage};
#[cfg(feature = "testing")]
pub(crate) use crate::tasks::subtasks::next_plan_step;
pub use crate::tasks::subtasks::subtasks;
pub use crate::tasks::todos::is_awaited_to_do;
pub(crate) use crate::tasks::undo::{mark_dropped, purge, revert};
pub use crate::tasks::waiting::{Waiting, waiting_for};
pub use crate::tasks::whereabouts::{Failover, failovers, on_workers};
pub use crate::tasks::workers::{WorkerConfig, worker_configs};
pub(crate) use crate::tasks::workers::{
    forget_member, pause, replace_offer, set_other_agents, unpause, withdraw_offer_in,
};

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
    /// The time of the last change, in milliseconds since 1970. It rises with every change, so it
    /// identifies the task's revision.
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
    pub work: Option<Work>,
    /// The settings with which a to-do will start. State version 17.
    #[n(18)]
    pub draft: Option<Box<Work>>,
    /// The key under which the task was created. State version 17.
    #[n(19)]
    pub key: Option<String>,
    /// The schedule by which a to-do creates tasks. State version 17.
    #[n(20)]
    pub schedule: Option<Box<Schedule>>,
    /// The schedule that has created this task. State version 17.
    #[n(21)]
    pub scheduled_by: Option<TaskId>,
}

impl Task {
    /// Returns the task's stage.
    #[must_use]
    pub fn stage(&self) -> Stage {
        self.work.as_ref().map_or_else(|| Stage::from_status(self.status), |work| work.stage)
    }

    /// Returns the task's settings, whether or not it was started.
    #[must_use]
    pub fn settings(&self) -> Option<&Work> {
        self.work.as_ref().or(self.draft.as_deref())
    }

    /// Returns the actions that the task's stage allows, except those that no caller can take.
    pub fn actions(&self) -> impl Iterator<Item = Action> {
        Action::ALL.into_iter().filter(move |action| {
            let requeues =
                *action == Action::Accept && self.work.as_ref().is_some_and(Work::can_be_requeued);
            (requeues || action.stages(self.work.is_some()).contains(&self.stage()))
                && self.work.as_ref().is_none_or(|work| work.can_take(*action))
        })
    }

    /// Moves the task to a stage. This is the only function that changes the status.
    ///
    /// The time at which a task was finished is kept as long as it stays finished. If it is
    /// reopened, its time to live starts again.
    fn set_stage(&mut self, stage: Stage, now: Clock) {
        match (self.status.is_finished(), stage.status().is_finished()) {
            (false, true) => self.finished_tick = Some(now.tick),
            (true, false) => {
                self.finished_tick = None;
                self.opened_tick = now.tick;
            }
            (false, false) | (true, true) => {}
        }
        self.status = stage.status();
        if let Some(work) = &mut self.work {
            work.stage = stage;
        }
    }

    /// Returns the target by which it is compared with others, as long as it is not finished.
    pub(crate) fn open_target(&self) -> Option<&str> {
        let compared = !self.status.is_finished() && !self.target.is_empty();
        compared.then_some(self.target.as_str())
    }

    /// Returns the length of its texts in bytes.
    fn text_bytes(&self) -> usize {
        let texts = [&self.metadata, &self.result_uri, &self.error_message, &self.title];
        let criteria = self.settings().into_iter().flat_map(|work| &work.criteria);
        texts.into_iter().flatten().chain(criteria).map(String::len).fold(0, usize::saturating_add)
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
    /// The number of deleted tasks whose keys are kept. State version 17.
    #[n(2)]
    pub(crate) deleted_keys: Option<u64>,
}

/// A page of the list of tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The tasks.
    pub tasks: Vec<Task>,
    /// True if there are more tasks. [`list`] continues with the last task's number as `before`.
    pub more: bool,
}

/// Returns a task.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn task(state: &dyn Read, id: TaskId) -> Result<Option<Task>, Fault> {
    tables::TASKS.get(state, id)
}

/// Returns a task's description. It may be long, so lists omit it.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn text(state: &dyn Read, id: TaskId) -> Result<Option<String>, Fault> {
    tables::TASK_TEXTS.get(state, id)
}

/// Returns tasks, newest first: all, or those with a status; with `before`, only those older than
/// that task.
///
/// Returns at most `limit` and 500, with at most 1 MiB of text (but always the first task).
///
/// # Errors
/// A fault if the state cannot be read, or an index refers to a missing row.
pub fn list(
    state: &dyn Read,
    status: Option<TaskStatus>,
    before: Option<TaskId>,
    limit: usize,
) -> Result<Page, Fault> {
    let mut page = Page::default();
    let mut bytes: usize = 0;
    let limit = limit.min(limits::TASKS_LIST_MAX);
    for task in newest(state, status, before) {
        let task = task?;
        bytes = bytes.saturating_add(task.text_bytes());
        let long = !page.tasks.is_empty() && bytes > limits::TASKS_LIST_BYTES_MAX;
        if long || page.tasks.len() >= limit {
            page.more = true;
            break;
        }
        page.tasks.push(task);
    }
    Ok(page)
}

/// Applies a command about tasks with criteria, or about worker machines.
pub(crate) fn run_board(
    context: &mut Context<'_>,
    command: &BoardCommand,
) -> Result<Reply, CommandError> {
    match command {
        BoardCommand::Create(plan) => plans::create(context, plan),
        BoardCommand::Move { task, epoch, text, what } => {
            transitions::run(context, *task, *epoch, text, what)
        }
        BoardCommand::Observe { task, epoch, tokens, what } => {
            leases::observe(context, *task, *epoch, *tokens, what)
        }
        BoardCommand::Edit { task, epoch, edit } => edits::edit(context, *task, *epoch, edit),
        BoardCommand::Comment { task, epoch, comment } => {
            edits::comment(context, *task, *epoch, comment)
        }
        BoardCommand::Start { task, owner, edit } => {
            todos::start(context, *task, owner.as_deref(), edit)
        }
        BoardCommand::ConfirmPlan { task, revision, subtasks, note } => {
            breakdown::confirm_plan(context, *task, *revision, subtasks.as_deref(), note.as_deref())
        }
        BoardCommand::Schedule { task, what } => schedules::run(context, *task, what),
        BoardCommand::Offer(offer) => workers::offer(context, offer),
        BoardCommand::SetTokenLimit(tokens) => workers::set_token_limit(context, *tokens),
        BoardCommand::SetOverBudget(is_over_budget) => {
            workers::set_over_budget(context, *is_over_budget)
        }
    }
}

/// Returns the tasks with criteria in a stage, in scheduling order; finished ones newest first.
pub fn in_stage(state: &dyn Read, stage: Stage) -> impl Iterator<Item = Result<Task, Fault>> {
    let direction =
        if stage.status().is_finished() { Direction::Reverse } else { Direction::Forward };
    priorities::stage_numbers(stage)
        .into_iter()
        .map(|number| tables::STAGES.prefix_range::<u8>(number))
        .flat_map(move |range| tables::STAGES.keys(state, range, direction))
        .map(move |key| tables::TASKS.require(state, key?.1))
}

/// Returns the tasks of a stage for display: by priority and age, but finished ones newest first.
///
/// Returns the first `limit` tasks with criteria and the newest `limit` without, so that neither
/// kind hides the other. Those without criteria are not in the index of stages, and are looked for
/// among the newest 500 tasks with the stage's status.
///
/// # Errors
/// A fault if the state cannot be read, or an index refers to a missing row.
pub fn list_stage(state: &dyn Read, stage: Stage, limit: usize) -> Result<Page, Fault> {
    let mut indexed = in_stage(state, stage);
    let mut tasks = indexed.by_ref().take(limit).collect::<Result<Vec<_>, _>>()?;
    let mut more = indexed.next().is_some();
    if Stage::from_status(stage.status()) == stage {
        let mut rows = newest(state, Some(stage.status()), None);
        let scanned = rows.by_ref().take(limits::TASKS_LIST_MAX);
        let mut unindexed =
            scanned.filter(|row| !row.as_ref().is_ok_and(|task| task.work.is_some()));
        for task in unindexed.by_ref().take(limit) {
            tasks.push(task?);
        }
        more |= unindexed.next().is_some();
        more |= rows.next().is_some();
    }
    tasks.sort_by_key(|task| task.id);
    if stage.status().is_finished() {
        tasks.reverse();
    } else {
        tasks.sort_by_key(Task::priority);
    }
    Ok(Page { tasks, more })
}

/// Returns a task's history, newest first.
pub fn steps(state: &dyn Read, task: TaskId) -> impl Iterator<Item = Result<Step, Fault>> {
    let range = tables::STEPS.prefix_range::<TaskId>(task);
    tables::STEPS.rows(state, range, Direction::Reverse).map(|row| Ok(row?.1))
}

/// Returns a task's latest submission.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn last_submission(state: &dyn Read, task: TaskId) -> Result<Option<Step>, Fault> {
    steps(state, task)
        .find(|step| !step.as_ref().is_ok_and(|it| it.kind != StepKind::Submitted))
        .transpose()
}

/// Returns whether a conversation owns a task in progress. Rooms then defer its news.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn has_task_in_progress(state: &dyn Read, conversation: &str) -> Result<bool, Fault> {
    Ok(load(state, conversation)? > 0)
}

/// Returns the number of tasks that a worker has in progress.
fn load(state: &dyn Read, worker: &str) -> Result<usize, Fault> {
    let range = tables::IN_PROGRESS.prefix_range::<String>(worker);
    tables::IN_PROGRESS.count(state, range, limits::team::IN_PROGRESS_MAX)
}

/// Returns a task's dependents.
fn dependents(state: &dyn Read, task: TaskId) -> Result<Vec<TaskId>, Fault> {
    let range = tables::DEPENDENTS.prefix_range::<TaskId>(task);
    tables::DEPENDENTS.keys(state, range, Direction::Forward).map(|key| Ok(key?.1)).collect()
}

/// Returns the newest unfinished task with this target, other than `but`.
pub(crate) fn with_target(
    state: &dyn Read,
    target: &str,
    but: TaskId,
) -> Result<Option<TaskId>, Fault> {
    let range = tables::TASK_TARGETS.prefix_range::<String>(target);
    let mut found = None;
    for key in tables::TASK_TARGETS.keys(state, range, Direction::Reverse) {
        let (_, id) = key?;
        if id != but {
            found = Some(id);
            break;
        }
    }
    Ok(found)
}

fn newest<'a>(
    state: &'a dyn Read,
    status: Option<TaskStatus>,
    before: Option<TaskId>,
) -> impl Iterator<Item = Result<Task, Fault>> + 'a {
    let (all, of_status) = match status {
        None => (Some(until(tables::TASKS.all(), before.map(|id| tables::TASKS.key(id)))), None),
        Some(status) => {
            let table = &tables::TASKS_BY_STATUS;
            let end = before.map(|id| table.key((number(status), id)));
            (None, Some(until(table.prefix_range::<u8>(number(status)), end)))
        }
    };
    let all = all.map(|range| tables::TASKS.rows(state, range, Direction::Reverse));
    let of_status =
        of_status.map(|range| tables::TASKS_BY_STATUS.keys(state, range, Direction::Reverse));
    let all = all.into_iter().flatten().map(|row| Ok(row?.1));
    let of_status = of_status.into_iter().flatten().map(|key| {
        let (_, id) = key?;
        tables::TASKS.require(state, id)
    });
    all.chain(of_status)
}

/// Ends a range at a key, if one is given.
fn until(mut range: KeyRange, end: Option<Vec<u8>>) -> KeyRange {
    if end.is_some() {
        range.end = end;
    }
    range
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
