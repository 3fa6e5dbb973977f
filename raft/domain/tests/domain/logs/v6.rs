//! A log of state version 6: fine-grained permissions for coding agents.

use nexus_domain::command::agents::{AgentCommand, Grantee, Level, Right, Terms};
use nexus_domain::command::{Command, SystemCommand};
use nexus_domain::{Entry, NodeId};

use super::{base, v4};

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let upgrade = |to| ("", Command::System(SystemCommand::Upgrade { to }));
    let anna = |command| ("person:anna", Command::Agents(command));
    let permit = |who, rights: &[Right], agents: &[&str], folders: &[&str]| {
        let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
        let terms = Terms { rights: rights.into(), agents: owned(agents), folders: owned(folders) };
        anna(AgentCommand::Permit { who, terms })
    };
    let ben = || Grantee::Person("person:ben".into());
    let limited = [Right::Read, Right::Send, Right::Stop, Right::Full];
    let rights = vec![
        upgrade(5),
        upgrade(6),
        anna(AgentCommand::Allow { who: ben(), level: Level::Steer }),
        permit(ben(), &limited, &["codex"], &["/srv/shop", "/srv/kiln"]),
        permit(Grantee::Member(NodeId(1)), &[Right::Approve, Right::Steer], &[], &[]),
        permit(Grantee::Everybody, &[Right::Steer], &["codex"], &[]),
        permit(Grantee::Everybody, &[Right::Stop], &[], &[]),
        anna(AgentCommand::Deny { who: Grantee::Everybody }),
    ];
    base::entries((2u64..).zip([v4::begin(6), rights].concat()), u64::MAX)
}
