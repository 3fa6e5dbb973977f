//! A data folder with years of history, for benchmarks.
//!
//! Commands go through the state machine and into the store, but not through the log, and their
//! caller chooses their times. The result becomes a new cluster, as a restored backup does.

use std::collections::BTreeMap;
use std::time::Duration;
use std::{fmt, io};

use nexus_domain::{
    Actor, Answered, Clock, ClusterCommand, Command, Entry, Fault, NodeId, Overlay, Proposal, Read,
    Reply, RequestId, STATE_VERSION, Stamp, SystemCommand, digest,
};

use crate::recovery::rebuild::{RebuildTarget, rebuild};
use crate::store::database_guard::wait_until_closed;
use crate::store::rocks::cache;
use crate::store::state::{Generation, StateStore};
use crate::types::{StoredMembership, log_id};

/// The machine that proposes every command.
const NODE: NodeId = NodeId(1);
/// The number of entries in a write batch.
const BATCH_ENTRIES: u64 = 1_024;
/// The timeout for closing the databases.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(60);

/// The state of a cluster of one machine, while its history is written.
pub struct History<'a> {
    generation: &'a Generation,
    batch: Overlay<&'a Generation>,
    index: u64,
}

impl fmt::Debug for History<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("History").field("index", &self.index).finish_non_exhaustive()
    }
}

impl History<'_> {
    /// Returns the state after the last command.
    #[must_use]
    pub fn state(&self) -> &dyn Read {
        &self.batch
    }

    /// Applies a command at a time.
    ///
    /// # Errors
    /// If the command is refused, or the state cannot be read or written.
    pub fn apply(&mut self, now: Clock, actor: Actor, command: Command) -> io::Result<Reply> {
        self.index += 1;
        let index = self.index;
        let kind = command.kind();
        let proposal = Proposal {
            version: STATE_VERSION,
            request: RequestId::Node { node: NODE, boot: 1, counter: index },
            actor,
            answered: Answered { boot: 1, below: index },
            not_after: u64::MAX,
            command,
        };
        let stamp = Stamp { tick: now.tick, at: now.at, node: NODE };
        let entry = Entry { index, stamp, proposal };
        let outcome = nexus_domain::apply(&mut self.batch, &entry, &mut Vec::new());
        let outcome = outcome.map_err(|fault| io::Error::other(fault.to_string()))?;

        if index.is_multiple_of(BATCH_ENTRIES) {
            self.save()?;
        }
        outcome.map_err(|refusal| io::Error::other(format!("{kind} was refused: {refusal}")))
    }

    fn save(&mut self) -> io::Result<()> {
        let changes = self.take_changes().map_err(|fault| io::Error::other(fault.to_string()))?;
        self.generation.write(changes, log_id(1, NODE, self.index), &StoredMembership::default())
    }

    fn take_changes(&mut self) -> Result<BTreeMap<Vec<u8>, Option<Vec<u8>>>, Fault> {
        digest::seal(&mut self.batch, self.index)?;
        let batch = std::mem::replace(&mut self.batch, Overlay::new(self.generation));
        let mut changes = BTreeMap::new();
        for (key, change) in batch.into_changes() {
            // A row that came and went within the batch leaves no tombstone. A real node has had
            // years to compact those away.
            if change.is_some() || Read::get(self.generation, &key)?.is_some() {
                changes.insert(key, change);
            }
        }
        Ok(changes)
    }
}

/// Makes a folder that of a cluster's only member. The cluster was founded at `founded_at`, in
/// milliseconds since 1970, and `write` applies all that has happened since.
///
/// # Errors
/// If `write` fails, or the folder cannot be written.
pub async fn found_with_history(
    destination: &RebuildTarget,
    founded_at: u64,
    write: impl FnOnce(&mut History<'_>) -> io::Result<()>,
) -> io::Result<()> {
    let state = StateStore::open(&destination.data, &cache()).map_err(io::Error::other)?;
    {
        let current = state.current();
        let generation: &Generation = &current;
        let mut history = History { generation, batch: Overlay::new(generation), index: 1 };
        let found = ClusterCommand::Found {
            cluster: "history".into(),
            authority: vec![1; 9],
            public_key: b"first key".to_vec(),
            name: destination.name.clone(),
            host: destination.host.clone(),
        };
        let software = String::new();
        let start = SystemCommand::Started { boot: 1, nonce: 1, supports: STATE_VERSION, software };
        for command in [Command::Cluster(found), Command::System(start)] {
            history.apply(Clock { tick: 0, at: founded_at }, Actor::Node, command)?;
        }
        write(&mut history)?;
        history.save()?;
    }

    Box::pin(rebuild(destination, state, "cluster.restore")).await.map_err(io::Error::other)?;
    wait_until_closed(&destination.data, CLOSE_TIMEOUT).await;
    Ok(())
}
