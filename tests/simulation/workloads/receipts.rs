//! Direct messages between agents, whose receipts never go back.
//!
//! Each machine has one agent, which sends mail, takes its own, and reads the receipts of any
//! message. A receipt must be at least as advanced as in every state with a shorter log, and as in
//! every read that ended before this one began.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_domain::command::Client;
use nexus_domain::{Actor, Command, ConversationCommand, MailCommand, Reply, mail};
use nexus_raft::Request;
use nexus_rt::lock;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::workload::{Node, Violation, Workload};

/// The number of recent messages whose receipts are read.
const WATCHED: usize = 6;

/// The workload. Clones share its records.
#[derive(Clone, Default)]
pub(crate) struct Receipts(Arc<Mutex<Records>>);

#[derive(Default)]
struct Records {
    /// The number of machines that have started.
    machines: usize,
    /// The sender and the id of each acknowledged message.
    sent: Vec<(String, u64)>,
    /// For each message, the rank of its receipt at each log index at which it was read.
    ranks: BTreeMap<u64, BTreeMap<u64, u8>>,
    is_winding_down: bool,
}

impl Workload for Receipts {
    fn boot(&self, node: &Node, seed: u64) {
        let mut records = lock(&self.0);
        records.machines = records.machines.max(node.machine + 1);
        node.jobs.spawn("agent", self.clone().run_agent(node.clone(), seed));
    }

    fn check(&self, _node: &Node) -> Result<(), Violation> {
        Ok(())
    }

    fn wind_down(&self) {
        lock(&self.0).is_winding_down = true;
    }

    fn unfinished(&self, _nodes: &[Node]) -> Option<String> {
        None
    }

    fn verify(&self, nodes: &[Node]) -> Result<(), Violation> {
        let sent = lock(&self.0).sent.clone();
        sent.iter().try_for_each(|(sender, id)| {
            let read =
                |view: &nexus_raft::View<'_>| Ok((view.applied()?, rank(view, sender, *id)?));
            let (applied, rank) = nodes[0].cluster.read_local(read)?;
            self.record(*id, applied, rank, 0)
        })
    }
}

impl Receipts {
    async fn run_agent(self, node: Node, seed: u64) {
        let mut random = StdRng::seed_from_u64(seed);
        let own = agent(node.machine);
        while !lock(&self.0).is_winding_down {
            tokio::time::sleep(Duration::from_millis(random.random_range(1..600))).await;
            let command = match random.random_range(0..10) {
                // The agent's client restarts, and is offered its unconfirmed mail again.
                0 | 1 => Command::Conversation(ConversationCommand::Register {
                    client: Client::Claude,
                    cwd: String::new(),
                    incarnation: random.random_range(1..=3),
                }),
                2 | 3 => Command::Mail(MailCommand::Send {
                    to: agent(random.random_range(0..lock(&self.0).machines)),
                    text: "hello".to_owned(),
                    expects_reply: false,
                    wake: false,
                    notify_when_idle: false,
                    is_question: None,
                }),
                4 | 5 => {
                    Command::Mail(MailCommand::Take { limit: 2, confirmation: None, is_late: None })
                }
                _ => {
                    let read = self.read_receipt(&node, random.random_range(0..WATCHED)).await;
                    read.unwrap_or_else(|violation| node.trace.fail(violation));
                    continue;
                }
            };
            let request = Request { actor: Actor::Caller(own.clone()), id: None, command };
            let done = Box::pin(node.cluster.propose(request)).await;
            if let Ok(Reply::Sent { id, .. }) = done.map(|done| done.reply) {
                lock(&self.0).sent.push((own.clone(), id));
            }
        }
    }

    /// Reads the receipt of a recent message.
    async fn read_receipt(&self, node: &Node, age: usize) -> Result<(), Violation> {
        let Some((sender, id)) = lock(&self.0).sent.iter().rev().nth(age).cloned() else {
            return Ok(());
        };
        let known = lock(&self.0).ranks.get(&id).and_then(|ranks| ranks.values().max().copied());
        let fresh = node.cluster.read(|view| rank(view, &sender, id)).await?;
        node.trace.count("receipts read");
        let required = if fresh.stale.is_none() { known.unwrap_or(0) } else { 0 };
        self.record(id, fresh.applied, fresh.value, required)
    }

    /// Records a receipt. It is missing before its message is applied, and after that has expired.
    fn record(&self, id: u64, index: u64, rank: Option<u8>, required: u8) -> Result<(), Violation> {
        let Some(rank) = rank else { return Ok(()) };
        let mut records = lock(&self.0);
        let ranks = records.ranks.entry(id).or_default();
        if *ranks.entry(index).or_insert(rank) == rank
            && rank >= required
            && ranks.values().is_sorted()
        {
            return Ok(());
        }
        let detail = format!("message {id} has rank {rank} at {index}; by index: {ranks:?}");
        Err(Violation::new("receipts never go back", detail))
    }
}

fn agent(machine: usize) -> String {
    format!("claude:mail-{machine}")
}

/// Returns how far a message has come: accepted, announced, taken, seen or answered.
fn rank(
    view: &nexus_raft::View<'_>,
    sender: &str,
    id: u64,
) -> Result<Option<u8>, nexus_domain::Fault> {
    Ok(mail::receipt(view, sender, id)?.map(|receipt| receipt.state as u8))
}
