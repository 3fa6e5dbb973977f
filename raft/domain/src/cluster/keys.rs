//! The public keys of people, and the encrypted copies that pass their secrets on.
//!
//! Each machine has a key of its own. The secret of a person's current key is copied for the key of
//! each of their machines, and an earlier secret for a later key of theirs. So a new machine needs
//! one copy, however often the key was replaced.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::kernel::keys::Key;
use crate::kernel::store::{Fault, Read};
use crate::kernel::tables::{Table, TableId};
use crate::protocol::sealed::PublicKey;

/// The current key of each person.
pub(crate) const PERSON_KEYS: Table<String, PersonRow> = Table::new(TableId::PersonKeys);
/// Every key that a person has or had.
pub(crate) const PUBLISHED_KEYS: Table<PublicKey, KeyRow> = Table::new(TableId::PublishedKeys);

/// The stored record of a person who has a key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PersonRow {
    /// The key for new texts.
    #[n(0)]
    pub(crate) current: PublicKey,
}

/// The stored record of a person's key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KeyRow {
    /// The person's id.
    #[n(0)]
    pub(crate) person: String,
}

impl Key for PublicKey {
    type Ref<'a> = &'a Self;

    fn write(key: &Self, out: &mut Vec<u8>) {
        out.extend_from_slice(&key.0);
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let (first, rest) = bytes.split_first_chunk::<32>()?;
        *bytes = rest;
        Some(Self(*first))
    }
}

/// Returns the key with which new texts are encrypted for a person, once they have one.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn current_key(state: &dyn Read, person: &str) -> Result<Option<PublicKey>, Fault> {
    Ok(PERSON_KEYS.get(state, person)?.map(|row| row.current))
}

/// Returns the person who has or had a key.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn person_of_key(state: &dyn Read, key: &PublicKey) -> Result<Option<String>, Fault> {
    Ok(PUBLISHED_KEYS.get(state, key)?.map(|row| row.person))
}
