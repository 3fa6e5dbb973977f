//! Commands about meetings.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::{Category, Origin};

/// A member's mode of participation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Mode {
    /// Messages from others wake the member or hold its turn.
    #[n(0)]
    Active,
    /// The member sees messages at its next prompt or tool call.
    #[n(1)]
    Async,
}

/// A member's role in approving drafts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Approver {
    /// Consensus requires the member's endorsement.
    #[n(0)]
    Required,
    /// The member may take a stance, but does not have to.
    #[n(1)]
    Optional,
}

/// The message from which a new member starts reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Since {
    /// Not given: a new member starts after the newest message, an existing one stays where it is.
    #[n(0)]
    Unspecified,
    /// After the newest message.
    #[n(1)]
    Latest,
    /// After this message; 0 for the beginning.
    #[n(2)]
    After(#[n(0)] u64),
}

/// An opinion on a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Opinion {
    /// In favour; a note is a reservation.
    #[n(0)]
    Endorse,
    /// Against; the note says why.
    #[n(1)]
    Object,
    /// Withdraws an earlier stance.
    #[n(2)]
    Withdraw,
}

/// Commands about meetings. Where noted, an empty `meeting` means the caller's own, or else the
/// default one.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum MeetingCommand {
    /// Starts a meeting; the caller joins it as an active member and required approver.
    #[n(0)]
    Start {
        /// The topic: 1 to 200 characters on one line.
        #[n(0)]
        topic: String,
    },
    /// Ends an active meeting.
    #[n(1)]
    End {
        /// The meeting's id; empty for the default meeting.
        #[n(0)]
        meeting: String,
        /// The outcome, at most 8,000 characters; may be empty.
        #[n(1)]
        summary: String,
    },
    /// Archives a closed meeting.
    #[n(2)]
    Archive {
        /// The meeting's id.
        #[n(0)]
        meeting: String,
    },
    /// Reactivates a closed or archived meeting.
    #[n(3)]
    Reopen {
        /// The meeting's id.
        #[n(0)]
        meeting: String,
    },
    /// Joins an active meeting, or changes how a member takes part.
    #[n(4)]
    Join {
        /// The meeting's id.
        #[n(0)]
        meeting: String,
        /// The mode of participation.
        #[n(1)]
        mode: Mode,
        /// The member's role in approving drafts.
        #[n(2)]
        approver: Approver,
        /// The message from which the member starts reading.
        #[n(3)]
        since: Since,
    },
    /// Leaves a meeting.
    #[n(5)]
    Leave {
        /// The meeting's id.
        #[n(0)]
        meeting: String,
    },
    /// Posts a message where the caller is: in the newest active meeting that it has joined, else
    /// in the global chat.
    #[n(6)]
    Post {
        /// Its text, 1 to 32,000 characters.
        #[n(0)]
        text: String,
        /// Its category.
        #[n(1)]
        category: Category,
    },
    /// Posts a proposal as the meeting's current draft.
    #[n(7)]
    Draft {
        /// The meeting's id; empty for the default meeting.
        #[n(0)]
        meeting: String,
        /// Its text, 1 to 32,000 characters.
        #[n(1)]
        text: String,
        /// The minutes of inactivity after which approvers without a stance are reminded; 0 for
        /// never. This is a setting of the node, so it does not distinguish one call from another.
        #[n(2)]
        reminder_minutes: u32,
    },
    /// Takes a stance on a proposal of an active meeting.
    #[n(8)]
    Stance {
        /// The meeting's id.
        #[n(0)]
        meeting: String,
        /// The proposal's number.
        #[n(1)]
        proposal: u64,
        /// The caller's opinion.
        #[n(2)]
        opinion: Opinion,
        /// The reason, at most 2,000 characters; required for an objection.
        #[n(3)]
        note: String,
    },
    /// Records the meeting news that the node delivered to its conversations, and which of them it
    /// woke or held. The node itself proposes this.
    #[n(9)]
    MarkDelivered {
        /// One for each conversation and meeting, at most 240.
        #[n(0)]
        told: Vec<DeliveredNews>,
    },
    /// Starts a meeting, and takes the user's seat in it.
    #[n(50)]
    StartInSeat {
        /// The topic: 1 to 200 characters on one line.
        #[n(0)]
        topic: String,
    },
    /// Joins a meeting as with [`Self::Join`], and takes the user's seat in it.
    #[n(51)]
    JoinInSeat {
        /// The meeting's id.
        #[n(0)]
        meeting: String,
        /// The mode of participation.
        #[n(1)]
        mode: Mode,
        /// The member's role in approving drafts, if the seat moves to another member.
        #[n(2)]
        approver: Approver,
        /// The message from which the member starts reading.
        #[n(3)]
        since: Since,
    },
    /// Starts a moderated meeting.
    #[n(52)]
    Convene {
        /// The topic: 1 to 200 characters on one line.
        #[n(0)]
        topic: String,
        /// The question to decide, at most 4,000 characters; empty if the topic says it.
        #[n(1)]
        question: String,
        /// The time limit.
        #[n(2)]
        ticks: u64,
        /// The members to invite.
        #[n(3)]
        invitees: Invitees,
        /// True if the caller takes the user's seat.
        #[n(4)]
        in_seat: bool,
    },
    /// Invites members, and then removes others. An invitation makes the meeting a moderated one.
    #[n(53)]
    ChangeMembers {
        /// The meeting's id.
        #[n(0)]
        meeting: String,
        /// The members to invite.
        #[n(1)]
        invitees: Invitees,
        /// The ids of the members to remove, at most 16.
        #[n(2)]
        removed: Vec<String>,
    },
    /// Takes a turn for a member whose agent the proposing node has started.
    #[n(54)]
    TakeTurn {
        /// The meeting's id.
        #[n(0)]
        meeting: String,
        /// The member's id.
        #[n(1)]
        member: String,
        /// The message that asked for the turn. Each is answered once.
        #[n(2)]
        asked: u64,
        /// The result of the agent's run.
        #[n(3)]
        answer: TurnAnswer,
    },
}

/// The agents, people and profiles to invite.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Invitees {
    /// Their ids, at most 16. The first agent among them writes the draft.
    #[n(0)]
    pub ids: Vec<String>,
    /// True if the caller's machine lets it start agents. Only that machine knows who is behind one
    /// of its agents.
    #[n(1)]
    pub may_start: bool,
    /// The folder on the caller's machine for the invitees `profile:AGENT` that have no profile.
    /// Each is that installed agent, read-only.
    #[n(2)]
    pub folder: Option<String>,
}

/// A report of the run that takes a member's turn.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum TurnAnswer {
    /// The run has begun in this session (`AGENT:SESSION`), and its answer follows later.
    #[n(0)]
    Started(#[n(0)] String),
    /// A message.
    #[n(1)]
    Message(#[n(0)] String),
    /// A draft.
    #[n(2)]
    Draft(#[n(0)] String),
    /// A stance.
    #[n(3)]
    Stance {
        /// The draft that the agent was shown.
        #[n(0)]
        proposal: u64,
        /// The opinion.
        #[n(1)]
        opinion: Opinion,
        /// The reason or reservation.
        #[n(2)]
        note: String,
    },
    /// The reason why the agent has not answered.
    #[n(4)]
    Failed(#[n(0)] String),
    /// The run waits for a person on the member's machine to allow it.
    #[n(5)]
    AwaitsPermission,
    /// The agent's model provider has this error, and the node retries.
    #[n(6)]
    Paused(#[n(0)] String),
}

/// The meeting news delivered to a conversation. The marks only rise, so repeating it is harmless.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeliveredNews {
    /// The meeting.
    #[n(0)]
    pub meeting: String,
    /// The conversation.
    #[n(1)]
    pub conversation: String,
    /// The last message delivered.
    #[n(2)]
    pub messages: u64,
    /// The last delivered stance on the conversation's own draft (see `Stance::taken`).
    #[n(3)]
    pub stances: u64,
    /// The draft whose reminder was delivered; 0 for none. The reminder tells an approver that its
    /// stance is missing, and tells the author whose stances are missing.
    #[n(4)]
    pub reminder: u64,
    /// The delivered end of the meeting (see `Meeting::ended`); 0 for none.
    #[n(5)]
    pub ended: u64,
    /// True if the news woke the conversation or held its turn.
    #[n(6)]
    pub woke: bool,
}

impl MeetingCommand {
    /// Returns the kind of sender that may propose this command.
    pub(super) fn origin(&self) -> Origin {
        match self {
            Self::Start { .. }
            | Self::End { .. }
            | Self::Archive { .. }
            | Self::Reopen { .. }
            | Self::Join { .. }
            | Self::Leave { .. }
            | Self::Post { .. }
            | Self::Draft { .. }
            | Self::StartInSeat { .. }
            | Self::JoinInSeat { .. }
            | Self::Convene { .. }
            | Self::ChangeMembers { .. }
            | Self::Stance { .. } => Origin::Caller,
            Self::MarkDelivered { .. } | Self::TakeTurn { .. } => Origin::Member,
        }
    }

    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Start { .. } => "meeting_start",
            Self::End { .. } => "meeting_end",
            Self::Archive { .. } => "meeting_archive",
            Self::Reopen { .. } => "meeting_reopen",
            Self::Join { .. } => "meeting_join",
            Self::Leave { .. } => "meeting_leave",
            Self::Post { .. } => "meeting_post",
            Self::Draft { .. } => "meeting_draft",
            Self::Stance { .. } => "meeting_stance",
            Self::MarkDelivered { .. } => "meeting_told",
            Self::StartInSeat { .. } => "meeting_start_in_seat",
            Self::JoinInSeat { .. } => "meeting_join_in_seat",
            Self::Convene { .. } => "meeting_convene",
            Self::ChangeMembers { .. } => "meeting_change_members",
            Self::TakeTurn { .. } => "meeting_take_turn",
        }
    }
}
