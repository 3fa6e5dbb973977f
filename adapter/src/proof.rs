//! Challenge-response authentication of the node, before a client sends its token.
//!
//! After a crash another program may have the port that `endpoint.json` names. So a client starts
//! each connection with a challenge, and sends nothing else until the answer is verified:
//!
//! 1. It makes a nonce: 32 characters of hex from the system's randomness, never used before.
//! 2. It sends `GET` [`PATH`]`?nonce=NONCE`, without the token. The answer is an [`Answer`].
//! 3. It calls [`verify`] with its own token, its nonce, and the address at which it expects the
//!    node: `address` in `endpoint.json`, letter by letter. Only if a person gave the address,
//!    which may lead through a port forward, does the one in the answer count.
//! 4. If the proof is right, the token may be sent on this connection.
//!
//! An answer cannot be replayed or relayed: it is valid for one nonce, and for the address at which
//! the node serves. Older nodes do not know the path, and refuse it as `unauthorized`;
//! [`crate::endpoint`] says how they are recognised.
//!
//! Nothing here needs a runtime, since hooks have no time to start one (decision 74).
//!
//! # Rationale (decision 74)
//!
//! The proof is an HMAC of the nonce and the node's address, keyed by the token. Hooks skip it when
//! the data folder's lock already shows that the node serves that address. Anyone who reaches the
//! port can test guesses of the token offline, so tokens have 256 random bits.

mod challenge;

use data_encoding::HEXLOWER;
use ring::hmac::{self, HMAC_SHA256, Key};
use serde::{Deserialize, Serialize};

pub(crate) use challenge::{Challenge, ProofError};

/// `GET` an [`Answer`] to the nonce in the query, without a token.
pub const PATH: &str = "/api/proof";

/// The version of this binary.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The domain separator, so that no other use of the token can produce the same HMAC.
const LABEL: &str = "nexus node proof 1";

/// A node's answer to a challenge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The node's address, as in its `endpoint.json`.
    pub address: String,
    /// The result of `proof`.
    pub proof: String,
    /// The node's version. Releases up to 0.28 send none.
    pub version: Option<String>,
}

impl Answer {
    /// Returns the answer of this version's node at `address`.
    #[must_use]
    pub fn new(token: &str, nonce: &str, address: &str) -> Self {
        let proof = proof(token, nonce, address);
        Self { address: address.to_owned(), proof, version: Some(VERSION.to_owned()) }
    }
}

/// Returns the HMAC of the nonce and address under the token, in hex.
fn proof(token: &str, nonce: &str, address: &str) -> String {
    HEXLOWER.encode(hmac::sign(&key(token), &statement(nonce, address)).as_ref())
}

/// Verifies a proof in constant time.
#[must_use]
pub fn verify(token: &str, nonce: &str, address: &str, given: &str) -> bool {
    let given = HEXLOWER.decode(given.as_bytes());
    given.is_ok_and(|given| hmac::verify(&key(token), &statement(nonce, address), &given).is_ok())
}

fn key(token: &str) -> Key {
    Key::new(HMAC_SHA256, token.as_bytes())
}

/// Returns the signed message. The nonce comes last, because an attacker may choose it: no nonce
/// can make one address look like another.
fn statement(nonce: &str, address: &str) -> Vec<u8> {
    format!("{LABEL}\n{address}\n{nonce}").into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDRESS: &str = "http://127.0.0.1:5688";

    #[test]
    fn proof_is_bound_to_token_nonce_and_address() {
        let given = proof("secret", "01", ADDRESS);
        assert!(verify("secret", "01", ADDRESS, &given));
        assert!(!verify("other", "01", ADDRESS, &given));
        assert!(!verify("secret", "02", ADDRESS, &given));
        assert!(!verify("secret", "01", "http://127.0.0.1:5689", &given));
        for wrong in ["", "00", &given[2..], &given.to_uppercase(), &format!("{given}00")] {
            assert!(!verify("secret", "01", ADDRESS, wrong), "{wrong}");
        }
        assert_eq!(given.len(), 64);
        assert!(!given.contains("secret"));
    }

    /// Clients and nodes of different versions must agree, so these bytes never change.
    #[test]
    fn proof_bytes_are_stable() {
        let bytes = "fe152c180421ab9cb9eb4b344cbae6b2bd2760419f6d8aafb45a99242cb15bd2";
        assert_eq!(proof("secret", "01", ADDRESS), bytes);
    }
}
