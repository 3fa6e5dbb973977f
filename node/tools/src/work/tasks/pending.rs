//! Finds the tasks that wait for a person, in a bounded number of rows.

use nexus_contract::inbox::Pending;
use nexus_domain::Fault;
use nexus_domain::command::tasks::TaskStatus;
use nexus_domain::limits::TASKS_LIST_MAX;
use nexus_domain::tasks::{self, Stage, Task};

use super::board::STAGE_MAX;
use super::standing::{self, Standing};
use super::{BoardView, to_tasks};

/// The number of pending tasks among which a person's to-dos are looked for.
const TO_DOS_SCANNED_MAX: usize = 500;
/// The stages in which a started task can wait for a person.
const STAGES: [Stage; 6] = [
    Stage::Escalated,
    Stage::Unconfirmed,
    Stage::Review,
    Stage::InProgress,
    Stage::Ready,
    Stage::Waiting,
];

/// Returns an Inbox with only the tasks and schedules that wait for a person.
///
/// # Errors
/// If the local state cannot be read.
pub fn tasks_for(state: &BoardView<'_>, person: &str) -> Result<Pending, Fault> {
    let mut found = Vec::new();
    let mut more_tasks = false;
    let mut add = |mut group: Vec<Task>, is_complete: bool| {
        more_tasks |= group.len() > STAGE_MAX || !is_complete;
        group.truncate(STAGE_MAX);
        found.append(&mut group);
    };
    add(tasks::failed_schedules(state).take(STAGE_MAX + 1).collect::<Result<_, _>>()?, true);
    add(tasks::stalled_schedules(state, state.now)?, true);
    for stage in STAGES {
        let mut all = tasks::in_stage(state, stage);
        let mut waiting = Vec::new();
        // Stuck tasks have their own limit, so that many of them hide no confirmation.
        let mut stuck = Vec::new();
        for task in all.by_ref().take(TASKS_LIST_MAX) {
            let task = task?;
            let Some(work) = &task.workflow else { continue };
            if stage == Stage::Ready && !standing::awaits_confirmation(state, work)? {
                if state.is_first_without_agent(&task)? {
                    waiting.push(task);
                } else if stuck.len() <= STAGE_MAX && state.is_stuck(&task)? {
                    stuck.push(task);
                }
            } else if Standing::of(state, &task)?.waits_for.includes(person) {
                waiting.push(task);
            }
        }
        add(waiting, all.next().is_none());
        add(stuck, true);
    }
    let open = tasks::list(state, Some(TaskStatus::Pending), None, TO_DOS_SCANNED_MAX)?;
    for task in open.tasks.into_iter().filter(|it| it.workflow.is_none() && it.schedule.is_none()) {
        if Standing::of(state, &task)?.waits_for.includes(person) {
            found.push(task);
        }
    }
    let tasks = to_tasks(state, &found)?;
    Ok(Pending { tasks, more_tasks: more_tasks || open.more, ..Pending::default() })
}
