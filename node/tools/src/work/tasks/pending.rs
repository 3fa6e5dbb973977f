//! Finds the tasks that wait for a person. Finished tasks are not read.

use nexus_contract::board::Situation;
use nexus_contract::inbox::Pending;
use nexus_domain::tasks::{self, Action, Person, Stage, Task};
use nexus_domain::{Fault, Rejection, cluster};

use super::board::STAGE_MAX;
use super::standing::{self, Standing};
use super::{BoardView, to_tasks};

/// The number of a person's to-dos in an Inbox. Further ones follow when these are done.
const TO_DOS_SHOWN_MAX: usize = 500;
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
            } else {
                let standing = Standing::of(state, &task)?;
                if standing.waits_for.includes(person)
                    && !is_review_for_others(state, &task, &standing)?
                {
                    waiting.push(task);
                }
            }
        }
        add(waiting);
        add(stuck);
    }

    let mut to_dos = 0;
    for task in tasks::assigned_to_dos(state) {
        let task = task?;
        if !Standing::of(state, &task)?.waits_for.includes(person) {
            continue;
        }
        if to_dos == TO_DOS_SHOWN_MAX {
            more_tasks = true;
            break;
        }
        to_dos += 1;
        found.push(task);
    }

    let tasks = to_tasks(state, &found)?;
    Ok(Pending { tasks, more_tasks, ..Pending::default() })
}

/// Returns whether the view's person may not approve a result, and another person who gets its
/// review may. A result that nobody can approve stays in every Inbox, so that it is noticed.
fn is_review_for_others(
    state: &BoardView<'_>,
    task: &Task,
    standing: &Standing,
) -> Result<bool, Fault> {
    let has_result = matches!(
        standing.situation,
        Situation::InReview
            | Situation::PartlyDone
            | Situation::UnclearEnding
            | Situation::Answered
            | Situation::GaveUp
    );
    if !has_result {
        return Ok(false);
    }

    let Some(own) = state.person else { return Ok(false) };
    let refusal = tasks::refusal_of(state, task, own, Action::Accept)?;
    if !matches!(refusal, Some(Rejection::Forbidden { .. })) {
        return Ok(false);
    }

    let mut approvers = Vec::new();
    for member in cluster::members(state)? {
        let Some(owner) = member.owner.as_deref() else { continue };
        let person = Person { id: owner, node: member.id };
        if standing.waits_for.includes(owner)
            && tasks::refusal_of(state, task, person, Action::Accept)?.is_none()
        {
            approvers.push(owner.to_owned());
        }
    }
    // The person may be an approver on another of their machines.
    Ok(!approvers.is_empty() && approvers.iter().all(|it| it != own.id))
}
