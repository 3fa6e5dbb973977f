//! A soak test: five nodes serve 100 agents while nodes are killed. Their memory, disk space, file
//! handles and threads must stay flat. `ops/prove --soak` runs it.
//!
//! The first third of the run fills the caches. A figure is flat if the last third exceeds the
//! second by no more than the allowance in [`RESOURCES`]. Two nodes are never killed, because a
//! restart would hide a leak; only the disk is judged on all five.
//!
//! Disk use is a sawtooth: the log grows by 64 MiB, and is purged after the next snapshot. The
//! agents alone would not complete one such cycle, so one client also keeps replacing a large
//! document, for eight cycles in all. No node is away long enough to hold back the purge. The data
//! that outlives an hour, such as direct messages and finished tasks, takes a few MiB.
#![cfg(target_os = "linux")]
#![expect(clippy::print_stderr, reason = "the run prints its progress and results")]

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use data_encoding::BASE32_NOPAD;
use futures::future::join_all;
use nexus_tests::call::{CallError, Caller, Http};
use nexus_tests::process::{Node, TIMEOUT, converge};
use nexus_tests::random::{Rng, env_number};
use serde_json::{Value, json};
use tokio::time::{Instant, interval, sleep, sleep_until, timeout_at};

const NODES: usize = 5;
/// The number of nodes that are killed in turn, beginning with the first leader.
const KILLED_NODES: usize = 3;
const AGENTS: usize = 100;
/// The length of the run, unless `NEXUS_TEST_MINUTES` is set.
const MINUTES: u64 = 60;
/// The shortest run that gets a verdict: snapshots are at least a minute apart.
const DURATION_MIN: Duration = Duration::from_secs(600);
/// The mean time between two turns of an agent.
const TURN_MILLIS: u64 = 20_000;
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
/// The number of samples from one kill to the next. The node is down for one interval.
const SAMPLES_PER_KILL: usize = 6;
/// The size of the large document, and its number of versions: 512 MiB in all.
const DOCUMENT_BYTES: usize = 256 << 10;
const DOCUMENT_WRITES: u32 = 2_048;
/// The number of rows for each node in the table; a multiple of three.
const PERIODS: u32 = 6;

/// A measured resource.
struct Resource {
    name: &'static str,
    /// The allowed growth from the second third of the run to the last.
    allowance: u64,
    /// Set for the disk, which is compared by its peak. The others are compared by their median.
    is_disk: bool,
}

/// The allowance for the disk is one cycle of the log, of which each third writes almost three.
const RESOURCES: [Resource; 4] = [
    Resource { name: "memory KiB", allowance: 8 << 10, is_disk: false },
    Resource { name: "disk KiB", allowance: 64 << 10, is_disk: true },
    Resource { name: "file handles", allowance: 16, is_disk: false },
    Resource { name: "threads", allowance: 4, is_disk: false },
];

/// The use of each of the [`RESOURCES`] by one node.
struct Sample {
    node: usize,
    elapsed: Duration,
    values: [u64; 4],
}

fn measure(node: &Node) -> [u64; 4] {
    let first_number = |text: &str| text.split_whitespace().next().unwrap().parse::<u64>().unwrap();
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    let field = |name: &str| first_number(status.split_once(name).unwrap().1);
    // `du` counts the hard links of snapshots once. It prints a total even if files vanish.
    let disk = Command::new("du").arg("-sk").arg(node.data()).output().unwrap();
    let disk = first_number(&String::from_utf8_lossy(&disk.stdout));
    let handles = std::fs::read_dir(format!("/proc/{}/fd", node.pid())).unwrap().count();
    [field("VmRSS:"), disk, u64::try_from(handles).unwrap(), field("Threads:")]
}

/// Returns a node's figure for each resource in a period.
fn summarize(samples: &[Sample], node: usize, from: Duration, to: Duration) -> [u64; 4] {
    std::array::from_fn(|resource| {
        let within =
            samples.iter().filter(|it| it.node == node && (from..to).contains(&it.elapsed));
        let mut values: Vec<u64> = within.map(|sample| sample.values[resource]).collect();
        values.sort_unstable();
        let is_disk = RESOURCES[resource].is_disk;
        let value = if is_disk { values.last() } else { values.get(values.len() / 2) };
        value.copied().unwrap_or_default()
    })
}

fn print_table(samples: &[Sample], duration: Duration) {
    let names = RESOURCES.map(|resource| format!("{:>14}", resource.name)).concat();
    eprintln!("Medians, and the peak of the disk:\n{:<16}{:>8}{names}", "node", "until s");
    for node in 0..NODES {
        let name =
            format!("{node}, {}", if node < KILLED_NODES { "killed" } else { "never killed" });
        for period in 0..PERIODS {
            let from = duration * period / PERIODS;
            let to = duration * (period + 1) / PERIODS;
            let values = summarize(samples, node, from, to).map(|value| format!("{value:>14}"));
            eprintln!("{name:<16}{:>8}{}", to.as_secs(), values.concat());
        }
    }
}

/// Describes each figure that grew by more than its allowance.
fn growth(samples: &[Sample], duration: Duration) -> Vec<String> {
    let mut grown = Vec::new();
    for node in 0..NODES {
        let second = summarize(samples, node, duration / 3, duration * 2 / 3);
        let last = summarize(samples, node, duration * 2 / 3, duration);
        for (resource, (second, last)) in RESOURCES.iter().zip(second.into_iter().zip(last)) {
            if (resource.is_disk || node >= KILLED_NODES) && last > second + resource.allowance {
                grown.push(format!("node {node}: {} grew from {second} to {last}", resource.name));
            }
        }
    }
    grown
}

#[test]
fn steady_growth_is_reported_and_a_sawtooth_is_not() {
    let run = |values: fn(u64) -> [u64; 4]| {
        let sample = |second| Sample {
            node: NODES - 1,
            elapsed: Duration::from_secs(second),
            values: values(second),
        };
        growth(&(0..3_600).map(sample).collect::<Vec<_>>(), Duration::from_secs(3_600))
    };
    assert_eq!(run(|second| [50_000 + second.min(900) * 30, second % 450 * 146, 90, 20]).len(), 0);
    assert_eq!(run(|second| [second * 10, second * 146, second / 30, second / 120]).len(), 4);
}

/// The state that the clients share.
struct Load {
    /// The HTTP client of each node that is running.
    endpoints: RefCell<Vec<Option<Http>>>,
    /// The number of calls with each result.
    results: RefCell<BTreeMap<String, u64>>,
    /// The first error that a kill does not explain.
    unexpected: RefCell<Option<String>>,
}

fn agent_name(agent: usize) -> String {
    format!("agent-{agent}")
}

impl Load {
    fn endpoint(&self, agent: usize) -> Option<Http> {
        self.endpoints.borrow()[agent % NODES].clone()
    }

    fn count(&self, what: &str, result: Result<Value, CallError>) -> Option<Value> {
        let kind = match &result {
            Ok(_) => "ok",
            Err(CallError::Lost(_)) => "no response",
            Err(error) => error.code(),
        };
        *self.results.borrow_mut().entry(kind.to_owned()).or_default() += 1;
        if let Err(error) = &result
            && !error.is_retryable()
        {
            self.unexpected.borrow_mut().get_or_insert_with(|| format!("{what}: {error}"));
        }
        result.ok()
    }

    async fn call(&self, agent: usize, tool: &str, args: Value) -> Option<Value> {
        let http = self.endpoint(agent)?;
        let caller = Caller::Codex(agent_name(agent));
        self.count(tool, http.call_as(&caller, tool, args, None).await)
    }

    async fn hook(&self, agent: usize, event: &str) {
        let Some(http) = self.endpoint(agent) else { return };
        let input =
            json!({"hook_event_name": event, "session_id": agent_name(agent), "cwd": "/src/app"});
        self.count(event, http.hook("codex", &input).await);
    }

    /// Waits for a notification, as the hook of an idle agent does.
    async fn wait(&self, agent: usize, turn: u64) {
        let Some(http) = self.endpoint(agent) else { return };
        let session = agent_name(agent);
        let waiter = format!("waiter-{turn}");
        let body =
            json!({"client": "codex", "sessionId": session, "kind": "idle", "waiter": waiter});
        match http.post("/api/wait", &body).await {
            // The client's timeout is shorter than a long poll.
            Err(CallError::Lost(_)) => {}
            result => _ = self.count("wait", result),
        }
    }

    /// Makes the calls of one random activity.
    async fn act(&self, agent: usize, rng: &mut Rng) -> Option<Value> {
        let text = format!("The build of commit {:x} passes; please review.", rng.below(u64::MAX));
        let (tool, args) = match rng.below(8) {
            0..=2 => {
                let to = (agent + 1 + usize::try_from(rng.below(10)).unwrap()) % AGENTS;
                ("send", json!({"to": Caller::Codex(agent_name(to)).id(), "text": text}))
            }
            3 => ("send_message", json!({"message": text})),
            4 => ("read_messages", json!({})),
            5 => ("peers", json!({})),
            6 => {
                let id = agent_name(agent);
                ("sync_global_doc", json!({"docId": id, "title": "Notes", "content": text}))
            }
            _ => {
                let task = self.call(agent, "create_task", json!({"title": text})).await?;
                let update = |status: &str| json!({"taskId": task["task_id"], "status": status});
                self.call(agent, "update_task", update("running")).await?;
                ("update_task", update("completed"))
            }
        };
        self.call(agent, tool, args).await
    }

    async fn run_agent(&self, agent: usize, mut rng: Rng) {
        sleep(Duration::from_millis(rng.below(TURN_MILLIS))).await;
        for turn in 0.. {
            let pause = Duration::from_millis(TURN_MILLIS / 2 + rng.below(TURN_MILLIS));
            let next = Instant::now() + pause;
            self.hook(agent, "UserPromptSubmit").await;
            self.call(agent, "read", json!({})).await;
            self.act(agent, &mut rng).await;
            self.hook(agent, "Stop").await;
            timeout_at(next, self.wait(agent, turn)).await.ok();
            sleep_until(next).await;
        }
    }

    /// Replaces a document with text that cannot be compressed, on a node that is never killed.
    async fn fill_log(&self, mut rng: Rng, duration: Duration) {
        let mut ticks = interval(duration.max(DURATION_MIN) / DOCUMENT_WRITES);
        for _ in 0..DOCUMENT_WRITES {
            ticks.tick().await;
            // Each number has eight bytes, and base32 turns five bytes into eight characters.
            let numbers = (0..DOCUMENT_BYTES * 5 / 64).map(|_| rng.below(u64::MAX).to_le_bytes());
            let content = BASE32_NOPAD.encode(&numbers.collect::<Vec<_>>().concat());
            let args = json!({"docId": "large", "title": "Large", "content": content});
            self.call(NODES - 1, "sync_global_doc", args).await;
        }
    }

    /// Samples the nodes until the time is over, and kills and restarts some meanwhile.
    async fn watch(&self, nodes: &mut [Node], duration: Duration) -> Vec<Sample> {
        let since = Instant::now();
        let mut samples = Vec::new();
        let mut rounds = 0_usize;
        while since.elapsed() < duration {
            for (at, node) in nodes.iter_mut().enumerate() {
                if let Some(output) = node.try_wait() {
                    panic!("{} exited by itself: {output}", node.name());
                }
                samples.push(Sample { node: at, elapsed: since.elapsed(), values: measure(node) });
            }
            rounds += 1;
            if !rounds.is_multiple_of(SAMPLES_PER_KILL) {
                sleep(SAMPLE_INTERVAL).await;
                continue;
            }
            let victim = (rounds / SAMPLES_PER_KILL - 1) % KILLED_NODES;
            self.endpoints.borrow_mut()[victim] = None;
            nodes[victim].kill();
            sleep(SAMPLE_INTERVAL).await;
            nodes[victim].start(&[]).await;
            self.endpoints.borrow_mut()[victim] = Some(nodes[victim].http().clone());
        }
        eprintln!("{} kills; calls: {:?}", rounds / SAMPLES_PER_KILL, self.results.borrow());
        samples
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes an hour; run it with ops/prove --soak"]
async fn resource_use_stays_flat() {
    let minutes = env_number("NEXUS_TEST_MINUTES").unwrap_or(MINUTES).max(1);
    let duration = Duration::from_secs(60 * minutes);
    let (mut rng, seed) = Rng::seeded();
    eprintln!("to repeat: ops/prove --soak --minutes {minutes} --seed {seed}");
    let mut nodes = vec![Node::bootstrap("desk-0").await];
    for at in 1..NODES {
        let node = Node::join(&format!("desk-{at}"), &nodes[0], &["--voter"]).await;
        nodes.push(node);
    }
    let endpoints = RefCell::new(nodes.iter().map(|node| Some(node.http().clone())).collect());
    let load = Load { endpoints, results: RefCell::default(), unexpected: RefCell::default() };
    for agent in 0..AGENTS {
        load.hook(agent, "SessionStart").await;
        load.call(agent, "set_profile", json!({"name": agent_name(agent)})).await;
    }

    let agents = join_all((0..AGENTS).map(|at| load.run_agent(at, Rng(rng.below(u64::MAX)))));
    let clients = Box::pin(async { tokio::join!(agents, load.fill_log(rng, duration)) });
    let samples = tokio::select! {
        samples = Box::pin(load.watch(&mut nodes, duration)) => samples,
        _ = clients => unreachable!("the agents never stop"),
    };

    print_table(&samples, duration);
    converge(&nodes.iter().collect::<Vec<_>>(), TIMEOUT).await;
    assert_eq!(load.unexpected.take(), None);
    let results = load.results.take();
    assert!(results["ok"] * 10 >= results.values().sum::<u64>() * 9, "too many calls failed");
    if duration < DURATION_MIN {
        eprintln!("no verdict: the run is shorter than {} s", DURATION_MIN.as_secs());
        return;
    }
    let grown = growth(&samples, duration);
    assert!(grown.is_empty(), "{grown:#?}");
    eprintln!("memory, disk, file handles and threads stayed flat");
}
