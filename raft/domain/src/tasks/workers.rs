//! Worker machines, which start agents for tasks. Only a person on a machine can configure it,
//! never another machine.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::{failover, plans, scheduler};
use crate::command::board::Offer;
use crate::command::repos::Pause;
use crate::context::{CommandError, Context};
use crate::event::Event;
use crate::limits::repos::AGENTS_MAX;
use crate::limits::{self, team};
use crate::rejection::Rejection;
use crate::reply::Reply;
use crate::store::{Direction, Fault, Read};
use crate::tables::WORKER_CONFIGS;
use crate::{NodeId, RepoId, Rule, conversations, events, people, repos, texts};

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
    /// The agents that the machine does not start for now, if there are any. State version 9.
    #[n(4)]
    pub pauses: Option<Vec<Pause>>,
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

    /// Returns the offer for an added repository, by the repository's id.
    #[must_use]
    pub fn offer_in(&self, repo: &RepoId) -> Option<&Offer> {
        self.offers.iter().find(|offer| offer.repo.as_deref() == Some(repo))
    }

    /// Returns the pause of an agent.
    #[must_use]
    pub fn pause_of(&self, agent: &str) -> Option<&Pause> {
        self.pauses.iter().flatten().find(|pause| pause.agent.eq_ignore_ascii_case(agent))
    }

    /// Removes and returns all pauses, except that of one agent, which ends.
    fn take_other_pauses(&mut self, agent: &str) -> Vec<Pause> {
        let mut pauses = self.pauses.take().unwrap_or_default();
        pauses.retain(|pause| !pause.agent.eq_ignore_ascii_case(agent));
        pauses
    }
}

/// Returns the configurations of all worker machines.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn worker_configs(state: &dyn Read) -> Result<BTreeMap<NodeId, WorkerConfig>, Fault> {
    WORKER_CONFIGS.rows(state, WORKER_CONFIGS.all(), Direction::Forward).collect()
}

pub(super) fn offer(context: &mut Context<'_>, offer: &Offer) -> Result<Reply, CommandError> {
    let by = people::check_person(context)?;
    let project = plans::project_name("project", &offer.project)?;
    if offer.max_agents > 0 && offer.repo.is_some() {
        return Err(Rejection::invalid("repo", "is set only by `nexus repo add`").into());
    }
    if offer.max_agents > 0 && repos::by_name(context.state, &project)?.is_some() {
        return Err(Rejection::conflict(format!(
            "project: {project} is an added repository; run `nexus repo add` in a clone of it"
        ))
        .into());
    }
    let detail = format!("at most {} at a time", offer.max_agents);
    events::record(context, "board.offer", Some(project.clone()), Some(detail))?;
    replace_offer(context, by, Offer { project, repo: None, ..offer.clone() })
}

/// Replaces this machine's offer of a project; one for no agents withdraws it.
pub(crate) fn replace_offer(
    context: &mut Context<'_>,
    by: &str,
    offer: Offer,
) -> Result<Reply, CommandError> {
    let mut config = own_config(context)?;
    let is_withdrawal = offer.max_agents == 0 && offer.repo.is_none();
    let known = config.offers.iter().find(|known| known.project == offer.project);
    if let Some(known) = known.filter(|known| known.repo.is_none() && known.folder != offer.folder)
        && !is_withdrawal
        && context.has(Rule::OffersKeepTheirFolder)
    {
        return Err(Rejection::conflict(format!(
            "project: another folder is offered under this name, so withdraw that offer first: {}",
            known.folder
        ))
        .into());
    }
    config.offers.retain(|known| known.project != offer.project);
    if is_withdrawal || offer.repo.is_some() {
        repos::detach_offer(context, &offer.project)?;
        failover::schedule_failover(context)?;
    }
    if offer.max_agents > 0 {
        check_offer(&offer)?;
        if config.offers.len() >= team::OFFERS_MAX {
            return Err(Rejection::full(
                "offers: this machine has 32 workers, which is the limit; remove one first",
            )
            .into());
        }
        config.offers.push(offer);
    }
    config.by = by.into();
    save(context, &config)
}

fn check_offer(offer: &Offer) -> Result<(), Rejection> {
    texts::check_line("folder", &offer.folder, limits::CWD_BYTES_MAX)?;
    for agent in offer.agents() {
        texts::check_line("agent", agent, limits::AGENT_NAME_CHARS_MAX)?;
    }
    if offer.other_agents.as_ref().is_some_and(|agents| agents.len() > AGENTS_MAX) {
        return Err(Rejection::invalid("other_agents", "must be at most 32"));
    }
    if !usize::try_from(offer.max_agents).is_ok_and(|most| most <= team::IN_PROGRESS_MAX) {
        return Err(Rejection::invalid("most", "must be 0 to 4"));
    }
    Ok(())
}

/// Withdraws this machine's offer for a repository that it has stopped holding.
pub(crate) fn withdraw_offer_in(
    context: &mut Context<'_>,
    by: &str,
    repo: &RepoId,
) -> Result<Reply, CommandError> {
    let mut config = own_config(context)?;
    config.offers.retain(|offer| offer.repo.as_deref() != Some(repo));
    config.by = by.into();
    failover::schedule_failover(context)?;
    save(context, &config)
}

/// Replaces the other agents of this machine's offer for a repository, if it has one.
pub(crate) fn set_other_agents(
    context: &mut Context<'_>,
    repo: &RepoId,
    agents: Vec<String>,
) -> Result<Reply, CommandError> {
    let mut config = own_config(context)?;
    let Some(offer) = config.offers.iter_mut().find(|offer| offer.repo.as_deref() == Some(repo))
    else {
        return Ok(Reply::Done);
    };
    offer.other_agents = Some(agents);
    check_offer(offer)?;
    save(context, &config)
}

/// Pauses an agent on this machine, or replaces its pause. Tasks in progress are not affected.
pub(crate) fn pause(context: &mut Context<'_>, pause: Pause) -> Result<Reply, CommandError> {
    texts::check_line("agent", &pause.agent, limits::AGENT_NAME_CHARS_MAX)?;
    let mut config = own_config(context)?;
    let mut pauses = config.take_other_pauses(&pause.agent);
    if pauses.len() >= AGENTS_MAX {
        let what = "pauses: this machine has 32, which is the limit; end one first";
        return Err(Rejection::full(what).into());
    }
    pauses.push(pause);
    config.pauses = Some(pauses);
    save(context, &config)
}

pub(crate) fn unpause(context: &mut Context<'_>, agent: &str) -> Result<Reply, CommandError> {
    let mut config = own_config(context)?;
    let pauses = config.take_other_pauses(agent);
    config.pauses = (!pauses.is_empty()).then_some(pauses);
    save(context, &config)
}

pub(super) fn set_token_limit(
    context: &mut Context<'_>,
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
pub(super) fn is_machine_over_budget(state: &dyn Read, id: &str) -> Result<bool, Fault> {
    let row = conversations::caller_row(state, id)?.filter(|_| !people::is_person(id));
    let config = row.map(|row| WORKER_CONFIGS.get(state, row.home)).transpose()?.flatten();
    Ok(config.is_some_and(|config| config.is_over_budget))
}

pub(super) fn set_over_budget(
    context: &mut Context<'_>,
    is_over_budget: bool,
) -> Result<Reply, CommandError> {
    let before = own_config(context)?;
    save(
        context,
        &WorkerConfig { is_over_budget: is_over_budget && before.tokens_a_day.is_some(), ..before },
    )
}

/// Deletes a removed member's configuration. Its tasks of repositories fail over, and the leases of
/// the others expire by themselves.
pub(crate) fn forget_member(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    WORKER_CONFIGS.delete_if_present(context.state, node)?;
    failover::schedule_failover(context)?;
    scheduler::schedule_assignment(context)
}

fn own_config(context: &Context<'_>) -> Result<WorkerConfig, Fault> {
    Ok(WORKER_CONFIGS.get(context.state, context.node)?.unwrap_or_default())
}

fn save(context: &mut Context<'_>, config: &WorkerConfig) -> Result<Reply, CommandError> {
    if config.offers.is_empty() && config.tokens_a_day.is_none() {
        WORKER_CONFIGS.delete_if_present(context.state, context.node)?;
    } else {
        WORKER_CONFIGS.put(context.state, context.node, config)?;
    }
    context.events.push(Event::Team);
    scheduler::schedule_assignment(context)?;
    Ok(Reply::Done)
}
