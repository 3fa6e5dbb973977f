//! Measures what a load does to a cluster: the latency of messages, and the nodes' memory.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nexus_rt::Jobs;
use nexus_tests::call::{CallOptions, Http};
use nexus_tests::process::{Node, TIMEOUT};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::Instant;

/// The times that messages took, shortest first.
pub(crate) struct Latencies(Vec<Duration>);

impl Latencies {
    pub(crate) fn percentile(&self, percent: usize) -> Duration {
        self.0[(self.0.len() - 1) * percent / 100]
    }
}

impl fmt::Display for Latencies {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [half, most, max] = [50, 99, 100].map(|percent| self.percentile(percent));
        write!(out, "{} messages: p50 {half:.1?}, p99 {most:.1?}, max {max:.1?}", self.0.len())
    }
}

/// Posts one message after the other until told to stop, and gives the time of each.
async fn chat(http: Http, stop: Arc<AtomicBool>, done: watch::Sender<Vec<Duration>>) {
    let mut times = Vec::new();
    while !stop.load(Ordering::Acquire) {
        let since = Instant::now();
        let who = CallOptions { instance: "talker", request: None };
        let said = http.call("send_message", json!({"message": "hello"}), who).await;
        assert!(said.is_ok(), "{}", said.unwrap_err());
        times.push(since.elapsed());
    }
    done.send_replace(times);
}

/// Does some work while messages are posted on a node. Returns its result, and their latencies.
pub(crate) async fn beside_a_chat<T>(node: &Node, work: impl Future<Output = T>) -> (T, Latencies) {
    let jobs = Jobs::new();
    let stop = Arc::new(AtomicBool::new(false));
    let (done, times) = watch::channel(Vec::new());
    jobs.spawn("chat", chat(node.http().clone(), Arc::clone(&stop), done));
    let value = work.await;
    stop.store(true, Ordering::Release);
    assert!(jobs.shutdown(TIMEOUT).await.is_empty());
    let mut times = times.borrow().clone();
    times.sort();
    (value, Latencies(times))
}

/// Returns a node's resident memory now and at most since the last look, in MB.
fn memory(node: &Node) -> String {
    let status = format!("/proc/{}/status", node.pid());
    let status = std::fs::read_to_string(status).unwrap_or_default();
    let of = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
        let kilobytes = line.trim().split(' ').next().and_then(|word| word.parse::<u64>().ok());
        kilobytes.unwrap_or_default() / 1024
    };
    // Where that is allowed, the next peak counts from here.
    std::fs::write(format!("/proc/{}/clear_refs", node.pid()), "5").ok();
    format!("{} {} MB (peak {})", node.name(), of("VmRSS:"), of("VmHWM:"))
}

pub(crate) fn memories(nodes: [&Node; 3]) -> String {
    nodes.map(memory).join(", ")
}
