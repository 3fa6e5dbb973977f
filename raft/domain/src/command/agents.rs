//! Commands about the coding agents of a machine: who may see and steer them, what they ask for,
//! their runs, and where a session goes on. They came with state version 4, single rights with 6,
//! temporary grants and grants bound to a machine with 7.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::Origin;
use crate::entry::NodeId;

/// Whom a machine allows something.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Who {
    /// Everybody in the cluster.
    #[n(0)]
    Everybody,
    /// Everybody who comes through a member.
    #[n(1)]
    Member(#[n(0)] NodeId),
    /// A person, by the id of its conversation (`person:anna`), which need not exist yet.
    #[n(2)]
    Person(#[n(0)] String),
    /// A person, but only for calls that come through one member. State version 7.
    #[n(3)]
    PersonAt(#[n(0)] String, #[n(1)] NodeId),
}

impl Who {
    /// Returns whether a grant to this grantee applies to a call that comes `through` a member,
    /// from a `person` if the caller is one.
    #[must_use]
    pub fn includes(&self, through: NodeId, person: Option<&str>) -> bool {
        match self {
            Self::Everybody => true,
            Self::Member(member) => *member == through,
            Self::Person(id) => Some(id.as_str()) == person,
            Self::PersonAt(id, member) => {
                // Common accounts have their host in their id, as in `person:root@desk`.
                let rest = person.and_then(|person| person.strip_prefix(id.as_str()));
                *member == through
                    && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('@'))
            }
        }
    }

    /// Returns the member to which a grant is bound, if any.
    #[must_use]
    pub fn member(&self) -> Option<NodeId> {
        match self {
            Self::Member(member) | Self::PersonAt(_, member) => Some(*member),
            Self::Everybody | Self::Person(_) => None,
        }
    }
}

/// What somebody may do with the agents of a machine; each level includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Level {
    /// See what they do.
    #[n(0)]
    Read,
    /// Give them work, stop them, and answer what they ask.
    #[n(1)]
    Steer,
}

/// One thing that somebody may do with the agents of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Right {
    /// See what they do.
    #[n(0)]
    Read,
    /// Give them work, and stop that.
    #[n(1)]
    Send,
    /// Stop what others have begun.
    #[n(2)]
    Stop,
    /// Have them do everything without asking.
    #[n(3)]
    Full,
    /// Let others in who ask.
    #[n(4)]
    Approve,
    /// All of [`Level::Steer`].
    #[n(5)]
    Steer,
}

/// Rights, and where they hold. The machine itself keeps others to them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Terms {
    /// The rights.
    #[n(0)]
    pub rights: Vec<Right>,
    /// The agents, such as `codex`; none means all.
    #[n(1)]
    pub agents: Vec<String>,
    /// The folders, with all that is below them; none means all.
    #[n(2)]
    pub folders: Vec<String>,
}

/// The answer to what an agent asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Verdict {
    /// It may do it.
    #[n(0)]
    Allow,
    /// It may not do it.
    #[n(1)]
    Deny,
    /// A question was answered; what was said goes to its machine another way.
    #[n(2)]
    Answered,
}

/// Why an agent no longer waits for an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum End {
    /// Somebody answered at its own keyboard.
    #[n(0)]
    Keyboard,
    /// It has got the answer that was given here, or wants none any more.
    #[n(1)]
    Gone,
}

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Outcome {
    /// The agent has done its turn.
    #[n(0)]
    Done,
    /// Something went wrong.
    #[n(1)]
    Failed,
    /// Somebody stopped it.
    #[n(2)]
    Stopped,
}

/// Commands about coding agents. Those of a member are about the agents on its own machine.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AgentCommand {
    /// Allows somebody to see or steer the agents of the machine through which this comes.
    #[n(0)]
    Allow {
        /// Whom.
        #[n(0)]
        who: Who,
        /// What; it replaces what was allowed before.
        #[n(1)]
        level: Level,
    },
    /// Takes back what was allowed there. It forbids nothing: what everybody may do, this one still
    /// may.
    #[n(1)]
    Deny {
        /// From whom.
        #[n(0)]
        who: Who,
    },
    /// Notes that an agent waits for permission, or for the answer to a question.
    #[n(2)]
    Ask {
        /// Identifies it on its machine.
        #[n(0)]
        id: String,
        /// The agent, such as `claude`.
        #[n(1)]
        agent: String,
        /// The agent's session.
        #[n(2)]
        session: String,
        /// The tool that it wants to use; what exactly it wants stays on its machine.
        #[n(3)]
        tool: String,
    },
    /// Answers that, for everybody.
    #[n(3)]
    Answer {
        /// The machine of the agent.
        #[n(0)]
        node: NodeId,
        /// What is answered.
        #[n(1)]
        id: String,
        /// The answer.
        #[n(2)]
        verdict: Verdict,
    },
    /// Notes that the agent does not wait any more.
    #[n(4)]
    Close {
        /// For what.
        #[n(0)]
        id: String,
        /// Why.
        #[n(1)]
        end: End,
    },
    /// Notes that an agent was given work.
    #[n(5)]
    Began {
        /// The run.
        #[n(0)]
        run: String,
        /// The agent.
        #[n(1)]
        agent: String,
        /// The session that it goes on with; empty for a new one.
        #[n(2)]
        session: String,
        /// Who gave it the work: the id of a conversation or instance.
        #[n(3)]
        by: String,
    },
    /// Notes that it is done with that.
    #[n(6)]
    Ended {
        /// The run.
        #[n(0)]
        run: String,
        /// The agent.
        #[n(1)]
        agent: String,
        /// How it ended.
        #[n(2)]
        outcome: Outcome,
    },
    /// Has a session go on on another machine.
    #[n(7)]
    HandOver {
        /// The agent.
        #[n(0)]
        agent: String,
        /// The session.
        #[n(1)]
        session: String,
        /// Where it has gone on until now.
        #[n(2)]
        from: NodeId,
        /// Where it goes on.
        #[n(3)]
        to: NodeId,
    },
    /// Does as [`Self::Allow`], with single rights instead of a level.
    #[n(8)]
    Permit {
        /// Whom.
        #[n(0)]
        who: Who,
        /// What; it replaces what was allowed before.
        #[n(1)]
        terms: Terms,
    },
    /// Grants permissions for a limited time. The permanent grant applies again after expiry; a
    /// later `Allow`, `Permit` or `Deny` replaces both.
    #[n(9)]
    AllowFor {
        /// The grantee.
        #[n(0)]
        who: Who,
        /// The permissions; they replace an earlier temporary grant.
        #[n(1)]
        terms: Terms,
        /// The duration.
        #[n(2)]
        millis: u64,
        /// The expiry by the wall clock of the granting machine, in milliseconds since 1970.
        #[n(3)]
        deadline: u64,
        /// A replacement for the permanent grant; one without rights revokes it. This converts a
        /// grant whose expiry was kept outside the log, in one step.
        #[n(4)]
        afterwards: Option<Terms>,
    },
}

impl AgentCommand {
    /// Returns whether it needs state version 7.
    pub(super) fn is_seventh(&self) -> bool {
        matches!(
            self,
            Self::AllowFor { .. }
                | Self::Allow { who: Who::PersonAt(..), .. }
                | Self::Permit { who: Who::PersonAt(..), .. }
                | Self::Deny { who: Who::PersonAt(..) }
        )
    }

    /// Returns who may propose it.
    pub(super) fn origin(&self) -> Origin {
        match self {
            Self::Allow { .. }
            | Self::Permit { .. }
            | Self::AllowFor { .. }
            | Self::Deny { .. }
            | Self::Answer { .. }
            | Self::HandOver { .. } => Origin::Caller,
            Self::Ask { .. } | Self::Close { .. } | Self::Began { .. } | Self::Ended { .. } => {
                Origin::Member
            }
        }
    }

    /// Returns its name for logs, never its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Allow { .. } => "agents_allow",
            Self::Permit { .. } => "agents_permit",
            Self::AllowFor { .. } => "agents_allow_for",
            Self::Deny { .. } => "agents_deny",
            Self::Ask { .. } => "approval_ask",
            Self::Answer { .. } => "approval_answer",
            Self::Close { .. } => "approval_close",
            Self::Began { .. } => "run_began",
            Self::Ended { .. } => "run_ended",
            Self::HandOver { .. } => "session_move",
        }
    }
}
