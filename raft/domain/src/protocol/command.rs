//! All commands that can appear in the log.
//!
//! Commands decode strictly: a new field or variant needs a new state version (decision 14). No
//! number is ever changed or used again, because the records of requests hash the encoded command.
//!
//! There is no `Option` of an enum here, because minicbor reads an unknown variant in one as
//! `None`.

pub mod agents;
pub mod board;
pub mod bus;
mod chat;
mod cluster;
pub mod consent;
mod conversations;
pub mod decisions;
pub mod documents;
pub mod keys;
pub mod landing;
pub mod mail;
pub mod meetings;
pub mod notifications;
mod pauses;
pub mod presence;
pub mod principles;
pub mod profiles;
pub mod projects;
pub(crate) mod remarks;
pub mod reminders;
pub mod repos;
pub mod retention;
pub mod revisions;
pub mod rooms;
pub mod schedules;
mod subtask;
mod system;
pub mod tasks;
pub mod tokens;
pub mod workers;

use alloc::borrow::Cow;

use minicbor::{Decode, Encode};
use nexus_ids::{CommitId, NodeId, RepoId, TaskId};

pub use crate::protocol::command::agents::AgentCommand;
pub use crate::protocol::command::board::BoardCommand;
pub use crate::protocol::command::bus::BusCommand;
pub use crate::protocol::command::chat::{Category, ChatCommand, Confirmation, Room};
pub use crate::protocol::command::cluster::{ClusterCommand, Reuse, Role, Timing};
pub use crate::protocol::command::consent::ConsentCommand;
pub use crate::protocol::command::conversations::{Change, Client, ConversationCommand, Status};
pub use crate::protocol::command::decisions::DecisionCommand;
pub use crate::protocol::command::documents::DocumentCommand;
pub use crate::protocol::command::mail::MailCommand;
pub use crate::protocol::command::meetings::MeetingCommand;
pub use crate::protocol::command::notifications::NotificationCommand;
pub use crate::protocol::command::pauses::PauseCommand;
pub use crate::protocol::command::principles::PrincipleCommand;
pub use crate::protocol::command::profiles::ProfileCommand;
pub use crate::protocol::command::projects::ProjectCommand;
pub use crate::protocol::command::reminders::ReminderCommand;
pub use crate::protocol::command::repos::RepoCommand;
pub use crate::protocol::command::retention::RetentionCommand;
pub use crate::protocol::command::revisions::Revise;
pub use crate::protocol::command::rooms::RoomCommand;
pub use crate::protocol::command::system::{DueKind, SystemCommand};
pub use crate::protocol::command::tasks::TaskCommand;
pub use crate::protocol::command::tokens::TokenCommand;

/// A command, by family.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Command {
    /// Boots, clock and timers.
    #[n(0)]
    System(#[n(0)] SystemCommand),
    /// Nodes and invites.
    #[n(1)]
    Cluster(#[n(0)] ClusterCommand),
    /// Conversations and instances.
    #[n(2)]
    Conversation(#[n(0)] ConversationCommand),
    /// The global chat.
    #[n(3)]
    Chat(#[n(0)] ChatCommand),
    /// Projects, their assets, and uploads.
    #[n(4)]
    Project(#[n(0)] ProjectCommand),
    /// Documents of the whole cluster.
    #[n(5)]
    Document(#[n(0)] DocumentCommand),
    /// Meetings.
    #[n(6)]
    Meeting(#[n(0)] MeetingCommand),
    /// Tasks.
    #[n(7)]
    Task(#[n(0)] TaskCommand),
    /// Direct messages.
    #[n(8)]
    Mail(#[n(0)] MailCommand),
    /// A change of a text or file, conditional on the revision that its caller has read.
    #[n(9)]
    Revise(#[n(0)] Revise),
    /// Coding agents.
    #[n(10)]
    Agents(#[n(0)] AgentCommand),
    /// Named rooms, and gates.
    #[n(11)]
    Room(#[n(0)] RoomCommand),
    /// Board tasks, which are assigned and reviewed.
    #[n(12)]
    Board(#[n(0)] BoardCommand),
    /// Decisions.
    #[n(13)]
    Decision(#[n(0)] DecisionCommand),
    /// Reminders.
    #[n(14)]
    Reminder(#[n(0)] ReminderCommand),
    /// Lessons and principles.
    #[n(15)]
    Principle(#[n(0)] PrincipleCommand),
    /// Agents of 0xAgent.
    #[n(16)]
    Bus(#[n(0)] BusCommand),
    /// Replicated repositories, and the commits of their tasks.
    #[n(17)]
    Repo(#[n(0)] RepoCommand),
    /// The webhooks of people, and the Inbox items that were seen or sent.
    #[n(18)]
    Notification(#[n(0)] NotificationCommand),
    /// Agent tokens, and the listeners that accept them.
    #[n(19)]
    Token(#[n(0)] TokenCommand),
    /// Profiles of agents, their mentions and their reviews.
    #[n(20)]
    Profile(#[n(0)] ProfileCommand),
    /// The periods after which finished work is deleted.
    #[n(21)]
    Retention(#[n(0)] RetentionCommand),
    /// Consent to the code that other machines chose.
    #[n(22)]
    Consent(#[n(0)] ConsentCommand),
    /// The pause of all of a person's work.
    #[n(23)]
    Pause(#[n(0)] PauseCommand),
}

/// The kind of sender that may propose a command to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Only the leader itself; it refuses one that is forwarded.
    Leader,
    /// A member, for itself.
    Member,
    /// A caller, through its home node.
    Caller,
}

impl Command {
    /// Returns the kind of sender that may propose this command to the leader.
    #[must_use]
    pub fn origin(&self) -> Origin {
        match self {
            Self::System(command) => command.origin(),
            Self::Cluster(command) => command.origin(),
            Self::Conversation(command) => command.origin(),
            Self::Project(command) => command.origin(),
            Self::Meeting(command) => command.origin(),
            Self::Revise(command) => command.origin(),
            Self::Agents(command) => command.origin(),
            Self::Board(command) => command.origin(),
            Self::Repo(command) => command.origin(),
            Self::Notification(command) => command.origin(),
            Self::Token(_)
            | Self::Consent(_)
            | Self::Mail(
                MailCommand::MarkRead { .. }
                | MailCommand::Unanswered { .. }
                | MailCommand::MarkShown { .. }
                | MailCommand::Prompted { .. }
                | MailCommand::Reseal { .. },
            ) => Origin::Member,
            Self::Profile(command) => command.origin(),
            Self::Chat(_)
            | Self::Document(_)
            | Self::Task(_)
            | Self::Mail(_)
            | Self::Room(_)
            | Self::Decision(_)
            | Self::Reminder(_)
            | Self::Principle(_)
            | Self::Retention(_)
            | Self::Pause(_)
            | Self::Bus(_) => Origin::Caller,
        }
    }

    /// Returns the command as its caller gave it, without the settings of the node through which it
    /// came. The same call, repeated through another node, must still be the same call.
    pub(crate) fn as_given(&self) -> Cow<'_, Self> {
        match self {
            Self::Meeting(MeetingCommand::Draft { meeting, text, reminder_minutes: 1.. }) => {
                let meeting = meeting.clone();
                let text = text.clone();
                let draft = MeetingCommand::Draft { meeting, text, reminder_minutes: 0 };
                Cow::Owned(Self::Meeting(draft))
            }
            Self::Agents(AgentCommand::AllowFor { .. }) => {
                let mut given = self.clone();
                if let Self::Agents(AgentCommand::AllowFor { deadline, .. }) = &mut given {
                    *deadline = 0;
                }
                Cow::Owned(given)
            }
            // Each attempt has new nonces, and perhaps new keys. The node compares the texts.
            Self::Mail(MailCommand::SendSealed(sealed)) => {
                let to = sealed.to.clone();
                let given = mail::SealedMail { to, boxes: alloc::vec::Vec::new(), ..*sealed };
                Cow::Owned(Self::Mail(MailCommand::SendSealed(given)))
            }
            Self::Board(command) => {
                command.as_given().map(Self::Board).map_or(Cow::Borrowed(self), Cow::Owned)
            }
            Self::Task(TaskCommand::Update { task, expected, change })
                if expected.revision.is_some() || expected.metadata_read_at.is_some() =>
            {
                let expected =
                    tasks::Expected { revision: None, metadata_read_at: None, ..*expected };
                let update = TaskCommand::Update { task: *task, expected, change: change.clone() };
                Cow::Owned(Self::Task(update))
            }
            Self::Task(TaskCommand::Cancel { task, expected }) if expected.revision.is_some() => {
                let expected = tasks::Expected { revision: None, ..*expected };
                Cow::Owned(Self::Task(TaskCommand::Cancel { task: *task, expected }))
            }
            Self::Revise(Revise { expected: revisions::Expected::LastRead(_), change }) => {
                Cow::Owned(match change.clone() {
                    revisions::Revision::Project(change) => Self::Project(change),
                    revisions::Revision::Document(change) => Self::Document(change),
                })
            }
            Self::System(_)
            | Self::Cluster(_)
            | Self::Conversation(_)
            | Self::Chat(_)
            | Self::Project(_)
            | Self::Document(_)
            | Self::Meeting(_)
            | Self::Task(_)
            | Self::Mail(_)
            | Self::Revise(_)
            | Self::Agents(_)
            | Self::Room(_)
            | Self::Decision(_)
            | Self::Reminder(_)
            | Self::Principle(_)
            | Self::Bus(_)
            | Self::Retention(_)
            | Self::Repo(_)
            | Self::Token(_)
            | Self::Profile(_)
            | Self::Consent(_)
            | Self::Pause(_)
            | Self::Notification(_) => Cow::Borrowed(self),
        }
    }

    /// Returns the action on a task, also if it arrives through the bus.
    pub(crate) fn task_move(&self) -> Option<(TaskId, &board::Move)> {
        use bus::BusAction;
        let (Self::Board(BoardCommand::Move { task, what, .. })
        | Self::Bus(BusCommand::Send { action: BusAction::Move { task, what, .. }, .. })) = self
        else {
            return None;
        };
        Some((*task, what))
    }

    /// Returns the repository, branch and commit of a `git push` to a target branch.
    pub(crate) fn direct_push(&self) -> Option<(&RepoId, Option<&str>, &CommitId)> {
        if let Self::Repo(RepoCommand::MoveHead { repo, to, .. }) = self {
            return Some((repo, None, &to.commit));
        }
        let Self::Repo(RepoCommand::Follow(it)) = self else { return None };
        if let Some(pushed) = &it.pushed {
            return Some((&it.repo, Some(it.branch.as_str()), pushed));
        }
        let is_push = it.origin_tip.is_none() && *it.from.as_ref()? != it.to.commit;
        is_push.then_some((&it.repo, Some(it.branch.as_str()), &it.to.commit))
    }

    /// Returns whether the command changes who may use the proposing machine's agents.
    pub(crate) fn is_grant(&self) -> bool {
        use AgentCommand::{Allow, AllowFor, Deny, Permit};
        matches!(self, Self::Agents(Allow { .. } | AllowFor { .. } | Permit { .. } | Deny { .. }))
    }

    /// Returns the member that a person removes with this command.
    #[must_use]
    pub fn removed_member(&self) -> Option<NodeId> {
        let Self::Cluster(ClusterCommand::Remove { node } | ClusterCommand::RemoveLost { node }) =
            self
        else {
            return None;
        };
        Some(*node)
    }

    /// Returns the command's name for logs, never its contents.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::System(command) => command.kind(),
            Self::Cluster(command) => command.kind(),
            Self::Conversation(command) => command.kind(),
            Self::Chat(command) => command.kind(),
            Self::Project(command) => command.kind(),
            Self::Document(command) => command.kind(),
            Self::Meeting(command) => command.kind(),
            Self::Task(command) => command.kind(),
            Self::Mail(command) => command.kind(),
            Self::Revise(command) => command.kind(),
            Self::Agents(command) => command.kind(),
            Self::Room(command) => command.kind(),
            Self::Board(command) => command.kind(),
            Self::Decision(command) => command.kind(),
            Self::Reminder(command) => command.kind(),
            Self::Principle(command) => command.kind(),
            Self::Retention(command) => command.kind(),
            Self::Bus(command) => command.kind(),
            Self::Repo(command) => command.kind(),
            Self::Notification(command) => command.kind(),
            Self::Token(command) => command.kind(),
            Self::Consent(command) => command.kind(),
            Self::Profile(command) => command.kind(),
            Self::Pause(command) => command.kind(),
        }
    }
}
