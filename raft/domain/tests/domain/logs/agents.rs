//! A log with coding agents, and the timer that closes what they wait for.

use nexus_domain::command::agents::{AgentCommand, End, Grantee, Level, Outcome, Verdict};
use nexus_domain::command::{Command, DueKind, SystemCommand};
use nexus_domain::{Entry, NodeId};

use super::{Call, base};

/// The number of commands about agents, including those of later state versions.
pub(crate) const COMMANDS: usize = 10;

/// Returns a number for each of them, from 0.
pub(crate) fn number(command: &AgentCommand) -> usize {
    match command {
        AgentCommand::Allow { .. } => 0,
        AgentCommand::Deny { .. } => 1,
        AgentCommand::Ask { .. } => 2,
        AgentCommand::Answer { .. } => 3,
        AgentCommand::Close { .. } => 4,
        AgentCommand::RunStarted { .. } => 5,
        AgentCommand::RunEnded { .. } => 6,
        AgentCommand::MoveSession { .. } => 7,
        AgentCommand::Permit { .. } => 8,
        AgentCommand::AllowFor { .. } => 9,
    }
}

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    base::entries(
        (5u64..).zip([base::founding(), permissions(), approvals(), runs(), moves()].concat()),
        u64::MAX,
    )
}

fn permissions() -> Vec<Call> {
    let allow = |who, level| {
        let command = AgentCommand::Allow { who, level };
        ("person:anna", Command::Agents(command))
    };
    vec![
        allow(Grantee::Everybody, Level::Read),
        allow(Grantee::Member(NodeId(1)), Level::Read),
        allow(Grantee::Person("person:ben".into()), Level::Steer),
        ("person:anna", Command::Agents(AgentCommand::Deny { who: Grantee::Everybody })),
    ]
}

fn approvals() -> Vec<Call> {
    let node = |command| ("", Command::Agents(command));
    let ask = |id: &str, tool: &str| {
        let agent = "claude".into();
        let session = "0b1e".into();
        node(AgentCommand::Ask { id: id.into(), agent, session, tool: tool.into() })
    };
    let answer = |id: &str, verdict| {
        let command = AgentCommand::Answer { node: NodeId(1), id: id.into(), verdict };
        ("person:anna", Command::Agents(command))
    };
    let close = |id: &str, end| node(AgentCommand::Close { id: id.into(), end });
    let due = 86_400_120;
    let id = "1/a1".into();
    let fire = SystemCommand::Fire { due, kind: DueKind::Approval, id, generation: 1 };
    vec![
        ask("a1", "Bash"),
        ask("a2", "Edit"),
        ask("a3", "AskUserQuestion"),
        ask("a4", "Bash"),
        ask("a5", "Bash"),
        answer("a1", Verdict::Allow),
        answer("a1", Verdict::Deny),
        answer("a2", Verdict::Deny),
        answer("a3", Verdict::Answered),
        close("a2", End::Gone),
        close("a4", End::Keyboard),
        ("", Command::System(fire)),
    ]
}

fn runs() -> Vec<Call> {
    let run = "r1".into();
    let agent = "codex".into();
    let session = "0b1e".into();
    let began = AgentCommand::RunStarted { run, agent, session, by: "person:anna".into() };
    let ended = |run: &str, outcome| {
        let command = AgentCommand::RunEnded { run: run.into(), agent: "codex".into(), outcome };
        ("", Command::Agents(command))
    };
    vec![
        ("", Command::Agents(began)),
        ended("r1", Outcome::Done),
        ended("r2", Outcome::Failed),
        ended("r3", Outcome::Stopped),
    ]
}

fn moves() -> Vec<Call> {
    let agent = "codex".into();
    let session = "0b1e".into();
    // Its machine has left the cluster.
    let move_session =
        AgentCommand::MoveSession { agent, session, from: NodeId(2), to: NodeId(1), is_undo: None };
    vec![("person:anna", Command::Agents(move_session))]
}
