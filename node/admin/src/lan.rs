//! The node on the LAN: binding the cluster port, advertising its addresses, and discovery.
//!
//! A new node binds to loopback and announces nothing. `nexus invite`, `--join` or an address in
//! `--cluster` is the user's consent to open the LAN. One job reconciles the announcements and the
//! log whenever interfaces, members, invites or that consent change.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nexus_discovery::{
    AddressChanges, Announcement, ClusterHint, Discovery, Hint as SearchHint, Provenance, Record,
    Role, Search, interfaces,
};
use nexus_domain::cluster::{self, InviteState, Member};
use nexus_domain::limits;
use nexus_node_config::{Advertised, ClusterBind, Config, GivenSeed, Settings, SettingsError};
use nexus_raft::{Cluster, MemberRole, OpenError, ProposeError, ReadError};
use nexus_rt::{Clock, Jobs, boxed};
use serde_json::Value;
use tokio::sync::{Mutex, Notify, watch};
use tokio_util::sync::CancellationToken;

/// The poll interval for this machine's addresses, where the system does not report changes.
const POLL_INTERVAL: Duration = Duration::from_secs(60);
/// The delay before updating the cluster again after there was no leader.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// The time that a start waits for a rename. Without a leader, the rename happens later.
const RENAME_TIMEOUT: Duration = Duration::from_secs(3);

/// An error in opening or closing the LAN.
#[derive(Debug, thiserror::Error)]
pub enum LanError {
    /// The cluster's port cannot be opened.
    #[error("cluster port {address} (UDP) cannot be opened")]
    Rebind {
        /// The address of the port.
        address: SocketAddr,
        /// The cause.
        source: OpenError,
    },
    /// The settings are invalid, or cannot be saved.
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// The cluster's address is set explicitly.
    #[error(
        "cluster address {0} is set by --cluster or in the settings: remove it there, and restart \
         the node"
    )]
    Given(SocketAddr),
    /// The cluster has other members.
    #[error(
        "other machines belong to the cluster ({others}): remove them first with `nexus machine \
         remove NAME`"
    )]
    Shared {
        /// The number of other members.
        others: usize,
    },
}

/// Returns this node's name as the local state has it.
///
/// # Errors
/// If the local state cannot be read.
pub fn own_name(handle: &Cluster) -> Result<Option<String>, ReadError> {
    let node = handle.node();
    let member = handle.read_local(|view| cluster::member(view, node))?;
    Ok(member.map(|member| member.name))
}

/// Starts discovery, which announces nothing yet.
pub fn start_discovery(config: &Config, clock: &Arc<dyn Clock>, jobs: &Jobs) -> Discovery {
    let lan = if config.mdns {
        nexus_discovery::Lan::Mdns(nexus_discovery::mdns::Options::default())
    } else {
        nexus_discovery::Lan::Disabled
    };
    Discovery::start(nexus_discovery::Config {
        announce: None,
        seeds: config.seeds.iter().map(|given| given.seed.clone()).collect(),
        lan,
        clock: Arc::clone(clock),
        jobs: jobs.clone(),
    })
}

/// Resolves each seed once, and warns of failures. Otherwise a typo would go unnoticed until the
/// seed is needed.
#[boxed]
pub async fn check_seeds(seeds: Vec<GivenSeed>, token: CancellationToken) {
    let work = async {
        for GivenSeed { seed, field } in seeds {
            if let Err(error) = seed.resolve().await {
                tracing::warn!("{field}: {}", nexus_rt::error_chain(&error));
            }
        }
    };
    token.run_until_cancelled(work).await;
}

/// Returns the addresses to advertise for a port that is bound at `bound`.
pub fn advertised(
    place: ClusterBind,
    bound: SocketAddr,
    settings: &[Advertised],
) -> Vec<SocketAddr> {
    let port = bound.port();
    if place == ClusterBind::Loopback {
        return vec![bound];
    }
    if !settings.is_empty() {
        let with_port = |given: &Advertised| SocketAddr::new(given.ip, given.port.unwrap_or(port));
        return settings.iter().map(with_port).collect();
    }
    match place {
        ClusterBind::Explicit(address) if !address.ip().is_unspecified() => {
            vec![SocketAddr::new(address.ip(), port)]
        }
        ClusterBind::Explicit(_) | ClusterBind::Lan | ClusterBind::Loopback => {
            match interfaces::advertised() {
                Ok(found) => found.into_iter().map(|ip| SocketAddr::new(ip, port)).collect(),
                Err(error) => {
                    tracing::warn!(%error, "this machine's addresses cannot be listed");
                    Vec::new()
                }
            }
        }
    }
}

/// Returns whether an address leads to this node, which is bound at `bound`, advertises
/// `published`, and has the interface addresses `local_ips`. All machines often share one list of
/// seeds.
///
/// Only current addresses count: the one in the log may belong to another machine by now.
fn is_own(
    address: SocketAddr,
    bound: SocketAddr,
    published: &[SocketAddr],
    local_ips: &[IpAddr],
) -> bool {
    let at_port = address.port() == bound.port();
    let everywhere = bound.ip().is_unspecified() && local_ips.contains(&address.ip());
    published.contains(&address) || (at_port && (everywhere || address.ip() == bound.ip()))
}

/// This node on the LAN.
#[derive(Debug)]
pub struct Lan {
    cluster: Cluster,
    discovery: Discovery,
    settings: PathBuf,
    advertise: Vec<Advertised>,
    /// Set if the user gave seed addresses.
    has_seeds: bool,
    /// Enables announcements by multicast DNS.
    mdns: bool,
    /// The name that the user gave this node. Cleared once the cluster has answered the rename.
    wanted: std::sync::Mutex<Option<String>>,
    /// The unique id of this machine.
    host: String,
    place: watch::Sender<ClusterBind>,
    /// Signals that this machine has woken from sleep.
    resumed: Notify,
    /// Serializes opening and closing.
    changing: Mutex<()>,
}

impl Lan {
    /// Creates the handle.
    pub fn new(config: &Config, cluster: Cluster, discovery: Discovery) -> Self {
        Self {
            cluster,
            discovery,
            settings: config.folder.settings(),
            advertise: config.advertise.clone(),
            has_seeds: !config.seeds.is_empty(),
            mdns: config.mdns,
            wanted: std::sync::Mutex::new(config.name_given.then(|| config.name.clone())),
            host: config.host.clone(),
            place: watch::Sender::new(config.cluster_bind),
            resumed: Notify::new(),
            changing: Mutex::new(()),
        }
    }

    /// Returns this node's advertised addresses.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        advertised(*self.place.borrow(), self.cluster.address(), &self.advertise)
    }

    /// Returns the address to which the user has restricted this node, if any. It may be loopback.
    pub fn only_address(&self) -> Option<IpAddr> {
        let place = *self.place.borrow();
        match place {
            ClusterBind::Explicit(address) => Some(address.ip()).filter(|ip| !ip.is_unspecified()),
            ClusterBind::Lan | ClusterBind::Loopback => None,
        }
    }

    /// Returns the addresses of a TCP port that is bound on [`Self::only_address`], or else on all
    /// interfaces.
    pub fn addresses_at(&self, port: u16) -> Vec<SocketAddr> {
        if let Some(ip) = self.only_address().filter(IpAddr::is_loopback) {
            return vec![SocketAddr::new(ip, port)];
        }
        let mut ips: Vec<IpAddr> = self.advertise.iter().map(|given| given.ip).collect();
        if ips.is_empty() {
            let found = || interfaces::advertised().unwrap_or_default();
            ips = self.only_address().map_or_else(found, |ip| vec![ip]);
        }
        if ips.is_empty() {
            ips.push(Ipv4Addr::LOCALHOST.into());
        }
        ips.into_iter().take(limits::ADDRESSES_MAX).map(|ip| SocketAddr::new(ip, port)).collect()
    }

    /// Returns the `.local` name under which phones can find this node, unless mDNS is off.
    pub fn host_name(&self) -> Option<String> {
        let cluster = ClusterHint::of(self.cluster.cluster_id());
        self.mdns.then(|| nexus_discovery::mdns::host_name(cluster, self.cluster.node().0))
    }

    /// Opens the LAN if needed, and saves that in the settings with the cluster's id.
    ///
    /// # Errors
    /// If the port cannot be bound, or the settings cannot be written.
    #[boxed]
    pub async fn open(&self) -> Result<(), LanError> {
        let _guard = self.changing.lock().await;
        let mut changes = vec![("clusterId", Value::from(self.cluster.cluster_id()))];
        if *self.place.borrow() == ClusterBind::Loopback {
            let address = self.bind(ClusterBind::Lan).await?;
            self.place.send_replace(ClusterBind::Lan);
            changes.push(("lan", Value::from(true)));
            tracing::info!(%address, "the LAN is open: other machines can reach this node");
        }
        Settings::change(&self.settings, &changes)?;
        Ok(())
    }

    async fn bind(&self, place: ClusterBind) -> Result<SocketAddr, LanError> {
        let address = place.bind();
        let bound = self.cluster.rebind(address).await;
        bound.map_err(|source| LanError::Rebind { address, source })
    }

    /// Writes this node's addresses to the log.
    pub(crate) async fn publish_addresses(&self) -> Result<Vec<SocketAddr>, ProposeError> {
        let addresses = self.addresses();
        self.cluster.describe(None, self.host.clone(), addresses.clone()).await?;
        Ok(addresses)
    }

    /// Requests the name that the user gave, if it differs from `name`. Waits briefly, and returns
    /// the current name. Without a leader, the rename happens later.
    #[boxed]
    pub async fn rename(&self, name: String) -> String {
        let wanted = self.wanted();
        if wanted.as_ref().is_none_or(|wanted| *wanted == name) {
            self.clear_wanted_name();
            return name;
        }
        match tokio::time::timeout(RENAME_TIMEOUT, self.request_name()).await {
            Ok(Ok(())) => match own_name(&self.cluster) {
                Ok(Some(name)) => name,
                Ok(None) | Err(_) => name,
            },
            Ok(Err(_)) | Err(_) => name,
        }
    }

    /// Asks for another name, and returns the name that this node has afterwards.
    #[boxed]
    pub(crate) async fn take_name(&self, wanted: String) -> String {
        *nexus_rt::lock(&self.wanted) = Some(wanted);
        self.rename(own_name(&self.cluster).ok().flatten().unwrap_or_default()).await
    }

    /// Requests a name once, in place of any that is still wanted.
    pub(crate) async fn set_name(&self, name: String) -> Result<(), ProposeError> {
        self.clear_wanted_name();
        self.cluster.describe(Some(name), self.host.clone(), self.addresses()).await
    }

    /// Requests the wanted name from the cluster, and logs the outcome.
    async fn request_name(&self) -> Result<(), ProposeError> {
        let Some(wanted) = self.wanted() else { return Ok(()) };
        let before = own_name(&self.cluster).ok().flatten();
        let request =
            self.cluster.describe(Some(wanted.clone()), self.host.clone(), self.addresses());
        match request.await {
            Ok(()) => {}
            // Asking again would get the same answer.
            Err(error @ ProposeError::Rejected(_)) => {
                tracing::warn!("the cluster refused the name {wanted:?}: {error}");
                self.clear_wanted_name();
                return Ok(());
            }
            Err(error) => return Err(error),
        }
        self.clear_wanted_name();
        let before = before.unwrap_or_default();
        let now = own_name(&self.cluster).ok().flatten();
        match now {
            Some(now) if now == wanted => tracing::info!("renamed from {before} to {now}"),
            Some(now) => tracing::warn!(
                "name {wanted:?} is taken in this cluster: this node is called {now}"
            ),
            None => {}
        }
        Ok(())
    }

    fn wanted(&self) -> Option<String> {
        nexus_rt::lock(&self.wanted).clone()
    }

    fn clear_wanted_name(&self) {
        *nexus_rt::lock(&self.wanted) = None;
    }

    /// Rebinds to loopback, and stops announcing.
    ///
    /// # Errors
    /// If the cluster has other members, or its address is set explicitly.
    #[boxed]
    pub async fn close(&self, members: usize) -> Result<(), LanError> {
        let _guard = self.changing.lock().await;
        let place = *self.place.borrow();
        if let ClusterBind::Explicit(address) = place {
            return Err(LanError::Given(address));
        }
        let others = members.saturating_sub(1);
        if others > 0 {
            return Err(LanError::Shared { others });
        }
        if place == ClusterBind::Lan {
            // The endpoint keeps its former socket until the next change, so that late packets
            // still arrive: only the second change leaves nothing on the LAN.
            self.bind(ClusterBind::Loopback).await?;
            self.bind(ClusterBind::Loopback).await?;
            self.place.send_replace(ClusterBind::Loopback);
        }
        Settings::change(&self.settings, &[("lan", Value::Null)])?;
        tracing::info!("the LAN is closed: this node listens on loopback only");
        Ok(())
    }

    /// Restarts announcements and the search for members after a sleep. The announcements may have
    /// expired, and the network may have changed.
    pub fn wake_up(&self) {
        self.discovery.rebuild();
        self.resumed.notify_one();
    }

    /// Withdraws this node's announcement from the LAN.
    #[boxed]
    pub async fn withdraw_announcement(&self, timeout: Duration) {
        if !self.discovery.withdraw(timeout).await {
            tracing::debug!("timed out withdrawing the LAN announcement");
        }
    }

    /// Reconciles discovery and the log after every change, until the process stops.
    #[boxed]
    pub async fn follow(self: Arc<Self>, token: CancellationToken) {
        let mut members = self.cluster.members_changed();
        let mut place = self.place.subscribe();
        let mut found = self.discovery.changes();
        let mut addresses = AddressChanges::watch();
        let work = async {
            let mut search = None;
            loop {
                members.mark_unchanged();
                place.mark_unchanged();
                found.mark_unchanged();
                let current = *place.borrow();
                let open = current.is_open() && self.mdns;
                // Seeds also work on loopback, but the search must send nothing to the LAN then.
                let uses_seeds = self.has_seeds && current != ClusterBind::Loopback && !self.mdns;
                let should_search = open || uses_seeds;
                let cluster = ClusterHint::of(self.cluster.cluster_id());
                match (&search, should_search) {
                    (None, true) => {
                        search = Some(self.discovery.search(SearchHint::Cluster(cluster)));
                    }
                    (Some(_), false) => search = None,
                    (None, false) | (Some(_), true) => {}
                }
                self.forward_seeds(search.as_ref());
                let delay =
                    if self.reconcile(cluster, open).await { POLL_INTERVAL } else { RETRY_DELAY };
                tokio::select! {
                    changed = members.changed() => {
                        if changed.is_err() { return; }
                    }
                    changed = place.changed() => {
                        if changed.is_err() { return; }
                    }
                    changed = found.changed() => {
                        if changed.is_err() { return; }
                    }
                    () = addresses.next() => {}
                    () = self.resumed.notified() => {}
                    () = tokio::time::sleep(delay) => {}
                }
            }
        };
        token.run_until_cancelled(work).await;
    }

    /// Passes the seed addresses to the transport. Any member may be at any of them.
    fn forward_seeds(&self, search: Option<&Search>) {
        let found = search.map(Search::candidates).unwrap_or_default();
        let seeds = found.into_iter().filter(|found| found.provenance == Provenance::Seed);
        let mut addresses: Vec<SocketAddr> = seeds.flat_map(|found| found.addresses).collect();
        if addresses.is_empty() {
            return;
        }
        let local_ips = interfaces::list().unwrap_or_default();
        let local_ips: Vec<IpAddr> = local_ips.iter().map(|interface| interface.address).collect();
        let bound = self.cluster.address();
        let published = self.addresses();
        addresses.retain(|address| !is_own(*address, bound, &published, &local_ips));
        if !addresses.is_empty() {
            self.cluster.add_addresses(None, &addresses);
        }
    }

    /// Reconciles once. Returns false if the cluster could not be updated.
    async fn reconcile(&self, hint: ClusterHint, open: bool) -> bool {
        let state = self.cluster.read_local(|view| {
            let members = cluster::members(view)?;
            Ok((members, cluster::invites(view)?))
        });
        let (members, invites) = match state {
            Ok(state) => state,
            Err(error) => {
                tracing::warn!("members cannot be read: {}", nexus_rt::error_chain(&error));
                return false;
            }
        };
        let own = self.cluster.node();
        for member in members.iter().filter(|member| member.id != own) {
            let announced = self.discovery.addresses(hint, member.id.0);
            if !announced.is_empty() {
                self.cluster.add_addresses(Some(member.id), &announced);
            }
        }
        if open {
            // Ended invites are announced too, after the open ones, so that a machine with an
            // expired code gets an error instead of searching forever.
            let (open, ended): (Vec<_>, Vec<_>) =
                invites.into_iter().partition(|invite| invite.state == InviteState::Open);
            let ids = open.iter().chain(&ended).filter_map(|invite| invite.id.parse().ok());
            self.discovery.announce(self.announcement(hint, ids.collect()));
        } else if self.discovery.status().announced.is_some() {
            self.discovery.withdraw(Duration::ZERO).await;
        }
        self.sync_addresses(members.iter().find(|member| member.id == own)).await
    }

    fn announcement(
        &self,
        cluster: ClusterHint,
        invites: Vec<nexus_discovery::InviteId>,
    ) -> Announcement {
        let own = self.cluster.node();
        let status = self.cluster.local_status();
        let role = match status.members.iter().find(|member| member.id == own) {
            Some(member) => match member.role {
                MemberRole::Voter => Role::Voter,
                MemberRole::Learner => Role::Learner,
            },
            None => Role::Other,
        };
        let place = *self.place.borrow();
        let addresses = match place {
            // Otherwise mDNS gives the addresses of each interface that it uses.
            ClusterBind::Explicit(address) if !address.ip().is_unspecified() => vec![address.ip()],
            ClusterBind::Explicit(_) | ClusterBind::Lan | ClusterBind::Loopback => Vec::new(),
        };
        Announcement {
            record: Record { cluster, node: own.0, role, boot: self.cluster.nonce(), invites },
            port: self.cluster.address().port(),
            addresses,
        }
    }

    /// Writes this node's addresses to the log if they have changed.
    async fn sync_addresses(&self, own: Option<&Member>) -> bool {
        let addresses = self.addresses();
        let texts: Vec<String> = addresses.iter().map(SocketAddr::to_string).collect();
        // Removed members and nodes on loopback have nothing to advertise.
        let Some(own) = own else { return true };
        if self.wanted().is_some()
            && let Err(error) = self.request_name().await
        {
            tracing::debug!("cannot request the new name: {error}");
            return false;
        }
        // Without a network, as around a sleep, the write would block discovery for seconds.
        let is_offline = texts.is_empty() || *self.place.borrow() == ClusterBind::Loopback;
        if own.addresses == texts || is_offline {
            return true;
        }
        match self.publish_addresses().await {
            Ok(_) => {
                tracing::info!(addresses = texts.join(" "), "published this node's addresses");
                true
            }
            Err(error) => {
                tracing::debug!("cannot publish this node's addresses: {error}");
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    fn own_addresses_are_not_used_as_seeds() {
        let local_ips = ["127.0.0.1", "10.0.0.5", "2001:db8::5"].map(|ip| ip.parse().unwrap());
        let published = [at("10.0.0.5:5689"), at("203.0.113.9:7777")];
        for (bound, address, own) in [
            ("[::]:5689", "10.0.0.5:5689", true),
            ("[::]:5689", "[2001:db8::5]:5689", true),
            ("[::]:5689", "127.0.0.1:5689", true),
            // An address that a router forwards to this node.
            ("[::]:5689", "203.0.113.9:7777", true),
            ("[::]:5689", "10.0.0.6:5689", false),
            // Another node of this machine.
            ("[::]:5689", "10.0.0.5:5690", false),
            ("127.0.0.1:7000", "127.0.0.1:7000", true),
            ("127.0.0.1:7000", "127.0.0.1:7001", false),
            ("127.0.0.1:7000", "10.0.0.5:7000", false),
        ] {
            assert_eq!(
                is_own(at(address), at(bound), &published, &local_ips),
                own,
                "{bound} {address}"
            );
        }
    }

    #[test]
    fn advertised_addresses_follow_the_bind_address() {
        let bound = at("127.0.0.1:7000");
        assert_eq!(advertised(ClusterBind::Loopback, bound, &[]), [bound]);
        let given = ClusterBind::Explicit(at("127.0.0.1:0"));
        assert_eq!(advertised(given, bound, &[]), [at("127.0.0.1:7000")]);
        let settings = [
            Advertised { ip: at("10.0.0.1:1").ip(), port: Some(9) },
            Advertised { ip: at("10.0.0.2:1").ip(), port: None },
        ];
        let published = [at("10.0.0.1:9"), at("10.0.0.2:7000")];
        assert_eq!(advertised(ClusterBind::Lan, bound, &settings), published);
        assert_eq!(advertised(given, bound, &settings), published);
        assert_eq!(advertised(ClusterBind::Loopback, bound, &settings), [bound]);
        let found = advertised(ClusterBind::Lan, bound, &[]);
        assert!(found.iter().all(|address| address.port() == 7000), "{found:?}");
        assert!(!found.iter().any(|address| address.ip().is_loopback()), "{found:?}");
    }
}
