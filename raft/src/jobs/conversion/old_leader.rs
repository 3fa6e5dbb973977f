//! Tells a leader of nexus 0.28 or older that this machine has a newer binary.
//!
//! `nexus upgrade` of those releases looks for the newer binary in the replicated list of members.
//! Later leaders take the members' versions from their hellos.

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
