//! A log with temporary grants, and grants bound to a machine.

use nexus_domain::command::agents::{AgentCommand, Grantee, Level, Terms};
use nexus_domain::command::{Command, DueKind, SystemCommand};
use nexus_domain::{Entry, NodeId};

use super::base;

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
        anna(AgentCommand::Allow { who: ben(), level: Level::Read }),
        steer_for(ben(), 15, None),
        steer_for(Grantee::Everybody, 60_000, Some(Level::Read.into())),
        system(SystemCommand::Fire { due: 135, kind, id, generation: 1 }),
        steer_for(Grantee::Member(NodeId(1)), 0, None),
        steer_for(Grantee::Member(NodeId(1)), 60_000, None),
        anna(AgentCommand::Deny { who: Grantee::Member(NodeId(1)) }),
    ];
    base::entries((8u64..).zip([base::founding(), grants].concat()), u64::MAX)
}
