//! The pauses of people, as meetings, questions and mentions read them. `work/pauses.rs` has the
//! commands.

use alloc::string::String;

use minicbor::{Decode, Encode};

use crate::cluster;
use crate::conversation::{conversations, people};
use crate::kernel::clock::Clock;
use crate::kernel::store::{Fault, Read};
use crate::kernel::tables::{Table, TableId};

/// Each person's latest pause of their work.
pub(crate) const PAUSES: Table<String, Pause> = Table::new(TableId::Pauses);

/// A person's latest pause. It is kept after its end, for the deadlines that it has affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Pause {
    /// The start, in milliseconds since 1970.
    #[n(0)]
    pub(crate) since: u64,
    /// The tick of the end; `None` while the pause lasts.
    #[n(1)]
    pub(crate) ended_tick: Option<u64>,
}

/// The latest pause of the person to whom some work belongs, if there is one, with that person's
/// id.
#[derive(Debug)]
pub(crate) struct LatestPause(Option<(String, Pause)>);

impl LatestPause {
    /// Loads the pause of a person.
    pub(crate) fn of_person(state: &dyn Read, person: Option<String>) -> Result<Self, Fault> {
        let Some(person) = person else { return Ok(Self(None)) };
        Ok(Self(PAUSES.get(state, &person)?.map(|pause| (person, pause))))
    }

    /// Loads the pause that applies to everything that a person or an agent has begun.
    pub(crate) fn of_caller(state: &dyn Read, id: &str) -> Result<Self, Fault> {
        Self::of_person(state, person_behind(state, id)?)
    }

    /// Returns the id of the person, while the pause lasts.
    pub(crate) fn paused_by(self) -> Option<String> {
        let (person, pause) = self.0?;
        pause.ended_tick.is_none().then_some(person)
    }

    /// Returns whether the pause lasts.
    pub(crate) fn is_active(&self) -> bool {
        self.0.as_ref().is_some_and(|(_, pause)| pause.ended_tick.is_none())
    }

    /// Returns whether the pause lasted at any time in the last `ticks`. A deadline of that length
    /// then begins anew instead of ending.
    pub(crate) fn was_active_within(&self, now: Clock, ticks: u64) -> bool {
        let Some((_, pause)) = &self.0 else { return false };
        let start = now.tick.saturating_sub(ticks);
        pause.ended_tick.is_none_or(|ended| ended > start)
    }
}

/// Returns the id of the person for whom a caller works. An agent works for its machine's owner.
pub(crate) fn person_behind(state: &dyn Read, id: &str) -> Result<Option<String>, Fault> {
    if people::is_person(id) {
        return Ok(Some(id.into()));
    }
    let Some(row) = conversations::caller_row(state, id)? else { return Ok(None) };
    cluster::owner_of(state, row.home)
}
