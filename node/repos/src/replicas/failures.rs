//! Explains why no machine helped with a transfer.

use nexus_node_core::replica_peers::Peer;

use crate::error::RepoError;

/// The reason why a machine that is recorded as asleep or down did not help.
pub(super) const OFFLINE: &str = "it is offline";

/// Combines the failures of all machines. A retry may succeed unless all of them are permanent.
pub(super) fn all_failed(action: &str, failures: &[(&Peer, RepoError)]) -> RepoError {
    if failures.is_empty() {
        return RepoError::Unavailable(format!(
            "{action}: no other machine with this repository is online; bring one online, or run \
             `nexus repo add` in a clone that has the commit"
        ));
    }
    let reasons = failures.iter().map(|(peer, error)| format!("{}: {error}", peer.name));
    let text = format!("{action} ({})", reasons.collect::<Vec<_>>().join("; "));
    if failures.iter().all(|(peer, error)| !peer.is_up && error.is_transient()) {
        RepoError::Unavailable(format!("{text}: bring a machine with this repository online"))
    } else if failures.iter().any(|(_, error)| error.is_transient()) {
        RepoError::Unavailable(text)
    } else {
        RepoError::Invalid(text)
    }
}

#[cfg(test)]
mod tests {
    use nexus_domain::NodeId;

    use super::*;

    fn peer(node: NodeId) -> Peer {
        let name = format!("m{node}");
        Peer { node, name, is_up: true, is_worker: true, is_unresponsive: false }
    }

    #[test]
    fn error_names_each_machine_and_is_transient_if_one_may_still_help() {
        let one = peer(NodeId(1));
        let two = peer(NodeId(2));
        let mut failures = vec![(&one, RepoError::Invalid("it refused".to_owned()))];
        assert!(!all_failed("cannot fetch", &failures).is_transient());
        failures.push((&two, RepoError::Unavailable(OFFLINE.to_owned())));
        let error = all_failed("cannot fetch", &failures);
        assert_eq!(error.to_string(), "cannot fetch (m1: it refused; m2: it is offline)");
        assert!(error.is_transient() && all_failed("cannot fetch", &[]).is_transient());
        let down = Peer { is_up: false, ..peer(NodeId(3)) };
        let error = all_failed("cannot fetch", &[(&down, RepoError::Unavailable(OFFLINE.into()))]);
        assert!(error.to_string().contains("bring a machine"), "{error}");
    }
}
