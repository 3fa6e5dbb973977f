//! Clients that write through a node while it is upgraded, and retry as the manual says.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use nexus_tests::api::{call, instance};
use nexus_tests::call::{CallError, Http};
use nexus_tests::process::{Node, TIMEOUT};
use nexus_tests::wait;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::chat;

/// The pause between two writes of a client, which leaves the processor to the nodes.
const WRITE_INTERVAL: Duration = Duration::from_millis(100);
/// The time for which a write is retried: a machine may wait for the upgrades of all others.
const RETRY_TIMEOUT: Duration = TIMEOUT.saturating_mul(5);

/// The two kinds of writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Write {
    /// A chat message, which is queued if the node cannot write.
    Message,
    /// A task, which is acknowledged only once a majority has it.
    Task,
}

/// A write that a node has accepted.
#[derive(Debug)]
struct Accepted {
    write: Write,
    text: String,
    at: Instant,
}

/// The clients of one test, and their writes.
#[derive(Debug, Default)]
pub(super) struct Writers {
    is_stopped: Cell<bool>,
    accepted: RefCell<Vec<Accepted>>,
}

impl Writers {
    /// Writes through the node of a data folder, until [`Self::stop`].
    pub(super) async fn run(&self, name: &str, data: &Path, write: Write) {
        let caller = instance(&format!("{name}-{write:?}"));
        let mut http = Http::of_folder(data).unwrap();
        for number in 0.. {
            if self.is_stopped.get() {
                return;
            }

            let text = format!("write-{name}-{write:?}-{number}");
            let body = match write {
                Write::Message => {
                    caller.body("send_message", &json!({"message": text}), Some(&text))
                }
                Write::Task => caller.body("create_task", &json!({"title": text}), Some(&text)),
            };
            wait::until(&text, RETRY_TIMEOUT, async || send(&mut http, data, &body).await).await;
            self.accepted.borrow_mut().push(Accepted { write, text, at: Instant::now() });
            tokio::time::sleep(WRITE_INTERVAL).await;
        }
    }

    /// Makes each client end once its current write is accepted.
    pub(super) fn stop(&self) {
        self.is_stopped.set(true);
    }

    /// Returns the times at which tasks were acknowledged, in order.
    pub(super) fn acknowledgements(&self) -> Vec<Instant> {
        let accepted = self.accepted.borrow();
        accepted.iter().filter(|it| it.write == Write::Task).map(|it| it.at).collect()
    }

    /// Waits until a few more tasks are acknowledged, which shows that the cluster can write.
    pub(super) async fn wait_for_progress(&self, what: &str) {
        let wanted = self.acknowledgements().len() + 5;
        wait::until(what, TIMEOUT, async || {
            let count = self.acknowledgements().len();
            if count >= wanted { Ok(()) } else { Err(format!("{count} of {wanted} writes")) }
        })
        .await;
    }

    /// Asserts that a node has each accepted write of one kind exactly once, and no other.
    pub(super) async fn assert_stored_once(&self, node: &Node, write: Write) {
        let stored = match write {
            Write::Message => chat(node).await,
            Write::Task => task_titles(node).await,
        };

        let mut surplus: BTreeMap<String, i32> = BTreeMap::new();
        for text in stored.into_iter().filter(|text| text.starts_with("write-")) {
            *surplus.entry(text).or_default() += 1;
        }
        for accepted in self.accepted.borrow().iter().filter(|it| it.write == write) {
            *surplus.entry(accepted.text.clone()).or_default() -= 1;
        }
        assert!(!surplus.is_empty(), "nothing was written");
        surplus.retain(|_, count| *count != 0);
        assert!(surplus.is_empty(), "lost (-1) or doubled (1) on {}: {surplus:#?}", node.name());
    }
}

/// Sends a call once. An error that a retry cannot fix fails the test.
async fn send(http: &mut Http, data: &Path, body: &Value) -> Result<(), CallError> {
    let Err(error) = http.post("/api/tools/call", body).await else { return Ok(()) };
    assert!(error.is_retryable(), "{body}: {error}");

    // A restart changes the node's HTTP port.
    if let Some(current) = Http::of_folder(data) {
        *http = current;
    }
    Err(error)
}

async fn task_titles(node: &Node) -> Vec<String> {
    let reader = instance(&format!("reader-{}", node.name()));
    let mut titles = Vec::new();
    let mut input = json!({"limit": 100});
    loop {
        let page = call(node, &reader, "list_tasks", input.clone()).await;
        let tasks = page["tasks"].as_array().unwrap();
        let Some(last) = tasks.last() else { return titles };

        input["before"] = last["id"].clone();
        titles.extend(tasks.iter().filter_map(|task| task["title"].as_str()).map(str::to_owned));
    }
}
