//! The desired state of a source of hints, and the sink for its results.
//!
//! A source follows the latest desired state, not a list of commands. It skips any intermediate
//! states.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use nexus_rt::Clock;
use tokio::sync::watch;

use crate::directory::Directory;
use crate::interfaces;
use crate::record::Record;

/// A node's record, and the addresses at which it can be dialled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Announcement {
    /// The content of its record.
    pub record: Record,
    /// The port of its cluster socket.
    pub port: u16,
    /// The addresses to announce; if empty, those of every interface on which mDNS is used.
    pub addresses: Vec<IpAddr>,
}

impl Announcement {
    /// Returns the name of this start of the node. Every start has its own, so names never
    /// conflict.
    pub(crate) fn instance(&self) -> String {
        format!("nexus-{}-{:016x}", self.record.node, self.record.boot)
    }
}

/// The desired state of a source.
#[derive(Clone, Debug, Default)]
pub(crate) struct Intent {
    pub(crate) announce: Option<Announcement>,
    pub(crate) searches: usize,
    /// Counts how often the source was asked to start again.
    pub(crate) rebuilds: u64,
}

impl Intent {
    pub(crate) fn is_silent(&self) -> bool {
        self.announce.is_none() && self.searches == 0
    }
}

/// The state of discovery on the LAN.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Activity {
    /// There is no LAN source, only seeds and the addresses in the cluster's state.
    #[default]
    Off,
    /// Nothing has been requested yet, and no socket is open.
    Silent,
    /// Discovery is sending and listening.
    Live,
    /// Discovery failed to start or broke down, and is retrying.
    Failing,
}

/// The state of discovery, as `status` and `doctor` show it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The state on the LAN.
    pub activity: Activity,
    /// The instance name with which this node is announced, if it is.
    pub announced: Option<String>,
    /// The names of the interfaces that are used.
    pub interfaces: Vec<String>,
    /// The last problem on the LAN, until it is solved.
    pub problem: Option<String>,
    /// The errors of unusable seeds, one sentence each.
    pub seed_errors: Vec<String>,
}

/// The destination of the sources' results; clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Sink {
    pub(crate) directory: watch::Sender<Directory>,
    pub(crate) status: watch::Sender<Status>,
    pub(crate) clock: Arc<dyn Clock>,
}

impl Sink {
    pub(crate) fn now(&self) -> u64 {
        self.clock.boot_millis()
    }

    /// Changes the directory, and wakes its readers if `change` returns true.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Directory, u64) -> bool) -> bool {
        let now = self.now();
        self.directory.send_if_modified(|directory| change(directory, now))
    }

    pub(crate) fn add_announcement(
        &self,
        instance: &str,
        record: Record,
        addresses: &[SocketAddr],
    ) {
        if self
            .change(|directory, now| directory.add_announcement(instance, record, addresses, now))
        {
            tracing::debug!(instance, ?addresses, "a node announces itself");
        }
    }

    pub(crate) fn remove_announcement(&self, instance: &str) {
        if self.change(|directory, _| directory.remove_announcement(instance)) {
            tracing::debug!(instance, "a node is no longer announced");
        }
    }

    /// Reads the list of this machine's interfaces again.
    pub(crate) fn refresh_interfaces(&self) {
        match interfaces::list() {
            Ok(list) => {
                self.change(|directory, _| directory.set_interfaces(list));
            }
            Err(error) => tracing::warn!(%error, "this machine's interfaces cannot be listed"),
        }
    }

    pub(crate) fn report(&self, change: impl FnOnce(&mut Status)) {
        self.status.send_if_modified(|status| {
            let before = status.clone();
            change(status);
            *status != before
        });
    }

    /// Logs and publishes a problem, unless it repeats the previous one.
    pub(crate) fn report_problem(&self, problem: String) {
        let known = self.status.borrow().problem.as_ref() == Some(&problem);
        if !known {
            tracing::warn!("discovery: {problem}");
            self.report(|status| status.problem = Some(problem));
        }
    }
}
