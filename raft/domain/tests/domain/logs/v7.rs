//! A log of state version 7: temporary grants, and grants bound to a machine.

use nexus_domain::command::agents::{AgentCommand, Grantee, Level, Terms};
use nexus_domain::command::{Command, DueKind, SystemCommand};
use nexus_domain::{Entry, NodeId};

use super::{base, v4};

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let system = |command| ("", Command::System(command));
    let anna = |command| ("person:anna", Command::Agents(command));
    let steer_for = |who, millis, afterwards| {
        let terms = Terms::from(Level::Steer);
        let deadline = 1_700_000_060_000;
        anna(AgentCommand::AllowFor { who, terms, millis, deadline, afterwards })
    };
    let ben = || Grantee::PersonAt("person:ben".into(), NodeId(1));
    let kind = DueKind::Alarm;
    let id = "first".into();
    let grants = vec![
        system(SystemCommand::Upgrade { to: 5 }),
        system(SystemCommand::Upgrade { to: 6 }),
        system(SystemCommand::Upgrade { to: 7 }),
        anna(AgentCommand::Allow { who: ben(), level: Level::Read }),
        steer_for(ben(), 15, None),
        steer_for(Grantee::Everybody, 60_000, Some(Level::Read.into())),
        system(SystemCommand::Fire { due: 135, kind, id, generation: 1 }),
        steer_for(Grantee::Member(NodeId(1)), 0, None),
        steer_for(Grantee::Member(NodeId(1)), 60_000, None),
        anna(AgentCommand::Deny { who: Grantee::Member(NodeId(1)) }),
    ];
    base::entries((2u64..).zip([v4::begin(7), grants].concat()), u64::MAX)
}
