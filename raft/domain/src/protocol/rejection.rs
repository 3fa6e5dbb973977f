//! Every refusal, with a stable code. Refusals are replicated, and the same on every node.

pub mod parts;

use alloc::string::{String, ToString};
use core::fmt;

use minicbor::{Decode, Encode};
use nexus_ids::{NodeId, TaskId};

use crate::protocol::calendar;
use crate::protocol::command::tasks::TaskStatus;

/// The reason why a command was refused. The variant numbers never change.
///
/// The texts may improve: digests cover the code of a recorded refusal, and not its text, so that
/// nodes with different versions of the binary still agree.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Encode, Decode)]
pub enum Rejection {
    /// The request id was answered and forgotten; it is never run again.
    #[n(1)]
    #[error(
        "requestId: has expired, so its outcome is unknown; check whether the call took effect \
         before you retry with a new id"
    )]
    RequestExpired,
    /// The request id was used for another call.
    #[n(2)]
    #[error("requestId: was used for another call; use a new id")]
    RequestReused,
    /// Too many request ids are kept.
    #[n(3)]
    #[error(
        "requestId: {limit} are kept for this caller, which is the limit; wait until old ones \
         expire (a client's after 24 hours), or leave it out"
    )]
    TooManyRequests {
        /// The limit.
        #[n(0)]
        limit: u32,
    },
    /// The actor's home is another node.
    #[n(4)]
    #[error("caller: is {}; register it here first", describe_home(*home))]
    NotHere {
        /// Its home node; 0 if it is not registered.
        #[n(0)]
        home: NodeId,
    },
    /// The entry came after its deadline.
    #[n(5)]
    #[error("request: arrived after its deadline and was not done")]
    TooLate,
    /// A value breaks a rule.
    #[n(6)]
    #[error("{field}: {rule}")]
    Invalid {
        /// The field.
        #[n(0)]
        field: String,
        /// The rule, which describes a valid value.
        #[n(1)]
        rule: String,
    },
    /// An item that the command refers to does not exist.
    #[n(7)]
    #[error("{}{id} does not exist", kind_prefix(*thing))]
    NotFound {
        /// Its id, as given in the command.
        #[n(0)]
        id: String,
        /// Its kind; `None` in records written by older binaries.
        #[n(1)]
        thing: Option<EntityKind>,
    },
    /// An item already exists, or is in the wrong state.
    #[n(8)]
    #[error("{what}")]
    Conflict {
        /// The conflict and its fix.
        #[n(0)]
        what: String,
    },
    /// The actor may not do this.
    #[n(9)]
    #[error("{what}")]
    Forbidden {
        /// The forbidden action, and who may perform it.
        #[n(0)]
        what: String,
    },
    /// An invariant was violated; nothing was changed.
    #[n(10)]
    #[error("internal: {what}; nothing was changed, please report this")]
    Impossible {
        /// The violation that was found.
        #[n(0)]
        what: String,
    },
    /// A resource is briefly in use; a retry of the same call will succeed.
    #[n(11)]
    #[error("{what}")]
    Busy {
        /// The resource in use, and when it becomes free.
        #[n(0)]
        what: String,
    },
    /// A task does not have the expected state: another caller changed it first.
    #[n(15)]
    #[error(
        "task {task}: is {}, set by {}, updated_at {}; read it again before you continue",
        status.word(),
        describe_actor(by, by_name),
        calendar::text(*updated_at)
    )]
    TaskChanged {
        /// Its number.
        #[n(0)]
        task: TaskId,
        /// Its status.
        #[n(1)]
        status: TaskStatus,
        /// The time of the last change, in milliseconds since 1970.
        #[n(2)]
        updated_at: u64,
        /// The id of the conversation or instance that made the change.
        #[n(3)]
        by: String,
        /// Its name at that time (empty for an instance).
        #[n(4)]
        by_name: String,
    },
    /// A text or file does not have the expected revision: it was written since.
    #[n(17)]
    #[error("{}", describe_revision(*updated_at, by))]
    TextChanged {
        /// The time of the last write, in milliseconds since 1970; `None` if the content does not
        /// exist.
        #[n(0)]
        updated_at: Option<u64>,
        /// The id of the conversation or instance that wrote it.
        #[n(1)]
        by: String,
    },
    /// A storage limit of any family has been reached.
    ///
    /// If room is made within a minute, it is [`Rejection::Busy`] instead; if one command is too
    /// long or has too many items, it is [`Rejection::Invalid`].
    #[n(16)]
    #[error("{what}")]
    Full {
        /// The limit that was reached, and how to make room.
        #[n(0)]
        what: String,
    },
}

/// The kinds of entities that a command can refer to and that may not exist. The numbers never
/// change.
///
/// A binary that does not know a number cannot read an answer that contains it. So a new kind needs
/// a new state version, like a new [`Rejection`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum EntityKind {
    /// A member of the cluster, by its number.
    #[n(0)]
    Node,
    /// An invite, by the public part of its code.
    #[n(1)]
    Invite,
    /// A conversation, by its id or by the name that was looked for.
    #[n(2)]
    Conversation,
    /// A direct message to the caller, by its id.
    #[n(3)]
    Message,
    /// The conversation that sent a message, by its id: the message exists, but its sender does
    /// not.
    #[n(4)]
    Sender,
    /// A meeting.
    #[n(5)]
    Meeting,
    /// A message of a meeting on which a stance was to be taken, by its number.
    #[n(6)]
    Proposal,
    /// A task, by its number.
    #[n(7)]
    Task,
    /// A project.
    #[n(8)]
    Project,
    /// A project's asset, by its file name.
    #[n(9)]
    Asset,
    /// An upload, by its number: it was used, abandoned or has expired.
    #[n(10)]
    Upload,
    /// A document.
    #[n(11)]
    Document,
    /// A decision, by its number.
    #[n(12)]
    Decision,
    /// A reminder that is still to come, by its number.
    #[n(13)]
    Reminder,
    /// A lesson or principle, by its number.
    #[n(14)]
    Lesson,
    /// A task's designated owner, looked up by name.
    #[n(15)]
    Owner,
    /// A task's designated approver, looked up by name.
    #[n(16)]
    Approver,
    /// A task of the board on which another is to depend, by its number.
    #[n(17)]
    Dependency,
    /// A repository, by its id.
    #[n(18)]
    Repository,
    /// An agent token, by its name.
    #[n(19)]
    Token,
}

impl fmt::Display for EntityKind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Node => "node",
            Self::Invite => "invite",
            Self::Conversation => "agent or person",
            Self::Message => "message",
            Self::Sender => "sender",
            Self::Meeting => "meeting",
            Self::Proposal => "proposal",
            Self::Task => "task",
            Self::Project => "project",
            Self::Asset => "asset",
            Self::Upload => "upload",
            Self::Document => "document",
            Self::Decision => "vote",
            Self::Reminder => "reminder",
            Self::Lesson => "lesson",
            Self::Owner => "owner",
            Self::Approver => "approver",
            Self::Dependency => "dependency",
            Self::Repository => "repository",
            Self::Token => "token",
        })
    }
}

impl Rejection {
    /// Returns the refusal of a field's value.
    pub(crate) fn invalid(field: &str, rule: impl Into<String>) -> Self {
        Self::Invalid { field: field.into(), rule: rule.into() }
    }

    /// Returns the refusal for an item that does not exist.
    pub(crate) fn not_found(thing: EntityKind, id: impl ToString) -> Self {
        Self::NotFound { id: id.to_string(), thing: Some(thing) }
    }

    /// Returns the refusal for a conflict with the present state.
    pub(crate) fn conflict(what: impl Into<String>) -> Self {
        Self::Conflict { what: what.into() }
    }

    /// Returns the refusal of an actor.
    pub(crate) fn forbidden(what: impl Into<String>) -> Self {
        Self::Forbidden { what: what.into() }
    }

    /// Returns the refusal for a resource that is briefly in use.
    pub(crate) fn busy(what: impl Into<String>) -> Self {
        Self::Busy { what: what.into() }
    }

    /// Returns the refusal for a storage limit.
    pub(crate) fn full(what: impl Into<String>) -> Self {
        Self::Full { what: what.into() }
    }

    /// Returns the refusal with its texts truncated, so that its record stays small.
    pub(crate) fn truncated(self) -> Self {
        match self {
            Self::Invalid { field, rule } => {
                Self::Invalid { field: truncate(field, 48), rule: truncate(rule, 160) }
            }
            Self::NotFound { id, thing } => Self::NotFound { id: truncate(id, 200), thing },
            Self::Conflict { what } => Self::Conflict { what: truncate(what, 200) },
            Self::Forbidden { what } => Self::Forbidden { what: truncate(what, 200) },
            Self::Impossible { what } => Self::Impossible { what: truncate(what, 200) },
            Self::Busy { what } => Self::Busy { what: truncate(what, 200) },
            Self::TaskChanged { task, status, updated_at, by, by_name } => Self::TaskChanged {
                task,
                status,
                updated_at,
                by: truncate(by, 150),
                by_name: truncate(by_name, 48),
            },
            Self::TextChanged { updated_at, by } => {
                Self::TextChanged { updated_at, by: truncate(by, 200) }
            }
            Self::Full { what } => Self::Full { what: truncate(what, 200) },
            Self::RequestExpired
            | Self::RequestReused
            | Self::TooManyRequests { .. }
            | Self::NotHere { .. }
            | Self::TooLate => self,
        }
    }

    /// Returns the stable code that is shown outside.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::RequestExpired => "request_expired",
            Self::RequestReused
            | Self::Conflict { .. }
            | Self::TaskChanged { .. }
            | Self::TextChanged { .. } => "conflict",
            Self::TooManyRequests { .. } => "rate_limited",
            Self::NotHere { .. } => "not_here",
            Self::TooLate => "too_late",
            Self::Invalid { .. } => "invalid_arguments",
            Self::NotFound { .. } => "not_found",
            Self::Forbidden { .. } => "forbidden",
            Self::Impossible { .. } => "internal",
            Self::Busy { .. } => "busy",
            Self::Full { .. } => "full",
        }
    }
}

/// Returns the words that precede an entity's id in a message.
fn kind_prefix(thing: Option<EntityKind>) -> String {
    thing.map(|thing| alloc::format!("{thing} ")).unwrap_or_default()
}

/// Truncates a text to a number of bytes, at a character boundary.
fn truncate(mut text: String, bytes_max: usize) -> String {
    text.truncate(text.floor_char_boundary(bytes_max));
    text
}

/// Describes a conversation's home node.
fn describe_home(home: NodeId) -> String {
    match home {
        NodeId(0) => "not registered".into(),
        home => alloc::format!("registered on node {home}"),
    }
}

/// Describes the current revision, which differs from the one that the caller has read.
fn describe_revision(updated_at: Option<u64>, by: &str) -> String {
    match updated_at {
        Some(at) => {
            let at = calendar::text(at);
            alloc::format!(
                "expectedUpdatedAt: {by} changed it at {at}; read that version before you replace \
                 it"
            )
        }
        None => "expectedUpdatedAt: it does not exist; leave this out to create it".into(),
    }
}

/// Describes an actor by name and id.
fn describe_actor(id: &str, name: &str) -> String {
    match name {
        _ if id == nexus_ids::callers::CLUSTER => "nexus".into(),
        "" => id.into(),
        name => alloc::format!("{name} ({id})"),
    }
}
