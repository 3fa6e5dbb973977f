//! The workers, commands and tasks of `task offer`, which release 0.28 had last.
//!
//! Its workers end. Its tasks keep their results, and those that need an agent go to a person.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::Decode;
use nexus_ids::{NodeId, RepoId, TaskId};

use super::Pass;
use super::completion::attempt;
use crate::cluster;
use crate::kernel::codec::decode_value;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Store};
use crate::protocol::command::repos::Pause;
use crate::protocol::command::workers::Hardware;
use crate::work::repos;
use crate::work::tasks::tables::{TASKS, WORKER_CONFIGS};
use crate::work::tasks::{self, Offer, Stage, TaskUpdate, WORKTREES, WorkerConfig};

/// A [`WorkerConfig`] whose offers need not have a repository.
#[derive(Decode)]
struct OldConfig {
    #[n(0)]
    offers: Vec<OldOffer>,
    #[n(1)]
    by: String,
    #[n(2)]
    tokens_a_day: Option<u64>,
    #[n(3)]
    is_over_budget: bool,
    #[n(4)]
    pauses: Option<Vec<Pause>>,
    #[n(5)]
    added_labels: Option<Vec<String>>,
    #[n(6)]
    hardware: Option<Hardware>,
}

#[derive(Debug, Decode)]
pub(super) struct OldOffer {
    #[n(0)]
    pub(super) project: String,
    #[n(1)]
    folder: String,
    #[n(2)]
    agent: String,
    #[n(3)]
    pub(super) max_agents: u32,
    #[n(4)]
    skips_approvals: bool,
    /// Set by `repo add`, but not by `task offer`.
    #[n(5)]
    repo: Option<RepoId>,
    #[n(6)]
    other_agents: Option<Vec<String>>,
}

pub(super) fn pass() -> Pass {
    Pass { range: WORKER_CONFIGS.all(), migrate: keep_repositories }
}

/// Leaves a worker only its added repositories.
fn keep_repositories(store: &mut dyn Store, key: &[u8], value: &[u8]) -> Result<(), Fault> {
    let old: OldConfig = decode_value(key, value)?;
    let current = |offer: OldOffer| {
        Some(Offer {
            repo: offer.repo?,
            project: offer.project,
            folder: offer.folder,
            agent: offer.agent,
            max_agents: offer.max_agents,
            skips_approvals: offer.skips_approvals,
            other_agents: offer.other_agents.unwrap_or_default(),
        })
    };
    let config = WorkerConfig {
        offers: old.offers.into_iter().filter_map(current).collect(),
        by: old.by,
        tokens_a_day: old.tokens_a_day,
        is_over_budget: old.is_over_budget,
        pauses: old.pauses.unwrap_or_default(),
        added_labels: old.added_labels.unwrap_or_default(),
        hardware: old.hardware,
    };

    if config.is_empty() {
        return store.delete(key);
    }
    WORKER_CONFIGS.put(store, WORKER_CONFIGS.parse(key)?, &config)
}

/// Names the worktree of each task that waits for its agent or for a person's retry, and forgets
/// the repositories that no task needs. A submission has named its branch already.
pub(super) fn finish(store: &mut dyn Store, node: NodeId, index: u64) -> Result<(), Fault> {
    let mut open: Vec<TaskId> = Vec::new();
    for row in TASKS.rows(store, TASKS.all(), Direction::Forward) {
        let (id, task) = row?;
        let Some(work) = task.workflow else { continue };
        let is_open = !work.stage.status().is_finished() && work.stage != Stage::Review;
        // A task without commits may also have been escalated because its repository was removed.
        let is_offered = work.code.map_or(work.stage != Stage::Escalated, |code| code.is_offered);
        if is_open && is_offered && work.started.is_some() {
            open.push(id);
        }
    }

    for id in open {
        attempt(store, node, index, |context| escalate(context, id))?;
    }
    for repo in repos::all(store)? {
        attempt(store, node, index, |context| Ok(repos::release_unused(context, &repo.id)?))?;
    }
    Ok(())
}

fn escalate(context: &mut Context<'_>, id: TaskId) -> Result<(), CommandError> {
    let mut update = TaskUpdate::load(context, id)?;
    let Some(started) = &update.workflow.started else { return Ok(()) };
    let node = tasks::moved_to(context.state, &update.workflow)?.unwrap_or(started.node);
    let machine = cluster::display_name(context.state, node)?;

    let name = format!("task-{id}-{:04x}", update.task.created_at & 0xffff);
    let project = &started.project;
    let why = format!(
        "`task offer` no longer exists. The work so far is on {machine}, on the branch \
         nexus/{name} and in {WORKTREES}/{name}/{project} of the data folder. To start anew, run \
         `nexus repo add --land branch` in the clone, and retry the task"
    );
    update.escalate(context, &why)?;
    update.save(context).map(drop)
}
