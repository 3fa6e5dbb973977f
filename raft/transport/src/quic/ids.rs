//! Reset tokens that survive a restart.
//!
//! They are derived from the node's key and the connection id. After a restart, a peer that still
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
        let mut bytes = [0; ID_BYTES];
        // If the generator fails, ids repeat and connections fail, which is safe.
        SystemRandom::new().fill(&mut bytes).ok();
        ConnectionId::new(&bytes)
    }

    fn cid_len(&self) -> usize {
        ID_BYTES
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}
