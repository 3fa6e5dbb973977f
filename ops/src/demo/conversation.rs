//! Two scripted agents that keep asking and answering, each through its own machine's node.
//!
//! An agent is silent while its machine is off. It repeats a call that had no response under the
//! same request id, as `nexus mcp` does, so no message is sent twice.

use std::convert::Infallible;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use nexus_rt::{boxed, lock};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{DESK, MACHINES, Running, SERVER, text};

/// The questions with their answers, which repeat.
const EXCHANGES: [(&str, &str); 6] = [
    ("How should the cart add up its prices?", "In whole cents, to avoid rounding errors."),
    ("What does an empty cart cost?", "Nothing: its total is 0."),
    ("Which fee applies to refunds?", "None within 14 days."),
    ("Do prices include VAT?", "Yes, all of them."),
    ("Can a price be negative?", "No. A discount is a separate line."),
    ("Which currency do we charge?", "Euros, for now."),
];
/// The most exchanges. One page of receipts then has all of an agent's messages, and any duplicate.
const EXCHANGES_MAX: usize = 190;
/// The time between two messages, in which the viewer can read the first.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(1_500);
/// The delay before a call is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, Copy)]
struct Agent {
    id: &'static str,
    name: &'static str,
    machine: &'static str,
}

const ASKER: Agent = Agent { id: "scripted:cart", name: "cart", machine: DESK };
const ANSWERER: Agent = Agent { id: "scripted:payments", name: "payments", machine: SERVER };

/// A message that an agent has sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Line {
    /// The sender's name.
    pub agent: &'static str,
    /// The sender's machine.
    pub machine: &'static str,
    /// The text.
    pub text: &'static str,
    /// True once the other agent has read it.
    pub has_arrived: bool,
}

/// The two agents, and their messages so far.
#[derive(Debug)]
pub struct Conversation {
    running: Running,
    lines: Mutex<Vec<Line>>,
    /// Held during an exchange.
    turn: tokio::sync::Mutex<()>,
}

impl Conversation {
    pub(super) async fn begin(running: Running) -> anyhow::Result<Self> {
        for Agent { id, name, machine } in [ASKER, ANSWERER] {
            let profile = json!({"name": name, "note": "A script, without a model"});
            let node = running.caller(machine).context("the node is not running")?;
            node.tool_once(id, "set_profile", &profile, "profile").await?;
        }
        Ok(Self { running, lines: Mutex::default(), turn: tokio::sync::Mutex::default() })
    }

    /// Returns the messages so far, oldest first.
    pub fn lines(&self) -> Vec<Line> {
        lock(&self.lines).clone()
    }

    /// Lets the agents talk until the future is dropped.
    pub async fn run(&self) -> Infallible {
        for (number, (question, answer)) in (0..EXCHANGES_MAX).zip(EXCHANGES.into_iter().cycle()) {
            let turn = self.turn.lock().await;
            self.deliver(ASKER, ANSWERER, question, number).await;
            sleep(MESSAGE_INTERVAL).await;
            self.deliver(ANSWERER, ASKER, answer, number).await;
            drop(turn);
            sleep(MESSAGE_INTERVAL).await;
        }
        std::future::pending().await
    }

    /// Checks that every node has each message exactly once, and returns their number. It waits
    /// for the current exchange, so all machines must be on.
    ///
    /// # Errors
    /// If a node lacks a message, or has more than were sent.
    #[boxed]
    pub async fn verify(&self) -> anyhow::Result<usize> {
        let _between_exchanges = self.turn.lock().await;
        let lines = self.lines();
        for agent in [ASKER, ANSWERER] {
            let sent = lines.iter().filter(|line| line.agent == agent.name).count();
            let mut first = None;
            for machine in MACHINES {
                let ids = self.stored_ids(agent, machine).await?;
                let name = agent.name;
                ensure!(ids.len() == sent, "{name} sent {sent}, but {machine} has {}", ids.len());
                ensure!(*first.get_or_insert(ids.clone()) == ids, "{machine} has other messages");
            }
        }
        Ok(lines.len())
    }

    /// Returns the ids of an agent's messages in a node's own copy of the state.
    async fn stored_ids(&self, agent: Agent, machine: &str) -> anyhow::Result<Vec<String>> {
        let node = self.running.caller(machine).context("the node is not running")?;
        let path = format!("/api/receipts?of={}&limit=200", agent.id);
        let list = loop {
            let list: Value = node.get(&path).await?.json().await?;
            // A node that has just started may not have caught up.
            if list.get("stale") != Some(&json!(true)) {
                break list;
            }
            sleep(RETRY_DELAY).await;
        };

        let receipts = list.get("receipts").and_then(Value::as_array).context("no receipts")?;
        Ok(receipts.iter().map(|receipt| text(receipt, "/messageId").to_owned()).collect())
    }

    /// Sends a message, and waits until its recipient has read it.
    async fn deliver(&self, from: Agent, to: Agent, words: &'static str, number: usize) {
        let sending = async {
            let message = json!({"to": to.id, "text": words});
            self.call(from, "send", &message, &format!("send-{number}")).await;
            let Agent { name: agent, machine, .. } = from;
            lock(&self.lines).push(Line { agent, machine, text: words, has_arrived: false });
        };
        tokio::join!(sending, self.receive(to, words, number));

        if let Some(line) = lock(&self.lines).last_mut() {
            line.has_arrived = true;
        }
    }

    async fn receive(&self, agent: Agent, words: &str, number: usize) {
        let wait = json!({"waitSeconds": 20});
        for attempt in 0_u64.. {
            let read = self.call(agent, "read", &wait, &format!("read-{number}-{attempt}")).await;
            let mut messages = read.get("messages").and_then(Value::as_array).into_iter().flatten();
            if messages.any(|message| text(message, "/text") == words) {
                return;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Repeats a call until the agent's node is running, and has answered it.
    async fn call(&self, agent: Agent, tool: &str, args: &Value, request: &str) -> Value {
        loop {
            if let Some(node) = self.running.caller(agent.machine)
                && let Ok(result) = node.tool_once(agent.id, tool, args, request).await
            {
                return result;
            }
            sleep(RETRY_DELAY).await;
        }
    }
}
