//! The command that publishes the keys of a machine and its owner, and passes their secrets on.

use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::protocol::sealed::PublicKey;

/// The changes that a machine makes to its own key and to those of its owner.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KeyUpdate {
    /// The machine's own key.
    #[n(0)]
    pub machine: PublicKey,
    /// The owner's first key, or a replacement. It needs a copy for `machine`.
    #[n(1)]
    pub new_key: Option<PublicKey>,
    /// Copies of the current key for the owner's machines, and of earlier keys for the current one.
    #[n(2)]
    pub copies: Vec<KeyCopy>,
}

/// The secret of a person's key, encrypted for another key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KeyCopy {
    /// The key whose secret this is.
    #[n(0)]
    pub key: PublicKey,
    /// The key whose secret decrypts it.
    #[n(1)]
    pub to: PublicKey,
    /// The sealed box.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub bytes: Vec<u8>,
}
