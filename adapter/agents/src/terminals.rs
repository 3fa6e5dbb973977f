//! Programs that have a session open in front of somebody, and how they are ended from elsewhere.
//!
//! Claude Code takes no order from outside. But a command that it runs can be ended as from any
//! shell, and its hooks can end the turn after that (the node answers them).

use std::collections::BTreeSet;

use nexus_contract::agents::AgentKind;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use crate::programs::processes;
use crate::sessions::Sessions;

/// How the shell of a command is known: it reads this, which Claude Code has written down before.
const SHELL: &str = "/shell-snapshots/";

/// Ends the commands that an agent runs now in a session; returns how many there were.
pub async fn end_commands(sessions: &Sessions, agent: AgentKind, session: &str) -> usize {
    let programs = programs(sessions, agent, session);
    let of_session = processes::own().await.into_iter().filter(|process| {
        programs.contains(&process.parent) && process.says(SHELL) && process.group == process.id
    });
    let groups: Vec<_> = of_session.filter_map(|process| Pid::from_raw(process.group)).collect();
    // One that has ended meanwhile needs no signal.
    groups.iter().filter(|group| kill_process_group(**group, Signal::TERM).is_ok()).count()
}

/// Asks the programs to end that have a session open; returns whether there was one.
pub fn close(sessions: &Sessions, agent: AgentKind, session: &str) -> bool {
    let programs = programs(sessions, agent, session).into_iter().filter_map(Pid::from_raw);
    programs.filter(|program| kill_process(*program, Signal::TERM).is_ok()).count() > 0
}

fn programs(sessions: &Sessions, agent: AgentKind, session: &str) -> BTreeSet<i32> {
    match agent {
        AgentKind::Claude => sessions.processes(session).into_iter().collect(),
        // Nothing tells which of their processes has which session.
        AgentKind::Codex | AgentKind::Cursor => BTreeSet::new(),
    }
}

/// Asks the process of Codex to end that a hook has named, unless it is a server, which has the
/// sessions of others too; returns whether it was asked.
pub async fn close_codex(id: u32) -> bool {
    let mut all = processes::own().await.into_iter();
    let found = all.find(|process| u32::try_from(process.id) == Ok(id));
    let found = found.filter(|process| !process.says("app-server"));
    let program = found.and_then(|process| Pid::from_raw(process.id));
    program.is_some_and(|program| kill_process(program, Signal::TERM).is_ok())
}
