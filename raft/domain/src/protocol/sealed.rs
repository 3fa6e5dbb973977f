//! Encrypted texts and public keys. The state machine stores them, and never decrypts: only a
//! node's keyring does, for queries (`Read::unseal`).

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use minicbor::{Decode, Encode};

/// The bytes that encryption adds to a text: a nonce of 24, and a tag of 16.
pub const OVERHEAD_BYTES: usize = 40;

/// The X25519 public key of a person or a machine.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(transparent)]
pub struct PublicKey(#[cbor(n(0), with = "minicbor::bytes")] pub [u8; 32]);

impl fmt::Debug for PublicKey {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, ..] = self.0;
        write!(out, "PublicKey({a:02x}{b:02x}{c:02x}{d:02x})")
    }
}

/// A text that is encrypted between two keys. The secret of either one decrypts it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Sealed {
    /// The key of the person who wrote it.
    #[n(0)]
    pub from: PublicKey,
    /// The key of the person for whom it is; may be the same.
    #[n(1)]
    pub to: PublicKey,
    /// The nonce, and then the `crypto_box`.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub bytes: Vec<u8>,
}

impl Sealed {
    /// Returns the length of the text in bytes, without decrypting it.
    #[must_use]
    pub fn text_bytes(&self) -> usize {
        self.bytes.len().saturating_sub(OVERHEAD_BYTES)
    }
}

/// A holder of secret keys.
pub trait Unseal: fmt::Debug + Send + Sync {
    /// Decrypts a text; `None` without either secret, or if the text is damaged.
    fn unseal(&self, sealed: &Sealed) -> Option<String>;

    /// Returns whether it has the secret of a key.
    fn has_secret(&self, key: &PublicKey) -> bool;
}
