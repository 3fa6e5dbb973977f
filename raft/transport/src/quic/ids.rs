//! Connection ids, and reset tokens that survive a restart.
//!
//! Tokens are derived from the node's key and the connection id. After a restart, a peer that still
//! uses a connection to the old process gets a stateless reset at once, instead of waiting for the
//! idle timeout.

use std::sync::Arc;
use std::time::Duration;

use quinn::{ConnectionId, ConnectionIdGenerator, EndpointConfig};
use ring::hmac;
use ring::rand::{SecureRandom as _, SystemRandom};

use crate::identity::NodeKey;

/// The length of an id: random, so that an old id never occurs again.
const ID_BYTES: usize = 8;
/// The length of the id with which the log lane is dialled; quinn dials with 20 bytes. The other
/// side chooses its settings before the hello names the lane, so it needs this hint.
const LOG_LANE_ID_BYTES: usize = 16;

/// Returns an id with which to dial the log lane.
pub(super) fn first_of_log_lane() -> ConnectionId {
    random_id::<LOG_LANE_ID_BYTES>()
}

/// Returns whether a connection was dialled as the log lane. Older nodes do not say so.
pub(super) fn is_of_log_lane(first_id: ConnectionId) -> bool {
    first_id.len() == LOG_LANE_ID_BYTES
}

fn random_id<const BYTES: usize>() -> ConnectionId {
    let mut bytes = [0; BYTES];
    // If the generator fails, ids repeat and connections fail, which is safe.
    SystemRandom::new().fill(&mut bytes).ok();
    ConnectionId::new(&bytes)
}

/// Returns the settings of the endpoint.
pub(super) fn endpoint_config(key: &NodeKey) -> EndpointConfig {
    let reset = hmac::Key::new(hmac::HMAC_SHA256, &key.derive(b"nexus quic reset v1"));
    let mut config = EndpointConfig::new(Arc::new(reset));
    config.cid_generator(|| Box::new(RandomIds));
    config
}

/// Generates random connection ids. quinn's default generator signs ids with a key of the process,
/// and would drop packets for the previous process instead of answering with a reset.
struct RandomIds;

impl ConnectionIdGenerator for RandomIds {
    fn generate_cid(&mut self) -> ConnectionId {
        random_id::<ID_BYTES>()
    }

    fn cid_len(&self) -> usize {
        ID_BYTES
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}
