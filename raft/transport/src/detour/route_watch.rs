//! The job that watches a route: begins a detour, replaces its relay, and returns to the direct
//! route.

use std::sync::Arc;
use std::time::Duration;

use nexus_rt::lock;
use tokio::time::{Instant, timeout};

use super::relay::CircuitError;
use super::{Shared, silent_for};
use crate::{NodeId, Transport as _};

/// The interval at which the direct route is probed during a detour.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// A detour that nobody has used for this long is given up.
const UNUSED_MAX: Duration = Duration::from_secs(600);

/// The reason why a search for a relay failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoRelay {
    #[error("there is no other member to ask")]
    NoOtherMember,
    /// The members that were asked, each with its error.
    #[error("{}", list_failures(.0))]
    AllFailed(Vec<(NodeId, CircuitError)>),
}

fn list_failures(failures: &[(NodeId, CircuitError)]) -> String {
    let texts: Vec<_> = failures.iter().map(|(by, error)| format!("node {by}: {error}")).collect();
    texts.join("; ")
}

/// The job that watches the route to a node, from the first silence until the node answers directly
/// again, or nobody calls it any more.
pub(super) struct Watch {
    shared: Arc<Shared>,
    node: NodeId,
}

impl Drop for Watch {
    fn drop(&mut self) {
        let mut routes = lock(&self.shared.routes);
        let Some(route) = routes.get_mut(&self.node) else { return };
        route.watched = false;
        route.detour = false;
    }
}

impl Watch {
    pub(super) fn new(shared: Arc<Shared>, node: NodeId) -> Self {
        Self { shared, node }
    }

    /// Runs until the route needs no watching.
    pub(super) async fn run(self) {
        let shared = &self.shared;
        let node = self.node;

        // Search during the probe, so that a broken link does not cost two waits in a row.
        let (probed, found) = futures::join!(shared.probe(node), shared.find(node));
        if probed.is_ok() {
            return self.resume_direct();
        }
        if let Err(error) = found {
            tracing::debug!(node = node.0, "no relay was found: {error}");
            return self.pause();
        }

        self.begin();
        loop {
            self.next_check().await;
            let (probed, found) = futures::join!(shared.probe(node), shared.find(node));
            if probed.is_ok() {
                tracing::info!(node = node.0, "answers directly again");
                return self.resume_direct();
            }
            if self.is_unused() {
                tracing::debug!(node = node.0, "the detour is not used any more");
                return self.end();
            }
            if let Err(error) = found {
                tracing::info!(node = node.0, "no relay is left: {error}");
                self.end();
                return self.pause();
            }
        }
    }

    /// Begins the detour, and cancels the calls that still wait on the direct route.
    fn begin(&self) {
        let by = self.shared.circuits.newest(self.node).map(|(_, by)| by);
        tracing::info!(
            node = self.node.0,
            by = by.map(u64::from),
            "does not answer directly: reached through a relay"
        );
        metrics::counter!("nexus_detours_total").increment(1);

        // Set `detour` before the signal: each waiting call checks the flag when it wakes.
        {
            let mut routes = lock(&self.shared.routes);
            let route = routes.entry(self.node).or_default();
            route.detour = true;
            route.carried = Some(Instant::now());
            route.pause.reset();
        }
        self.shared.begun.send_modify(|begun| *begun = begun.wrapping_add(1));
        self.shared.direct.redial(self.node);
    }

    /// Returns to the direct route.
    fn resume_direct(&self) {
        {
            let mut routes = lock(&self.shared.routes);
            let route = routes.entry(self.node).or_default();
            route.answered = Some(Instant::now());
            route.search_after = None;
            route.pause.reset();
        }
        self.end();
    }

    /// Ends the detour, and closes the circuits and tunnel connections that this node opened.
    fn end(&self) {
        {
            let mut routes = lock(&self.shared.routes);
            routes.entry(self.node).or_default().detour = false;
        }
        self.shared.circuits.end_ours(self.node);
        self.shared.tunnel.redial(self.node);
    }

    /// Postpones the next search for a relay, with backoff.
    fn pause(&self) {
        let mut routes = lock(&self.shared.routes);
        let route = routes.entry(self.node).or_default();
        let pause = route.pause.next();
        route.search_after = Some(Instant::now() + pause);
    }

    /// Waits until the next probe is due, or the circuit has ended or is suspect.
    async fn next_check(&self) {
        let mut changes = self.shared.circuits.changes();
        let lost = async {
            while self.has_circuit() {
                if changes.changed().await.is_err() {
                    return;
                }
            }
        };

        // A probe follows both the timeout and the loss of the circuit.
        let _lost = timeout(PROBE_INTERVAL, lost).await;
    }

    /// Returns whether there is a circuit that is not suspect.
    fn has_circuit(&self) -> bool {
        let suspect = lock(&self.shared.routes).get(&self.node).is_some_and(|route| route.suspect);
        self.shared.circuits.newest(self.node).is_some() && !suspect
    }

    fn is_unused(&self) -> bool {
        let routes = lock(&self.shared.routes);
        routes.get(&self.node).is_none_or(|route| silent_for(route.used, UNUSED_MAX))
    }
}
