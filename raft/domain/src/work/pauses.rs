//! The pause of all of a person's work.
//!
//! A pause is one row, and changes no task or schedule. Every rule that would start work asks this
//! module first, so a pause takes one entry, however much work it covers. A worker stops its own
//! agent and saves a checkpoint before it gives a task back, and no deadline counts the pause.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use crate::cluster;
use crate::conversation::pauses::{LatestPause, PAUSES, Pause, person_behind};
use crate::conversation::{meetings, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::PauseCommand;
use crate::protocol::event::Event;
use crate::protocol::limits::notifications::PEOPLE_MAX;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::audit;
use crate::work::tasks::{self, Workflow};

/// The subject of a question about pauses.
#[derive(Clone, Copy, Debug)]
pub enum Work<'a> {
    /// A task, which belongs to the person who has started it.
    Task(&'a Workflow),
    /// Everything that a person or an agent has begun. An agent works for its machine's owner.
    Caller(&'a str),
    /// The agents that are open on a machine, which work for its owner.
    Machine(NodeId),
}

impl Work<'_> {
    /// Returns the id of the person whose work this is.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn person(self, state: &dyn Read) -> Result<Option<String>, Fault> {
        let machine = match self {
            Self::Task(Workflow { person: Some(person), .. }) => return Ok(Some(person.clone())),
            // The task has not recorded who started it.
            Self::Task(work) => work.consent.as_ref().and_then(|ledger| ledger.created_on),
            Self::Caller(id) => return person_behind(state, id),
            Self::Machine(node) => Some(node),
        };
        machine.map_or(Ok(None), |node| cluster::owner_of(state, node))
    }

    /// Returns the id of the person who has paused this work; `None` if it is not paused.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn paused_by(self, state: &dyn Read) -> Result<Option<String>, Fault> {
        Ok(self.latest_pause(state)?.paused_by())
    }

    /// Returns whether this work is paused.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn is_paused(self, state: &dyn Read) -> Result<bool, Fault> {
        Ok(self.paused_by(state)?.is_some())
    }

    /// Returns whether this work was paused at any time in the last `ticks`. A deadline of that
    /// length then begins anew instead of ending.
    pub(crate) fn was_paused_within(
        self,
        context: &Context<'_>,
        ticks: u64,
    ) -> Result<bool, Fault> {
        Ok(self.latest_pause(context.state)?.was_active_within(context.now, ticks))
    }

    fn latest_pause(self, state: &dyn Read) -> Result<LatestPause, Fault> {
        LatestPause::of_person(state, self.person(state)?)
    }
}

/// Returns the time since which a person's work is paused, in milliseconds since 1970.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn since(state: &dyn Read, person: &str) -> Result<Option<u64>, Fault> {
    let current = PAUSES.get(state, person)?.filter(|pause| pause.ended_tick.is_none());
    Ok(current.map(|pause| pause.since))
}

pub(crate) fn run(context: &mut Context<'_>, command: PauseCommand) -> Result<Reply, CommandError> {
    let person = people::check_person(context)?;
    let (pause, action) = match (command, since(context.state, person)?) {
        (PauseCommand::Pause, None) => {
            make_room(context, person)?;
            (Pause { since: context.now.at, ended_tick: None }, "pause")
        }
        (PauseCommand::Resume, Some(since)) => {
            (Pause { since, ended_tick: Some(context.now.tick) }, "resume")
        }
        (PauseCommand::Pause, Some(_)) | (PauseCommand::Resume, None) => return Ok(Reply::Done),
    };
    PAUSES.put(context.state, person, &pause)?;
    audit::record(context, action, "all work", "")?;

    // Timers hold or release the merges, assign the tasks, and tell the meetings.
    tasks::schedule_failover(context)?;
    tasks::schedule_release(context)?;
    tasks::schedule_assignment(context)?;
    meetings::schedule_pause_check(context)?;
    context.events.extend([Event::Pause, Event::Team]);
    Ok(Reply::Done)
}

/// Deletes the pause that has ended first, if the table has no room for a person.
fn make_room(context: &mut Context<'_>, person: &str) -> Result<(), CommandError> {
    if PAUSES.has(context.state, person)?
        || PAUSES.count(context.state, PAUSES.all(), PEOPLE_MAX)? < PEOPLE_MAX
    {
        return Ok(());
    }

    let mut ended = Vec::new();
    for row in PAUSES.rows(context.state, PAUSES.all(), Direction::Forward) {
        let (other, pause) = row?;
        ended.extend(pause.ended_tick.map(|tick| (tick, other)));
    }
    let Some((_, oldest)) = ended.into_iter().min() else {
        let what = "pauses: 128 people have paused their work, which is the limit";
        return Err(Rejection::full(what).into());
    };
    Ok(PAUSES.delete(context.state, &oldest)?)
}
