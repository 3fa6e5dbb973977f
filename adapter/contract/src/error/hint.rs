//! Typed hints: the next step after an error.
//!
//! `Display` words a hint for models, with tool names. The CLI and the web UI match on the same
//! enums, so a new variant does not compile until all three can render it.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The next step after an error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", rename_all_fields = "camelCase")]
pub enum Hint {
    /// List what exists.
    List {
        /// The list to look at.
        of: Listing,
    },
    /// The call may have been executed. Repeating it under the same request id is safe.
    Repeat {
        /// The call's request id.
        request_id: String,
    },
    /// An administrative change may have been made. A list shows whether to repeat it.
    CheckList {
        /// The list to look at.
        of: Listing,
    },
    /// The call was executed, but this node cannot show its result yet.
    ReadLater {
        /// The tool that shows the result.
        tool: String,
    },
    /// An upload was interrupted. It continues under the same request id.
    Resume {
        /// The call's request id.
        request_id: String,
    },
    /// Upgrade nexus on a machine.
    Upgrade {
        /// The machine's name.
        machine: String,
    },
    /// Have the machine that the message names grant the `steer` permission.
    GrantSteer {
        /// The machine that needs the permission.
        to: String,
    },
    /// Have the machine that the message names change its grant.
    ChangeGrant {
        /// The machine whose permissions are insufficient.
        to: String,
    },
    /// The meeting is active already: use it or end it.
    MeetingActive,
    /// The meeting is archived already: read it or reopen it.
    MeetingArchived,
    /// The meeting is not active: reopen it or start another.
    ReopenMeeting,
    /// End the meeting first.
    EndMeeting,
    /// Join the meeting first.
    JoinMeeting,
    /// The room does not exist. Joining it creates it.
    JoinRoom {
        /// The room's name, which is valid.
        name: String,
    },
    /// Advice that is the same for every reader.
    Text {
        /// The advice, in lower case and without a full stop.
        text: String,
    },
}

/// A list in which a caller finds valid ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Listing {
    /// All tasks.
    Tasks,
    /// The tasks with criteria.
    BoardTasks,
    /// The agents and people that are online.
    Peers,
    /// The agents and people, including those that are offline.
    AllPeers,
    /// Decisions.
    Decisions,
    /// The caller's pending reminders.
    Reminders,
    /// Lessons and principles.
    Lessons,
    /// Rooms.
    Rooms,
    /// Meetings.
    Meetings,
    /// The proposals in a meeting.
    Proposals,
    /// Documents.
    Documents,
    /// Projects.
    Projects,
    /// The files of a project.
    Assets,
    /// Direct messages to the caller.
    ReceivedMessages,
    /// Direct messages from the caller.
    SentMessages,
    /// Invites.
    Invites,
    /// The machines of the cluster, and their state.
    Machines,
}

impl Hint {
    /// Returns advice that is the same for every reader.
    pub fn text(text: impl Into<String>) -> Self {
        Self::Text { text: text.into() }
    }
}

impl From<Listing> for Hint {
    fn from(of: Listing) -> Self {
        Self::List { of }
    }
}

impl fmt::Display for Hint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::List { of } => out.write_str(of.for_models()),
            Self::Repeat { request_id } => write!(
                out,
                "retry with request id {request_id}, so that it takes effect only once, or check \
                 whether it was done"
            ),
            Self::CheckList { of } => write!(out, "{}: do it again if needed", of.for_models()),
            Self::ReadLater { tool } => {
                write!(out, "call again with the same request id, or call {tool} later")
            }
            Self::Resume { request_id } => write!(out, "use request id {request_id} again"),
            Self::Upgrade { machine } => write!(out, "run `nexus upgrade` on {machine}"),
            Self::GrantSteer { to } => {
                write!(out, "`nexus access allow {to} steer` on that machine grants the permission")
            }
            Self::ChangeGrant { to } => {
                write!(
                    out,
                    "`nexus access allow {to} RIGHTS` on that machine changes the permissions"
                )
            }
            Self::MeetingActive => {
                out.write_str("post in it (send_message), or end it (end_meeting)")
            }
            Self::MeetingArchived => {
                out.write_str("read it (read_messages), or reopen it (reopen_meeting)")
            }
            Self::ReopenMeeting => out.write_str("reopen it (reopen_meeting) or start another"),
            Self::EndMeeting => out.write_str("end it first (end_meeting)"),
            Self::JoinMeeting => out.write_str("join it first (join_meeting)"),
            Self::JoinRoom { name } => write!(
                out,
                "to create it, call room with action join and name {name}; {}",
                Listing::Rooms.for_models()
            ),
            Self::Text { text } => out.write_str(text),
        }
    }
}

impl Listing {
    const fn for_models(self) -> &'static str {
        match self {
            Self::Tasks => "list_tasks shows the existing tasks",
            Self::BoardTasks => "board with action list shows them",
            Self::Peers => "peers shows who is online",
            Self::AllPeers => {
                "peers shows the agents; with includeOffline, also those that left recently"
            }
            Self::Decisions => "decide with action list shows the votes",
            Self::Reminders => "remind without arguments shows your pending reminders",
            Self::Lessons => "principles with action list shows the lessons",
            Self::Rooms => "room with action list shows the rooms",
            Self::Meetings => "list_meetings shows the existing meetings",
            Self::Proposals => {
                "read_messages shows the meeting's messages; stance needs a PROPOSAL"
            }
            Self::Documents => "list_global_docs shows the existing documents",
            Self::Projects => "search_projects finds the existing projects",
            Self::Assets => "get_project lists a project's assets",
            Self::ReceivedMessages => "read returns the ids of messages sent to you",
            Self::SentMessages => "send and reply return the ids of sent messages",
            Self::Invites => "`nexus invite list` shows the invites",
            Self::Machines => "`nexus status` shows the state of each machine",
        }
    }
}
