//! Commands of schedules.
//!
//! The state machine knows no time zones, so the proposing node computes every time.

use alloc::string::String;

use minicbor::{Decode, Encode};

use super::{BoardCommand, Origin};

/// The times at which a schedule creates tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Repeat {
    /// The expression as typed, such as `1h` or `mon-fri 9:00`.
    #[n(0)]
    pub every: String,
    /// The IANA name of the time zone.
    #[n(1)]
    pub time_zone: String,
    /// The next time, in milliseconds since 1970.
    #[n(2)]
    pub next: u64,
}

/// An action on a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ScheduleAction {
    /// Stops creating tasks.
    #[n(0)]
    Pause,
    /// Ends a pause.
    #[n(1)]
    Resume {
        /// The next time.
        #[n(0)]
        next: u64,
    },
    /// Creates the task that is due, or skips it; from the leader.
    #[n(2)]
    Fire {
        /// The time that is due. The command is refused if the schedule has another one.
        #[n(0)]
        due: u64,
        /// The following time.
        #[n(1)]
        next: u64,
        /// The time on the machine whose clock is furthest ahead, if that has passed `next`.
        #[n(2)]
        latest_clock: Option<u64>,
    },
    /// Pauses a schedule whose following time cannot be computed; from the leader.
    #[n(3)]
    Fail {
        /// The time that is due.
        #[n(0)]
        due: u64,
        /// The error.
        #[n(1)]
        why: String,
    },
}

impl ScheduleAction {
    pub(super) fn origin(&self) -> Origin {
        match self {
            Self::Pause | Self::Resume { .. } => Origin::Caller,
            Self::Fire { .. } | Self::Fail { .. } => Origin::Leader,
        }
    }
}

impl BoardCommand {
    /// Returns the command without the time that its node has computed, which differs between
    /// retries of one call; `None` if it has no such time.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other command has a schedule")]
    pub(super) fn without_next_time(&self) -> Option<Self> {
        let cleared = |repeat: &Repeat| Some(Repeat { next: 0, ..repeat.clone() });
        match self {
            Self::Create(plan) => {
                let repeat = cleared(plan.repeat.as_ref()?);
                let mut plan = plan.clone();
                plan.repeat = repeat;
                Some(Self::Create(plan))
            }
            Self::Edit { task, epoch, edit, revision } => {
                let repeat = cleared(edit.repeat.as_ref()?);
                let mut edit = edit.clone();
                edit.repeat = repeat;
                Some(Self::Edit { task: *task, epoch: *epoch, edit, revision: *revision })
            }
            Self::Schedule { task, what: ScheduleAction::Resume { .. } } => {
                Some(Self::Schedule { task: *task, what: ScheduleAction::Resume { next: 0 } })
            }
            _ => None,
        }
    }
}
