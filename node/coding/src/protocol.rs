//! Requests about a machine's coding agents, which nodes exchange as JSON.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use data_encoding::HEXLOWER;
use nexus_agents::transfer::{Manifest, Offer};
use nexus_contract::agents::{AgentKind, PermissionMode, Purpose, Run, Session};
use nexus_contract::coding::SendRequest;
use nexus_contract::rights::{Access, RightsRequest, Terms};
use nexus_contract::timeline::Anchor;
use nexus_contract::usage::Grouping;
use nexus_contract::{ApiError, CallerId as _, Reason};
use nexus_domain::NodeId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::authors::Author;

/// Maximum number of sessions in one answer.
pub(crate) const PAGE_MAX: usize = 500;
/// The timeout of a long poll.
pub(crate) const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the time that a search waits for an index to catch up.
pub(crate) fn index_wait(is_quick: bool) -> Duration {
    Duration::from_millis(if is_quick { 250 } else { 4_000 })
}

/// A request about coding agents. Each variant names its response type.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum AgentRequest {
    /// Lists agents and runs: [`nexus_contract::coding::AgentsView`].
    Overview {
        /// Searches for installed agents again instead of using the cache.
        fresh: bool,
    },
    /// Lists sessions: a list of [`nexus_contract::agents::Session`].
    Sessions(SessionFilter),
    /// Reads a session: [`nexus_contract::agents::Transcript`].
    Session {
        /// The session's agent.
        agent: AgentKind,
        /// The session id.
        id: String,
        /// Returns the messages before this index; by default the latest.
        before: Option<u32>,
        /// Maximum number of messages.
        limit: Option<usize>,
        /// Long-polls until the session's modification time differs from this one.
        since: Option<f64>,
    },
    /// Reads a session with its tool results: [`nexus_contract::timeline::Timeline`].
    Timeline {
        /// The session's agent.
        agent: AgentKind,
        /// The session id.
        id: String,
        /// The part to read.
        anchor: Anchor,
    },
    /// Searches sessions: a list of [`nexus_contract::agents::Hit`].
    Search {
        /// The search terms.
        words: String,
        /// Restricts the search to this agent.
        agent: Option<AgentKind>,
        /// Maximum number of hits.
        limit: usize,
        /// The number of hits to skip.
        skip: usize,
    },
    /// Searches the index of sessions: [`nexus_node_search::Matches`].
    RankedSearch {
        /// The words, as they were typed.
        words: String,
        /// Maximum number of hits.
        limit: usize,
        /// Waits only briefly for the index to catch up.
        #[serde(rename = "quick")]
        is_quick: bool,
    },
    /// Reads a run: [`nexus_contract::coding::RunUpdate`].
    Run {
        /// The run id.
        id: String,
        /// Long-polls for events after this sequence number.
        after: Option<u64>,
    },
    /// Sends a prompt to an agent: [`nexus_contract::agents::Run`].
    Send {
        /// The request id, which deduplicates retries.
        id: String,
        /// The prompt and its options.
        #[serde(rename = "order")]
        prompt: SendRequest,
    },
    /// Sends a prompt to a new copy of a session: [`nexus_contract::agents::Run`].
    Fork {
        /// The request id, which deduplicates retries.
        id: String,
        /// The prompt, with the session to copy.
        prompt: SendRequest,
    },
    /// Reads an approval's details: its folder and the tool's input.
    Approval {
        /// The approval id.
        id: String,
    },
    /// Stores a person's answers until the log decides which answer came first.
    #[serde(rename = "choose")]
    StoreAnswers {
        /// The approval id.
        id: String,
        /// The answers, keyed by question.
        answers: Map<String, Value>,
        /// True if the approval also covers the rest of the session. A machine that knows this
        /// field and the next answers `true`, and an older one null.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        for_session: bool,
        /// The reason for a denial.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// Stops a run: [`nexus_contract::coding::Stopped`].
    Stop {
        /// The run id.
        run: String,
    },
    /// Interrupts a session's current turn: [`nexus_contract::coding::Stopped`].
    Interrupt {
        /// The session's agent.
        agent: AgentKind,
        /// The session id.
        id: String,
        /// Also ends the process that has the session open.
        close: bool,
    },
    /// Reads the changes in a session's folder: [`nexus_contract::agents::Changes`].
    Changes {
        /// The session's agent.
        agent: AgentKind,
        /// The session id.
        id: String,
    },
    /// Reads usage: a list of [`nexus_contract::usage::UsageRow`].
    Usage {
        /// The grouping of the rows.
        per: Grouping,
        /// The number of days, including today.
        days: u32,
    },
    /// Executes a step of a session move or copy.
    #[serde(rename = "move")]
    Transfer(TransferStep),
    /// Decides a third machine's access request: [`nexus_contract::rights::GrantList`].
    #[serde(rename = "admit")]
    DecideAccess(RightsRequest),
    /// Checks for an active run in a session: a boolean. Needs no permission, because the log
    /// already shows this to every member.
    #[serde(rename = "atWork")]
    HasActiveRun {
        /// The session's agent.
        agent: AgentKind,
        /// The session id.
        id: String,
    },
}

/// A step of a session move or copy. The variants up to `SetCopy` go to the source machine, and
/// most others to the target. `Resume` goes to the machine where the session continues.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TransferStep {
    /// Stops the session. Returns the interrupted work and a description of its folder.
    #[serde(rename = "leave")]
    Suspend {
        /// The session's agent.
        agent: AgentKind,
        /// The session id.
        id: String,
    },
    /// Runs a prompt that a move carried along, with its sender's permissions: a run.
    Resume {
        /// The original sender.
        sender: Sender,
        /// The prompt.
        #[serde(rename = "order")]
        prompt: SendRequest,
    },
    /// Packs the session, omitting commits that the target has. Returns a `SessionArchive`.
    Pack {
        /// The session's agent.
        agent: AgentKind,
        /// The session id.
        id: String,
        /// The commits that the target has.
        #[serde(rename = "known")]
        known_commits: Vec<String>,
    },
    /// Reopens the session after a cancelled move. Returns nothing.
    #[serde(rename = "stay")]
    Reopen {
        /// The session's agent.
        agent: AgentKind,
        /// The session id.
        id: String,
    },
    /// Starts or stops copying the session to another machine. Returns nothing.
    #[serde(rename = "copy")]
    SetCopy {
        /// The session's agent.
        agent: AgentKind,
        /// The session id.
        id: String,
        /// The machine that keeps the copy; `None` stops copying.
        #[serde(rename = "on")]
        keeper: Option<String>,
    },
    /// Lists the copies sent from and kept on a machine: [`nexus_contract::moving::CopyList`].
    #[serde(rename = "copies")]
    ListCopies,
    /// Keeps the session closed until it arrives. Returns nothing.
    #[serde(rename = "await")]
    Expect {
        /// The session's agent.
        agent: AgentKind,
        /// The session id.
        id: String,
        /// The source machine.
        from: NodeId,
    },
    /// Returns the id of the machine from which the session is still expected, if any.
    #[serde(rename = "awaited")]
    ExpectedFrom {
        /// The session's agent.
        agent: AgentKind,
        /// The session id.
        id: String,
    },
    /// Returns the commits of an [`Offer`] that the target already has.
    #[serde(rename = "know")]
    KnownCommits(Offer),
    /// Fetches and installs a session: [`nexus_agents::transfer::Placed`].
    #[serde(rename = "take")]
    Install {
        /// The source machine.
        from: String,
        /// The archive to fetch.
        #[serde(rename = "packed")]
        archive: Box<SessionArchive>,
        /// The target folder; by default the same as on the source.
        folder: Option<String>,
    },
    /// Installs a copy that the target keeps: [`nexus_agents::transfer::Placed`].
    #[serde(rename = "takeCopy")]
    InstallCopy {
        /// The session's agent.
        agent: AgentKind,
        /// The session id.
        id: String,
        /// The target folder; by default the same as on the source.
        folder: Option<String>,
    },
    /// Fetches and stores a copy. Returns nothing.
    #[serde(rename = "keep")]
    StoreCopy {
        /// The source machine.
        from: String,
        /// The archive to fetch.
        #[serde(rename = "packed")]
        archive: Box<SessionArchive>,
        /// The entry to list while the source is offline.
        session: Box<Session>,
    },
    /// Deletes a copy. Returns nothing.
    #[serde(rename = "drop")]
    DeleteCopy {
        /// The session's agent.
        agent: AgentKind,
        /// The session id.
        id: String,
    },
}

/// A filter for session lists.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SessionFilter {
    /// Only sessions of this agent.
    pub agent: Option<AgentKind>,
    /// Only sessions in this folder.
    pub workspace: Option<String>,
    /// Only sessions with this id prefix, or the session of the agent with this id.
    pub id: Option<String>,
    /// Maximum number of sessions.
    pub limit: usize,
    /// The number of sessions to skip.
    pub skip: usize,
}

impl AgentRequest {
    /// Builds a `Send` request, generating an id if none is given.
    pub fn send(id: Option<String>, prompt: SendRequest) -> Self {
        Self::Send { id: id.unwrap_or_else(new_request_id), prompt }
    }

    /// Builds a `Fork` request, generating an id if none is given.
    pub fn fork(id: Option<String>, prompt: SendRequest) -> Self {
        Self::Fork { id: id.unwrap_or_else(new_request_id), prompt }
    }

    /// Returns whether the request starts a run.
    pub(crate) fn starts_run(&self) -> bool {
        matches!(self, Self::Send { .. } | Self::Fork { .. })
    }

    /// Returns the id of the run that the request refers to.
    pub(crate) fn run_id(&self) -> Option<&str> {
        if let Self::Run { id: run, .. } | Self::Stop { run } = self { Some(run) } else { None }
    }

    /// Returns the permissions of which the requester needs at least one. Their scope is checked
    /// when the request is executed.
    pub(crate) fn required_access(&self) -> &'static [Access] {
        match self {
            Self::Overview { .. } => &[Access::Read, Access::Send, Access::Stop, Access::Approve],
            Self::Sessions(_)
            | Self::Session { .. }
            | Self::Timeline { .. }
            | Self::Search { .. }
            | Self::RankedSearch { .. }
            | Self::Changes { .. }
            | Self::Usage { .. } => &[Access::Read],
            Self::Run { .. } => &[Access::Read, Access::Send],
            Self::Send { .. } | Self::Fork { .. } => &[Access::Send],
            Self::Stop { .. } => &[Access::Stop, Access::Send],
            Self::Interrupt { .. } => &[Access::Stop],
            Self::Transfer(_) | Self::Approval { .. } | Self::StoreAnswers { .. } => {
                &[Access::Steer]
            }
            Self::DecideAccess(_) => &[Access::Approve],
            Self::HasActiveRun { .. } => &[],
        }
    }
}

fn new_request_id() -> String {
    HEXLOWER.encode(&nexus_rt::unique_bytes::<12>())
}

/// The origin of a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Requester<'a> {
    /// Raises an access request if permission is missing. False for cluster-wide lists.
    pub(crate) requests_access: bool,
    /// The requesting machine.
    pub(crate) node: NodeId,
    /// The caller on that machine: a person or an agent.
    pub(crate) by: &'a str,
    /// The further permission that a person has given for this one request.
    pub(crate) allowed: Option<&'a Terms>,
    /// The reason for a run that the request starts. It is never read from a request.
    pub(crate) purpose: &'a Purpose,
    /// The author of the task that the run is for.
    pub(crate) author: Option<&'a Author>,
    /// The id of the room or meeting in which the run answers.
    pub(crate) room: Option<&'a str>,
}

impl<'a> Requester<'a> {
    /// Returns a requester that has only its grants, and raises no access request.
    pub(crate) fn new(node: NodeId, by: &'a str) -> Self {
        Self {
            requests_access: false,
            node,
            by,
            allowed: None,
            purpose: &Purpose::Prompt,
            author: None,
            room: None,
        }
    }

    /// Returns whether the caller is a person. Runs started by agents are read-only unless a person
    /// approves more, so that an agent cannot escalate its permissions through another.
    pub(crate) fn is_person(&self) -> bool {
        self.by.caller_kind().is_person()
    }
}

/// Parses the response to a request.
pub(crate) fn decode<T: DeserializeOwned>(answer: Value) -> Result<T, ApiError> {
    serde_json::from_value(answer).map_err(|error| {
        ApiError::because(Reason::NotSupported, format!("cannot read the response: {error}"))
    })
}

/// A request with its caller, as sent between nodes.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RequestEnvelope {
    pub(crate) by: String,
    #[serde(rename = "question")]
    pub(crate) request: AgentRequest,
    /// Raises an access request if permission is missing.
    #[serde(default, rename = "insists")]
    pub(crate) requests_access: bool,
}

impl RequestEnvelope {
    pub(crate) fn new(by: &str, request: AgentRequest, requests_access: bool) -> Self {
        Self { by: by.to_owned(), request, requests_access }
    }
}

/// A request of another node to this node's coding agents.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PeerRequest {
    /// A query or a command.
    Agents(Box<RequestEnvelope>),
    /// Fetches the next part of a session archive.
    #[serde(rename = "parcel")]
    ArchivePart {
        /// The archive's ticket.
        ticket: String,
        /// The number of bytes that were already received.
        #[serde(rename = "from")]
        offset: u64,
    },
    /// Exchanges the lists of one person's machines; see `grants/own_machines.rs`.
    OwnMachines {
        /// The machines that the sender trusts as its owner's.
        machines: BTreeSet<NodeId>,
    },
}

/// A caller whose permissions are checked again after the call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sender {
    /// The caller's machine.
    pub node: NodeId,
    /// The person or agent on that machine.
    pub by: String,
}

impl Sender {
    pub(crate) fn requester(&self) -> Requester<'_> {
        Requester::new(self.node, &self.by)
    }
}

/// A session archive that is ready to be fetched.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SessionArchive {
    /// The token for fetching the archive.
    pub ticket: String,
    /// The size of the archive.
    pub bytes: u64,
    /// The description of its contents.
    pub manifest: Manifest,
    /// The session's agent id, whose inbox, meetings and tasks move with it.
    pub conversation: String,
}

/// A session that was stopped for a move.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SuspendedSession {
    pub(crate) work: InterruptedWork,
    pub(crate) offer: Offer,
}

/// The work that a move has interrupted.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InterruptedWork {
    /// The permission mode of the interrupted turn, if there was one.
    #[serde(rename = "turn")]
    pub(crate) turn_mode: Option<PermissionMode>,
    /// The run of that turn, if nexus started it.
    #[serde(default, rename = "turnRun")]
    pub(crate) interrupted_run: Option<Run>,
    /// The queued runs, oldest first.
    #[serde(rename = "waiting")]
    pub(crate) queued: Vec<Run>,
}

/// Serializes the response to a request.
pub(crate) fn encode(answer: &impl Serialize) -> Result<Value, ApiError> {
    serde_json::to_value(answer).map_err(ApiError::internal)
}

/// Shortens a run's output for a list.
pub(crate) fn with_short_output(mut run: Run) -> Run {
    // A list has no room for long results. The run itself keeps them.
    if run.final_message.as_ref().is_some_and(|text| text.chars().count() > OUTPUT_CHARS_MAX) {
        run.final_message = None;
    }
    run.ending = None;
    let source = format!("To read them, run `nexus runs show {}` on its machine.", run.id);
    run.output = nexus_text::shorten(&run.output, OUTPUT_CHARS_MAX, &source);
    run
}

/// Maximum characters of a run's output in a list.
pub(crate) const OUTPUT_CHARS_MAX: usize = 4_000;

/// Maximum number of runs in a list.
pub const LISTED_RUNS_MAX: usize = 20;

/// Adds an entry at the front, and drops the oldest beyond `RECENT_MAX`.
pub(crate) fn push_recent<T>(all: &mut VecDeque<T>, new: T) {
    all.push_front(new);
    all.truncate(RECENT_MAX);
}

/// The capacity of the lists of recent submissions, remote runs and archive tickets. It exceeds the
/// number of runs that can be active or queued on a machine.
pub(crate) const RECENT_MAX: usize = 200;

/// Converts an error and its causes to an internal error.
pub(crate) fn internal_error(error: impl std::error::Error) -> ApiError {
    ApiError::internal(nexus_rt::error_chain(&error))
}

#[cfg(test)]
mod tests;
