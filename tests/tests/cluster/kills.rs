//! Nodes are killed in turn under load, and no acknowledged write is lost, duplicated or reordered.
//!
//! 40 rounds, or as many as `NEXUS_TEST_ROUNDS` says; `NEXUS_TEST_SEED` repeats a run's choices.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_rt::{Backoff, Jobs};
use nexus_tests::call::{CallError, CallOptions, Http};
use nexus_tests::process::{Node, TIMEOUT, converge, three_voters};
use nexus_tests::random::{Rng, env_number};
use nexus_tests::wait;
use serde_json::json;
use tokio::time::Instant;

const ROUNDS: u64 = 40;
/// Writers that call again under the same request id until they are answered.
const RETRYING_WRITERS: usize = 4;
/// Writers that never call again: what was not answered may or may not be there.
const ONE_SHOT_WRITERS: usize = 2;
/// Calls of one instance: the log keeps at most 1,000 of its request ids in a day.
const CALLS: u64 = 900;
/// The timeout for all retries of one call, which covers several failovers in a row.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// The outcomes that the writers saw.
#[derive(Default)]
struct Ledger {
    /// Text → the number that the answer gave it.
    answered: Mutex<BTreeMap<String, u64>>,
    /// Texts that were sent once and not answered.
    unknown: Mutex<Vec<String>>,
    /// Texts that were refused with a code that says that nothing was done.
    refused: Mutex<Vec<String>>,
    /// Texts that were to wait for a majority on the node that took them.
    queued: Mutex<Vec<String>>,
    /// The number of retries.
    again: AtomicU64,
    stop: AtomicBool,
    /// The current HTTP client of each node.
    nodes: Mutex<Vec<Http>>,
    /// The first unexpected response.
    wrong: Mutex<Option<String>>,
}

impl Ledger {
    fn answers(&self) -> usize {
        self.answered.lock().unwrap().len()
    }

    fn node(&self, number: usize) -> Http {
        let nodes = self.nodes.lock().unwrap();
        nodes[number % nodes.len()].clone()
    }

    fn record(&self, text: String, message: &serde_json::Value) {
        if message["state"] == "queued-local" {
            return self.queued.lock().unwrap().push(text);
        }
        match message["messageId"].as_u64() {
            Some(id) => {
                self.answered.lock().unwrap().insert(text, id);
            }
            None => self.fail(format!("{text}: an answer without a number: {message}")),
        }
    }

    fn fail(&self, text: String) {
        self.wrong.lock().unwrap().get_or_insert(text);
        self.stop.store(true, Ordering::Release);
    }

    fn is_over(&self) -> bool {
        self.stop.load(Ordering::Acquire)
    }

    fn check(&self) {
        let wrong = self.wrong.lock().unwrap().clone();
        assert_eq!(wrong, None, "an answer that must never come");
    }
}

/// Writes messages, and retries each on the next node until it is acknowledged.
async fn retrying_writer(ledger: Arc<Ledger>, own: usize) {
    let mut at = own;
    for count in 0_u64.. {
        let instance = format!("patient-{own}-{}", count / CALLS);
        let text = format!("patient-{own} {count}");
        let request = format!("{instance}-{count}");
        let since = Instant::now();
        let mut backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(200));
        let mut last = String::new();
        loop {
            if since.elapsed() > RETRY_TIMEOUT {
                return ledger
                    .fail(format!("{text}: not answered in {RETRY_TIMEOUT:?}, last {last}"));
            }
            let who = CallOptions { instance: &instance, request: Some(&request) };
            let args = json!({"message": text});
            match ledger.node(at).call("send_message", args, who).await {
                Ok(message) => {
                    ledger.record(text, &message);
                    break;
                }
                // Another call of the same conversation may have moved it meanwhile.
                Err(failed) if failed.is_retryable() || failed.code() == "not_here" => {
                    ledger.again.fetch_add(1, Ordering::Relaxed);
                    last = failed.to_string();
                    at += 1;
                    tokio::time::sleep(backoff.next()).await;
                }
                Err(failed) => return ledger.fail(format!("{text}: {failed}")),
            }
        }
        if ledger.is_over() {
            return;
        }
    }
}

/// Writes messages without retrying, and records each outcome.
async fn one_shot_writer(ledger: Arc<Ledger>, own: usize) {
    let instance = format!("impatient-{own}");
    let mut backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(200));
    for count in 0_usize.. {
        if ledger.is_over() {
            return;
        }
        let text = format!("{instance} {count}");
        let who = CallOptions { instance: &instance, request: None };
        let args = json!({"message": text});
        // It stays where it is for a while, since a conversation that moves is registered anew.
        match ledger.node(own + count / 50).call("send_message", args, who).await {
            Ok(message) => {
                backoff.reset();
                ledger.record(text, &message);
            }
            Err(failed) => {
                let certain = failed.is_definite();
                match failed {
                    CallError::Refused { .. } if !failed.is_retryable() => {
                        return ledger.fail(format!("{text}: {failed}"));
                    }
                    CallError::Refused { .. } | CallError::Lost(_) => {}
                }
                let list = if certain { &ledger.refused } else { &ledger.unknown };
                list.lock().unwrap().push(text);
                tokio::time::sleep(backoff.next()).await;
            }
        }
    }
}

/// One round: some traffic, a kill, traffic without the dead node, its return.
async fn round(ledger: &Ledger, nodes: &mut [Node], rng: &mut Rng) -> Duration {
    let enough = ledger.answers() + usize::try_from(1 + rng.below(60)).unwrap();
    wait_for_acks(ledger, enough).await;
    let victim = usize::try_from(rng.below(3)).unwrap();
    nodes[victim].kill();
    let since = Instant::now();
    // Skip the responses that were in flight at the kill.
    let enough = ledger.answers() + RETRYING_WRITERS + ONE_SHOT_WRITERS + 1;
    wait_for_acks(ledger, enough).await;
    let gap = since.elapsed();
    nodes[victim].start(&[]).await;
    ledger.nodes.lock().unwrap()[victim] = nodes[victim].http().clone();
    wait::until("the node's return", TIMEOUT, async || nodes[victim].http().get("/ready").await)
        .await;
    gap
}

async fn wait_for_acks(ledger: &Ledger, enough: usize) {
    wait::until("more answers", TIMEOUT, async || {
        ledger.check();
        let answers = ledger.answers();
        if answers >= enough { Ok(()) } else { Err(format!("{answers} of {enough}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_writes_survive_kills_once_and_in_order() {
    let rounds = env_number("NEXUS_TEST_ROUNDS").unwrap_or(ROUNDS);
    let (mut rng, seed) = Rng::seeded();
    eprintln!(
        "to repeat: NEXUS_TEST_SEED={seed} NEXUS_TEST_ROUNDS={rounds} cargo test -p nexus-tests \
         --test cluster kills"
    );
    let mut nodes = three_voters(["one", "two", "three"]).await;
    let jobs = Jobs::new();
    let ledger = Arc::new(Ledger::default());
    *ledger.nodes.lock().unwrap() = nodes.iter().map(|node| node.http().clone()).collect();
    for own in 0..RETRYING_WRITERS {
        jobs.spawn("patient", retrying_writer(Arc::clone(&ledger), own));
    }
    for own in 0..ONE_SHOT_WRITERS {
        jobs.spawn("impatient", one_shot_writer(Arc::clone(&ledger), own));
    }
    let since = Instant::now();
    let mut gaps = Vec::new();
    for _ in 0..rounds {
        gaps.push(round(&ledger, &mut nodes, &mut rng).await);
    }
    ledger.stop.store(true, Ordering::Release);
    let left = jobs.shutdown(RETRY_TIMEOUT + TIMEOUT).await;
    assert!(left.is_empty(), "writers still wait for an answer: {left:?}");
    ledger.check();
    gaps.sort();
    let took = since.elapsed();
    let all: Vec<&Node> = nodes.iter().collect();
    for node in &nodes {
        wait::until("an empty outbox", TIMEOUT, async || {
            let queued = node.status().await["queued"].clone();
            if queued == 0 { Ok(()) } else { Err(queued) }
        })
        .await;
    }
    let digest = converge(&all, TIMEOUT).await;
    verify(&ledger, &nodes).await;
    eprintln!(
        "{rounds} rounds in {:.1} s: {} answered, {} sent again, {} queued, {} unknown, {} \
         refused; longest gap after a kill {} ms, median {} ms; content {digest}",
        took.as_secs_f32(),
        ledger.answers(),
        ledger.again.load(Ordering::Relaxed),
        ledger.queued.lock().unwrap().len(),
        ledger.unknown.lock().unwrap().len(),
        ledger.refused.lock().unwrap().len(),
        gaps.last().unwrap().as_millis(),
        gaps[gaps.len() / 2].as_millis(),
    );
}

/// Checks the writers' outcomes against each node's history.
async fn verify(ledger: &Ledger, nodes: &[Node]) {
    let first = nodes[0].http().history().await.unwrap();
    for node in &nodes[1..] {
        let other = node.http().history().await.unwrap();
        assert!(first == other, "{} and {} differ", nodes[0].name(), node.name());
    }
    let mut places: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for (place, message) in (1..).zip(&first) {
        assert_eq!(message["id"].as_u64(), Some(place), "a gap or a step back before {message}");
        places.entry(message["text"].as_str().unwrap()).or_default().push(place);
    }
    let answered = ledger.answered.lock().unwrap();
    for (text, id) in answered.iter() {
        assert_eq!(places.get(text.as_str()), Some(&vec![*id]), "{text} was answered as {id}");
    }
    let queued = ledger.queued.lock().unwrap();
    for text in queued.iter() {
        let times = places.get(text.as_str()).map_or(0, Vec::len);
        assert_eq!(times, 1, "{text} was to wait, and is there {times} times");
    }
    let unknown = ledger.unknown.lock().unwrap();
    for text in unknown.iter() {
        let times = places.get(text.as_str()).map_or(0, Vec::len);
        assert!(times <= 1, "{text} was sent once and is there {times} times");
    }
    for text in ledger.refused.lock().unwrap().iter() {
        assert!(!places.contains_key(text.as_str()), "{text} was refused and is there");
    }
    let known = answered.len() + queued.len() + unknown.len();
    assert!(places.len() <= known, "{} texts are there, {known} were written", places.len());
    // A writer that waits for each answer finds its messages in the order in which it wrote them.
    for own in 0..RETRYING_WRITERS {
        let mut last = 0;
        for count in 0_u64.. {
            let text = format!("patient-{own} {count}");
            // A message that was queued on a killed node arrives late.
            if queued.contains(&text) {
                continue;
            }
            let Some(id) = answered.get(&text) else { break };
            assert!(*id > last, "patient-{own} {count} is {id}, before {last}");
            last = *id;
        }
    }
}
