//! The transport's directory of members: their permission to connect, and their addresses.
//!
//! It is kept in memory and refreshed when members change, because the transport asks on every
//! call. A connection is accepted if the membership records its key for that node id. For append,
//! vote, snapshot and circuits only, a certificate of this cluster is enough if its node id is
//! above our applied index, because that node may have been admitted since. A circuit gives no
//! rights: what it carries has a handshake of its own.
//!
//! Without that exception, a node that slept would refuse a leader that joined in the meantime.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use nexus_domain::NodeId;
use nexus_domain::limits::RECENT_AUTHORITIES_MAX;
use nexus_rt::lock;
use rustls::pki_types::CertificateDer;

use crate::messages::{CurrentAuthority, KnownMember, MemberAddresses};
use crate::peers::clocks::Clocks;
use crate::peers::history::{History, Sender};
use crate::peers::versions::Versions;
use crate::snapshot::manifest;
use crate::store::local::{Local, PeerRecord, PeerRecords};
use crate::store::state::StateStore;
use crate::transport::{Directory, Hello, Lane, PROTOCOL, Refusal, code};

/// Refusal code: there is no such member.
const NOT_A_MEMBER: u32 = code::OWNER + 2;
/// Refusal code: the key is not the one recorded for this member.
const WRONG_KEY: u32 = code::OWNER + 3;
/// Part of that refusal's text, which is all that a TLS handshake can carry.
const NOT_A_MEMBER_TEXT: &str = "is not a member of this cluster";
/// Addresses kept per node from discovery, other members and the user.
const HINTS_MAX: usize = 8;
/// The file in `local/` that holds the peer records.
const PEERS_FILE: &str = "peers";

/// This node's identity, which never changes while it runs.
#[derive(Debug)]
pub(crate) struct ThisNode {
    pub(crate) node: NodeId,
    pub(crate) cluster: String,
    pub(crate) boot: u64,
    pub(crate) nonce: u64,
    /// Boot numbers and nonces of the folder's latest starts, this one last.
    pub(crate) starts: Vec<(u64, u64)>,
    pub(crate) software: String,
    pub(crate) state_version: u32,
    /// The authority that has admitted it; it may have been replaced since.
    pub(crate) authority: CertificateDer<'static>,
}

/// This node's directory of the other members.
#[derive(Debug)]
pub(crate) struct PeerDirectory {
    this_node: ThisNode,
    pub(crate) history: History,
    clocks: Arc<Clocks>,
    versions: Arc<Versions>,
    local: Local,
    /// The highest applied index seen: a node with a greater id may have been admitted since.
    applied: AtomicU64,
    tables: Mutex<Tables>,
}

#[derive(Debug, Default)]
struct Tables {
    /// The members that the replicated state records.
    members: BTreeMap<NodeId, Entry>,
    /// Addresses of a node that discovery, other members or the user reported.
    hints: BTreeMap<NodeId, Vec<SocketAddr>>,
    /// Addresses at which some member may be. Every node may be tried there, and they are never
    /// passed on to other members.
    seeds: Vec<SocketAddr>,
    /// The current authority, and the chain that leads to it from earlier ones; `None` before the
    /// state has a cluster.
    authorities: Option<Authorities>,
    /// A newer authority that a member has reported, with its generation.
    reported_authority: Option<(u32, CertificateDer<'static>)>,
    records: PeerRecords,
    /// True if `records` has changes that are not on disk.
    dirty: bool,
}

/// The authorities that the state records.
#[derive(Clone, Debug)]
struct Authorities {
    /// The number of authorities before the current one.
    generation: u32,
    current: CertificateDer<'static>,
    /// The recent former authorities, and their cross-signatures of their successors.
    former: Vec<CertificateDer<'static>>,
    /// The cross-signatures of the earlier ones, and the oldest authority itself.
    earlier: Vec<CertificateDer<'static>>,
}

#[derive(Clone, Debug)]
struct Entry {
    public_key: Vec<u8>,
    addresses: Vec<SocketAddr>,
    boot: u64,
    nonce: u64,
}

impl PeerDirectory {
    /// Creates the directory from the stored records and the members that a join reported.
    pub(crate) fn new(
        this_node: ThisNode,
        history: History,
        clocks: Arc<Clocks>,
        local: Local,
        known: &[KnownMember],
    ) -> Self {
        let mut tables = Tables { records: local.read(PEERS_FILE), ..Tables::default() };
        for member in known {
            tables.members.insert(
                member.node,
                Entry {
                    public_key: member.public_key.clone(),
                    addresses: parse(&member.addresses),
                    boot: 0,
                    nonce: 0,
                },
            );
        }
        Self {
            versions: Arc::new(Versions::new(this_node.state_version)),
            this_node,
            history,
            clocks,
            local,
            applied: AtomicU64::new(0),
            tables: Mutex::new(tables),
        }
    }

    /// Returns this node's identity.
    pub(crate) fn this_node(&self) -> &ThisNode {
        &self.this_node
    }

    /// Refreshes the members from the state, and returns those that were removed.
    ///
    /// The members that a join reported are kept until the state contains this node's own
    /// admission, because they may be needed to get there.
    ///
    /// # Errors
    /// A fault when the state cannot be read.
    pub(crate) fn refresh(&self, state: &StateStore) -> Result<Vec<NodeId>, nexus_domain::Fault> {
        let (applied, members, info, signers) = state.view(|view| {
            let info = nexus_domain::cluster::info(view)?;
            let signers = nexus_domain::cluster::signers(view)?;
            Ok((view.applied()?, nexus_domain::cluster::members(view)?, info, signers))
        })?;

        let mut recent = signers.former;
        let earlier = recent.split_off(recent.len().min(RECENT_AUTHORITIES_MAX));
        let former = recent.into_iter().flat_map(|it| [it.link, it.authority]);
        // A cross-signature has the successor's key, so it replaces the successor's certificate.
        let oldest = earlier.last().map(|it| it.authority.clone());
        let earlier = earlier.into_iter().map(|it| it.link).chain(oldest);
        lock(&self.tables).authorities = info.map(|info| Authorities {
            generation: signers.generation,
            current: CertificateDer::from(info.authority),
            former: former.map(CertificateDer::from).collect(),
            earlier: earlier.map(CertificateDer::from).collect(),
        });

        let entries = members.into_iter().map(|member| {
            let entry = Entry {
                public_key: member.public_key,
                addresses: parse(&member.addresses),
                boot: member.boot,
                nonce: member.nonce,
            };
            (member.id, entry)
        });
        Ok(self.replace_members(applied, entries.collect()))
    }

    /// Replaces the members with those of a state, and returns those that were removed.
    fn replace_members(&self, applied: u64, members: BTreeMap<NodeId, Entry>) -> Vec<NodeId> {
        self.applied.fetch_max(applied, Ordering::Relaxed);
        if members.is_empty() {
            return Vec::new();
        }

        let mut tables = lock(&self.tables);
        let mut before = std::mem::replace(&mut tables.members, members);
        before.retain(|node, _| !tables.members.contains_key(node));
        // A node's id is the index of the entry that admits it.
        if applied < self.this_node.node.0 {
            tables.members.append(&mut before);
        }

        for node in before.keys() {
            tables.hints.remove(node);
            tables.dirty |= tables.records.nodes.remove(node).is_some();
        }
        before.into_keys().collect()
    }

    /// Returns the current authority and its generation, once the state has a cluster.
    pub(crate) fn recorded_authority(&self) -> Option<CurrentAuthority> {
        let tables = lock(&self.tables);
        let recorded = tables.authorities.as_ref()?;
        Some(CurrentAuthority {
            generation: recorded.generation,
            certificate: recorded.current.to_vec(),
        })
    }

    /// Accepts the authority that a member reports, for as long as it is newer than the state's.
    ///
    /// A handshake has the cross-signatures of the last four replacements. A node that has missed
    /// more could not accept a leader that has joined since, and so would never catch up.
    pub(crate) fn record_reported_authority(&self, reported: CurrentAuthority) {
        let CurrentAuthority { generation, certificate } = reported;
        let mut tables = lock(&self.tables);
        if tables.reported_authority.as_ref().is_none_or(|(known, _)| *known < generation) {
            tables.reported_authority = Some((generation, certificate.into()));
        }
    }

    /// Returns the certificate of the current authority.
    ///
    /// Until the state contains this node's own admission, it may not know of the authority that
    /// has admitted it.
    pub(crate) fn authority(&self) -> CertificateDer<'static> {
        let is_admitted = self.applied.load(Ordering::Relaxed) >= self.this_node.node.0;
        let tables = lock(&self.tables);
        let recorded = if is_admitted { tables.authorities.as_ref() } else { None };
        recorded.map_or_else(|| self.this_node.authority.clone(), |it| it.current.clone())
    }

    /// Raises the applied index above which a node id may be that of a new member.
    pub(crate) fn record_applied(&self, index: u64) {
        self.applied.fetch_max(index, Ordering::Relaxed);
    }

    /// Adds addresses of a node (`None`: of some member) that discovery, a member or the user
    /// named.
    pub(crate) fn add_addresses(&self, node: Option<NodeId>, addresses: &[SocketAddr]) {
        let mut tables = lock(&self.tables);
        let hints = match node {
            Some(node) => tables.hints.entry(node).or_default(),
            None => &mut tables.seeds,
        };
        for address in addresses {
            if !hints.contains(address) {
                hints.insert(0, *address);
            }
        }
        hints.truncate(HINTS_MAX);
    }

    /// Returns the addresses of the other members, as far as this node knows them.
    pub(crate) fn member_addresses(&self) -> Vec<MemberAddresses> {
        let others = self.others();
        let tables = lock(&self.tables);
        let at = |node| tables.addresses(node).iter().map(ToString::to_string).collect();
        others.into_iter().map(|node| MemberAddresses { node, addresses: at(node) }).collect()
    }

    /// Returns the other members that this node knows of.
    pub(crate) fn others(&self) -> Vec<NodeId> {
        let tables = lock(&self.tables);
        tables.members.keys().copied().filter(|node| *node != self.this_node.node).collect()
    }

    /// Records what a peer acknowledged to this node as leader.
    pub(crate) fn record_acknowledged(&self, node: NodeId, term: u64, index: u64) {
        let mut tables = lock(&self.tables);
        let seen = tables.records.nodes.entry(node).or_default();
        if seen.acknowledged < Some((term, index)) {
            seen.acknowledged = Some((term, index));
            tables.dirty = true;
        }
    }

    /// Checks that a connection may still be used: a copy of its node may have started since.
    ///
    /// # Errors
    /// Returns the refusal that a new connection would get.
    pub(crate) fn check_connection(&self, peer: Sender) -> Result<(), Refusal> {
        let nonce = lock(&self.tables).records.nodes.get(&peer.node).map(|seen| seen.nonce);
        if nonce.is_some_and(|nonce| nonce != peer.nonce) {
            return Err(self.history.refuse_old_folder(peer, "it has started again elsewhere"));
        }
        self.history.check_not_forked(peer)
    }

    /// Saves the peer records if they changed. Blocks on the disk.
    pub(crate) fn save(&self) {
        let peers = {
            let mut tables = lock(&self.tables);
            if !std::mem::take(&mut tables.dirty) {
                return;
            }
            tables.records.clone()
        };
        if let Err(error) = self.local.write(PEERS_FILE, &peers) {
            tracing::warn!("local/{PEERS_FILE}: cannot be written: {error}");
        }
    }

    /// Returns the folder for node-local files.
    pub(crate) fn local(&self) -> &Local {
        &self.local
    }

    /// Returns the members' clocks.
    pub(crate) fn clocks(&self) -> &Arc<Clocks> {
        &self.clocks
    }

    /// Returns the members' versions.
    pub(crate) fn versions(&self) -> &Arc<Versions> {
        &self.versions
    }
}

impl Tables {
    /// Returns the addresses of a node, best first: where it was last reached, then those that it
    /// published, then those that others reported.
    fn addresses(&self, node: NodeId) -> Vec<SocketAddr> {
        let worked = self.records.nodes.get(&node).and_then(|seen| seen.address.as_ref());
        let mut addresses: Vec<SocketAddr> =
            worked.and_then(|it| it.parse().ok()).into_iter().collect();
        let recorded = self.members.get(&node).map(|member| member.addresses.as_slice());
        let hints = self.hints.get(&node).map(Vec::as_slice);
        for address in recorded.into_iter().chain(hints).flatten() {
            if !addresses.contains(address) {
                addresses.push(*address);
            }
        }
        addresses
    }
}

fn parse(addresses: &[String]) -> Vec<SocketAddr> {
    addresses.iter().filter_map(|address| address.parse().ok()).collect()
}

/// The evidence that a peer runs from an old or copied data folder.
#[derive(Debug, thiserror::Error)]
enum OldFolder {
    #[error("its boot number is {boot}, but it reported {before} earlier")]
    EarlierBoot { boot: u64, before: u64 },
    #[error("it reported boot {boot} with another nonce earlier")]
    OtherNonce { boot: u64 },
    #[error("its log ends before entries that it has acknowledged")]
    LostEntries,
}

/// Checks a peer's boot number, nonce and last log id against what was seen of it before.
fn check_record(seen: &PeerRecord, peer: &Hello) -> Result<(), OldFolder> {
    let boot = peer.boot;
    let before = seen.boot;
    if boot < before {
        return Err(OldFolder::EarlierBoot { boot, before });
    }
    // A copy may be started any number of times: its nonce for that boot number still differs.
    if peer.nonce_of(before).is_some_and(|nonce| nonce != seen.nonce) {
        return Err(OldFolder::OtherNonce { boot: before });
    }
    if peer.last_log < seen.acknowledged {
        return Err(OldFolder::LostEntries);
    }
    Ok(())
}

/// Returns whether a refusal says that the refused node is not a member.
pub(crate) fn is_not_a_member(refusal: &Refusal) -> bool {
    // TLS has no codes of ours, and refuses a removed node whose authority is long forgotten.
    let is_in_handshake =
        refusal.code == code::CERTIFICATE && refusal.text.contains(NOT_A_MEMBER_TEXT);
    refusal.code == NOT_A_MEMBER || is_in_handshake
}

impl Directory for PeerDirectory {
    fn hello(&self) -> Hello {
        Hello {
            protocol: PROTOCOL,
            cluster: self.this_node.cluster.clone(),
            node: self.this_node.node,
            boot: self.this_node.boot,
            nonce: self.this_node.nonce,
            snapshot_format: manifest::FORMAT,
            state_version: self.this_node.state_version,
            software: self.this_node.software.clone(),
            wall_millis: self.clocks.wall_millis(),
            starts: self.this_node.starts.clone(),
            ..self.history.hello()
        }
    }

    fn admit(&self, node: NodeId, spki: &[u8], lane: Lane) -> Result<(), Refusal> {
        let tables = lock(&self.tables);
        if let Some(member) = tables.members.get(&node) {
            if member.public_key == spki {
                return Ok(());
            }
            let text = format!("node {node}: its key is not the one that the cluster recorded");
            return Err(Refusal::new(WRONG_KEY, text));
        }

        // An unknown node may have been admitted by an entry that this node has not applied yet. It
        // may use the lanes that let this node catch up, but make no other calls.
        let newer = node.0 > self.applied.load(Ordering::Relaxed);
        match lane {
            Lane::Log | Lane::Heartbeat | Lane::Snapshot | Lane::Relay if newer => Ok(()),
            Lane::Log | Lane::Heartbeat | Lane::Snapshot | Lane::Rpc | Lane::Relay => {
                let text = format!(
                    "node {node} {NOT_A_MEMBER_TEXT} (removed, or not known here yet); a removed \
                     machine joins again with a new invite and an empty folder"
                );
                Err(Refusal::new(NOT_A_MEMBER, text))
            }
        }
    }

    fn check_known(&self, node: NodeId) -> Result<(), Refusal> {
        let is_member = lock(&self.tables).members.contains_key(&node);
        if is_member { Ok(()) } else { self.history.check_stranger(node) }
    }

    fn may_have_left(&self, node: NodeId) -> bool {
        self.history.may_have_left(node)
    }

    fn check_hello(&self, peer: &Hello) -> Result<(), Refusal> {
        let mut tables = lock(&self.tables);
        let recorded = tables.members.get(&peer.node).map(|member| PeerRecord {
            boot: member.boot,
            nonce: member.nonce,
            ..PeerRecord::default()
        });
        let seen = tables.records.nodes.entry(peer.node).or_default();
        let checks = recorded.iter().chain(std::iter::once(&*seen));
        for known in checks {
            check_record(known, peer)
                .map_err(|why| self.history.refuse_old_folder(peer.into(), &why.to_string()))?;
        }
        let is_new_start = (seen.boot, seen.nonce) != (peer.boot, peer.nonce);
        drop(tables);

        // Before the start is recorded, so that a refused copy does not displace the original.
        self.history.check_hello(peer, is_new_start)?;

        let mut tables = lock(&self.tables);
        let seen = tables.records.nodes.entry(peer.node).or_default();
        if seen.boot < peer.boot {
            seen.boot = peer.boot;
            seen.nonce = peer.nonce;
            tables.dirty = true;
        }
        drop(tables);
        self.clocks.record(peer.node, peer.wall_millis);
        self.versions.record(peer);
        Ok(())
    }

    fn refused_by(&self, node: NodeId, refusal: &Refusal) {
        self.history.conflicts.record_refusal(node, refusal.code);
    }

    fn members(&self) -> Vec<NodeId> {
        self.others()
    }

    fn addresses(&self, node: NodeId) -> Vec<SocketAddr> {
        let tables = lock(&self.tables);
        let mut addresses = tables.addresses(node);
        for seed in &tables.seeds {
            if !addresses.contains(seed) {
                addresses.push(*seed);
            }
        }
        addresses
    }

    fn reached(&self, node: NodeId, at: SocketAddr) {
        let mut tables = lock(&self.tables);
        let seen = tables.records.nodes.entry(node).or_default();
        let address = Some(at.to_string());
        if seen.address != address {
            seen.address = address;
            tables.dirty = true;
        }
    }

    fn connected_from(&self, node: NodeId, from: SocketAddr) {
        // A node dials from the socket that it listens on.
        self.add_addresses(Some(node), &[from]);
    }

    fn roots(&self) -> Vec<CertificateDer<'static>> {
        let mut roots = vec![self.authority()];
        let tables = lock(&self.tables);
        let recorded = tables.authorities.as_ref().map(|it| it.generation);
        if let Some((generation, certificate)) = &tables.reported_authority
            && recorded.is_some_and(|recorded| recorded < *generation)
        {
            roots.push(certificate.clone());
        }
        roots
    }

    fn former_roots(&self) -> Vec<CertificateDer<'static>> {
        lock(&self.tables).authorities.as_ref().map(|it| it.former.clone()).unwrap_or_default()
    }

    fn roots_for_invites(&self) -> Vec<CertificateDer<'static>> {
        lock(&self.tables).authorities.as_ref().map(|it| it.earlier.clone()).unwrap_or_default()
    }

    fn has_key(&self, node: NodeId, spki: &[u8]) -> bool {
        lock(&self.tables).members.get(&node).is_some_and(|member| member.public_key == spki)
    }
}

#[cfg(test)]
mod tests;
