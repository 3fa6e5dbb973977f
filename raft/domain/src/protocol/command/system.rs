//! Commands about boots, clock and timers.

use alloc::string::String;

use minicbor::{Decode, Encode};

use super::Origin;

/// Commands about boots, clock and timers. The number 2 is retired.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SystemCommand {
    /// A node's first entry after each start (decision 60).
    #[n(0)]
    Started {
        /// The boot number, one more than the last.
        #[n(0)]
        boot: u64,
        /// A random number drawn at this start.
        #[n(1)]
        nonce: u64,
        /// The binary's state version.
        #[n(2)]
        supports: u32,
        /// The binary's version, for display.
        #[n(3)]
        software: String,
    },
    /// Advances the displayed time by more than the ticks allow (decision 104). Leader only.
    #[n(1)]
    ClockStep {
        /// The new time, milliseconds since 1970.
        #[n(0)]
        at: u64,
    },
    /// Fires a timer (decision 104). Leader only.
    #[n(3)]
    Fire {
        /// The due tick, as in the index.
        #[n(0)]
        due: u64,
        /// Its kind.
        #[n(1)]
        kind: DueKind,
        /// The timer's id, whose format depends on the kind.
        #[n(2)]
        id: String,
        /// The generation that the timer was set for.
        #[n(3)]
        generation: u64,
    },
}

/// The kinds of timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum DueKind {
    /// An invite expires.
    #[n(0)]
    Invite,
    /// Request records of clients are 24 hours old.
    #[n(1)]
    Requests,
    /// Continues to clean up after a removed member.
    #[n(2)]
    Removal,
    /// An unfinished upload expires.
    #[n(3)]
    Upload,
    /// Deletes chunks and assets that nothing refers to any more.
    #[n(4)]
    Sweep,
    /// A meeting with a draft has been quiet for long enough to remind its approvers.
    #[n(5)]
    Reminder,
    /// Deletes the remaining rows of a deleted meeting.
    #[n(7)]
    MeetingCleanup,
    /// An open task's time to live or lease is over, or a finished task becomes dormant.
    #[n(8)]
    Task,
    /// Messages stayed unread for a day in which their reader's node was up.
    #[n(9)]
    Unread,
    /// Evicts messages that agents have read, to make room.
    #[n(10)]
    Mail,
    /// A request to be notified at the end of a turn expires.
    #[n(11)]
    Watch,
    /// Notifies the watchers of turns that an entry ended.
    #[n(12)]
    Turns,
    /// Deletes the rows of pruned chat messages.
    #[n(13)]
    Chat,
    /// Removes conversations that were unused for 30 days.
    #[n(14)]
    Closed,
    /// Notifies the watchers of turns on a node that is down.
    #[n(16)]
    NodeDown,
    /// An approval expires after a day.
    #[n(17)]
    Approval,
    /// Assigns the tasks that are ready.
    #[n(18)]
    AssignTasks,
    /// A decision's phase ends.
    #[n(19)]
    Decision,
    /// An alarm is due at a wall-clock time.
    #[n(20)]
    Alarm,
    /// Takes the tasks and merges of repositories from machines that are away.
    #[n(21)]
    Failover,
    /// Continues the daily cleanup of finished work.
    #[n(50)]
    Retention,
    /// A mention of a profile has had no answer in time.
    #[n(45)]
    Mention,
    /// A moderated meeting is due for a reminder, or out of time.
    #[n(51)]
    Agenda,
    /// A question has had no answer in time, or its recipient has ended.
    #[n(52)]
    Question,
    /// Meetings may have to follow a pause, or its end.
    #[n(53)]
    Pause,
}

impl SystemCommand {
    /// Returns the kind of sender that may propose this command.
    pub(super) fn origin(&self) -> Origin {
        match self {
            Self::Started { .. } => Origin::Member,
            Self::ClockStep { .. } | Self::Fire { .. } => Origin::Leader,
        }
    }

    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Started { .. } => "started",
            Self::ClockStep { .. } => "clock_step",
            Self::Fire { .. } => "fire",
        }
    }
}
