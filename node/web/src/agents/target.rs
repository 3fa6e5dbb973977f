//! The agent in a page's path: `claude:ID`, `claude:ID@MACHINE`, `run_ID@MACHINE`, or the id of an
//! agent whose sessions nexus cannot read.

use nexus_contract::CallerId as _;
use nexus_contract::agents::{AgentKind, Run};

use crate::address::link;

/// The agent that a page is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Target {
    /// A session on a known machine.
    Session(Place),
    /// A run, which may not have a session yet.
    Run { id: String, machine: String },
    /// An agent's id, for which a session has to be looked up.
    Agent(String),
}

/// A session and its machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) agent: AgentKind,
    pub(super) id: String,
    pub(super) machine: String,
}

impl Target {
    /// Parses a path segment. A machine's name may contain `@`, but a session's id cannot.
    pub(super) fn parse(text: &str) -> Self {
        let on_machine = text.split_once('@').and_then(|(id, machine)| {
            let machine = machine.to_owned();
            Some(match id.caller_kind().conversation() {
                Some((agent, id)) => {
                    Self::Session(Place { agent: agent.parse().ok()?, id: id.to_owned(), machine })
                }
                None => Self::Run { id: id.to_owned(), machine },
            })
        });
        on_machine.unwrap_or_else(|| Self::Agent(text.to_owned()))
    }
}

impl Place {
    /// Returns the id of the session with its kind, such as `claude:ID`.
    pub(super) fn key(&self) -> String {
        format!("{}:{}", self.agent.id(), self.id)
    }

    /// Returns the path segment.
    pub(super) fn segment(&self) -> String {
        format!("{}@{}", self.key(), self.machine)
    }

    /// Returns the path of the session's page.
    pub(super) fn link(&self) -> String {
        link(&["agents", &self.segment()])
    }
}

/// Returns the path of a run's page.
pub(super) fn run_link(run: &Run, machine: &str) -> String {
    link(&["agents", &format!("{}@{machine}", run.id)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_sessions_runs_and_agents() {
        let target = Target::parse;
        let id = "019a-b2".to_owned();
        let machine = "root@desk".to_owned();
        let session = Target::Session(Place { agent: AgentKind::Codex, id, machine });
        assert_eq!(target("codex:019a-b2@root@desk"), session);
        let run = Target::Run { id: "run_0a1b2c3d".to_owned(), machine: "desk".to_owned() };
        assert_eq!(target("run_0a1b2c3d@desk"), run);
        for id in ["aider:1@desk", "claude:1", "mcp-bot"] {
            assert_eq!(target(id), Target::Agent(id.to_owned()));
        }
    }
}
