//! The profile that a task names. Its agent is copied into the task's placement, by which the
//! scheduler chooses a machine. The worker reads the other settings whenever it starts the agent.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::card::Card;
use super::{StepKind, scheduler};
use crate::command::board::Placement;
use crate::context::{CommandError, Context};
use crate::limits::profiles::FOLLOWING_TASKS_MAX;
use crate::rejection::Rejection;
use crate::store::{Direction, Fault, Read};
use crate::tables::PROFILE_TASKS;
use crate::{TaskId, profiles};

/// Returns the oldest unfinished tasks that name a profile, at most `limit`.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn with_profile(state: &dyn Read, name: &str, limit: usize) -> Result<Vec<TaskId>, Fault> {
    let range = PROFILE_TASKS.prefix_range::<String>(name);
    PROFILE_TASKS.keys(state, range, Direction::Forward).take(limit).map(|key| Ok(key?.1)).collect()
}

/// Gives a placement the agent of its profile, if it has one.
pub(super) fn resolve(state: &dyn Read, placement: &mut Placement) -> Result<(), CommandError> {
    let Some(name) = &placement.profile else { return Ok(()) };
    let profile = profiles::existing(state, name)?;
    let (name, agent) = (profile.name, profile.settings.agent);
    if placement.agent.as_ref().is_some_and(|given| !given.eq_ignore_ascii_case(&agent)) {
        let rule = format!("differs from that of the profile {name}; give only one of the two");
        return Err(Rejection::invalid("agent", rule).into());
    }
    (placement.profile, placement.agent) = (Some(name), Some(agent));
    Ok(())
}

/// Gives the unfinished tasks of a profile its new agent. Refuses if one has started another.
pub(crate) fn follow_profile(
    context: &mut Context<'_>,
    name: &str,
    agent: &str,
) -> Result<(), CommandError> {
    let ids = with_profile(context.state, name, FOLLOWING_TASKS_MAX.saturating_add(1))?;
    for id in &ids {
        let mut card = Card::load(context, *id)?;
        let is_started = card.work.started.is_some();
        let placement = card.work.placement.get_or_insert_default();
        if placement.agent.as_deref() == Some(agent) {
            continue;
        }
        if is_started {
            return Err(Rejection::conflict(format!(
                "agent: cannot change, because task {id} has started with this profile; finish or \
                 cancel that task, or add another profile"
            ))
            .into());
        }
        if ids.len() > FOLLOWING_TASKS_MAX {
            let what = "agent: cannot change while more than 50 tasks use this profile; add \
                another profile";
            return Err(Rejection::full(what).into());
        }
        placement.agent = Some(agent.into());
        card.add_step(context, StepKind::Edited, &format!("agent (profile {name} changed)"), None)?;
        card.save(context)?;
        scheduler::schedule_assignment_from(context, *id)?;
    }
    Ok(())
}
