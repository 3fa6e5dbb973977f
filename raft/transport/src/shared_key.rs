//! The cipher for texts between two people: `crypto_box`, with a random nonce.
//!
//! The cipher is generic, so it is compiled with the crate that names it. This crate is optimised
//! in every profile, and the node's crates are not.

use crypto_box::aead::Aead as _;
use crypto_box::{Nonce, PublicKey, SalsaBox, SecretKey};

/// The length of the nonce at the start of an encrypted text.
const NONCE_BYTES: usize = 24;

/// The key that two key pairs share. Only creating it takes a curve operation.
pub struct SharedKey(SalsaBox);

impl std::fmt::Debug for SharedKey {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("SharedKey").finish_non_exhaustive()
    }
}

impl SharedKey {
    /// Derives the key from the secret of one side, and the public key of the other.
    #[must_use]
    pub fn new(secret: &SecretKey, other: [u8; 32]) -> Self {
        Self(SalsaBox::new(&PublicKey::from_bytes(other), secret))
    }

    /// Returns a new nonce, followed by the encrypted text.
    #[must_use]
    pub fn encrypt(&self, text: &[u8]) -> Option<Vec<u8>> {
        let nonce: [u8; NONCE_BYTES] = nexus_rt::unique_bytes();
        let boxed = self.0.encrypt(&Nonce::from(nonce), text).ok()?;
        Some([nonce.as_slice(), boxed.as_slice()].concat())
    }

    /// Reverses [`Self::encrypt`]; `None` if the bytes were changed, or are for another key.
    #[must_use]
    pub fn decrypt(&self, bytes: &[u8]) -> Option<Vec<u8>> {
        let (nonce, boxed) = bytes.split_first_chunk::<NONCE_BYTES>()?;
        self.0.decrypt(&Nonce::from(*nonce), boxed).ok()
    }
}
