//! An in-process LAN for tests, on which every node sees every announcement.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use nexus_rt::CancellationToken;
use tokio::sync::watch;

use crate::record::Record;
use crate::source::{Activity, Announcement, Intent, Sink};

type Announced = BTreeMap<String, (Record, Vec<SocketAddr>)>;

/// A LAN inside the process; clones share it.
#[derive(Clone, Debug, Default)]
pub struct Lan {
    announced: watch::Sender<Announced>,
}

impl Lan {
    /// Creates an empty LAN.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    fn put(&self, announcement: &Announcement) {
        let addresses: &[IpAddr] = match announcement.addresses.as_slice() {
            [] => &[IpAddr::V4(Ipv4Addr::LOCALHOST)],
            some => some,
        };
        let addresses =
            addresses.iter().map(|ip| SocketAddr::new(*ip, announcement.port)).collect();
        let entry = (announcement.record.clone(), addresses);
        self.announced.send_modify(|lan| {
            lan.insert(announcement.instance(), entry);
        });
    }

    fn take(&self, instance: &str) {
        self.announced.send_modify(|lan| {
            lan.remove(instance);
        });
    }
}

/// Runs the source until the token is cancelled, or the last handle is dropped.
pub(crate) async fn run(
    lan: Lan,
    mut intent: watch::Receiver<Intent>,
    sink: Sink,
    token: CancellationToken,
) {
    let mut changes = lan.announced.subscribe();
    let mut own: Option<String> = None;
    let mut seen: Vec<String> = Vec::new();
    loop {
        let wanted = intent.borrow_and_update().clone();
        let name = wanted.announce.as_ref().map(Announcement::instance);
        if let Some(old) = own.take().filter(|old| name.as_ref() != Some(old)) {
            lan.take(&old);
        }
        if let Some(announcement) = &wanted.announce {
            let unchanged = lan.announced.borrow().get(&announcement.instance()).is_some_and(
                |(record, addresses)| {
                    *record == announcement.record
                        && addresses.iter().all(|address| address.port() == announcement.port)
                },
            );
            if !unchanged {
                lan.put(announcement);
            }
        }
        own.clone_from(&name);
        sink.report(|status| {
            status.announced = name;
            status.activity = if wanted.is_silent() { Activity::Silent } else { Activity::Live };
        });
        let on_lan = changes.borrow_and_update().clone();
        if !wanted.is_silent() {
            for old in seen.iter().filter(|old| !on_lan.contains_key(*old)) {
                sink.remove_announcement(old);
            }
            seen =
                on_lan.keys().filter(|instance| own.as_ref() != Some(instance)).cloned().collect();
            for (instance, (record, addresses)) in &on_lan {
                if own.as_ref() != Some(instance) {
                    sink.add_announcement(instance, record.clone(), addresses);
                }
            }
        }
        tokio::select! {
            biased;
            () = token.cancelled() => break,
            changed = intent.changed() => if changed.is_err() { break },
            changed = changes.changed() => if changed.is_err() { break },
        }
    }
    if let Some(own) = own {
        lan.take(&own);
    }
}
