//! The directory of LAN announcements and of the user's seeds. It is pure and bounded, and proves
//! nothing.
//!
//! Previously reached addresses, and those in the cluster's state, are in the transport's address
//! book, which prefers them to any announcement. Callers pass in the time, in milliseconds of the
//! suspend-aware clock.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::interfaces::{self, Interface, Reach};
use crate::record::{ClusterHint, InviteId, Record, Role};

/// The maximum number of announcing instances that are kept.
pub const INSTANCES_MAX: usize = 64;
/// The maximum number of addresses kept and returned per node; each will be dialled.
pub const ADDRESSES_MAX: usize = 8;
/// The number of announcements that count per node, newest first. Older ones are from earlier
/// starts.
const INSTANCES_PER_NODE_MAX: usize = 2;
/// The maximum number of seed addresses that are kept.
const SEEDS_MAX: usize = 64;
/// The lifetime of an announcement without renewal: that of its DNS records, 75 minutes.
const ANNOUNCEMENT_TTL_MILLIS: u64 = 4_500_000;
/// The time within which an announcement must be seen again after a possible network change.
const RECONFIRM_MILLIS: u64 = 30_000;

/// The source of an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Provenance {
    /// The user gave the address.
    Seed,
    /// Announced on the LAN: fresh, but unauthenticated.
    Mdns,
}

/// The target of a search.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hint {
    /// Any node of a cluster.
    Cluster(ClusterHint),
    /// One node.
    Node(ClusterHint, u64),
    /// The node that created an invite.
    Invite(InviteId),
}

impl Hint {
    fn fits(&self, record: &Record) -> bool {
        match self {
            Self::Cluster(cluster) => record.cluster == *cluster,
            Self::Node(cluster, node) => (record.cluster, record.node) == (*cluster, *node),
            Self::Invite(invite) => record.invites.contains(invite),
        }
    }
}

/// A dial target that matches a search, with its addresses in the order to try them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// Its cluster and node id, as announced; none for a bare seed.
    pub node: Option<(ClusterHint, u64)>,
    /// Its announced role.
    pub role: Option<Role>,
    /// Its best source.
    pub provenance: Provenance,
    /// The addresses to dial: several at a time, slightly staggered.
    pub addresses: Vec<SocketAddr>,
}

type NodeKey = (ClusterHint, u64);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Announced {
    record: Record,
    addresses: Vec<SocketAddr>,
    seen: u64,
    until: u64,
}

/// The known announcements and seeds.
///
/// Mutating methods return whether the change is visible to readers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directory {
    announced: BTreeMap<String, Announced>,
    seeds: Vec<SocketAddr>,
    wanted: BTreeMap<Hint, usize>,
    interfaces: Vec<Interface>,
}

impl Directory {
    /// Adds an announcement by the named instance, in place of its previous one.
    ///
    /// If there are too many, the oldest one that no search wants is dropped. If searches want all
    /// of them, an unrelated announcement is not kept.
    pub fn add_announcement(
        &mut self,
        instance: &str,
        record: Record,
        addresses: &[SocketAddr],
        now: u64,
    ) -> bool {
        let addresses = usable(addresses);
        let until = now.saturating_add(ANNOUNCEMENT_TTL_MILLIS);
        if let Some(known) = self.announced.get_mut(instance) {
            let changed = known.record != record || known.addresses != addresses;
            *known = Announced { record, addresses, seen: now, until };
            return changed;
        }
        if self.announced.len() >= INSTANCES_MAX && !self.make_room(&record) {
            return false;
        }
        let announced = Announced { record, addresses, seen: now, until };
        self.announced.insert(instance.to_owned(), announced);
        true
    }

    fn make_room(&mut self, newcomer: &Record) -> bool {
        let oldest = |among_wanted: bool| {
            self.announced
                .iter()
                .filter(|(_, known)| among_wanted || !self.is_wanted(&known.record))
                .min_by_key(|(_, known)| known.seen)
                .map(|(instance, _)| instance.clone())
        };
        let victim =
            oldest(false).or_else(|| if self.is_wanted(newcomer) { oldest(true) } else { None });
        victim.is_some_and(|instance| self.announced.remove(&instance).is_some())
    }

    fn is_wanted(&self, record: &Record) -> bool {
        self.wanted.keys().any(|hint| hint.fits(record))
    }

    /// Removes the announcement of an instance that said goodbye, or was not renewed.
    pub fn remove_announcement(&mut self, instance: &str) -> bool {
        self.announced.remove(instance).is_some()
    }

    /// Drops announcements that have expired.
    pub fn expire(&mut self, now: u64) -> bool {
        let before = self.announced.len();
        self.announced.retain(|_, known| known.until > now);
        before != self.announced.len()
    }

    /// Marks every announcement as unconfirmed: it expires unless it is seen again within half a
    /// minute.
    ///
    /// This is for a machine that slept or changed networks.
    pub fn mark_unconfirmed(&mut self, now: u64) {
        let until = now.saturating_add(RECONFIRM_MILLIS);
        for known in self.announced.values_mut() {
            known.until = known.until.min(until);
        }
    }

    /// Sets the addresses behind the user's seeds, in place of the previous ones.
    pub fn set_seeds(&mut self, addresses: &[SocketAddr]) -> bool {
        let mut seeds: Vec<SocketAddr> = Vec::new();
        for address in addresses.iter().map(canonical) {
            if is_usable(&address) && !seeds.contains(&address) && seeds.len() < SEEDS_MAX {
                seeds.push(address);
            }
        }
        let changed = seeds != self.seeds;
        self.seeds = seeds;
        changed
    }

    /// Protects the announcements that match the hint from eviction, until [`Directory::unpin`].
    pub fn pin(&mut self, hint: Hint) {
        *self.wanted.entry(hint).or_default() += 1;
    }

    /// Ends one [`Directory::pin`].
    pub fn unpin(&mut self, hint: &Hint) {
        if let Some(count) = self.wanted.get_mut(hint) {
            *count = count.saturating_sub(1);
            if *count == 0 {
                self.wanted.remove(hint);
            }
        }
    }

    /// Sets this machine's interfaces, which determine the proximity of addresses.
    pub fn set_interfaces(&mut self, interfaces: Vec<Interface>) -> bool {
        let changed = interfaces != self.interfaces;
        self.interfaces = interfaces;
        changed
    }

    /// Returns the addresses that a node announces, near ones first, at most [`ADDRESSES_MAX`].
    #[must_use]
    pub fn addresses(&self, cluster: ClusterHint, node: u64, now: u64) -> Vec<SocketAddr> {
        let mut ranked: Vec<(Reach, SocketAddr)> = Vec::new();
        for address in self.newest((cluster, node), now).iter().flat_map(|known| &known.addresses) {
            if !ranked.iter().any(|(_, known)| known == address) {
                ranked.push((interfaces::reach(&self.interfaces, address), *address));
            }
        }
        ranked.sort_by_key(|(reach, _)| *reach);
        ranked.into_iter().map(|(_, address)| address).take(ADDRESSES_MAX).collect()
    }

    fn newest(&self, key: NodeKey, now: u64) -> Vec<&Announced> {
        let hint = Hint::Node(key.0, key.1);
        let mut of_node: Vec<&Announced> = self
            .announced
            .values()
            .filter(|known| known.until > now && hint.fits(&known.record))
            .collect();
        of_node.sort_by_key(|known| Reverse(known.seen));
        of_node.truncate(INSTANCES_PER_NODE_MAX);
        of_node
    }

    /// Returns the targets that match the hint: first the user's seeds, then the nodes that are
    /// announced on the LAN.
    ///
    /// A seed matches every hint, since the user gave it. Only the handshake identifies the node
    /// there.
    #[must_use]
    pub fn candidates(&self, hint: &Hint, now: u64) -> Vec<Found> {
        let fresh = self.announced.values().filter(|known| known.until > now);
        let fitting = fresh.map(|known| &known.record).filter(|record| hint.fits(record));
        let nodes: BTreeMap<NodeKey, Role> =
            fitting.map(|record| ((record.cluster, record.node), record.role)).collect();
        let nodes = nodes.into_iter().map(|(key, role)| Found {
            node: Some(key),
            role: Some(role),
            provenance: Provenance::Mdns,
            addresses: self.addresses(key.0, key.1, now),
        });
        let seeds = self.seeds.iter().map(|address| Found {
            node: None,
            role: None,
            provenance: Provenance::Seed,
            addresses: vec![*address],
        });
        seeds.chain(nodes.filter(|found| !found.addresses.is_empty())).collect()
    }
}

/// Keeps the first few addresses that can be dialled, each once.
fn usable(addresses: &[SocketAddr]) -> Vec<SocketAddr> {
    let mut kept: Vec<SocketAddr> = Vec::new();
    for address in addresses.iter().map(canonical) {
        if kept.len() < ADDRESSES_MAX && is_usable(&address) && !kept.contains(&address) {
            kept.push(address);
        }
    }
    kept
}

fn is_usable(address: &SocketAddr) -> bool {
    let ip = address.ip();
    address.port() != 0 && !ip.is_unspecified() && !ip.is_multicast()
}

/// Converts an IPv4-mapped IPv6 address to IPv4, so that one target has one address.
fn canonical(address: &SocketAddr) -> SocketAddr {
    match address.ip().to_canonical() {
        ip @ std::net::IpAddr::V4(_) => SocketAddr::new(ip, address.port()),
        std::net::IpAddr::V6(_) => *address,
    }
}

#[cfg(test)]
mod tests;
