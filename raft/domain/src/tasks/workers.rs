//! Worker machines, which start agents for tasks. Only a person on a machine can configure it,
//! never another machine.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::{plans, scheduler};
use crate::command::board::Offer;
use crate::context::{CommandError, Context};
use crate::entry::NodeId;
use crate::event::Event;
use crate::limits::{self, team};
use crate::rejection::Rejection;
use crate::reply::Reply;
use crate::store::{Direction, Fault, Read, Store};
use crate::tables::WORKER_CONFIGS;
use crate::{conversations, events, people, texts};

/// The configuration of a worker machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct WorkerConfig {
    /// The repositories in which the machine starts agents.
    #[n(0)]
    pub offers: Vec<Offer>,
    /// The person who last changed the configuration.
    #[n(1)]
    pub by: String,
    /// The daily token budget, after which the machine gets no more tasks.
    #[n(2)]
    pub tokens_a_day: Option<u64>,
    /// True if the daily budget is used up.
    #[n(3)]
    pub is_over_budget: bool,
}

impl WorkerConfig {
    /// Returns the offer for a project. A task without a project matches only if the machine has
    /// exactly one offer.
    #[must_use]
    pub fn offer_for(&self, project: &str) -> Option<&Offer> {
        match self.offers.as_slice() {
            [only] if project.is_empty() => Some(only),
            all => all.iter().find(|offer| offer.project == project),
        }
    }
}

/// Returns the configurations of all worker machines.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn worker_configs(state: &impl Read) -> Result<BTreeMap<NodeId, WorkerConfig>, Fault> {
    WORKER_CONFIGS.rows(state, WORKER_CONFIGS.all(), Direction::Forward).collect()
}

pub(super) fn offer(
    context: &mut Context<'_, impl Store>,
    offer: &Offer,
) -> Result<Reply, CommandError> {
    let by = people::check_person(context)?;
    let project =
        plans::project(texts::trimmed_line("project", &offer.project, team::LINE_CHARS_MAX)?)?;
    let mut config = own_config(context)?;
    config.offers.retain(|known| known.project != project);
    if offer.max_agents > 0 {
        texts::check_line("folder", &offer.folder, limits::CWD_BYTES_MAX)?;
        texts::check_line("agent", &offer.agent, limits::AGENT_NAME_CHARS_MAX)?;
        if !usize::try_from(offer.max_agents).is_ok_and(|most| most <= team::IN_PROGRESS_MAX) {
            return Err(Rejection::invalid("most", "must be 0 to 4").into());
        }
        if config.offers.len() >= team::OFFERS_MAX {
            return Err(Rejection::full(
                "offers: this machine has 32 workers, which is the limit; remove one first",
            )
            .into());
        }
        config.offers.push(Offer { project: project.clone(), ..offer.clone() });
    }
    config.by = by.into();
    let detail = format!("at most {} at a time", offer.max_agents);
    events::record(context, "board.offer", Some(project), Some(detail))?;
    save(context, &config)
}

pub(super) fn set_token_limit(
    context: &mut Context<'_, impl Store>,
    tokens_a_day: Option<u64>,
) -> Result<Reply, CommandError> {
    people::check_person(context)?;
    let detail = tokens_a_day.map_or_else(|| "none".into(), |most| format!("{most} tokens a day"));
    events::record(context, "board.limit", None, Some(detail))?;
    // The machine gets no tasks until it has compared its usage with the limit.
    let config = WorkerConfig {
        tokens_a_day,
        is_over_budget: tokens_a_day.is_some(),
        ..own_config(context)?
    };
    save(context, &config)
}

/// Returns whether the id belongs to a conversation whose machine has used up its daily tokens.
pub(super) fn is_machine_over_budget(state: &impl Read, id: &str) -> Result<bool, Fault> {
    let row = conversations::caller_row(state, id)?.filter(|_| !people::is_person(id));
    let config = row.map(|row| WORKER_CONFIGS.get(state, row.home)).transpose()?.flatten();
    Ok(config.is_some_and(|config| config.is_over_budget))
}

pub(super) fn set_over_budget(
    context: &mut Context<'_, impl Store>,
    is_over_budget: bool,
) -> Result<Reply, CommandError> {
    let before = own_config(context)?;
    save(
        context,
        &WorkerConfig { is_over_budget: is_over_budget && before.tokens_a_day.is_some(), ..before },
    )
}

/// Deletes a removed member's configuration. The leases of its tasks expire by themselves.
pub(crate) fn forget_member(
    context: &mut Context<'_, impl Store>,
    node: NodeId,
) -> Result<(), Fault> {
    WORKER_CONFIGS.delete_if_present(context.state, node)?;
    scheduler::schedule_assignment(context)
}

fn own_config(context: &Context<'_, impl Store>) -> Result<WorkerConfig, Fault> {
    Ok(WORKER_CONFIGS.get(context.state, context.node)?.unwrap_or_default())
}

fn save(
    context: &mut Context<'_, impl Store>,
    config: &WorkerConfig,
) -> Result<Reply, CommandError> {
    if config.offers.is_empty() && config.tokens_a_day.is_none() {
        WORKER_CONFIGS.delete_if_present(context.state, context.node)?;
    } else {
        WORKER_CONFIGS.put(context.state, context.node, config)?;
    }
    context.events.push(Event::Team);
    scheduler::schedule_assignment(context)?;
    Ok(Reply::Done)
}
