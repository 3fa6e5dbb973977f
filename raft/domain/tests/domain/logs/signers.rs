//! A log with signers, and a replacement of the authority.

use nexus_domain::command::{ClusterCommand, Command, Role, SystemCommand};
use nexus_domain::{Entry, NodeId};

use super::{Call, base};

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    base::entries((4u64..).zip(calls()), u64::MAX)
}

fn calls() -> Vec<Call> {
    let cluster = |command| ("", Command::Cluster(command));
    let system = |command| ("", Command::System(command));
    let boot = 1;
    let nonce = 7;
    let software = "0.2.0".into();
    vec![
        cluster(ClusterCommand::Found {
            cluster: "c0ffee".into(),
            authority: vec![0xca; 40],
            public_key: vec![1; 44],
            name: "alpha".into(),
            host: "machine-1".into(),
        }),
        system(SystemCommand::Started { boot, nonce, supports: 3, software }),
        cluster(ClusterCommand::Invite {
            id: "abcdef".into(),
            secret_hash: vec![7; 32],
            role: Role::Voter,
            ttl: 3_600_000,
        }),
        cluster(ClusterCommand::Admit {
            invite: "abcdef".into(),
            public_key: vec![2; 44],
            name: "beta".into(),
            host: "machine-2".into(),
        }),
        cluster(ClusterCommand::Appoint { node: NodeId(7) }),
        cluster(ClusterCommand::HoldKey { generation: 0 }),
        cluster(ClusterCommand::ReplaceAuthority {
            generation: 0,
            authority: vec![0xcb; 40],
            link: vec![0xcc; 40],
        }),
        cluster(ClusterCommand::HoldKey { generation: 0 }),
    ]
}
