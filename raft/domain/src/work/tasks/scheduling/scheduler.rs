//! The scheduler: a ready task goes to the best matching conversation that is waiting for messages,
//! or else to a worker machine that starts an agent for it. A task of a repository, or one with a
//! placement, goes to a conversation only if that is its owner.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::cluster;
use crate::conversation::assignments::{self, HISTORIES, History};
use crate::conversation::conversations::{self, CallerRow, node_state};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::Due;
use crate::kernel::store::{Fault, Read};
use crate::kernel::tally;
use crate::kernel::wording::Text as _;
use crate::protocol::command::presence::NodeState;
use crate::protocol::limits::team;
use crate::protocol::reply::Reply;
use crate::work::pauses::Work;
use crate::work::tasks::model::{self, Stage, Started, StepKind};
use crate::work::tasks::queries::machines::{self, Machines};
use crate::work::tasks::queries::open_agents;
use crate::work::tasks::queries::priorities::{List, Position};
use crate::work::tasks::queries::routing::Gate;
use crate::work::tasks::scheduling::failover;
use crate::work::tasks::updates::task_update::TaskUpdate;
use crate::work::tasks::updates::timers;
use crate::work::wording::Reason;

/// Gives a task back to its previous owner. Returns `false` if that needs an agent for which no
/// machine has capacity now, or the task has to wait.
fn resume(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    machines: &Machines,
) -> Result<bool, Fault> {
    if must_wait(context.state, update)? {
        return Ok(false);
    }
    if update.workflow.started.is_none() {
        update.begin(context)?;
    } else if update.workflow.repo().is_some() {
        return failover::resume(context, update, machines);
    } else {
        // Its repository was removed, or it ran under `task offer`.
        update.escalate(context, &Reason::NoWorker.render())?;
    }
    Ok(true)
}

/// Returns whether a task is paused, or another task of its schedule is in progress.
fn must_wait(state: &dyn Read, update: &TaskUpdate) -> Result<bool, Fault> {
    Ok(Work::Task(&update.workflow).is_paused(state)? || update.overlapping_task(state)?.is_some())
}

/// Starts a new agent for a task. Returns `false` if no machine can do that now.
fn start(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    machines: &Machines,
) -> Result<bool, Fault> {
    if !update.workflow.is_confirmed || update.workflow.owner.is_some() {
        return Ok(false);
    }
    let Some((node, offer)) = machines.choose(context.state, &update.workflow, None)? else {
        return Ok(false);
    };
    update.workflow.bind(&offer.repo, &offer.project);
    let started = Started { node, project: offer.project.clone() };
    update.workflow.started = Some(started);
    update.workflow.refusals = 0;
    update.workflow.check_failures = 0;
    let text = format!("to a new agent on {}", cluster::display_name(context.state, node)?);
    update.add_step(context, StepKind::Assigned, &text, None)?;
    update.begin(context)?;
    Ok(true)
}

/// Assigns a batch of tasks, by priority and age, and sets the timer again if more are ready.
pub(crate) fn assign_ready(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let mut candidates = Candidates::load(context.state)?;
    let mut first = Position::from_generation(due.generation);
    let mut assigned = 0_usize;
    for scanned in 0..=team::SCAN_MAX {
        let among = if candidates.is_any_free() { List::Ready } else { List::Placed };
        let Some(position) = among.first(context.state, first)? else { break };
        if scanned >= team::SCAN_MAX || assigned >= team::ASSIGNED_MAX {
            timers::schedule_at(context, position)?;
            break;
        }
        first = position.after();
        let mut update = TaskUpdate::load(context, position.id)?;
        if update.workflow.started.is_some() {
            if !resume(context, &mut update, &candidates.machines)? {
                continue;
            }
        } else if must_wait(context.state, &update)? {
            continue;
        } else if let Some(owner) = candidates.conversation_for(context.state, &update)? {
            update.assign_to(context, &owner)?;
        } else if !start(context, &mut update, &candidates.machines)? {
            continue;
        }
        if update.workflow.stage == Stage::InProgress {
            tally::count(context.state, "tasks_handed_out")?;
        }
        update.save(context)?;
        assigned = assigned.saturating_add(1);
        candidates = Candidates::load(context.state)?;
    }
    Ok(Reply::fired(assigned))
}

/// The candidates for a task, each with its number of tasks in progress.
struct Candidates {
    /// The idle conversations, best score first.
    conversations: Vec<(CallerRow, usize)>,
    machines: Machines,
}

impl Candidates {
    fn load(state: &dyn Read) -> Result<Self, Fault> {
        let machines = Machines::load(state)?;
        let is_open = |node| {
            let is_over_budget = machines.get(node).is_some_and(|it| it.config.is_over_budget);
            let is_up = node_state(state, node)? == NodeState::Up;
            Ok::<_, Fault>(!is_over_budget && is_up && !Work::Machine(node).is_paused(state)?)
        };
        let mut scored = Vec::new();
        for row in conversations::peers(state, None, usize::MAX)? {
            if open_agents::is_idle(&row) && is_open(row.home)? {
                let history = HISTORIES.get(state, &row.id)?.unwrap_or_default();
                let load = assignments::load(state, &row.id)?;
                scored.push((Reverse(score(load, &history)), row, load));
            }
        }
        scored.sort_by(|one, other| (one.0, &one.1.id).cmp(&(other.0, &other.1.id)));
        let conversations = scored.into_iter().map(|(_, row, load)| (row, load)).collect();
        Ok(Self { conversations, machines })
    }

    fn is_any_free(&self) -> bool {
        self.conversations.iter().any(|(_, load)| *load == 0) || self.machines.is_any_free()
    }

    /// Returns the conversation that gets a task. A task that was given up does not wait for an
    /// idle one.
    fn conversation_for(
        &self,
        state: &dyn Read,
        update: &TaskUpdate,
    ) -> Result<Option<String>, Fault> {
        let TaskUpdate { task, workflow: work, .. } = update;
        if let Some(owner) = &work.owner {
            let may_begin = !machines::is_machine_over_budget(state, owner)?
                && Gate::new(state, &self.machines.trust, work)?.admits(state, owner)?;
            return Ok(may_begin.then(|| owner.clone()));
        }
        if self.machines.needs_worker(work) {
            return Ok(None);
        }
        let gate = Gate::new(state, &self.machines.trust, work)?;
        for (row, load) in &self.conversations {
            let is_free =
                if work.former.is_empty() { *load == 0 } else { *load < team::IN_PROGRESS_MAX };
            if is_free
                && open_agents::suits(state, task, work, row)?
                && gate.admits(state, &row.id)?
            {
                return Ok(Some(row.id.clone()));
            }
        }
        Ok(None)
    }
}

/// Returns 100 − 10 · load + 10 · success, in hundredths. Without a history, success is a half.
fn score(load: usize, history: &History) -> u64 {
    let done = u64::from(history.done);
    let failed = u64::from(history.failed);
    let success =
        done.saturating_mul(1_000).checked_div(done.saturating_add(failed)).unwrap_or(500);
    let burden = u64::try_from(load).unwrap_or(u64::MAX).saturating_mul(1_000);
    success.saturating_add(10_000).saturating_sub(burden)
}

/// Gives a submitted task back to its owner, or makes it wait for a machine that can resume it.
pub(crate) fn give_back(context: &mut Context<'_>, update: &mut TaskUpdate) -> Result<(), Fault> {
    if let Some(why) = model::over_limit(&update.workflow) {
        return update.escalate(context, &why);
    }
    if update.workflow.owner.is_none() && update.workflow.started.is_none() {
        // A revert has no owner until it needs one.
        return update.enqueue(context);
    }
    let machines = Machines::load(context.state)?;
    if !resume(context, update, &machines)? {
        update.enter(Stage::Ready);
    }
    Ok(())
}
