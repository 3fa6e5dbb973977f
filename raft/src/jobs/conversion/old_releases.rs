//! Lets `nexus upgrade` of release 0.28 or older find the machines with a newer binary.
//!
//! That command looks into the leader's list of members. Later releases take the members' versions
//! from their hellos.

use std::time::Duration;

use nexus_domain::{Actor, Answered, Proposal, RequestId, codec};

use crate::core::Core;
use crate::messages::{Answer, Call};

/// The last state version whose leaders need the announcement, and accept it.
const LAST_VERSION: u32 = 28;
/// The state version that such a leader requires of a start.
const START_VERSION: u32 = 1;
/// The timeout for the leader's answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between two attempts.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// Returns whether a call is a read of such a release, which needs an answer although the member
/// never reaches the index. After failed reads it would stop asking the leader for the members, and
/// report that no machine has a newer version.
pub(crate) fn is_old_read(call: &Call, version: u32) -> bool {
    matches!(call, Call::ReadIndex(_)) && version <= LAST_VERSION
}

/// Proposes this node's start, until an old leader has answered.
pub(super) async fn announce(core: &Core) {
    let this_node = core.peers.this_node();
    let proposal = Proposal {
        version: START_VERSION,
        request: RequestId::Client(format!("upgraded-{}-{}", this_node.boot, this_node.nonce)),
        actor: Actor::Node,
        answered: Answered { boot: this_node.boot, below: core.requests.below() },
        not_after: u64::MAX,
        command: core.started_command(),
    };
    let call = Call::Propose(codec::encode_proposal(&proposal).into());

    loop {
        if let Some(leader) = core.leader()
            && core.peers.versions().of(leader).is_some_and(|version| version <= LAST_VERSION)
            && let Ok(Answer::Proposed { .. }) = core.ask(leader, &call, ANSWER_TIMEOUT).await
        {
            return;
        }
        core.leader_change(core.leader(), RETRY_DELAY).await;
    }
}
