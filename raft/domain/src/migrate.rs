//! The conversion of a state and a log from an older state version.
//!
//! This is the only code that knows old rows and old commands, and nothing else in the crate may
//! import it. A conversion has three parts:
//!
//! 1. A [`Migration`] rewrites the rows of a copy of the state. The copy is then [`pending`]: it
//!    can be read, but no new entry may be applied to it.
//! 2. [`apply_old`] applies the *tail*, the old entries that the state lacks, under today's rules.
//! 3. [`finish`] does everything that needs a log index, and ends the pending state.
//!
//! The tail may have other effects than it had under the old rules. So in a cluster only one node
//! runs the last two parts, and the others copy its state.

mod causes;
mod completion;
mod counters;
mod entries;
mod expiry;
mod histories;
mod instances;
mod mail;
mod offers;
mod owners;
mod refusals;
mod retired;
mod rows;
mod second_names;
mod task_rows;

use alloc::format;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use crate::cluster::tables::CLUSTER;
use crate::kernel::clock;
use crate::kernel::context::Context;
use crate::kernel::store::{Direction, Fault, KeyRange, Read, Store};
use crate::kernel::tables::{Table, TableId};
use crate::kernel::version::VERSION;
use crate::protocol::STATE_VERSION;
use crate::protocol::entry::Actor;
use crate::work::reactions;
pub use completion::finish;
pub use entries::{apply_old, entry_version};

/// The state version of a cluster that has no version row.
const FIRST_VERSION: u32 = 1;

/// The rows that one step reads. Each leads to a few writes at most.
const STEP_ROWS_MAX: usize = 2_000;
/// The bytes after which a step reads no further row.
const STEP_BYTES_MAX: usize = 1024 * 1024;

/// The conversion in progress; one row, from the end of the migration until [`finish`].
const PENDING: Table<(), Pending> = Table::new(TableId::Pending);

/// The record of a conversion in progress.
#[derive(Clone, Debug, Encode, Decode)]
struct Pending {
    /// The version of the state that was migrated.
    #[n(0)]
    from: u32,
    /// The highest version that the upgrades in the tail can have reached so far.
    #[n(1)]
    reached: u32,
    /// The latest saved entries, which a retry may still supersede.
    #[n(2)]
    retriable: Vec<refusals::Attempt>,
}

impl Pending {
    fn new(from: u32) -> Self {
        Self { from, reached: from, retriable: Vec::new() }
    }
}

/// Returns the state version of a stored state; `None` if it is empty.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn stored_version(state: &dyn Read) -> Result<Option<u32>, Fault> {
    let implied = CLUSTER.has(state, ())?.then_some(FIRST_VERSION);
    Ok(VERSION.get(state, ())?.or(implied))
}

/// Returns the old state version of a state that is migrated, but waits for [`finish`].
///
/// # Errors
/// A fault if the state cannot be read.
pub fn pending(state: &dyn Read) -> Result<Option<u32>, Fault> {
    Ok(PENDING.get(state, ())?.map(|pending| pending.from))
}

/// A rewrite of the rows in a range, one by one.
#[derive(Debug)]
struct Pass {
    /// The keys that are still to be read.
    range: KeyRange,
    migrate: MigrateRow,
}

/// Brings one row up to date, given its key and value. A current row stays as it is.
type MigrateRow = fn(&mut dyn Store, &[u8], &[u8]) -> Result<(), Fault>;

/// The rewrite of an old state's rows, in bounded steps.
///
/// Its position is only in memory, so a copy whose migration was interrupted must be discarded.
#[derive(Debug)]
pub struct Migration {
    from: u32,
    to: u32,
    /// The remaining passes, last one first.
    passes: Vec<Pass>,
}

impl Migration {
    /// Prepares the migration of a state that is empty or has an older version.
    ///
    /// # Errors
    /// A fault if the state cannot be read, or is not older than this binary.
    pub fn new(state: &dyn Read) -> Result<Self, Fault> {
        Self::to(state, STATE_VERSION)
    }

    /// Like [`Self::new`], for a release with the state version `to`. The simulator plays a later
    /// release with it, whose rows are today's.
    ///
    /// # Errors
    /// A fault if the state cannot be read, or is not older than `to`.
    pub fn to(state: &dyn Read, to: u32) -> Result<Self, Fault> {
        let from = stored_version(state)?.unwrap_or(FIRST_VERSION);
        if !(FIRST_VERSION..to).contains(&from) {
            let what = format!("state version {from} cannot be migrated to {to}");
            return Err(Fault::at(&VERSION.key(()), what));
        }
        if from >= STATE_VERSION {
            return Ok(Self { from, to, passes: Vec::new() });
        }

        // A row keeps its shape through later versions, so every state needs every pass.
        let mut passes = histories::passes();
        passes.extend(rows::passes());
        passes.push(owners::pass());
        passes.extend(mail::passes());
        passes.extend(instances::passes());
        passes.push(offers::pass());
        passes.extend(task_rows::passes());
        passes.push(expiry::pass());
        passes.extend(counters::passes());
        passes.reverse();
        Ok(Self { from, to, passes })
    }

    /// Migrates the next few rows, and returns whether the state is now pending.
    ///
    /// # Errors
    /// A fault if the state cannot be read or written, or a row is damaged.
    pub fn step(&mut self, store: &mut dyn Store) -> Result<bool, Fault> {
        let mut rows_left = STEP_ROWS_MAX;
        let mut bytes_left = STEP_BYTES_MAX;
        while let Some(pass) = self.passes.last_mut() {
            let mut rows = Vec::new();
            for row in store.scan(pass.range.clone(), Direction::Forward) {
                let (key, value) = row?;
                rows_left = rows_left.saturating_sub(1);
                bytes_left = bytes_left.saturating_sub(value.len());
                rows.push((key, value));
                if rows_left == 0 || bytes_left == 0 {
                    break;
                }
            }

            for (key, value) in rows {
                (pass.migrate)(store, &key, &value)?;
                pass.range.start = key;
                pass.range.start.push(0);
            }
            if rows_left == 0 || bytes_left == 0 {
                return Ok(false);
            }
            self.passes.pop();
        }

        // A machine may be upgraded again while it waits, and still has the same tail.
        if !PENDING.has(store, ())? {
            PENDING.put(store, (), &Pending::new(self.from))?;
        }
        VERSION.put(store, (), &self.to)?;
        Ok(true)
    }
}

/// Returns the record of the conversion; a fault unless the state is pending.
fn require_pending(state: &dyn Read) -> Result<Pending, Fault> {
    let missing = || Fault::at(&PENDING.key(()), "the state is not being converted");
    PENDING.get(state, ())?.ok_or_else(missing)
}

/// Runs a function as a node's own command at the state's time. Nothing waits for its events.
fn as_node<T, E: From<Fault>>(
    store: &mut dyn Store,
    node: NodeId,
    index: u64,
    run: impl FnOnce(&mut Context<'_>) -> Result<T, E>,
) -> Result<T, E> {
    let now = clock::clock(store)?;
    run(&mut Context {
        state: store,
        events: &mut Vec::new(),
        index,
        now,
        node,
        actor: &Actor::Node,
        caller: None,
        shares_names: false,
        react: reactions::react,
    })
}
