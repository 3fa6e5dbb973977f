//! Programs that have a session open in front of somebody, and how they are ended from elsewhere.
//!
//! Claude Code takes no order from outside. But a command that it runs can be ended as from any
//! shell, and its hooks can end the turn after that (the node answers them).

use std::collections::BTreeMap;

use nexus_contract::agents::AgentKind;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use crate::programs::processes;
use crate::sessions::Sessions;

/// How the shell of a command is known: it reads this, which Claude Code has written down before.
const SHELL: &str = "/shell-snapshots/";
/// How that of nexus is known which wakes the conversation.
const MONITOR: &str = " claude --monitor";

/// Ends the commands of the turn that goes on in a session; returns how many there were. What an
/// earlier turn has left running stays: that may be a server.
pub async fn end_commands(sessions: &Sessions, agent: AgentKind, session: &str) -> usize {
    let programs = programs(sessions, agent, session).await;
    let of_session = processes::own().await.into_iter().filter(|process| {
        // The start time is rounded down twice.
        let is_of_turn = |began: &u64| process.started + 1 >= *began;
        let is_command =
            process.says(SHELL) && !process.says(MONITOR) && process.group == process.id;
        is_command && programs.get(&process.parent).is_some_and(is_of_turn)
    });
    let groups: Vec<_> = of_session.filter_map(|process| Pid::from_raw(process.group)).collect();
    // One that has ended meanwhile needs no signal.
    groups.iter().filter(|group| kill_process_group(**group, Signal::TERM).is_ok()).count()
}

/// Asks the programs to end that have a session open; returns whether there was one.
pub async fn close(sessions: &Sessions, agent: AgentKind, session: &str) -> bool {
    let programs = programs(sessions, agent, session).await.into_keys().filter_map(Pid::from_raw);
    programs.filter(|program| kill_process(*program, Signal::TERM).is_ok()).count() > 0
}

/// Returns the processes that have a session open and are verified to be the agent.
async fn programs(sessions: &Sessions, agent: AgentKind, session: &str) -> BTreeMap<i32, u64> {
    match agent {
        AgentKind::Claude => {
            let (mut named, all) = (sessions.processes(session), processes::own().await);
            named.retain(|id, _| all.iter().any(|process| process.id == *id && process.is(agent)));
            named
        }
        // Nothing tells which of their processes has which session.
        AgentKind::Codex | AgentKind::Cursor => BTreeMap::new(),
    }
}

/// Asks the process of Codex to end that a hook has named, unless it is a server, which has the
/// sessions of others too; returns whether it was asked.
pub async fn close_codex(id: u32) -> bool {
    let mut all = processes::own().await.into_iter();
    let found = all.find(|process| u32::try_from(process.id) == Ok(id));
    let found = found.filter(|process| process.is(AgentKind::Codex) && !process.says("app-server"));
    let program = found.and_then(|process| Pid::from_raw(process.id));
    program.is_some_and(|program| kill_process(program, Signal::TERM).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::homes::Homes;

    #[tokio::test]
    async fn a_process_that_is_not_the_agent_gets_no_signal() {
        let home = tempfile::tempdir().unwrap();
        let mut command = tokio::process::Command::new("sleep");
        let other = command.arg("600").kill_on_drop(true).spawn().unwrap();
        let (id, folder) = (other.id().unwrap(), home.path().join(".claude/sessions"));
        std::fs::create_dir_all(&folder).unwrap();
        let stale = format!(r#"{{"pid": {id}, "sessionId": "s"}}"#);
        std::fs::write(folder.join("1.json"), stale).unwrap();
        let sessions = Sessions::new(Homes::find(home.path(), |_| None));
        assert!(!close(&sessions, AgentKind::Claude, "s").await);
        assert!(!close_codex(id).await);
    }
}
