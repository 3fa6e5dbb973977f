//! One boot of a machine, as the workloads that run the code of a node's handlers need it.

use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_domain::{Fault, NodeId};
use nexus_node_config::{Config, Flags, Folder};
use nexus_node_core::caller::{Caller, CallerState};
use nexus_node_core::{Call, Context, clients};
use nexus_raft::View;
use nexus_rt::lock;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::workload::Node;

/// A node with its handlers' context and a seeded generator. Clones share both.
#[derive(Clone)]
pub(super) struct Host {
    pub(super) node: Node,
    pub(super) context: Context,
    random: Arc<Mutex<StdRng>>,
}

impl Host {
    /// Creates the context with the default settings.
    pub(super) fn new(node: &Node, seed: u64) -> Self {
        let folder = Folder::find(Some(node.data.as_path())).unwrap();
        let config = Config::load(folder, Flags::default()).unwrap();
        let clock = Arc::clone(&node.clock);
        Self {
            node: node.clone(),
            context: Context::new(node.cluster.clone(), clock, node.jobs.clone(), &config),
            random: Arc::new(Mutex::new(StdRng::seed_from_u64(seed))),
        }
    }

    pub(super) fn id(&self) -> NodeId {
        self.node.cluster.node()
    }

    /// Starts a job that ends when the node stops.
    pub(super) fn spawn(&self, name: &'static str, job: impl Future<Output = ()> + Send + 'static) {
        let token = self.node.jobs.token();
        let job = Box::pin(job);
        self.node.jobs.spawn_core(name, async move {
            token.run_until_cancelled(job).await;
        });
    }

    /// Returns true with a probability in percent.
    pub(super) fn chance(&self, percent: u32) -> bool {
        lock(&self.random).random_ratio(percent, 100)
    }

    /// Sleeps for a random number of milliseconds.
    pub(super) async fn pause(&self, millis: Range<u64>) {
        let millis = lock(&self.random).random_range(millis);
        tokio::time::sleep(Duration::from_millis(millis)).await;
    }
}

/// Runs a query on a node's own state; `None` if the node has failed.
pub(super) fn read<T>(node: &Node, query: impl FnOnce(&View<'_>) -> Result<T, Fault>) -> Option<T> {
    node.cluster.read_local(query).ok()
}

/// Returns a call without a request id from a person or an instance.
pub(super) fn call_from(id: &str) -> Call<'static> {
    let client = clients::client_of(id);
    let caller = Caller { id: id.to_owned(), client, incarnation: None, cwd: String::new() };
    Call::new("simulation", CallerState::Known(caller))
}
