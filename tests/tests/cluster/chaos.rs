//! Random faults on several machines: sleep, shutdown, crashes and network loss, sometimes of a
//! majority. Meanwhile conversations exchange messages, which must arrive once and in order,
//! without intervention.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_rt::{Backoff, Jobs};
use nexus_tests::call::{Caller, Http};
use nexus_tests::process::{Node, TIMEOUT, converge, text};
use nexus_tests::random::{Rng, env_number};
use nexus_tests::udp_proxy::UdpProxy;
use nexus_tests::wait;
use serde_json::{Value, json};
use tokio::time::Instant;

/// The number of faults, unless `NEXUS_TEST_ROUNDS` is set.
const ROUNDS: u64 = 16;
/// The number of machines, unless `NEXUS_TEST_NODES` is set.
const NODES: u64 = 3;
/// The shortest pause between two messages of a conversation.
const PAUSE: Duration = Duration::from_millis(250);
/// The pause per round. A caller has 1,000 request ids a day and each message takes two, so a
/// longer run needs longer pauses.
const PAUSE_PER_ROUND: Duration = Duration::from_millis(16);
/// The most messages that a conversation writes.
const MESSAGES_MAX: usize = 450;
/// The timeout for all retries of one call. Every fault ends before that.
const RETRY_TIMEOUT: Duration = Duration::from_secs(90);

/// The messages that the conversations sent and read. There is one conversation on each machine.
struct Ledger {
    /// The current HTTP client of each node.
    nodes: Mutex<Vec<Http>>,
    /// From, to → how many messages were accepted.
    sent: Mutex<BTreeMap<(usize, usize), usize>>,
    /// From, to → the numbers of the messages that were read, in their order.
    read: Mutex<BTreeMap<(usize, usize), Vec<usize>>>,
    /// From, to, number → the message as it was read first.
    seen: Mutex<BTreeMap<(usize, usize, usize), String>>,
    queued: AtomicUsize,
    /// Set when the conversations should stop sending.
    is_stopping: AtomicBool,
    /// The first violation.
    wrong: Mutex<Option<String>>,
}

fn caller(own: usize) -> Caller {
    Caller::Codex(format!("c-{own}"))
}

impl Ledger {
    fn fail(&self, text: String) {
        self.wrong.lock().unwrap().get_or_insert(text);
    }

    /// Calls a tool on a conversation's own machine until that answers, as its client does.
    async fn call(&self, own: usize, tool: &str, args: Value, id: &str) -> Option<Value> {
        let since = Instant::now();
        let mut backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(500));
        loop {
            let http = self.nodes.lock().unwrap()[own].clone();
            match http.call_as(&caller(own), tool, args.clone(), Some(id)).await {
                Ok(answer) => return Some(answer),
                Err(failed) if failed.is_retryable() && since.elapsed() < RETRY_TIMEOUT => {
                    tokio::time::sleep(backoff.next()).await;
                }
                Err(failed) => {
                    self.fail(format!("c-{own}: {tool} {id}: {failed}"));
                    return None;
                }
            }
        }
    }

    /// Records the messages that a conversation read. A repeat must be marked `again`.
    fn record(&self, own: usize, answer: &Value, id: &str) {
        for message in answer["messages"].as_array().unwrap() {
            let words = text(&message["text"]);
            let parts: Vec<usize> = words.split(' ').map(|part| part.parse().unwrap()).collect();
            let mut read = self.read.lock().unwrap();
            let from = read.entry((parts[0], own)).or_default();
            let key = (parts[0], own, parts[1]);
            let now = format!("{id}: {message}");
            let first = self.seen.lock().unwrap().entry(key).or_insert(now.clone()).clone();
            if message.get("again").is_none() || !from.contains(&parts[1]) {
                if from.contains(&parts[1]) {
                    self.fail(format!("c-{own} read twice: {first}, then {now}"));
                }
                from.push(parts[1]);
            }
        }
    }

    /// Returns what has not been read yet.
    fn missing(&self) -> Vec<String> {
        let (sent, read) = (self.sent.lock().unwrap(), self.read.lock().unwrap());
        let came = |way| read.get(way).map_or(0, Vec::len);
        let late = sent.iter().filter(|(way, count)| came(way) < **count);
        late.map(|(way, count)| format!("{way:?}: {} of {count}", came(way))).collect()
    }
}

/// A conversation: writes to all others in turn, and reads what they write.
async fn converse(ledger: Arc<Ledger>, own: usize, all: usize, pause: Duration) {
    for round in 0..MESSAGES_MAX {
        if ledger.is_stopping.load(Ordering::Acquire) && ledger.missing().is_empty() {
            return;
        }
        if !ledger.is_stopping.load(Ordering::Acquire) {
            let to = (own + 1 + round % (all - 1)) % all;
            let count = ledger.sent.lock().unwrap().get(&(own, to)).copied().unwrap_or_default();
            let note = json!({"to": caller(to).id(), "text": format!("{own} {count}")});
            let Some(sent) = ledger.call(own, "send", note, &format!("s-{round}")).await else {
                return;
            };
            if sent["state"] == "queued-local" {
                ledger.queued.fetch_add(1, Ordering::Relaxed);
            }
            *ledger.sent.lock().unwrap().entry((own, to)).or_default() += 1;
        }
        let Some(read) = ledger.call(own, "read", json!({}), &format!("r-{round}")).await else {
            return;
        };
        // Without a majority, the same messages come again as long as they are unread.
        if read.get("cursorMoved").is_none() {
            ledger.record(own, &read, &format!("r-{round}"));
        }
        tokio::time::sleep(pause).await;
    }
}

/// Injects a random fault, recovers from it, and returns its description.
async fn inject_fault(
    ledger: &Ledger,
    nodes: &mut [Node],
    proxy: &UdpProxy,
    rng: &mut Rng,
) -> String {
    let count = u64::try_from(nodes.len()).unwrap();
    let at = usize::try_from(rng.below(count)).unwrap();
    let other = (at + 1) % nodes.len();
    let pause = Duration::from_millis(500 + rng.below(3_500));
    // Long enough that calls stop waiting for a quorum.
    let long = pause + Duration::from_secs(4);
    let name = nodes[at].name().to_owned();
    let what = match rng.below(6) {
        0 => {
            nodes[at].freeze();
            tokio::time::sleep(pause).await;
            nodes[at].thaw();
            "slept without a word"
        }
        1 => {
            nodes[at].freeze();
            nodes[other].freeze();
            tokio::time::sleep(long).await;
            nodes[at].thaw();
            tokio::time::sleep(pause).await;
            nodes[other].thaw();
            "and the next one slept without a word"
        }
        2 => {
            nodes[at].terminate().await;
            tokio::time::sleep(pause).await;
            nodes[at].start(&[]).await;
            "was shut down"
        }
        3 => {
            nodes[at].kill();
            tokio::time::sleep(pause).await;
            nodes[at].start(&[]).await;
            "lost its power"
        }
        4 => {
            nodes[at].kill();
            nodes[other].kill();
            tokio::time::sleep(long).await;
            nodes[other].start(&[]).await;
            tokio::time::sleep(pause).await;
            nodes[at].start(&[]).await;
            "and the next one lost their power"
        }
        _ => {
            proxy.isolate(at);
            tokio::time::sleep(pause).await;
            proxy.heal();
            "lost its network"
        }
    };
    for (place, node) in nodes.iter().enumerate() {
        ledger.nodes.lock().unwrap()[place] = node.http().clone();
    }
    format!("{name} {what}, {pause:?}")
}

#[tokio::test(flavor = "multi_thread")]
async fn random_faults_neither_lose_nor_duplicate_messages() {
    let rounds = env_number("NEXUS_TEST_ROUNDS").unwrap_or(ROUNDS);
    let all = usize::try_from(env_number("NEXUS_TEST_NODES").unwrap_or(NODES)).unwrap();
    let (mut rng, seed) = Rng::seeded();
    eprintln!(
        "to repeat: NEXUS_TEST_SEED={seed} NEXUS_TEST_ROUNDS={rounds} NEXUS_TEST_NODES={all} cargo \
         test -p nexus-tests --test cluster chaos"
    );
    let proxy = UdpProxy::new(all);
    let mut nodes: Vec<Node> = Vec::new();
    for at in 0..all {
        let mut node = Node::with(&format!("desk-{at}"), proxy.setup(at));
        match nodes.first() {
            Some(first) => node.join_via(first, &["--voter"]).await,
            None => drop(node.start(&[]).await),
        }
        nodes.push(node);
    }
    for (at, node) in nodes.iter().enumerate() {
        let name = json!({"name": format!("c{at}")});
        node.http().call_as(&caller(at), "set_profile", name, None).await.unwrap();
    }
    let ledger = Arc::new(Ledger {
        nodes: Mutex::new(nodes.iter().map(|node| node.http().clone()).collect()),
        sent: Mutex::default(),
        read: Mutex::default(),
        seen: Mutex::default(),
        queued: AtomicUsize::new(0),
        is_stopping: AtomicBool::new(false),
        wrong: Mutex::default(),
    });
    let pause = PAUSE.max(PAUSE_PER_ROUND * u32::try_from(rounds).unwrap());
    let jobs = Jobs::new();
    for own in 0..all {
        jobs.spawn("conversation", converse(Arc::clone(&ledger), own, all, pause));
    }
    for _ in 0..rounds {
        let what = inject_fault(&ledger, &mut nodes, &proxy, &mut rng).await;
        eprintln!("{what}");
        assert_eq!(*ledger.wrong.lock().unwrap(), None);
        tokio::time::sleep(Duration::from_millis(rng.below(1_500))).await;
    }
    ledger.is_stopping.store(true, Ordering::Release);
    wait::until("every message", TIMEOUT, async || {
        let missing = ledger.missing();
        if missing.is_empty() { Ok(()) } else { Err(missing.join("; ")) }
    })
    .await;
    assert!(jobs.shutdown(RETRY_TIMEOUT).await.is_empty(), "a conversation hangs");
    assert_eq!(*ledger.wrong.lock().unwrap(), None);
    for (way, read) in ledger.read.lock().unwrap().iter() {
        let expected: Vec<usize> = (0..ledger.sent.lock().unwrap()[way]).collect();
        assert_eq!(*read, expected, "{way:?}: each once, and in order");
    }
    let nodes: Vec<&Node> = nodes.iter().collect();
    converge(&nodes, TIMEOUT).await;
    let sent: usize = ledger.sent.lock().unwrap().values().sum();
    eprintln!("{sent} messages, {} of them queued", ledger.queued.load(Ordering::Relaxed));
}
