//! Discovery of other nodes. It gives hints, and never decides membership.
//!
//! Discovery finds addresses to dial: the user's seeds, and what is announced on the LAN by DNS-SD
//! over multicast DNS. Both are hints, each with its source. The dialling side must let the
//! handshake prove the node, limit how often it dials, and decide membership elsewhere; anybody on
//! the LAN can read and forge announcements.
//!
//! It guarantees that no socket is opened and nothing is sent before [`Discovery::announce`],
//! [`Discovery::search`] or [`mdns::announce`]; no secret, user name or name of the machine
//! is announced; every table is bounded; and no failure or panic in this crate stops the node. It
//! does not guarantee to find any node, since many networks carry no multicast. The fallbacks are
//! seeds, and the addresses at which members answered before, which the log's transport keeps
//! across restarts in `local/peers`.
//!
//! In reading order: [`directory`], [`record`], [`seeds`], [`interfaces`], then the sources
//! [`mdns`] and `memory`.

mod address_changes;
pub mod directory;
pub mod interfaces;
pub mod mdns;
#[cfg(any(test, feature = "testing"))]
pub mod memory;
pub mod record;
pub mod seeds;
mod source;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

pub use address_changes::AddressChanges;
pub use directory::{Directory, Found, Hint, Provenance};
use nexus_rt::{CancellationToken, Clock, Jobs, boxed, error_chain};
pub use record::{ClusterHint, InviteId, Record, Role};
pub use seeds::{Seed, SeedError};
pub use source::{Activity, Announcement, Status};
use source::{Intent, Sink};
use tokio::sync::watch;
use tokio::time::Instant;

/// The interval at which the names of seeds are resolved again during a search.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(15);
/// The maximum number of addresses that a search returns per target. A target that keeps announcing
/// new ones is forged.
const ADDRESSES_PER_TARGET_MAX: usize = 32;
/// The maximum number of targets that a search returns between two rounds.
const TARGETS_MAX: usize = 256;

/// The medium for announcements.
#[derive(Clone, Debug)]
pub enum Lan {
    /// Disabled (`--no-mdns`): only seeds and the addresses in the cluster's state are used.
    Disabled,
    /// By multicast DNS.
    Mdns(mdns::Options),
    /// Inside the process, for tests.
    #[cfg(any(test, feature = "testing"))]
    Memory(memory::Lan),
}

/// The settings of discovery.
#[derive(Clone, Debug)]
pub struct Config {
    /// The initial announcement. Without one, discovery is silent.
    pub announce: Option<Announcement>,
    /// Addresses that the user gave.
    pub seeds: Vec<Seed>,
    /// The medium on which to announce and search.
    pub lan: Lan,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// The spawner for discovery's jobs. Their shutdown sends a goodbye on the LAN.
    pub jobs: Jobs,
}

/// The handle on discovery. Clones share it, and its jobs end with the last one.
#[derive(Clone, Debug)]
pub struct Discovery {
    intent: watch::Sender<Intent>,
    sink: Sink,
}

impl Discovery {
    /// Starts discovery, which is silent unless the configuration announces something.
    #[must_use]
    pub fn start(config: Config) -> Self {
        let Config { announce, seeds, lan, clock, jobs } = config;
        let intent = watch::Sender::new(Intent { announce, ..Intent::default() });
        let directory = watch::Sender::new(Directory::default());
        let status = watch::Sender::new(Status::default());
        let sink = Sink { directory, status, clock };
        let token = jobs.token();
        if !seeds.is_empty() {
            let job = follow_seeds(seeds, intent.subscribe(), sink.clone(), token.clone());
            jobs.spawn("discovery seeds", job);
        }
        match lan {
            Lan::Disabled => {}
            Lan::Mdns(options) => {
                let job = mdns::run(options, intent.subscribe(), sink.clone(), token);
                jobs.spawn("discovery mdns", job);
            }
            #[cfg(any(test, feature = "testing"))]
            Lan::Memory(lan) => {
                jobs.spawn(
                    "discovery memory",
                    memory::run(lan, intent.subscribe(), sink.clone(), token),
                );
            }
        }
        Self { intent, sink }
    }

    /// Announces this node on the LAN, or updates the announcement.
    pub fn announce(&self, announcement: Announcement) {
        self.intent.send_if_modified(|intent| {
            let changed = intent.announce.as_ref() != Some(&announcement);
            intent.announce = Some(announcement);
            changed
        });
    }

    /// Withdraws the announcement, and waits at most `timeout` until the goodbye has been sent.
    ///
    /// Returns whether that was in time.
    #[boxed]
    pub async fn withdraw(&self, timeout: Duration) -> bool {
        let mut status = self.sink.status.subscribe();
        self.intent.send_modify(|intent| intent.announce = None);
        let silent = status.wait_for(|status| status.announced.is_none());
        tokio::time::timeout(timeout, silent).await.is_ok()
    }

    /// Starts again on the LAN, for a machine that slept or changed networks.
    ///
    /// Earlier announcements that are not seen again within half a minute are dropped.
    pub fn rebuild(&self) {
        self.sink.refresh_interfaces();
        self.intent.send_modify(|intent| intent.rebuilds = intent.rebuilds.wrapping_add(1));
    }

    /// Starts a search, which runs until it is dropped.
    #[must_use]
    pub fn search(&self, hint: Hint) -> Search {
        self.sink.refresh_interfaces();
        self.sink.change(|directory, _| {
            directory.pin(hint.clone());
            false
        });
        self.intent.send_modify(|intent| intent.searches = intent.searches.saturating_add(1));
        let changes = self.sink.directory.subscribe();
        Search { discovery: self.clone(), hint, changes, returned: BTreeMap::new() }
    }

    /// Searches for at most `timeout`, and returns everything that matches as soon as anything
    /// does.
    ///
    /// A seed always matches. A caller that has seeds and also wants the LAN's answer uses
    /// [`Discovery::search`].
    #[boxed]
    pub async fn find(&self, hint: Hint, timeout: Duration) -> Vec<Found> {
        let mut search = self.search(hint);
        match search.next(timeout).await {
            Some(_) => search.candidates(),
            None => Vec::new(),
        }
    }

    /// Returns the current directory.
    #[must_use]
    pub fn directory(&self) -> Directory {
        self.sink.directory.borrow().clone()
    }

    /// Returns a channel that holds the directory, and signals each change.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<Directory> {
        self.sink.directory.subscribe()
    }

    /// Returns the state of discovery.
    #[must_use]
    pub fn status(&self) -> Status {
        self.sink.status.borrow().clone()
    }

    /// Returns a channel that holds the state of discovery.
    #[must_use]
    pub fn status_changes(&self) -> watch::Receiver<Status> {
        self.sink.status.subscribe()
    }

    /// Returns the addresses that a node announces, in the order to try them; perhaps none.
    #[must_use]
    pub fn addresses(&self, cluster: ClusterHint, node: u64) -> Vec<SocketAddr> {
        let now = self.sink.now();
        self.sink.directory.borrow().addresses(cluster, node, now)
    }
}

/// A running search: as long as it exists, the LAN is browsed and seeds are resolved.
#[derive(Debug)]
pub struct Search {
    discovery: Discovery,
    hint: Hint,
    changes: watch::Receiver<Directory>,
    returned: BTreeMap<TargetId, Vec<SocketAddr>>,
}

/// The identity of a target: the node, or the address of a seed.
type TargetId = (Option<(ClusterHint, u64)>, Option<SocketAddr>);

impl Search {
    /// Waits at most `timeout` for a target that has not been returned yet, or that has a new
    /// address.
    ///
    /// Returns `None` on timeout. Another call continues the search.
    #[boxed]
    pub async fn next(&mut self, timeout: Duration) -> Option<Found> {
        let deadline = Instant::now() + timeout;
        loop {
            self.changes.mark_unchanged();
            if let Some(found) = self.first_new() {
                return Some(found);
            }
            match tokio::time::timeout_at(deadline, self.changes.changed()).await {
                Ok(Ok(())) => {}
                // The search timed out, or all sources have stopped.
                Ok(Err(_)) | Err(_) => return None,
            }
        }
    }

    /// Forgets which targets were returned, for another round of dials.
    pub fn restart(&mut self) {
        self.returned.clear();
    }

    /// Returns everything that matches now, whether it was returned before or not.
    #[must_use]
    pub fn candidates(&self) -> Vec<Found> {
        let now = self.discovery.sink.now();
        self.discovery.sink.directory.borrow().candidates(&self.hint, now)
    }

    fn first_new(&mut self) -> Option<Found> {
        let found = self.candidates().into_iter().find(|found| {
            match self.returned.get(&target_id(found)) {
                None => self.returned.len() < TARGETS_MAX,
                Some(returned) => {
                    returned.len() < ADDRESSES_PER_TARGET_MAX
                        && found.addresses.iter().any(|new| !returned.contains(new))
                }
            }
        })?;
        let returned = self.returned.entry(target_id(&found)).or_default();
        for address in &found.addresses {
            if !returned.contains(address) {
                returned.push(*address);
            }
        }
        Some(found)
    }
}

impl Drop for Search {
    fn drop(&mut self) {
        self.discovery.sink.change(|directory, _| {
            directory.unpin(&self.hint);
            false
        });
        self.discovery
            .intent
            .send_modify(|intent| intent.searches = intent.searches.saturating_sub(1));
    }
}

fn target_id(found: &Found) -> TargetId {
    match found.node {
        Some(node) => (Some(node), None),
        None => (None, found.addresses.first().copied()),
    }
}

/// Resolves the seeds while a search is running.
async fn follow_seeds(
    seeds: Vec<Seed>,
    mut intent: watch::Receiver<Intent>,
    sink: Sink,
    token: CancellationToken,
) {
    let work = async {
        while intent.wait_for(|intent| intent.searches > 0).await.is_ok() {
            let answers = futures::future::join_all(seeds.iter().map(Seed::resolve)).await;
            let mut addresses = Vec::new();
            let mut errors = Vec::new();
            for answer in answers {
                match answer {
                    Ok(some) => addresses.extend(some),
                    Err(error) => errors.push(error_chain(&error)),
                }
            }
            if sink.status.borrow().seed_errors != errors {
                for problem in &errors {
                    tracing::warn!("{problem}");
                }
                sink.report(|status| status.seed_errors = errors);
            }
            sink.change(|directory, _| directory.set_seeds(&addresses));
            // The pause ends early when the last search ends, so that the next search begins with a
            // fresh lookup.
            let quiet = intent.wait_for(|intent| intent.searches == 0);
            if let Ok(Err(_closed)) = tokio::time::timeout(RESOLVE_INTERVAL, quiet).await {
                return;
            }
        }
    };
    // Nothing is lost when the process stops in between.
    token.run_until_cancelled(work).await;
}

#[cfg(test)]
mod tests;
