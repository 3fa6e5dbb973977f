//! What can be asked about the agents of a machine. Members send it to each other as JSON.

use std::collections::VecDeque;

use data_encoding::HEXLOWER;
use nexus_agents::handover::{Manifest, Offer};
use nexus_contract::agents::{AgentKind, Run, Session};
use nexus_contract::browsers::PERSON;
use nexus_contract::coding::SendRequest;
use nexus_contract::rights::{Access, RightsRequest};
use nexus_contract::usage::Per;
use nexus_contract::{ApiError, Reason};
use nexus_domain::NodeId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// What can be asked; the answer of each is a type of the contract.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Question {
    /// Which agents and runs there are: [`nexus_contract::coding::AgentsView`].
    Overview {
        /// Whether to look for the programs anew.
        fresh: bool,
    },
    /// Which sessions there are: a list of [`nexus_contract::agents::Session`].
    Sessions(Wanted),
    /// What was said in one: [`nexus_contract::agents::Transcript`].
    Session {
        /// Whose it is.
        agent: AgentKind,
        /// Its id.
        id: String,
        /// The messages before this one; else the last ones.
        before: Option<u32>,
        /// How many messages at most.
        limit: Option<usize>,
        /// Answer when it has changed since then, or after a moment.
        since: Option<f64>,
    },
    /// Where something was said: a list of [`nexus_contract::agents::Hit`].
    Search {
        /// The words.
        words: String,
        /// Only in the sessions of this one.
        agent: Option<AgentKind>,
        /// How many places at most.
        limit: usize,
        /// Asks for a page, as [`Wanted::skip`] does.
        #[serde(default)]
        skip: Option<usize>,
    },
    /// A run: [`nexus_contract::coding::Followed`].
    Run {
        /// Which one.
        id: String,
        /// Answer when there is an event after this one, or after a moment.
        after: Option<u64>,
    },
    /// Gives an agent something to do: [`nexus_contract::agents::Run`].
    Send {
        /// The same order has the same id, and is done once.
        id: String,
        /// What is to be done.
        order: SendRequest,
    },
    /// What exactly an agent asks for: its folder, and the tool's input.
    Approval {
        /// Which one.
        id: String,
    },
    /// Keeps what somebody has chosen, before the log says whose answer counts.
    Choose {
        /// For what.
        id: String,
        /// The question of the agent, and what is chosen.
        answers: Map<String, Value>,
    },
    /// Ends a run: [`nexus_contract::coding::Stopped`].
    Stop {
        /// Which one.
        run: String,
    },
    /// Ends the turn that goes on in a session: [`nexus_contract::coding::Stopped`].
    Interrupt {
        /// Whose session it is.
        agent: AgentKind,
        /// The session.
        id: String,
        /// Whether the program ends, too, that has it open.
        close: bool,
    },
    /// What has changed in the folder of a session: [`nexus_contract::agents::Changes`].
    Changes {
        /// Whose session it is.
        agent: AgentKind,
        /// The session.
        id: String,
    },
    /// What was used: a list of [`nexus_contract::usage::UsageRow`].
    Usage {
        /// What a row is about.
        per: Per,
        /// In how many days, today included.
        days: u32,
    },
    /// A step by which a session moves to another machine, or a copy of it.
    Move(Step),
    /// Answers what a third machine has asked there: [`nexus_contract::rights::GrantList`].
    Admit(RightsRequest),
    /// Whether a run works in a session: a boolean. The log tells every member as much.
    AtWork {
        /// Whose it is.
        agent: AgentKind,
        /// The session.
        id: String,
    },
}

/// A step of a session's way to another machine. The first ones are for the machine that has it,
/// the others for that which gets it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Step {
    /// Has the session rest, and says what its folder is: [`super::steps::Left`].
    Leave {
        /// Whose it is.
        agent: AgentKind,
        /// The session.
        id: String,
        /// Whether the caller keeps the senders of waiting prompts; false before nexus 0.6.
        #[serde(default)]
        keeps_senders: bool,
    },
    /// Runs a prompt that a move carried along, with its sender's permissions: a run.
    Resume {
        /// The original sender.
        sender: Sender,
        /// The prompt.
        order: SendRequest,
    },
    /// Packs it, without commits that are known there: [`super::parcels::Packed`].
    Pack {
        /// Whose it is.
        agent: AgentKind,
        /// The session.
        id: String,
        /// The commits.
        known: Vec<String>,
    },
    /// Says that it stays after all: nothing.
    Stay {
        /// Whose it is.
        agent: AgentKind,
        /// The session.
        id: String,
    },
    /// Has another machine keep a copy of it from now on, or no longer: nothing.
    Copy {
        /// Whose it is.
        agent: AgentKind,
        /// The session.
        id: String,
        /// The other machine.
        on: Option<String>,
    },
    /// The copies here, of own sessions and of others': [`nexus_contract::moving::CopyList`].
    Copies,
    /// Keeps the session closed here until it has come: nothing.
    Await {
        /// Whose it is.
        agent: AgentKind,
        /// The session.
        id: String,
        /// The machine that has it.
        from: NodeId,
    },
    /// From where it has not come yet: a machine's number, or nothing.
    Awaited {
        /// Whose it is.
        agent: AgentKind,
        /// The session.
        id: String,
    },
    /// Which of the commits of an [`Offer`] are here: a list.
    Know(Offer),
    /// Fetches a session and puts it where it goes on: [`nexus_agents::handover::Placed`].
    Take {
        /// Where it is.
        from: String,
        /// What was packed there.
        packed: Box<Packed>,
        /// The folder here; else the same as there.
        folder: Option<String>,
    },
    /// Puts a copy that is here where it goes on: [`nexus_agents::handover::Placed`].
    TakeCopy {
        /// Whose session it is.
        agent: AgentKind,
        /// The session.
        id: String,
        /// The folder here; else the same as there.
        folder: Option<String>,
    },
    /// Fails unless archives of this format can be read: nothing.
    Supports {
        /// The format.
        format: u32,
    },
    /// Fetches a copy, and keeps it: nothing.
    Keep {
        /// Where the session is.
        from: String,
        /// What was packed there.
        packed: Box<Packed>,
        /// How it is listed while that machine is away.
        session: Box<Session>,
    },
    /// Forgets a copy: nothing.
    Drop {
        /// Whose session it is.
        agent: AgentKind,
        /// The session.
        id: String,
    },
}

/// Which sessions to list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Wanted {
    /// Only those of this one.
    pub agent: Option<AgentKind>,
    /// Only those about this folder.
    pub workspace: Option<String>,
    /// Only those whose id begins so, or that of the conversation with this id.
    pub id: Option<String>,
    /// How many at most.
    pub limit: usize,
    /// Asks for the page after this many sessions, as a [`nexus_agents::sessions::Listing`].
    /// Versions up to 0.5 ignore it, and answer with a plain list.
    #[serde(default)]
    pub skip: Option<usize>,
}

impl Question {
    /// Returns an order, which is new unless it has an id.
    pub fn send(id: Option<String>, order: SendRequest) -> Self {
        let new = || HEXLOWER.encode(&nexus_rt::unique_bytes::<12>());
        Self::Send { id: id.unwrap_or_else(new), order }
    }

    /// Returns the run that it is about.
    pub fn run(&self) -> Option<&str> {
        if let Self::Run { id: run, .. } | Self::Stop { run } = self { Some(run) } else { None }
    }

    /// Returns the rights of which whoever asks it must have one; with which sessions and runs is
    /// checked when it is answered.
    pub fn needs(&self) -> &'static [Access] {
        match self {
            Self::Overview { .. } => &[Access::Read, Access::Send, Access::Stop, Access::Approve],
            Self::Sessions(_)
            | Self::Session { .. }
            | Self::Search { .. }
            | Self::Changes { .. }
            | Self::Usage { .. } => &[Access::Read],
            Self::Run { .. } => &[Access::Read, Access::Send],
            Self::Send { .. } => &[Access::Send],
            Self::Stop { .. } => &[Access::Stop, Access::Send],
            Self::Interrupt { .. } => &[Access::Stop],
            Self::Move(_) | Self::Approval { .. } | Self::Choose { .. } => &[Access::Steer],
            Self::Admit(_) => &[Access::Approve],
            Self::AtWork { .. } => &[],
        }
    }
}

/// Who asks for something.
#[derive(Debug, Clone, Copy)]
pub struct Requester<'a> {
    /// Whether the owner of the machine is to be asked, if they have not allowed it yet: not for a
    /// mere list of all machines.
    pub(crate) insists: bool,
    /// The machine from which they ask.
    pub(crate) node: NodeId,
    /// Who asks there: a person, or a conversation.
    pub(crate) by: &'a str,
}

impl Requester<'_> {
    /// Returns whether it is a person. An agent that has another one do something must not come to
    /// more than it may do itself: that one can only read, unless people allow it more.
    pub(crate) fn is_person(&self) -> bool {
        self.by.starts_with(PERSON)
    }
}

pub(crate) fn read<T: DeserializeOwned>(answer: Value) -> Result<T, ApiError> {
    serde_json::from_value(answer).map_err(|error| {
        ApiError::because(Reason::NotSupported, format!("the answer cannot be read: {error}"))
    })
}

/// A question, as one member sends it to another.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Asked {
    pub(crate) by: String,
    pub(crate) question: Question,
    #[serde(default)]
    pub(crate) insists: bool,
}

impl Asked {
    pub fn new(by: &str, question: Question, insists: bool) -> Self {
        Self { by: by.to_owned(), question, insists }
    }
}

/// A request of another node to this node's coding agents.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PeerRequest {
    /// A query or a command.
    Agents(Asked),
    /// Send the next part of a session archive.
    Parcel {
        /// The archive's ticket.
        ticket: String,
        /// The number of bytes that were already received.
        from: u64,
    },
}

/// A caller whose permissions are checked again after the call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sender {
    pub node: NodeId,
    pub by: String,
}

impl Sender {
    pub(crate) fn requester(&self) -> Requester<'_> {
        Requester { node: self.node, by: &self.by, insists: false }
    }
}

/// A parcel that can be fetched.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Packed {
    /// Lets its holder fetch it.
    pub ticket: String,
    pub bytes: u64,
    pub manifest: Manifest,
    /// The conversation that the session speaks for, whose inbox, meetings and tasks go along.
    pub conversation: String,
}

pub(crate) fn json(answer: &impl Serialize) -> Result<Value, ApiError> {
    serde_json::to_value(answer).map_err(ApiError::internal)
}

/// Returns a run with the end of its output only.
pub(crate) fn shortened(mut run: Run) -> Run {
    let count = run.output.chars().count();
    if count > OUTPUT_CHARS {
        run.output = run.output.chars().skip(count - OUTPUT_CHARS).collect();
    }
    run
}

/// How much of a run's output a list shows.
pub(crate) const OUTPUT_CHARS: usize = 4_000;

/// How many runs a list has.
pub const RUNS: usize = 20;

/// Adds the newest, and forgets the oldest.
pub(crate) fn remember<T>(all: &mut VecDeque<T>, new: T) {
    all.push_front(new);
    all.truncate(ORDERS_MAX);
}

/// How many orders are remembered of either kind: more than can work and wait on a machine.
pub(crate) const ORDERS_MAX: usize = 200;

/// Says why something cannot be packed or put into place.
pub(crate) fn failed(error: impl std::error::Error) -> ApiError {
    ApiError::internal(nexus_rt::error_chain(&error))
}
