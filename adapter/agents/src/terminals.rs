//! Stops agents that run in a user's terminal.
//!
//! Such an agent takes no commands from outside. Its shell commands can be killed like any others,
//! and the node can then end the turn through its hooks.

use std::collections::BTreeMap;

use nexus_contract::agents::AgentKind;
use nexus_rt::boxed;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use crate::programs::processes;
use crate::sessions::Sessions;

/// Kills the commands of the current turn of a session; returns how many there were. Commands of
/// earlier turns stay, because they may be servers.
#[boxed]
pub async fn end_commands(sessions: &Sessions, agent: AgentKind, session: &str) -> usize {
    let Some(shell) = sessions.homes().vendor(agent).info().process.tool_shell else { return 0 };
    // The hook that wakes the session runs in such a shell too.
    let monitor = format!(" {} --monitor", agent.id());
    let programs = programs(sessions, agent, session).await;
    let of_session = processes::own().await.into_iter().filter(|process| {
        // The start time is rounded down twice.
        let is_of_turn = |began: &u64| process.started + 1 >= *began;
        let is_command = process.has_argument(shell)
            && !process.has_argument(&monitor)
            && process.group == process.id;
        is_command && programs.get(&process.parent).is_some_and(is_of_turn)
    });
    let groups: Vec<_> = of_session.filter_map(|process| Pid::from_raw(process.group)).collect();
    // A group may have exited meanwhile.
    groups.iter().filter(|group| kill_process_group(**group, Signal::TERM).is_ok()).count()
}

/// Terminates the processes that have a session open; returns true if there was one.
#[boxed]
pub async fn close(sessions: &Sessions, agent: AgentKind, session: &str) -> bool {
    let programs = programs(sessions, agent, session).await.into_keys().filter_map(Pid::from_raw);
    programs.filter(|program| kill_process(*program, Signal::TERM).is_ok()).count() > 0
}

/// Returns the processes that have a session open and are verified to be the agent.
async fn programs(sessions: &Sessions, agent: AgentKind, session: &str) -> BTreeMap<i32, u64> {
    let mut named = sessions.processes(session);
    if !named.is_empty() {
        let homes = sessions.homes();
        let all = processes::own().await;
        named.retain(|id, _| all.iter().any(|it| it.id == *id && it.is(homes, agent)));
    }
    named
}

/// Terminates an agent's process that a hook has named; returns whether it got the signal. A server
/// is left alone, because it hosts other sessions too.
#[boxed]
pub async fn close_process(sessions: &Sessions, agent: AgentKind, id: u32) -> bool {
    let homes = sessions.homes();
    let server = homes.vendor(agent).info().process.server_argument;
    let mut all = processes::own().await.into_iter();
    let found = all.find(|process| u32::try_from(process.id) == Ok(id));
    let found = found.filter(|process| {
        process.is(homes, agent) && !server.is_some_and(|argument| process.has_argument(argument))
    });
    let program = found.and_then(|process| Pid::from_raw(process.id));
    program.is_some_and(|program| kill_process(program, Signal::TERM).is_ok())
}

#[cfg(test)]
mod tests {
    use nexus_vendors::Homes;

    use super::*;

    #[tokio::test]
    async fn a_process_that_is_not_the_agent_gets_no_signal() {
        let home = tempfile::tempdir().unwrap();
        let mut command = tokio::process::Command::new("sleep");
        let other = command.arg("600").kill_on_drop(true).spawn().unwrap();
        let id = other.id().unwrap();
        let folder = home.path().join(".claude/sessions");
        std::fs::create_dir_all(&folder).unwrap();
        let stale = format!(r#"{{"pid": {id}, "sessionId": "s"}}"#);
        std::fs::write(folder.join("1.json"), stale).unwrap();
        let sessions = Sessions::new(Homes::find(home.path(), |_| None));
        assert!(!close(&sessions, AgentKind::Claude, "s").await);
        assert!(!close_process(&sessions, AgentKind::Codex, id).await);
    }
}
