//! The fields that the tasks of older versions lack.

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

use nexus_ids::{NodeId, TaskId};

use super::{Pass, as_node, causes};
use crate::conversation::{chat, conversations, people};
use crate::kernel::clock;
use crate::kernel::codec::{decode_value, encode_value};
use crate::kernel::store::{Direction, Fault, Store};
use crate::protocol::problem::Cause;
use crate::work::consent::{self, Ledger};
use crate::work::endings;
use crate::work::tasks::tables::{STEPS, TASKS};
use crate::work::tasks::{self, Approved, Stage, Step, StepDetail, StepKind, Task, Workflow};
use crate::work::visits::WORK_DONE;

/// The log index of changes whose own is unknown. Every answer to a request for consent is later.
const EARLIEST_INDEX: u64 = 1;

pub(super) fn passes() -> Vec<Pass> {
    vec![
        Pass { range: TASKS.all(), migrate: complete_task },
        Pass { range: TASKS.all(), migrate: index_ending },
        Pass { range: WORK_DONE.all(), migrate: drop_latest_done },
        Pass { range: STEPS.all(), migrate: mark_hook_refusal },
    ]
}

fn complete_task(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let before: Task = decode_value(key, value)?;
    let mut task = before.clone();
    if task.settings().is_none() {
        task.draft = Some(Box::new(draft_of(store, &task)?));
    }

    if let Some(work) = &mut task.workflow {
        // Work from before version 16 has no recorded sources, and was never asked about.
        work.consent.get_or_insert_with(|| Box::new(Ledger::exempt()));
        add_approval(work);
        add_causes(work);
        mark_plan_steps(store, task.id, work)?;
    }

    // An old row may also have fields that no longer exist.
    if encode_value(&task) == value {
        return Ok(());
    }
    tasks::reindex(store, &before, &task)?;
    TASKS.put(store, task.id, &task)
}

/// Indexes a task that ended before version 29, whose row has only the tick of that.
fn index_ending(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let task: Task = decode_value(key, value)?;
    let now = clock::clock(store)?;
    // Ticks stop while the cluster is off, and comments change the task, so both times may be late.
    let by_tick = now.at.saturating_sub(now.tick.saturating_sub(task.finished_tick.unwrap_or(0)));
    let code = task.workflow.as_ref().and_then(|work| work.code.as_ref());
    let was_merged_later = code.is_some_and(|code| code.pull.is_some());
    let at = if was_merged_later { task.updated_at } else { task.updated_at.min(by_tick) };
    endings::insert(store, &task, at, None)
}

/// Drops the list of the tasks that were done last, which the counters had before version 29.
fn drop_latest_done(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    WORK_DONE.put(store, (), &decode_value(key, value)?)
}

/// Returns the draft of a to-do from before version 17, which names only its first and last author.
fn draft_of(store: &mut dyn Store, task: &Task) -> Result<Workflow, Fault> {
    let mut draft = tasks::empty_draft(task);
    let mut ledger = Ledger::default();
    let home = conversations::caller_row(store, &task.created_by)?.map(|row| row.home);
    ledger.created_on = people::own_machine(store, &task.created_by)?.or(home);
    draft.consent = Some(Box::new(ledger));

    as_node(store, NodeId(0), EARLIEST_INDEX, |context| {
        context.now.at = task.updated_at;
        let mut authors = [&task.created_by, &task.updated_by].into_iter();
        authors.try_for_each(|by| match by.as_str() {
            chat::CLUSTER => Ok(()),
            by => consent::record_author(context, &mut draft, by),
        })
    })?;
    Ok(draft)
}

/// Records the approval of a task that was queued before version 15, so that it can be queued
/// again after a problem.
fn add_approval(work: &mut Workflow) {
    let Some(code) = &mut work.code else { return };
    if work.stage != Stage::Merging || code.approved.is_some() {
        return;
    }
    code.approved = code.commits().map(|commits| Approved {
        change: None,
        commits,
        by: chat::CLUSTER.into(),
        reason: code.approval_reason().unwrap_or_default(),
        node: None,
        machine: None,
    });
}

fn add_causes(work: &mut Workflow) {
    let pull = work.code.as_mut().and_then(|code| code.pull.as_mut());
    let of_pull = pull.and_then(|pull| pull.problem.as_mut());
    for problem in work.attention_reason.iter_mut().chain(of_pull) {
        causes::add(problem, &[]);
    }
}

/// Marks the steps that proposed and confirmed a task's plan before version 18.
fn mark_plan_steps(store: &mut dyn Store, task: TaskId, work: &Workflow) -> Result<(), Fault> {
    let Some(plan) = &work.breakdown else { return Ok(()) };

    let mut proposed = None;
    let mut confirmed = None;
    for row in STEPS.rows(store, STEPS.prefix_range::<TaskId>(task), Direction::Forward) {
        let ((_, number), step) = row?;
        if step.kind == StepKind::Submitted {
            proposed = Some((number, step));
        } else if step.kind == StepKind::Confirmed && proposed.is_some() && plan.total > 0 {
            confirmed = Some((number, step));
            break;
        }
    }
    if confirmed.is_none() && !work.has_proposal() {
        return Ok(());
    }

    for (number, step) in proposed.into_iter().chain(confirmed) {
        if step.detail.is_none() {
            STEPS.put(store, (task, number), &Step { detail: Some(StepDetail::Plan), ..step })?;
        }
    }
    Ok(())
}

/// Marks a step in which a commit hook rejected a task's files before version 18.
fn mark_hook_refusal(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let step: Step = decode_value(key, value)?;
    let is_unmarked = step.kind == StepKind::Refused && step.detail.is_none();
    if !is_unmarked || causes::infer(&step.text, &[]) != Some(Cause::Hook) {
        return Ok(());
    }
    store.put(key, encode_value(&Step { detail: Some(StepDetail::HookRefusal), ..step }))
}
