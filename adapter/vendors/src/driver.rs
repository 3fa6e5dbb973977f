//! What nexus asks of a program of coding agents, and what each of them says to that.
//!
//! Everything that is true of one program only stands in its driver: how its sessions are listed
//! and read, how it is started for a turn, how it is told something, and what its lines mean. A
//! line that is not understood says nothing: new kinds come with every release.

mod claude;
mod codex;
mod codex_exec;
mod cursor;
mod said;

#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nexus_contract::agents::{AgentKind, Freedom};
use serde_json::Value;

use crate::confinement::Confinement;
use crate::programs::Programs;
use crate::sessions::reader::Reader;
pub(crate) use claude::background::Background;
pub(crate) use codex::provider;
pub use said::Decision;
pub(crate) use said::{Said, Wish};

/// A message for an agent, in a session or for a new one.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Turn<'a> {
    /// The session that goes on.
    pub(crate) session: Option<&'a str>,
    /// The folder in which the agent works.
    pub(crate) folder: &'a Path,
    /// What it may do without asking.
    pub(crate) freedom: Freedom,
    /// The message.
    pub(crate) text: &'a str,
    /// Whether others speak with the same program: then it asks them what they may do.
    pub(crate) is_shared: bool,
    /// Restrictions that override the settings of the owner and of the folder.
    pub(crate) confinement: Option<&'a Arc<Confinement>>,
}

/// What a server is asked that terminals share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ask<'a> {
    /// Which sessions are open there: it names them, and the talk is over.
    Open,
    /// To end the turn that goes on in a session.
    Interrupt(&'a str),
    /// To end the commands that a session has left running.
    EndCommands(&'a str),
    /// To put a session among the old ones, which is the only way to have it closed.
    Archive(&'a str),
    /// To take it from there again; a terminal that had it opens it then.
    Unarchive(&'a str),
    /// What the agents in all terminals wait for, from now on.
    Wishes,
}

/// A program of coding agents.
pub(crate) trait AgentDriver: Debug + Sync {
    /// Returns what lists and reads its sessions.
    fn reader(&self) -> &'static dyn Reader;

    /// Returns the arguments with which the program is started for a turn.
    fn arguments(&self, turn: &Turn<'_>) -> Vec<OsString>;

    /// Returns true if the driver enforces a [`Confinement`].
    fn can_confine(&self) -> bool {
        false
    }

    /// Begins to speak with the program.
    fn talk(&self, turn: &Turn<'_>) -> Box<dyn Talk>;

    /// Returns whether an error of the program says that it does not know the session.
    fn is_unknown_session(&self, _error: &str) -> bool {
        false
    }

    /// Returns the socket of a server that its terminals share, if one may be there.
    fn socket(&self, _programs: &Programs) -> Option<PathBuf> {
        None
    }

    /// Begins to speak with that server about something else than a turn.
    fn ask(&self, _what: Ask<'_>) -> Option<Box<dyn Talk>> {
        None
    }

    /// Returns another way to the same program, for a version that does not understand this one.
    fn otherwise(&self) -> Option<&'static dyn AgentDriver> {
        None
    }
}

/// What is said between nexus and a program during one turn.
///
/// What the program is told are lines for its standard input.
pub(crate) trait Talk: Debug + Send {
    /// Returns what it is told at the begin; nothing if it reads nothing at all.
    fn begin(&mut self) -> Option<String> {
        None
    }

    /// Takes in what the program has printed.
    fn hear(&mut self, line: &Value) -> Vec<Said>;

    /// Returns what adds a message to the turn that goes on; nothing if it takes none.
    fn add(&mut self, _text: &str) -> Option<String> {
        None
    }

    /// Returns what ends the turn and leaves the session whole; nothing if only a signal does.
    fn interrupt(&mut self) -> Option<String> {
        None
    }

    /// Returns what answers a [`Wish`] of the program.
    fn answer(&mut self, _id: &str, _decision: &Decision) -> Option<String> {
        None
    }
}

/// Returns the driver of a program.
pub(crate) fn of(agent: AgentKind) -> &'static dyn AgentDriver {
    match agent {
        AgentKind::Claude => &claude::Claude,
        AgentKind::Codex => &codex::Codex,
        AgentKind::Cursor => &cursor::Cursor,
    }
}

/// Reads a line of a program's output; none if it is not an object in JSON.
pub(crate) fn object(line: &str) -> Option<Value> {
    let line = line.trim_start();
    if line.starts_with('{') { serde_json::from_str(line).ok() } else { None }
}
