//! The times and the state of a schedule.

use alloc::collections::BTreeSet;
use alloc::string::String;

use minicbor::{Decode, Encode};
use nexus_ids::TaskId;

use crate::protocol::command::schedules::Repeat;

/// The time in the index of a schedule that waits for an occurrence, or that a person has paused.
pub(crate) const IDLE: u64 = u64::MAX;

/// The time in the index of a schedule that nexus has paused.
pub(crate) const FAILED: u64 = u64::MAX - 1;

/// The times and the state of a schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Schedule {
    /// The expression, and the next time.
    #[n(0)]
    pub repeat: Repeat,
    /// The start and the cause of its pause.
    #[n(1)]
    pub pause: Option<(u64, PauseCause)>,
    /// The latest occurrence.
    #[n(2)]
    pub last: Option<TaskId>,
    /// The occurrences that have neither finished nor failed.
    #[n(3)]
    pub open: BTreeSet<TaskId>,
    /// The time at which an occurrence last ended.
    #[n(4)]
    pub ended_at: u64,
    /// The occurrences that have failed since the last success.
    #[n(5)]
    pub(crate) failed: BTreeSet<TaskId>,
    /// The time on a machine whose clock was ahead at the latest occurrence.
    #[n(6)]
    pub(crate) latest_clock: Option<u64>,
}

impl Schedule {
    /// Returns the time until which no task is created, if the next time lies before it.
    ///
    /// Times are skipped while an occurrence is unfinished. They are also skipped if the cluster's
    /// time has jumped to a clock that was ahead at the latest occurrence, because that occurrence
    /// was their catch-up.
    #[must_use]
    pub fn skipped_until(&self, now: u64) -> Option<u64> {
        let caught_up = self.latest_clock.filter(|clock| *clock <= now).unwrap_or_default();
        Some(self.ended_at.max(caught_up)).filter(|until| self.repeat.next < *until)
    }

    pub(crate) fn index_time(&self) -> u64 {
        match &self.pause {
            Some((_, PauseCause::Failures | PauseCause::Error(_))) => FAILED,
            None if self.open.is_empty() => self.repeat.next,
            Some((_, PauseCause::Person)) | None => IDLE,
        }
    }
}

/// The reason why a schedule is paused.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PauseCause {
    /// A person has paused it.
    #[n(0)]
    Person,
    /// Three occurrences in a row have failed.
    #[n(1)]
    Failures,
    /// An occurrence could not be created.
    #[n(2)]
    Error(#[n(0)] String),
}

/// The start or the end of a pause, for a schedule's history.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PauseChange {
    /// The time, in milliseconds since 1970.
    #[n(0)]
    pub at: u64,
    /// The id of the actor.
    #[n(1)]
    pub by: String,
    /// The cause; absent at the end of a pause.
    #[n(2)]
    pub cause: Option<PauseCause>,
    /// The name of the machine through which a person acted.
    #[n(3)]
    pub machine: Option<String>,
}
