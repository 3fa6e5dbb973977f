//! The decision about the keys that this machine has to publish or pass on.

use std::io;

use nexus_domain::cluster::{self, keys};
use nexus_domain::command::keys::KeyUpdate;
use nexus_domain::limits::MEMBERS_MAX;
use nexus_domain::sealed::PublicKey;
use nexus_domain::{Fault, NodeId, Read};

use crate::keyring::Keyring;

/// The next update, before its keys are created.
#[derive(Debug)]
pub(super) struct Plan {
    /// This machine's key; `None` if it needs a new one.
    machine: Option<PublicKey>,
    action: Action,
}

#[derive(Debug)]
enum Action {
    /// Publishes only this machine's key, for which another machine then makes a copy.
    Ask,
    /// Copies the owner's key for machines, and earlier keys for the owner's key.
    Share {
        /// The owner's key; `None` if it needs a new one.
        key: Option<PublicKey>,
        /// The keys of the other machines that get a copy.
        others: Vec<PublicKey>,
        earlier: Vec<PublicKey>,
    },
}

impl Plan {
    /// Returns the update that is due, if any.
    pub(super) fn load(
        state: &dyn Read,
        own: NodeId,
        keyring: &Keyring,
    ) -> Result<Option<Self>, Fault> {
        let Some(person) = cluster::owner_of(state, own)? else { return Ok(None) };
        let mut now = keys::distribution(state, &person)?;

        // A published key whose secret is lost is of no use, and neither is its copy. An
        // unpublished one may be shared with the machine from which the data folder was copied.
        now.machines.retain(|it| it.node != own || Some(it.key) == keyring.machine_key());
        let this = now.machines.iter().find(|it| it.node == own);
        let machine = this.map(|it| it.key);
        let others = now.machines.iter().filter(|it| it.node != own);

        let held = now.current.filter(|key| keyring.has(key));
        let mut earlier = keys::unlinked_keys(state, &person)?;
        earlier.retain(|key| keyring.has(key));
        earlier.truncate(MEMBERS_MAX - 1);

        let action = if now.must_replace || (held.is_none() && now.accepts_new_key()) {
            earlier.extend(held);
            Action::Share { key: None, others: others.map(|it| it.key).collect(), earlier }
        } else if held.is_some() {
            let others: Vec<_> = others.filter(|it| !it.has_copy).map(|it| it.key).collect();
            if this.is_some_and(|it| it.has_copy) && others.is_empty() && earlier.is_empty() {
                return Ok(None);
            }
            Action::Share { key: held, others, earlier }
        } else if machine.is_none() {
            Action::Ask
        } else {
            return Ok(None);
        };
        Ok(Some(Self { machine, action }))
    }

    /// Creates the missing keys, and makes the copies. Blocks until the new secrets are on disk.
    ///
    /// A new key is never proposed twice: the copies of a refused update are in the log too.
    pub(super) fn into_update(self, keyring: &Keyring) -> io::Result<KeyUpdate> {
        let machine = self.machine.map_or_else(|| keyring.create_machine_key(), Ok)?;
        let Action::Share { key, others, earlier } = self.action else {
            return Ok(KeyUpdate { machine, new_key: None, copies: Vec::new() });
        };

        let current = key.map_or_else(|| keyring.create_key(), Ok)?;
        let mut copies = Vec::new();
        for to in others.iter().chain([&machine]) {
            copies.push(keyring.copy(&current, to)?);
        }
        for old in &earlier {
            copies.push(keyring.copy(old, &current)?);
        }
        Ok(KeyUpdate { machine, new_key: key.is_none().then_some(current), copies })
    }
}
