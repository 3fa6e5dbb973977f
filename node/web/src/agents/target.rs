//! The session or run in a page's path: `claude:ID@MACHINE` or `run_ID@MACHINE`.

use nexus_contract::agents::{AgentKind, Run, Session};

use crate::address::link;

/// A session or run, and its machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Target {
    /// The session or the run.
    pub(super) subject: Subject,
    /// The machine.
    pub(super) machine: String,
}

/// A session or a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Subject {
    /// A session of an agent.
    Session(AgentKind, String),
    /// A run, which may not have a session yet.
    Run(String),
}

impl Target {
    /// Parses a path segment. A machine's name may contain `@`, but an id cannot.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (id, machine) = text.split_once('@')?;
        let subject = match id.split_once(':') {
            Some((agent, id)) => Subject::Session(agent.parse().ok()?, id.to_owned()),
            None => Subject::Run(id.to_owned()),
        };
        Some(Self { subject, machine: machine.to_owned() })
    }

    /// Returns the link to a session; `here` is this machine's name.
    pub(super) fn of_session(session: &Session, here: &str) -> String {
        let machine = session.device.as_deref().unwrap_or(here);
        link(&["agents", &format!("{}:{}@{machine}", session.agent.id(), session.id)])
    }

    /// Returns the link to a run.
    pub(super) fn of_run(run: &Run, machine: &str) -> String {
        link(&["agents", &format!("{}@{machine}", run.id)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_sessions_and_runs_with_their_machine() {
        let target = |text| Target::parse(text).map(|target| (target.subject, target.machine));
        let session = Subject::Session(AgentKind::Codex, "019a-b2".to_owned());
        assert_eq!(target("codex:019a-b2@root@desk"), Some((session, "root@desk".to_owned())));
        let run = Subject::Run("run_0a1b2c3d".to_owned());
        assert_eq!(target("run_0a1b2c3d@desk"), Some((run, "desk".to_owned())));
        assert_eq!(target("aider:1@desk"), None);
        assert_eq!(target("claude:1"), None);
    }
}
