//! A log with a reusable invite, its temporary members, and the expiry of one.

use nexus_domain::command::{ClusterCommand, Command, Reuse};
use nexus_domain::{Entry, NodeId};

use super::base;

/// The number of commands that only this log has.
pub(crate) const COMMANDS: usize = 2;

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let begin = base::founding();
    // The log starts at index 2, and the invite comes before the first admission.
    let first_worker = u64::try_from(begin.len()).unwrap() + 3;
    let invite = |id: &str, uses_max| ClusterCommand::InviteReusable {
        id: id.into(),
        secret_hash: vec![7; 32],
        ttl: 3_600_000,
        reuse: Reuse { absence_ticks_max: 20, uses_max },
    };
    let admit = |key| ClusterCommand::Admit {
        invite: "abcdef".into(),
        public_key: vec![key; 44],
        name: "worker".into(),
        host: "machine-2".into(),
    };
    let commands = [
        invite("abcdef", Some(2)),
        admit(2),
        admit(3),
        invite("ghijkl", None),
        ClusterCommand::Expire { node: NodeId(first_worker) },
    ];
    let calls = begin.into_iter().chain(commands.map(|command| ("", Command::Cluster(command))));
    base::entries((12u64..).zip(calls), u64::MAX)
}
