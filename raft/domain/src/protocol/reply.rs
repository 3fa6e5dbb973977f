//! Answers to applied commands: ids, numbers and ranges. They have at most 256 bytes encoded,
//! because the table of request ids keeps them (decision 107). Texts are loaded from a view
//! afterwards.

use alloc::string::String;

use minicbor::{Decode, Encode};
use nexus_ids::{Epoch, NodeId, TaskId};

use crate::protocol::command::Room;
use crate::protocol::command::meetings::{Approver, Mode};
use crate::protocol::command::tasks::TaskStatus;
use crate::protocol::stages::Stage;

/// The answer to an applied command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Reply {
    /// Done; there is nothing to add.
    #[n(0)]
    Done,
    /// A machine was admitted.
    #[n(1)]
    Admitted {
        /// Its node id.
        #[n(0)]
        node: NodeId,
        /// The name that it was given.
        #[n(1)]
        name: String,
    },
    /// A conversation is registered.
    #[n(2)]
    Registered {
        /// Its name (empty for an instance).
        #[n(0)]
        name: String,
        /// Its home node before this (the present one if it did not move).
        #[n(1)]
        from: NodeId,
    },
    /// A message was posted in a room.
    #[n(3)]
    Posted {
        /// Its number in the room.
        #[n(0)]
        id: u64,
    },
    /// Messages were taken; load them by their ranges.
    #[n(4)]
    Taken {
        /// Offered again: taken before, but perhaps never seen.
        #[n(0)]
        again: IdRange,
        /// Taken for the first time.
        #[n(1)]
        fresh: IdRange,
        /// True if this reader had never read the room before. It starts after the newest message.
        #[n(2)]
        first: bool,
    },
    /// A timer fired, or found nothing to do.
    #[n(5)]
    Fired {
        /// The number of changed rows.
        #[n(0)]
        changed: u32,
    },
    /// A name was given or kept.
    #[n(6)]
    Named {
        /// The name that is now valid.
        #[n(0)]
        name: String,
    },
    /// An upload was begun or continued.
    #[n(7)]
    Uploading {
        /// Its number.
        #[n(0)]
        upload: u64,
        /// The position of the next chunk; one past the last if it is complete.
        #[n(1)]
        next: u64,
    },
    /// A meeting was started, ended, archived, reopened or left.
    #[n(12)]
    Meeting {
        /// The meeting's id.
        #[n(0)]
        id: String,
    },
    /// A message was posted to the default meeting or the global chat.
    #[n(13)]
    PostedIn {
        /// The meeting; empty for the global chat.
        #[n(0)]
        meeting: String,
        /// Its number there.
        #[n(1)]
        id: u64,
    },
    /// A meeting was joined, or a member changed how it takes part.
    #[n(14)]
    Joined {
        /// The mode of participation.
        #[n(0)]
        mode: Mode,
        /// The member's role in approving drafts.
        #[n(1)]
        approver: Approver,
        /// True if the caller already was a member.
        #[n(2)]
        again: bool,
        /// The number of the resulting decision, if no other endorsement was missing; 0 if the
        /// meeting continues.
        #[cbor(n(3), default)]
        decision: u64,
    },
    /// A stance was taken.
    #[n(15)]
    Stanced {
        /// The number of the meeting's current draft; 0 if it has none.
        #[n(0)]
        draft: u64,
        /// True if the stance can count. An instance's stance never does.
        #[n(1)]
        counted: bool,
        /// The number of the resulting decision; 0 if the meeting continues.
        #[n(2)]
        decision: u64,
    },
    /// A direct message was sent.
    #[n(17)]
    Sent {
        /// The message's id.
        #[n(0)]
        id: u64,
        /// The recipient's id.
        #[n(1)]
        to: String,
    },
    /// A task was created or changed.
    #[n(18)]
    Task {
        /// Its number.
        #[n(0)]
        id: TaskId,
        /// Its status.
        #[n(1)]
        status: TaskStatus,
        /// The time of the last change, for the `expected` of the next change.
        #[n(2)]
        updated_at: u64,
        /// An unfinished task with the same target, if there is another one.
        #[n(3)]
        same_target: Option<TaskId>,
    },
    /// Chat messages were removed.
    #[n(19)]
    Pruned {
        /// The number of removed messages.
        #[n(0)]
        removed: u64,
        /// The number of remaining messages.
        #[n(1)]
        remaining: u64,
    },
    /// A text or file that another caller had written was replaced.
    #[n(20)]
    Replaced {
        /// The time at which the replaced content was written, in milliseconds since 1970.
        #[n(0)]
        at: u64,
        /// The id of the conversation or instance that wrote it.
        #[n(1)]
        by: String,
    },
    /// Messages were taken, as with [`Reply::Taken`], after others had been pruned unread.
    #[n(21)]
    TakenWithGap {
        /// See [`Reply::Taken`].
        #[n(0)]
        again: IdRange,
        /// See [`Reply::Taken`].
        #[n(1)]
        fresh: IdRange,
        /// The number of messages pruned since the reader last read.
        #[n(2)]
        pruned: u64,
    },
    /// A gate blocked a message. This is not a refusal, because the gate's state changes.
    #[n(22)]
    Held {
        /// The gate that held the message.
        #[n(0)]
        gate: Gate,
        /// The room.
        #[n(1)]
        room: Room,
        /// The messages that the sender has not read, if that is the reason.
        #[n(2)]
        unread: IdRange,
    },
    /// A decision, reminder or lesson was made or changed.
    #[n(23)]
    Numbered {
        /// Its number.
        #[n(0)]
        id: u64,
    },
    /// An action on a board task was applied.
    #[n(24)]
    Moved {
        /// The task's new stage.
        #[n(0)]
        stage: Stage,
        /// The task's current epoch.
        #[n(1)]
        epoch: Epoch,
    },
    /// A broadcast was sent.
    #[n(50)]
    Broadcast {
        /// Its id, which is the index of its entry.
        #[n(0)]
        id: u64,
        /// The number of agents that got a copy.
        #[n(1)]
        recipients: u64,
    },
}

impl Reply {
    /// Returns the reply of a timer that changed this many rows.
    pub(crate) fn fired(changed: usize) -> Self {
        Self::Fired { changed: u32::try_from(changed).unwrap_or(u32::MAX) }
    }
}

/// A range of message numbers: after `after`, up to and including `upto`.
///
/// It may include the reader's own messages; those are skipped when texts are loaded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct IdRange {
    /// The last number before the range.
    #[n(0)]
    pub after: u64,
    /// The last number in the range; equal to `after` if it is empty.
    #[n(1)]
    pub upto: u64,
}

/// The reason why a message is held, in the order of the checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Gate {
    /// The sender has made more than 30 attempts within a minute.
    #[n(0)]
    Rate,
    /// The message repeats the last one of its sender or of the room.
    #[n(1)]
    Repeated,
    /// The sender has unread messages from others.
    #[n(2)]
    Unread,
    /// No person is present, and the agents have had a message each.
    #[n(3)]
    Lapping,
    /// A person is present, and the agents have used up the room's allowance.
    #[n(4)]
    Cap,
}

impl Gate {
    /// All gates.
    pub const ALL: [Self; 5] = [Self::Rate, Self::Repeated, Self::Unread, Self::Lapping, Self::Cap];

    /// Returns the name of its counter.
    #[must_use]
    pub fn counter(self) -> &'static str {
        match self {
            Self::Rate => "held_rate",
            Self::Repeated => "held_repeated",
            Self::Unread => "held_unread",
            Self::Lapping => "held_lapping",
            Self::Cap => "held_cap",
        }
    }

    /// Returns the gate's name.
    #[must_use]
    pub fn word(self) -> &'static str {
        self.counter().trim_start_matches("held_")
    }
}
