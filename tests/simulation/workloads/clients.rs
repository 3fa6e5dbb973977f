//! Clients that post to the global chat, write documents, and read both.
//!
//! The chat is a list and each document a register, and their history must be linearizable.
//! `writer` and `reader` make the calls, and `ledger` checks what the cluster promised about them.

mod ledger;
mod reader;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use nexus_history::History;
use nexus_rt::lock;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use self::ledger::Ledger;
use crate::scenario::Scenario;
use crate::workload::{Node, Violation, Workload};

/// The name of the chat in the history.
const LIST: &str = "chat";
/// The ids of the documents.
const REGISTERS: [&str; 2] = ["a", "b"];
/// The limit of the linearizability check, in real time.
const CHECK_TIME_MAX: Duration = Duration::from_secs(60);

/// The workload. Clones share its records.
#[derive(Clone)]
pub(crate) struct Clients {
    writers: u32,
    pause_millis_max: u64,
    history: History,
    records: Arc<Mutex<Records>>,
}

#[derive(Default)]
struct Records {
    ledger: Ledger,
    /// The last value that was given to a write.
    last_value: u64,
    /// The write that each writer retries under its own request id, also after a crash.
    open: BTreeMap<u32, writer::Write>,
    is_winding_down: bool,
    /// The clients that have completed a call since the faults ended.
    served: BTreeSet<u32>,
}

/// One client during one boot.
struct Client {
    /// The client's number, which is the same in every boot.
    number: u32,
    node: Node,
    random: StdRng,
    shared: Clients,
}

impl Clients {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let records = Records { ledger: Ledger::new(scenario.round_millis), ..Records::default() };
        Self {
            writers: scenario.writers,
            pause_millis_max: scenario.client_pause_millis_max,
            history: History::default(),
            records: Arc::new(Mutex::new(records)),
        }
    }

    /// Returns the numbers of a machine's clients, the reader first.
    fn numbers(&self, node: &Node) -> RangeInclusive<u32> {
        let reader = u32::try_from(node.machine).unwrap() * 10;
        reader..=reader + self.writers
    }
}

impl Workload for Clients {
    fn boot(&self, node: &Node, seed: u64) {
        let mut seeds = StdRng::seed_from_u64(seed);
        let mut clients = self.numbers(node).map(|number| {
            let random = StdRng::from_rng(&mut seeds);
            Client { number, node: node.clone(), random, shared: self.clone() }
        });
        // The reader is a client of its own, so that it reads while the writers are blocked.
        node.jobs.spawn("reader", clients.next().unwrap().read_forever());
        clients.for_each(|client| node.jobs.spawn("writer", client.write_forever()));
    }

    fn check(&self, _node: &Node) -> Result<(), Violation> {
        Ok(())
    }

    fn wind_down(&self) {
        lock(&self.records).is_winding_down = true;
    }

    fn unfinished(&self, nodes: &[Node]) -> Option<String> {
        let records = lock(&self.records);
        let mut clients = nodes.iter().flat_map(|node| self.numbers(node));
        let waiting = clients.find(|it| !records.served.contains(it))?;
        Some(format!("client {waiting} has not been served since the faults ended"))
    }

    fn verify(&self, nodes: &[Node]) -> Result<(), Violation> {
        lock(&self.records).ledger.verify(&nodes[0])?;
        self.history.check(CHECK_TIME_MAX).map_err(|why| Violation::new("linearizability", why))
    }
}

impl Client {
    fn records(&self) -> MutexGuard<'_, Records> {
        lock(&self.shared.records)
    }

    /// Waits before the next call, and returns whether there is one.
    async fn pause(&mut self) -> bool {
        let longest = if self.random.random_bool(0.3) { 10 } else { self.shared.pause_millis_max };
        tokio::time::sleep(Duration::from_millis(self.random.random_range(1..=longest))).await;
        !self.records().served.contains(&self.number)
    }

    /// Records a call that succeeded. After the faults, that was the client's last one.
    fn succeeded(&self) {
        let mut records = self.records();
        if records.is_winding_down {
            records.served.insert(self.number);
        }
    }

    fn report(&self, result: Result<(), Violation>) {
        result.unwrap_or_else(|violation| self.node.trace.fail(violation));
    }
}
