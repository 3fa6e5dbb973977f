//! The board: tasks with acceptance criteria, which are assigned, submitted with evidence, and
//! approved by someone other than their owner.
//!
//! ```text
//! unconfirmed → waiting → ready → in progress ⇄ review → done
//!                           ↑──────────┘ └→ escalated: a person assigns or cancels it
//! ```
//!
//! Each assignment has an epoch and a lease, and commands for an earlier epoch change nothing.
//! Every loop between agents escalates to a person: after two expired leases, three submissions
//! without evidence, or three change requests.
//!
//! Read `card` first: all changes go through it. Then `plans`, `transitions`, `review`, `leases`,
//! `scheduler`, `workers`, `migration` and `promises`. `notifications` has the messages that they
//! send.

mod card;
mod evidence;
mod leases;
mod migration;
mod notifications;
mod plans;
mod promises;
mod review;
mod rows;
mod scheduler;
mod transitions;
mod workers;

use alloc::string::String;
use alloc::vec::Vec;

pub(crate) use crate::board::card::forget;
#[cfg(feature = "testing")]
pub(crate) use crate::board::card::index_keys;
pub(crate) use crate::board::leases::expire;
pub(crate) use crate::board::migration::follow_session;
pub use crate::board::migration::{moved_to, started_for};
pub use crate::board::notifications::brief;
pub(crate) use crate::board::promises::ring;
pub(crate) use crate::board::rows::History;
pub use crate::board::rows::{Did, Promise, Stage, Standing, Started, Step, Work};
pub use crate::board::scheduler::{WORKTREES, is_in_project};
pub(crate) use crate::board::scheduler::{assign_ready, note_status, schedule_assignment};
pub(crate) use crate::board::transitions::follow_update;
pub(crate) use crate::board::workers::forget_member;
pub use crate::board::workers::{Workshop, workshops};
use crate::command::BoardCommand;
use crate::context::{Context, Stop};
use crate::reply::Reply;
use crate::store::{Direction, Fault, Read, Store};
use crate::tables;
use crate::tasks::Task;

pub(crate) fn run(
    context: &mut Context<'_, impl Store>,
    command: &BoardCommand,
) -> Result<Reply, Stop> {
    match command {
        BoardCommand::Create(plan) => plans::create(context, plan),
        BoardCommand::Move { task, epoch, text, what } => {
            transitions::run(context, *task, *epoch, text, what)
        }
        BoardCommand::Saw { task, epoch, tokens, what } => {
            leases::saw(context, *task, *epoch, *tokens, what)
        }
        BoardCommand::Offer(offer) => workers::offer(context, offer),
        BoardCommand::Limit(tokens) => workers::limit(context, *tokens),
        BoardCommand::Rest(rests) => workers::rest(context, *rests),
    }
}

/// Returns the tasks of a stage in scheduling order; finished ones newest first.
pub fn in_stage(state: &impl Read, stage: Stage) -> impl Iterator<Item = Result<Task, Fault>> {
    let range = tables::STAGES.beginning::<u8>(stage.number());
    let direction =
        if stage.status().is_finished() { Direction::Reverse } else { Direction::Forward };
    tables::STAGES.keys(state, range, direction).map(|key| tables::TASKS.must(state, key?.1))
}

/// Returns a task's history, newest first.
pub fn steps(state: &impl Read, task: u64) -> impl Iterator<Item = Result<Step, Fault>> {
    let range = tables::STEPS.beginning::<u64>(task);
    tables::STEPS.rows(state, range, Direction::Reverse).map(|row| Ok(row?.1))
}

/// Returns a task's latest submission.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn delivery(state: &impl Read, task: u64) -> Result<Option<Step>, Fault> {
    steps(state, task)
        .find(|step| !step.as_ref().is_ok_and(|it| it.did != Did::HandedIn))
        .transpose()
}

/// Returns whether a conversation owns a task in progress. Rooms then defer its news.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_in_focus(state: &impl Read, conversation: &str) -> Result<bool, Fault> {
    Ok(load(state, conversation)? > 0)
}

/// Returns the number of tasks that a worker has in progress.
fn load(state: &impl Read, worker: &str) -> Result<usize, Fault> {
    let range = tables::AT_WORK.beginning::<String>(worker);
    tables::AT_WORK.count(state, range, crate::limits::team::AT_WORK_MAX)
}

/// Returns the tasks that depend on one.
fn dependents(state: &impl Read, task: u64) -> Result<Vec<u64>, Fault> {
    let range = tables::DEPENDENTS.beginning::<u64>(task);
    tables::DEPENDENTS.keys(state, range, Direction::Forward).map(|key| Ok(key?.1)).collect()
}
