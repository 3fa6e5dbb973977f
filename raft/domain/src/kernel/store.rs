//! The ordered key-value space that holds the state, and overlays on it.
//!
//! It is a `BTreeMap` in tests and simulation, and RocksDB in a node. Every method can fail with a
//! [`Fault`]: a store that cannot be read stops the node, and never answers "not found"
//! (decision 10).
//!
//! # Rationale (decision 9)
//!
//! Messages and documents only grow, so a state in memory would make every start slower. Each
//! command writes to an overlay that a refusal discards. A batch of entries is one write, so
//! results must never depend on where it ends.

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Bound;

use crate::protocol::sealed::{PublicKey, Sealed};

/// A storage fault: the state cannot be read or written. It stops the node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("state cannot be used: {what} (key {key})")]
pub struct Fault {
    /// A description of the fault.
    pub what: String,
    /// The key concerned, in hexadecimal, or a name.
    pub key: String,
}

impl Fault {
    /// Returns a fault about a key.
    #[must_use]
    pub fn at(key: &[u8], what: impl Into<String>) -> Self {
        let mut hex = String::new();
        for byte in key.iter().take(64) {
            // Formatting into a `String` cannot fail.
            let _written = core::fmt::Write::write_fmt(&mut hex, format_args!("{byte:02x}"));
        }
        Self { what: what.into(), key: hex }
    }
}

/// A range of keys: from `start` (inclusive) to `end` (exclusive; `None` for no end).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    /// The first key.
    pub start: Vec<u8>,
    /// The key after the last one.
    pub end: Option<Vec<u8>>,
}

impl KeyRange {
    /// Returns the range of all keys that begin with `prefix`.
    #[must_use]
    pub fn prefix(prefix: &[u8]) -> Self {
        Self { start: prefix.to_owned(), end: successor(prefix) }
    }

    /// Returns whether the range holds no key.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.end.as_ref().is_some_and(|end| *end <= self.start)
    }
}

/// Returns the smallest key after all keys that begin with `prefix`, if there is one.
fn successor(prefix: &[u8]) -> Option<Vec<u8>> {
    let mut end = prefix.to_owned();
    while let Some(last) = end.pop() {
        if let Some(next) = last.checked_add(1) {
            end.push(next);
            return Some(end);
        }
    }
    None
}

/// The direction of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// From the smallest key upwards.
    Forward,
    /// From the largest key downwards.
    Reverse,
}

/// A key and its value, or why they cannot be read.
pub type Row = Result<(Vec<u8>, Vec<u8>), Fault>;

/// A lazy scan.
pub type Rows<'a> = Box<dyn Iterator<Item = Row> + 'a>;

/// A state that can be read.
pub trait Read {
    /// Returns the value of a key.
    ///
    /// # Errors
    /// A fault if the store cannot be read.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault>;

    /// Scans a range lazily.
    fn scan(&self, range: KeyRange, direction: Direction) -> Rows<'_>;

    /// Decrypts a text, if the reader has a key for it. The store of `apply` never has one, because
    /// every node must get the same result.
    fn unseal(&self, _sealed: &Sealed) -> Option<String> {
        None
    }

    /// Returns whether the reader has the secret of a key, as for [`Self::unseal`].
    fn has_secret(&self, _key: &PublicKey) -> bool {
        false
    }
}

/// A state that can be read and written.
pub trait Store: Read {
    /// Sets a key.
    ///
    /// # Errors
    /// A fault if the store cannot be written.
    fn put(&mut self, key: &[u8], value: Vec<u8>) -> Result<(), Fault>;

    /// Deletes a key, if it exists.
    ///
    /// # Errors
    /// A fault if the store cannot be written.
    fn delete(&mut self, key: &[u8]) -> Result<(), Fault>;

    /// Writes the changes of an overlay on this store; `None` deletes.
    ///
    /// # Errors
    /// A fault if the store cannot be written.
    fn write_changes(&mut self, changes: BTreeMap<Vec<u8>, Option<Vec<u8>>>) -> Result<(), Fault> {
        changes.into_iter().try_for_each(|(key, change)| match change {
            Some(value) => self.put(&key, value),
            None => self.delete(&key),
        })
    }
}

impl<R: Read + ?Sized> Read for &R {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        (**self).get(key)
    }

    fn scan(&self, range: KeyRange, direction: Direction) -> Rows<'_> {
        (**self).scan(range, direction)
    }

    fn unseal(&self, sealed: &Sealed) -> Option<String> {
        (**self).unseal(sealed)
    }

    fn has_secret(&self, key: &PublicKey) -> bool {
        (**self).has_secret(key)
    }
}

/// A store in memory, for tests and simulation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg(feature = "testing")]
pub struct MemoryStore {
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
}

#[cfg(feature = "testing")]
impl MemoryStore {
    /// Returns all rows in order.
    pub fn rows(&self) -> impl Iterator<Item = (&Vec<u8>, &Vec<u8>)> {
        self.rows.iter()
    }

    /// Writes the changes of an overlay; `None` deletes.
    pub fn absorb(&mut self, changes: BTreeMap<Vec<u8>, Option<Vec<u8>>>) {
        for (key, change) in changes {
            match change {
                Some(value) => drop(self.rows.insert(key, value)),
                None => drop(self.rows.remove(&key)),
            }
        }
    }
}

#[cfg(feature = "testing")]
impl Read for MemoryStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        Ok(self.rows.get(key).cloned())
    }

    fn scan(&self, range: KeyRange, direction: Direction) -> Rows<'_> {
        if range.is_empty() {
            return Box::new(core::iter::empty());
        }
        let rows = self.rows.range::<Vec<u8>, _>(bounds(&range));
        let copy = |(key, value): (&Vec<u8>, &Vec<u8>)| Ok((key.clone(), value.clone()));
        match direction {
            Direction::Forward => Box::new(rows.map(copy)),
            Direction::Reverse => Box::new(rows.rev().map(copy)),
        }
    }
}

#[cfg(feature = "testing")]
impl Store for MemoryStore {
    fn put(&mut self, key: &[u8], value: Vec<u8>) -> Result<(), Fault> {
        self.rows.insert(key.to_owned(), value);
        Ok(())
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.rows.remove(key);
        Ok(())
    }
}

fn bounds(range: &KeyRange) -> (Bound<&Vec<u8>>, Bound<&Vec<u8>>) {
    let end = range.end.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
    (Bound::Included(&range.start), end)
}

/// Changes on top of a store that have not been written to it.
///
/// The state machine uses two levels: one for the batch, and one for each entry, which is discarded
/// if the command is refused.
#[derive(Debug)]
pub struct Overlay<R> {
    base: R,
    changes: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    /// The tables that have changes. Most reads are of other tables, and need not search `changes`.
    changed_tables: TableSet,
    /// True if a deleted key was written again.
    has_reused_key: bool,
}

/// A set of tables, each given by any of its keys.
#[derive(Debug, Default)]
struct TableSet([u128; 2]);

impl TableSet {
    fn insert(&mut self, key: &[u8]) {
        let (half, bit) = Self::position(key);
        if let Some(bits) = self.0.get_mut(half) {
            *bits |= bit;
        }
    }

    fn contains(&self, key: &[u8]) -> bool {
        let (half, bit) = Self::position(key);
        self.0.get(half).is_some_and(|bits| bits & bit != 0)
    }

    fn position(key: &[u8]) -> (usize, u128) {
        let table = key.first().copied().unwrap_or_default();
        (usize::from(table >> 7), 1 << (table & 0x7f))
    }
}

impl<R: Read> Overlay<R> {
    /// Creates an overlay without changes.
    pub fn new(base: R) -> Self {
        let changes = BTreeMap::new();
        Self { base, changes, changed_tables: TableSet::default(), has_reused_key: false }
    }

    /// Returns whether any key was deleted and then written again.
    pub(crate) fn has_reused_key(&self) -> bool {
        self.has_reused_key
    }

    fn change(&mut self, key: Vec<u8>, change: Option<Vec<u8>>) {
        self.changed_tables.insert(&key);
        let is_put = change.is_some();
        let replaced = self.changes.insert(key, change);
        self.has_reused_key |= is_put && replaced == Some(None);
    }

    /// Returns the store below.
    pub fn base(&self) -> &R {
        &self.base
    }

    /// Returns the changes in key order; `None` deletes.
    pub fn changes(&self) -> &BTreeMap<Vec<u8>, Option<Vec<u8>>> {
        &self.changes
    }

    /// Ends the overlay and returns its changes.
    pub fn into_changes(self) -> BTreeMap<Vec<u8>, Option<Vec<u8>>> {
        self.changes
    }
}

impl<R: Read> Read for Overlay<R> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        if !self.changed_tables.contains(key) {
            return self.base.get(key);
        }
        match self.changes.get(key) {
            Some(change) => Ok(change.clone()),
            None => self.base.get(key),
        }
    }

    fn scan(&self, range: KeyRange, direction: Direction) -> Rows<'_> {
        if range.is_empty() {
            return Box::new(core::iter::empty());
        }
        let above = self.changes.range::<Vec<u8>, _>(bounds(&range));
        let below = self.base.scan(range.clone(), direction);
        match direction {
            Direction::Forward => Box::new(Merge::new(above, below, direction)),
            Direction::Reverse => Box::new(Merge::new(above.rev(), below, direction)),
        }
    }
}

impl<R: Read> Store for Overlay<R> {
    fn put(&mut self, key: &[u8], value: Vec<u8>) -> Result<(), Fault> {
        self.change(key.to_owned(), Some(value));
        Ok(())
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.change(key.to_owned(), None);
        Ok(())
    }

    fn write_changes(&mut self, changes: BTreeMap<Vec<u8>, Option<Vec<u8>>>) -> Result<(), Fault> {
        for (key, change) in changes {
            self.change(key, change);
        }
        Ok(())
    }
}

/// Merges an overlay's changes with the rows below, in either direction.
struct Merge<'a, A: Iterator<Item = (&'a Vec<u8>, &'a Option<Vec<u8>>)>> {
    above: core::iter::Peekable<A>,
    below: core::iter::Peekable<Rows<'a>>,
    direction: Direction,
}

impl<'a, A: Iterator<Item = (&'a Vec<u8>, &'a Option<Vec<u8>>)>> Merge<'a, A> {
    fn new(above: A, below: Rows<'a>, direction: Direction) -> Self {
        Self { above: above.peekable(), below: below.peekable(), direction }
    }

    /// Compares the next change with the next row below, in the direction of the scan.
    fn order(&mut self) -> Option<core::cmp::Ordering> {
        let (key, _) = self.above.peek()?;
        match self.below.peek() {
            None => Some(core::cmp::Ordering::Less),
            // A fault of the underlying store sorts first, so that the scan returns it at once.
            Some(Err(_)) => Some(core::cmp::Ordering::Greater),
            Some(Ok((below, _))) => Some(match self.direction {
                Direction::Forward => (*key).cmp(below),
                Direction::Reverse => below.cmp(key),
            }),
        }
    }
}

impl<'a, A: Iterator<Item = (&'a Vec<u8>, &'a Option<Vec<u8>>)>> Iterator for Merge<'a, A> {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        loop {
            match self.order() {
                None | Some(core::cmp::Ordering::Greater) => return self.below.next(),
                Some(core::cmp::Ordering::Equal) => drop(self.below.next()),
                Some(core::cmp::Ordering::Less) => {}
            }
            let (key, change) = self.above.next()?;
            if let Some(value) = change {
                return Some(Ok((key.clone(), value.clone())));
            }
        }
    }
}
