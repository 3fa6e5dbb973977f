//! Worker machines, which start agents for tasks. Only a person on a machine can configure it,
//! never another machine.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{NodeId, RepoId};

use crate::cluster::events;
use crate::conversation::people;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Fault;
use crate::protocol::command::repos::Pause;
use crate::protocol::command::workers::Hardware;
use crate::protocol::event::Event;
use crate::protocol::limits::repos::AGENTS_MAX;
use crate::protocol::limits::{self, team};
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::{labels, texts};
use crate::work::tasks::model::{Offer, WorkerConfig};
use crate::work::tasks::tables::WORKER_CONFIGS;
use crate::work::tasks::updates::timers;
use crate::work::tasks::validation::settings;

/// Makes this machine stop starting agents in a repository, which it keeps holding.
pub(crate) fn withdraw(context: &mut Context<'_>, project: &str) -> Result<Reply, CommandError> {
    let by = people::check_person(context)?;
    let project = settings::project_name("project", project)?;
    let detail = "at most 0 at a time".into();
    events::record(context, "board.offer", Some(project.clone()), Some(detail))?;
    replace_offer(context, by, Offer { project, ..Offer::default() })
}

/// Replaces this machine's offer for a repository; one for no agents withdraws it.
pub(crate) fn replace_offer(
    context: &mut Context<'_>,
    by: &str,
    offer: Offer,
) -> Result<Reply, CommandError> {
    let mut config = own_config(context)?;
    config.offers.retain(|known| known.project != offer.project);
    timers::schedule_failover(context)?;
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
    if offer.other_agents.len() > AGENTS_MAX {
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
    config.offers.retain(|offer| offer.repo != *repo);
    config.by = by.into();
    timers::schedule_failover(context)?;
    save(context, &config)
}

/// Replaces the other agents of this machine's offer for a repository, if it has one.
pub(crate) fn set_other_agents(
    context: &mut Context<'_>,
    repo: &RepoId,
    agents: Vec<String>,
) -> Result<Reply, CommandError> {
    let mut config = own_config(context)?;
    let Some(offer) = config.offers.iter_mut().find(|offer| offer.repo == *repo) else {
        return Ok(Reply::Done);
    };
    offer.other_agents = agents;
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
    config.pauses = pauses;
    save(context, &config)
}

pub(crate) fn unpause(context: &mut Context<'_>, agent: &str) -> Result<Reply, CommandError> {
    let mut config = own_config(context)?;
    let pauses = config.take_other_pauses(agent);
    config.pauses = pauses;
    save(context, &config)
}

pub(crate) fn set_token_limit(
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

pub(crate) fn set_over_budget(
    context: &mut Context<'_>,
    is_over_budget: bool,
) -> Result<Reply, CommandError> {
    let before = own_config(context)?;
    save(
        context,
        &WorkerConfig { is_over_budget: is_over_budget && before.tokens_a_day.is_some(), ..before },
    )
}

/// Replaces the owner's labels. Tasks that need a removed one move to another worker.
pub(crate) fn set_labels(
    context: &mut Context<'_>,
    given: &[String],
) -> Result<Reply, CommandError> {
    people::check_person(context)?;
    let added_labels = labels::normalized("labels", given)?;
    timers::schedule_failover(context)?;
    save(context, &WorkerConfig { added_labels, ..own_config(context)? })
}

pub(crate) fn describe(context: &mut Context<'_>, given: &Hardware) -> Result<Reply, CommandError> {
    let hardware = Hardware { labels: labels::normalized("labels", &given.labels)?, ..*given };
    timers::schedule_failover(context)?;
    save(context, &WorkerConfig { hardware: Some(hardware), ..own_config(context)? })
}

/// Deletes a removed member's configuration. Its tasks fail over.
pub(crate) fn forget_member(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    WORKER_CONFIGS.delete_if_present(context.state, node)?;
    timers::schedule_failover(context)?;
    timers::schedule_assignment(context)
}

fn own_config(context: &Context<'_>) -> Result<WorkerConfig, Fault> {
    Ok(WORKER_CONFIGS.get(context.state, context.node)?.unwrap_or_default())
}

fn save(context: &mut Context<'_>, config: &WorkerConfig) -> Result<Reply, CommandError> {
    if config.is_empty() {
        WORKER_CONFIGS.delete_if_present(context.state, context.node)?;
    } else {
        WORKER_CONFIGS.put(context.state, context.node, config)?;
    }
    context.events.push(Event::Team);
    timers::schedule_assignment(context)?;
    Ok(Reply::Done)
}
