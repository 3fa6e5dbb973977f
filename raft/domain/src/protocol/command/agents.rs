//! Commands about a machine's coding agents: permissions, approvals, runs, and session ownership.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::Origin;

/// The grantee of a permission.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Grantee {
    /// Every caller in the cluster.
    #[n(0)]
    Everybody,
    /// Every caller on one member.
    #[n(1)]
    Member(#[n(0)] NodeId),
    /// A person, by the id of its conversation (`person:anna`), which need not exist yet.
    #[n(2)]
    Person(#[n(0)] String),
    /// A person, but only for calls that come through one member.
    #[n(3)]
    PersonAt(#[n(0)] String, #[n(1)] NodeId),
}

impl Grantee {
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

/// A level of access to a machine's agents. Each level includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Level {
    /// See the agents' activity.
    #[n(0)]
    Read,
    /// Send the agents prompts, stop them, and answer their approvals.
    #[n(1)]
    Steer,
}

/// A single permission for the agents of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Right {
    /// See the agents' activity.
    #[n(0)]
    Read,
    /// Start runs, and stop one's own runs.
    #[n(1)]
    Send,
    /// Stop runs that others have started.
    #[n(2)]
    Stop,
    /// Let the agents act without asking for approval.
    #[n(3)]
    Full,
    /// Approve access requests.
    #[n(4)]
    Approve,
    /// All of [`Level::Steer`].
    #[n(5)]
    Steer,
}

/// Permissions and their scope. The granting machine enforces them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Terms {
    /// The permissions.
    #[n(0)]
    pub rights: Vec<Right>,
    /// The agents, such as `codex`; none means all.
    #[n(1)]
    pub agents: Vec<String>,
    /// The folders, with all that is below them; none means all.
    #[n(2)]
    pub folders: Vec<String>,
}

/// The answer to an agent's request for approval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Verdict {
    /// The action is allowed.
    #[n(0)]
    Allow,
    /// The action is denied.
    #[n(1)]
    Deny,
    /// A question was answered. The answer's text reaches the agent's machine outside the log.
    #[n(2)]
    Answered,
}

/// The reason why an agent no longer waits for an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum End {
    /// The user answered in the agent's own terminal.
    #[n(0)]
    Keyboard,
    /// The agent has received the answer given here, or no longer needs one.
    #[n(1)]
    Gone,
}

/// The outcome of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Outcome {
    /// The agent finished its turn.
    #[n(0)]
    Done,
    /// The run failed.
    #[n(1)]
    Failed,
    /// The run was stopped on request.
    #[n(2)]
    Stopped,
}

/// Commands about coding agents. A member's commands refer to the agents on its own machine.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AgentCommand {
    /// Grants an access level for the agents of the proposing machine.
    #[n(0)]
    Allow {
        /// The grantee.
        #[n(0)]
        who: Grantee,
        /// The new level, which replaces the previous grant.
        #[n(1)]
        level: Level,
    },
    /// Revokes a grant. This is not a ban: a grant to everybody still applies to the grantee.
    #[n(1)]
    Deny {
        /// The grantee.
        #[n(0)]
        who: Grantee,
    },
    /// Records that an agent waits for permission, or for the answer to a question.
    #[n(2)]
    Ask {
        /// The approval's id, unique on its machine.
        #[n(0)]
        id: String,
        /// The agent, such as `claude`.
        #[n(1)]
        agent: String,
        /// The agent's session.
        #[n(2)]
        session: String,
        /// The requested tool. Its input stays on the agent's machine.
        #[n(3)]
        tool: String,
    },
    /// Answers an approval, for all members.
    #[n(3)]
    Answer {
        /// The machine of the agent.
        #[n(0)]
        node: NodeId,
        /// The id of the approval.
        #[n(1)]
        id: String,
        /// The answer.
        #[n(2)]
        verdict: Verdict,
    },
    /// Records that the agent has stopped waiting.
    #[n(4)]
    Close {
        /// The id of the approval.
        #[n(0)]
        id: String,
        /// The reason.
        #[n(1)]
        end: End,
    },
    /// Records the start of a run.
    #[n(5)]
    RunStarted {
        /// The run.
        #[n(0)]
        run: String,
        /// The agent.
        #[n(1)]
        agent: String,
        /// The session that the run resumes; empty for a new one.
        #[n(2)]
        session: String,
        /// The id of the conversation or instance that started the run.
        #[n(3)]
        by: String,
    },
    /// Records the end of a run.
    #[n(6)]
    RunEnded {
        /// The run.
        #[n(0)]
        run: String,
        /// The agent.
        #[n(1)]
        agent: String,
        /// The outcome.
        #[n(2)]
        outcome: Outcome,
    },
    /// Transfers a session to another machine.
    #[n(7)]
    MoveSession {
        /// The agent.
        #[n(0)]
        agent: String,
        /// The session.
        #[n(1)]
        session: String,
        /// The previous owner.
        #[n(2)]
        from: NodeId,
        /// The new owner.
        #[n(3)]
        to: NodeId,
        /// True if the session returns to the machine that has its files, after a failed move.
        #[n(4)]
        is_undo: Option<bool>,
    },
    /// Like [`Self::Allow`], with fine-grained permissions instead of a level.
    #[n(8)]
    Permit {
        /// The grantee.
        #[n(0)]
        who: Grantee,
        /// The new permissions, which replace the previous grant.
        #[n(1)]
        terms: Terms,
    },
    /// Grants permissions for a limited time. The permanent grant applies again after expiry; a
    /// later `Allow`, `Permit` or `Deny` replaces both.
    #[n(9)]
    AllowFor {
        /// The grantee.
        #[n(0)]
        who: Grantee,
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
    /// Returns the kind of sender that may propose this command.
    pub(super) fn origin(&self) -> Origin {
        match self {
            Self::Allow { .. }
            | Self::Permit { .. }
            | Self::AllowFor { .. }
            | Self::Deny { .. }
            | Self::Answer { .. }
            | Self::MoveSession { .. } => Origin::Caller,
            Self::Ask { .. }
            | Self::Close { .. }
            | Self::RunStarted { .. }
            | Self::RunEnded { .. } => Origin::Member,
        }
    }

    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Allow { .. } => "agents_allow",
            Self::Permit { .. } => "agents_permit",
            Self::AllowFor { .. } => "agents_allow_for",
            Self::Deny { .. } => "agents_deny",
            Self::Ask { .. } => "approval_ask",
            Self::Answer { .. } => "approval_answer",
            Self::Close { .. } => "approval_close",
            Self::RunStarted { .. } => "run_began",
            Self::RunEnded { .. } => "run_ended",
            Self::MoveSession { .. } => "session_move",
        }
    }
}
