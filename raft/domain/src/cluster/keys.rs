//! The public keys of people, and the encrypted copies that pass their secrets on.
//!
//! Each machine has a key of its own. The secret of a person's current key is copied for the key of
//! each of their machines, and an earlier secret for a later key of theirs. So a new machine needs
//! one copy, however often the key was replaced. The nodes do all encryption
//! (`node/core/src/keys.rs`); the rules here decide who may get a copy.

mod update;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use crate::cluster::tables::OWNER_NAMES;
use crate::cluster::{members, owner_of};
use crate::kernel::keys::Key;
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::kernel::tables::{Table, TableId};
use crate::protocol::command::keys::KeyCopy;
use crate::protocol::sealed::PublicKey;
pub(crate) use update::update;

/// The current key of each person.
pub(crate) const PERSON_KEYS: Table<String, PersonRow> = Table::new(TableId::PersonKeys);
/// Every key that a person has or had.
pub(crate) const PUBLISHED_KEYS: Table<PublicKey, KeyRow> = Table::new(TableId::PublishedKeys);
/// The own key of each member.
pub(crate) const MACHINE_KEYS: Table<NodeId, PublicKey> = Table::new(TableId::MachineKeys);

/// The stored record of a person who has a key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PersonRow {
    /// The key for new texts.
    #[n(0)]
    pub(crate) current: PublicKey,
    /// True if a machine that is no longer the person's may know the secret.
    #[n(1)]
    must_replace: bool,
}

/// The stored record of a person's key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KeyRow {
    /// The person's id.
    #[n(0)]
    pub(crate) person: String,
    /// The copies of its secret, at most one for each key.
    #[n(1)]
    copies: Vec<KeyCopy>,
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

/// The distribution of a person's current key among their machines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Distribution {
    /// The key, once there is one.
    pub current: Option<PublicKey>,
    /// True if a machine that is no longer the person's may know its secret.
    pub must_replace: bool,
    /// The person's machines that have published a key of their own.
    pub machines: Vec<MachineKey>,
}

/// A machine's own key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MachineKey {
    /// The machine.
    pub node: NodeId,
    /// Its key.
    pub key: PublicKey,
    /// True if its owner's current key has a copy for it.
    pub has_copy: bool,
}

impl Distribution {
    /// Returns whether a new key is accepted: the current one is missing, exposed, or lost.
    #[must_use]
    pub fn accepts_new_key(&self) -> bool {
        self.must_replace || !self.machines.iter().any(|machine| machine.has_copy)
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

/// Returns whether a key is or was that of a machine's owner, also under an earlier name.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_owners_key(state: &dyn Read, node: NodeId, key: &PublicKey) -> Result<bool, Fault> {
    let Some(owner) = owner_of(state, node)? else { return Ok(false) };
    let Some(person) = person_of_key(state, key)? else { return Ok(false) };
    is_or_became(state, &person, &owner)
}

/// Returns whether a machine has been given the current key of its owner.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn has_copy(state: &dyn Read, node: NodeId) -> Result<bool, Fault> {
    let Some(owner) = owner_of(state, node)? else { return Ok(false) };
    Ok(distribution(state, &owner)?.machines.iter().any(|it| it.node == node && it.has_copy))
}

/// Returns the distribution of a person's current key.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn distribution(state: &dyn Read, person: &str) -> Result<Distribution, Fault> {
    let row = PERSON_KEYS.get(state, person)?;
    let copies = match &row {
        Some(row) => PUBLISHED_KEYS.require(state, &row.current)?.copies,
        None => Vec::new(),
    };

    let mut machines = Vec::new();
    for member in members(state)? {
        if member.owner.as_deref() == Some(person)
            && let Some(key) = MACHINE_KEYS.get(state, member.id)?
        {
            let has_copy = copies.iter().any(|copy| copy.to == key);
            machines.push(MachineKey { node: member.id, key, has_copy });
        }
    }

    let current = row.as_ref().map(|row| row.current);
    let must_replace = row.is_some_and(|row| row.must_replace);
    Ok(Distribution { current, must_replace, machines })
}

/// Returns all copies of all keys.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn copies(state: &dyn Read) -> Result<Vec<KeyCopy>, Fault> {
    let mut copies = Vec::new();
    for row in PUBLISHED_KEYS.rows(state, PUBLISHED_KEYS.all(), Direction::Forward) {
        copies.extend(row?.1.copies);
    }
    Ok(copies)
}

/// Returns a person's earlier keys to which no chain of copies leads from their current key.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn unlinked_keys(state: &dyn Read, person: &str) -> Result<Vec<PublicKey>, Fault> {
    let mut unlinked = BTreeSet::new();
    let mut opens = BTreeMap::<PublicKey, Vec<PublicKey>>::new();
    for row in PUBLISHED_KEYS.rows(state, PUBLISHED_KEYS.all(), Direction::Forward) {
        let (key, row) = row?;
        if is_or_became(state, &row.person, person)? {
            unlinked.insert(key);
            for copy in &row.copies {
                opens.entry(copy.to).or_default().push(key);
            }
        }
    }

    let mut reached = Vec::from_iter(current_key(state, person)?);
    while let Some(key) = reached.pop() {
        unlinked.remove(&key);
        reached.extend(opens.remove(&key).unwrap_or_default());
    }
    Ok(unlinked.into_iter().collect())
}

/// Returns whether a chain of copies leads from the key of any member to a key.
pub(crate) fn is_within_reach(state: &dyn Read, key: &PublicKey) -> Result<bool, Fault> {
    let rows = MACHINE_KEYS.rows(state, MACHINE_KEYS.all(), Direction::Forward);
    let machines = rows.map(|row| Ok(row?.1)).collect::<Result<BTreeSet<_>, Fault>>()?;
    let mut seen = BTreeSet::new();
    let mut pending = Vec::from([*key]);
    while let Some(key) = pending.pop() {
        if machines.contains(&key) {
            return Ok(true);
        }
        if seen.insert(key)
            && let Some(row) = PUBLISHED_KEYS.get(state, &key)?
        {
            pending.extend(row.copies.iter().map(|copy| copy.to));
        }
    }
    Ok(false)
}

/// Returns whether `name` is `person`, or an earlier name of theirs.
fn is_or_became(state: &dyn Read, name: &str, person: &str) -> Result<bool, Fault> {
    Ok(name == person || OWNER_NAMES.get(state, name)?.as_deref() == Some(person))
}

/// Asks for a new key of a person who loses a machine. One of their other machines publishes it.
pub(super) fn mark_for_replacement(state: &mut dyn Store, person: &str) -> Result<(), Fault> {
    let Some(row) = PERSON_KEYS.get(state, person)? else { return Ok(()) };
    PERSON_KEYS.put(state, person, &PersonRow { must_replace: true, ..row })
}

/// Deletes the key of a member that is about to be removed, and asks for a new key of its owner.
pub(crate) fn forget_member(state: &mut dyn Store, node: NodeId) -> Result<(), Fault> {
    MACHINE_KEYS.delete_if_present(state, node)?;
    let Some(owner) = owner_of(state, node)? else { return Ok(()) };
    mark_for_replacement(state, &owner)
}
