//! Finds the tasks that wait for a person. Finished tasks are not read.

use nexus_contract::inbox::Pending;
use nexus_domain::Fault;
use nexus_domain::command::tasks::TaskStatus;
use nexus_domain::limits::TASKS_LIST_MAX;
use nexus_domain::tasks::{self, Page, Stage, Task};

use super::board::STAGE_MAX;
use super::standing::{self, Standing};
use super::{BoardView, to_tasks};

/// The number of open to-dos among which a person's are looked for. No index lists them by person,
/// and programs may leave any number open.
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
    let mut add = |mut group: Vec<Task>| {
        more_tasks |= group.len() > STAGE_MAX;
        group.truncate(STAGE_MAX);
        found.append(&mut group);
    };
    add(tasks::failed_schedules(state).take(STAGE_MAX + 1).collect::<Result<_, _>>()?);
    add(tasks::stalled_schedules(state, state.now)?);
    for stage in STAGES {
        let mut waiting = Vec::new();
        // Stuck tasks have their own limit, so that many of them hide no confirmation.
        let mut stuck = Vec::new();
        for task in tasks::in_stage(state, stage) {
            if waiting.len() > STAGE_MAX {
                break;
            }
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
        add(waiting);
        add(stuck);
    }
    let open = open_to_dos(state)?;
    for task in open.tasks {
        if Standing::of(state, &task)?.waits_for.includes(person) {
            found.push(task);
        }
    }
    let tasks = to_tasks(state, &found)?;
    Ok(Pending { tasks, more_tasks: more_tasks || open.more, ..Pending::default() })
}

/// Returns the newest open to-dos. Tasks with criteria do not count towards the limit, so that they
/// hide none.
fn open_to_dos(state: &BoardView<'_>) -> Result<Page, Fault> {
    let mut found = Vec::new();
    let mut before = None;
    loop {
        let page = tasks::list(state, Some(TaskStatus::Pending), before, TASKS_LIST_MAX)?;
        before = page.tasks.last().map(|task| task.id);
        let is_to_do = |task: &Task| task.workflow.is_none() && task.schedule.is_none();
        found.extend(page.tasks.into_iter().filter(is_to_do));
        if !page.more || found.len() >= TO_DOS_SCANNED_MAX {
            return Ok(Page { tasks: found, more: page.more });
        }
    }
}
