//! The LAN source: DNS-SD over multicast DNS, by a daemon thread that may fail at any time.
//!
//! The driver reconciles the daemon with the desired state. While nothing is requested there is no
//! daemon, so the node is silent; otherwise the daemon announces, browses or both. A daemon that
//! fails, dies or panics is restarted with backoff and a message in the status, and the node is not
//! affected. [`crate::record`] decodes the received records, which are only hints.

mod host_name;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr, SocketAddrV6};
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt;
pub use host_name::{HostService, announce, host_name};
use mdns_sd::{
    DaemonEvent, IfKind, IfPredicate, Receiver, ResolvedService, ScopedIp, ServiceDaemon,
    ServiceEvent, ServiceInfo,
};
use nexus_rt::{Backoff, CancellationToken, Clock, lock};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::interfaces;
use crate::record::{Record, RecordError};
use crate::source::{Activity, Announcement, Intent, Sink};

/// The service type of every nexus node.
pub const SERVICE: &str = "_nexus._udp.local.";
/// The timeout for sending a goodbye, and for the daemon's shutdown.
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(1);
/// The daemon repeats a goodbye after 120 ms, in case the first one was lost.
const GOODBYE_REPEAT: Duration = Duration::from_millis(150);
/// The interval at which the subscription is renewed, since a record that is merely refreshed is
/// not reported.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1800);
/// A daemon that ran this long was healthy; one that a hostile packet kills at once was not.
const HEALTHY_UPTIME: Duration = Duration::from_secs(60);
/// The cache lifetime of the list of interfaces. The daemon asks about each interface separately.
const INTERFACES_MILLIS: u64 = 1000;

/// The interfaces on which multicast is used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scope {
    /// On the real interfaces; in a container, on the only one.
    #[default]
    Lan,
    /// On loopback only: for several nodes on one machine, and for tests.
    Loopback,
}

/// Settings of the LAN source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// The interfaces to use.
    pub scope: Scope,
    /// The UDP port: 5353, except in tests.
    pub port: u16,
}

impl Default for Options {
    fn default() -> Self {
        Self { scope: Scope::Lan, port: mdns_sd::MDNS_PORT }
    }
}

/// A failure of the mDNS daemon.
#[derive(Debug, thiserror::Error)]
enum MdnsError {
    #[error("multicast DNS cannot start")]
    Start(#[source] mdns_sd::Error),
    #[error("the LAN cannot be browsed")]
    Browse(#[source] mdns_sd::Error),
    #[error("this node cannot be announced")]
    Announce(#[source] mdns_sd::Error),
}

/// Runs the source until the token is cancelled, or the last handle is dropped.
pub(crate) async fn run(
    options: Options,
    intent: watch::Receiver<Intent>,
    sink: Sink,
    token: CancellationToken,
) {
    let mut driver = Driver::new(options, intent, sink);
    let mut backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(60));
    // Restart after a panic, or the node would have no mDNS until its next start.
    while let Err(_panic) = AssertUnwindSafe(driver.follow(&token)).catch_unwind().await {
        driver.sink.report_problem("the mDNS driver panicked and is restarting".to_owned());
        driver.live = None;
        let pause = backoff.next();
        if token.run_until_cancelled(tokio::time::sleep(pause)).await.is_none() {
            return;
        }
    }
}

/// The event that woke the driver.
enum Wake {
    Stop,
    Reconcile,
    Service(ServiceEvent),
    Daemon(DaemonEvent),
    /// The daemon closed a channel: the reader was too slow, or the daemon is dead.
    Closed,
}

struct Driver {
    options: Options,
    intent: watch::Receiver<Intent>,
    sink: Sink,
    live: Option<Live>,
    rebuilds: u64,
    backoff: Backoff,
    /// After a failure, nothing is tried before this time.
    retry_at: Option<Instant>,
}

/// A running daemon, and its current subscription and announcement.
struct Live {
    daemon: ServiceDaemon,
    monitor: Receiver<DaemonEvent>,
    browse: Option<Receiver<ServiceEvent>>,
    since: Instant,
    refresh_at: Instant,
    announced: Option<(Announcement, String)>,
}

impl Driver {
    fn new(options: Options, intent: watch::Receiver<Intent>, sink: Sink) -> Self {
        let backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(60));
        Self { options, intent, sink, live: None, rebuilds: 0, backoff, retry_at: None }
    }

    async fn follow(&mut self, token: &CancellationToken) {
        loop {
            self.reconcile().await;
            match self.next_wake(token).await {
                Wake::Stop => break,
                Wake::Reconcile => {}
                Wake::Service(event) => self.on_service(event),
                Wake::Daemon(event) => self.on_daemon(event),
                Wake::Closed => self.on_closed(),
            }
        }
        self.stop().await;
    }

    async fn next_wake(&mut self, token: &CancellationToken) -> Wake {
        let wake_at = match (self.retry_at, &self.live) {
            (Some(at), _) => at,
            (None, Some(live)) => live.refresh_at,
            (None, None) => Instant::now() + REFRESH_INTERVAL,
        };
        tokio::select! {
            biased;
            () = token.cancelled() => Wake::Stop,
            changed = self.intent.changed() => {
                if changed.is_ok() { Wake::Reconcile } else { Wake::Stop }
            }
            wake = next_event(self.live.as_ref()) => wake,
            () = tokio::time::sleep_until(wake_at) => Wake::Reconcile,
        }
    }

    /// Brings the daemon to the desired state, as far as possible now.
    async fn reconcile(&mut self) {
        let intent = self.intent.borrow_and_update().clone();
        if intent.rebuilds != self.rebuilds {
            self.rebuilds = intent.rebuilds;
            self.stop().await;
            self.sink.change(|directory, now| {
                directory.mark_unconfirmed(now);
                false
            });
            self.retry_at = None;
        }
        if intent.is_silent() {
            self.stop().await;
            self.retry_at = None;
            self.sink.report(|status| status.activity = Activity::Silent);
            return;
        }
        if intent.announce.is_none()
            && let Some(mut live) = self.live.take()
        {
            // A goodbye is sent even during a backoff.
            self.withdraw(&mut live).await;
            self.live = Some(live);
        }
        if self.retry_at.is_some_and(|at| Instant::now() < at) {
            return;
        }
        self.retry_at = None;
        if let Err(error) = self.apply(intent.announce).await {
            self.fail(&error);
        }
    }

    async fn apply(&mut self, wanted: Option<Announcement>) -> Result<(), MdnsError> {
        let mut live = match self.live.take() {
            Some(live) => live,
            None => self.start()?,
        };
        let result = self.adjust(&mut live, wanted).await;
        // An existing announcement must be withdrawn later, even if the rest failed.
        self.live = Some(live);
        result
    }

    async fn adjust(&self, live: &mut Live, wanted: Option<Announcement>) -> Result<(), MdnsError> {
        if live.browse.is_none() || live.refresh_at <= Instant::now() {
            live.browse = Some(live.daemon.browse(SERVICE).map_err(MdnsError::Browse)?);
            live.refresh_at = Instant::now() + REFRESH_INTERVAL;
            self.sink.change(|directory, now| directory.expire(now));
        }
        if let Some((known, _)) = &live.announced {
            if wanted.as_ref() == Some(known) {
                return Ok(());
            }
            let renamed = wanted.as_ref().is_none_or(|new| new.instance() != known.instance());
            if renamed {
                self.withdraw(live).await;
            }
        }
        if let Some(announcement) = wanted {
            let service = service(&announcement).map_err(MdnsError::Announce)?;
            let fullname = service.get_fullname().to_owned();
            live.daemon.register(service).map_err(MdnsError::Announce)?;
            let instance = announcement.instance();
            live.announced = Some((announcement, fullname));
            self.sink.report(|status| status.announced = Some(instance));
        }
        Ok(())
    }

    fn start(&self) -> Result<Live, MdnsError> {
        let port = self.options.port;
        let daemon = ServiceDaemon::new_with_port(port).map_err(MdnsError::Start)?;
        let filter = InterfaceFilter::new(self.options.scope, Arc::clone(&self.sink.clock));
        let names: Vec<String> = filter.names().into_iter().collect();
        let others = IfPredicate::new(move |own| !filter.names().contains(&own.name));
        let others = IfKind::Predicate(others);
        daemon.disable_interface(others).map_err(MdnsError::Start)?;
        let monitor = daemon.monitor().map_err(MdnsError::Start)?;
        self.sink.refresh_interfaces();
        tracing::info!(interfaces = names.join(" "), port, "mDNS started");
        self.sink.report(|status| {
            status.activity = Activity::Live;
            status.problem = None;
            if names.is_empty() {
                status.problem = Some("no network interface is connected to a LAN".to_owned());
            }
            status.interfaces = names;
        });
        let now = Instant::now();
        Ok(Live { daemon, monitor, browse: None, since: now, refresh_at: now, announced: None })
    }

    /// Records a failure. The next attempt comes after a pause, with a new daemon if this one is
    /// dead.
    fn fail(&mut self, error: &MdnsError) {
        self.pause();
        let (MdnsError::Start(source) | MdnsError::Browse(source) | MdnsError::Announce(source)) =
            error;
        // A full command queue is empty again in a moment.
        if *source == mdns_sd::Error::Again {
            return;
        }
        if *source == mdns_sd::Error::DaemonShutdown {
            self.drop_daemon();
        }
        self.sink.report_problem(format!("{error}: {source}"));
        self.sink.report(|status| status.activity = Activity::Failing);
    }

    /// Schedules the next attempt. The backoff resets if the daemon ran for [`HEALTHY_UPTIME`].
    fn pause(&mut self) {
        if self.live.as_ref().is_some_and(|live| live.since.elapsed() >= HEALTHY_UPTIME) {
            self.backoff.reset();
        }
        self.retry_at = Some(Instant::now() + self.backoff.next());
    }

    fn drop_daemon(&mut self) {
        self.live = None;
        self.sink.report(|status| {
            status.announced = None;
            status.interfaces.clear();
        });
    }

    /// Says goodbye if this node is announced, and waits until that has been sent.
    async fn withdraw(&self, live: &mut Live) {
        let Some((_, fullname)) = live.announced.take() else { return };
        match live.daemon.unregister(&fullname) {
            Ok(done) => {
                // With a dead daemon, the wait ends at once: its end of the channel is gone.
                let said = tokio::time::timeout(GOODBYE_TIMEOUT, done.recv_async()).await;
                if matches!(said, Ok(Ok(_))) {
                    tokio::time::sleep(GOODBYE_REPEAT).await;
                } else {
                    tracing::debug!("no goodbye on the LAN: the mDNS daemon did not answer");
                }
            }
            Err(error) => tracing::debug!(%error, "no goodbye on the LAN"),
        }
        self.sink.report(|status| status.announced = None);
    }

    async fn stop(&mut self) {
        let Some(mut live) = self.live.take() else { return };
        self.withdraw(&mut live).await;
        match live.daemon.shutdown() {
            Ok(done) => {
                if tokio::time::timeout(GOODBYE_TIMEOUT, done.recv_async()).await.is_err() {
                    tracing::warn!("the mDNS daemon did not end within a second");
                }
            }
            Err(error) => tracing::debug!(%error, "the mDNS daemon was gone already"),
        }
        self.drop_daemon();
    }

    fn on_closed(&mut self) {
        let Some(live) = &mut self.live else { return };
        // Browsing again distinguishes a slow reader from a dead daemon, which returns an error.
        live.browse = None;
        if live.monitor.is_disconnected() {
            self.fail(&MdnsError::Browse(mdns_sd::Error::DaemonShutdown));
        } else {
            self.pause();
        }
    }

    fn on_service(&mut self, event: ServiceEvent) {
        match event {
            ServiceEvent::ServiceResolved(service) => self.on_resolved(&service),
            ServiceEvent::ServiceRemoved(_, fullname) => {
                self.sink.remove_announcement(&key(&fullname));
            }
            ServiceEvent::SearchStarted(_)
            | ServiceEvent::ServiceFound(..)
            | ServiceEvent::SearchStopped(_)
            | _ => {}
        }
    }

    fn on_resolved(&self, service: &ResolvedService) {
        let own = self.live.as_ref().and_then(|live| live.announced.as_ref());
        if own.is_some_and(|(_, fullname)| fullname.eq_ignore_ascii_case(&service.fullname)) {
            return;
        }
        let name = key(&service.fullname);
        let properties =
            service.txt_properties.iter().map(|property| (property.key(), property.val()));
        match Record::decode(properties) {
            Ok(record) => {
                let loopback = self.options.scope == Scope::Loopback;
                let addresses = addresses(service, loopback);
                if addresses.is_empty() {
                    self.sink.remove_announcement(&name);
                } else {
                    self.sink.add_announcement(&name, record, &addresses);
                }
            }
            Err(error @ RecordError::OtherVersion(_)) => {
                tracing::info!(instance = name, %error, "a node is ignored");
                self.sink.remove_announcement(&name);
            }
            // The record may come in a later packet; if not, this is not a node of ours.
            Err(error) => tracing::debug!(instance = name, %error, "not a nexus record"),
        }
    }

    fn on_daemon(&mut self, event: DaemonEvent) {
        match event {
            DaemonEvent::Error(error) => self.sink.report_problem(format!("mDNS: {error}")),
            DaemonEvent::IpAdd(ip) => {
                tracing::debug!(%ip, "this machine has a new address");
                self.sink.refresh_interfaces();
            }
            DaemonEvent::IpDel(ip) => {
                tracing::debug!(%ip, "this machine lost an address");
                self.sink.refresh_interfaces();
            }
            DaemonEvent::NameChange(change) => {
                tracing::warn!(?change, "another node announces itself under this node's name");
            }
            DaemonEvent::Announce(..) | DaemonEvent::Respond(_) | _ => {}
        }
    }
}

async fn next_event(live: Option<&Live>) -> Wake {
    let Some(live) = live else { return std::future::pending().await };
    let browse = async {
        match &live.browse {
            Some(events) => events.recv_async().await.map_or(Wake::Closed, Wake::Service),
            None => std::future::pending().await,
        }
    };
    let monitor = async {
        match live.monitor.recv_async().await {
            Ok(event) => Wake::Daemon(event),
            // Losing the monitor while browsing goes on costs warnings, and nothing else.
            Err(_closed) if live.browse.is_some() => std::future::pending().await,
            Err(_closed) => Wake::Closed,
        }
    };
    tokio::select! {
        wake = browse => wake,
        wake = monitor => wake,
    }
}

/// Chooses the interfaces; runs on the daemon's thread.
struct InterfaceFilter {
    scope: Scope,
    clock: Arc<dyn Clock>,
    last: Mutex<Option<(u64, BTreeSet<String>)>>,
}

impl InterfaceFilter {
    fn new(scope: Scope, clock: Arc<dyn Clock>) -> Self {
        Self { scope, clock, last: Mutex::new(None) }
    }

    fn names(&self) -> BTreeSet<String> {
        let now = self.clock.boot_millis();
        let mut last = lock(&self.last);
        if let Some((at, names)) = &*last
            && now.saturating_sub(*at) < INTERFACES_MILLIS
        {
            return names.clone();
        }
        let all = interfaces::list().unwrap_or_default();
        let names = match self.scope {
            Scope::Lan => interfaces::lan_names(&all),
            Scope::Loopback => all
                .into_iter()
                .filter(|own| own.medium == interfaces::Medium::Loopback)
                .map(|own| own.name)
                .collect(),
        };
        *last = Some((now, names.clone()));
        names
    }
}

/// DNS names are case-insensitive, and the daemon uses both spellings.
fn key(fullname: &str) -> String {
    fullname.to_ascii_lowercase()
}

fn service(announcement: &Announcement) -> mdns_sd::Result<ServiceInfo> {
    let instance = announcement.instance();
    let host = format!("{instance}.local.");
    let properties = announcement.record.encode();
    let addresses: &[IpAddr] = &announcement.addresses;
    let port = announcement.port;
    let mut service =
        ServiceInfo::new(SERVICE, &instance, &host, addresses, port, &properties[..])?;
    if addresses.is_empty() {
        service = service.enable_addr_auto();
    }
    // The name contains the boot nonce, so it is unique, and probing would only cost a second.
    service.set_requires_probe(false);
    Ok(service)
}

/// Returns the addresses of an announcement that can be dialled from here.
fn addresses(service: &ResolvedService, loopback: bool) -> Vec<SocketAddr> {
    let mut found: Vec<SocketAddr> = service
        .addresses
        .iter()
        .filter_map(|ip| match ip {
            ScopedIp::V4(v4) => Some(SocketAddr::new(IpAddr::V4(*v4.addr()), service.port)),
            // Only a link-local address needs its interface. Elsewhere, the number would make two
            // addresses out of one.
            ScopedIp::V6(v6) => {
                let scope = if v6.addr().is_unicast_link_local() { v6.scope_id().index } else { 0 };
                Some(SocketAddrV6::new(*v6.addr(), service.port, 0, scope).into())
            }
            _ => None,
        })
        // Another machine's loopback address would be this machine.
        .filter(|address: &SocketAddr| loopback || !address.ip().to_canonical().is_loopback())
        .collect();
    // The daemon returns them in hash order.
    found.sort_unstable();
    found
}

#[cfg(test)]
mod tests;
