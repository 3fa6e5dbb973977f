//! A log with fine-grained permissions for coding agents.

use nexus_domain::command::Command;
use nexus_domain::command::agents::{AgentCommand, Grantee, Level, Right, Terms};
use nexus_domain::{Entry, NodeId};

use super::base;

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let anna = |command| ("person:anna", Command::Agents(command));
    let permit = |who, rights: &[Right], agents: &[&str], folders: &[&str]| {
        let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
        let terms = Terms { rights: rights.into(), agents: owned(agents), folders: owned(folders) };
        anna(AgentCommand::Permit { who, terms })
    };
    let ben = || Grantee::Person("person:ben".into());
    let limited = [Right::Read, Right::Send, Right::Stop, Right::Full];
    let rights = vec![
        anna(AgentCommand::Allow { who: ben(), level: Level::Steer }),
        permit(ben(), &limited, &["codex"], &["/srv/shop", "/srv/kiln"]),
        permit(Grantee::Member(NodeId(1)), &[Right::Approve, Right::Steer], &[], &[]),
        permit(Grantee::Everybody, &[Right::Steer], &["codex"], &[]),
        permit(Grantee::Everybody, &[Right::Stop], &[], &[]),
        anna(AgentCommand::Deny { who: Grantee::Everybody }),
    ];
    base::entries((7u64..).zip([base::founding(), rights].concat()), u64::MAX)
}
