//! The tests: a search over seeds, seeds that once failed, and the known bugs.
//!
//! Each seed runs in a process of its own (`child`). `ops/prove` runs [`search`], and sets:
//!
//! | Variable | Meaning |
//! | --- | --- |
//! | `NEXUS_PROVE_SEED` | Run one seed and print its trace. `RUST_LOG` selects the nodes' logs. |
//! | `NEXUS_PROVE_FIRST` | The first seed of the search; 1 by default. |
//! | `NEXUS_PROVE_SEEDS` | The number of seeds. |
//! | `NEXUS_PROVE_STEP` | The distance between two seeds; 1 by default. |
//! | `NEXUS_PROVE_SECONDS` | The time after which no further seed begins. |
//! | `NEXUS_PROVE_BUG` | The name of a known bug to put back, such as `answer-before-sync`. |

mod child;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use nexus_rt::{KnownBug, lock};

use self::child::{Report, Run};

/// Seeds that found a fault. Any change to the product or the simulator may shift a seed's run, so
/// a fault should also get a directed test, or a script that provokes it in many seeds.
const KEPT_SEEDS: &[(&str, &[u64])] = &[
    ("retries spin after Raft has stopped", &[10, 14]),
    ("a leader sleeps while it makes itself the only voter", &[11, 12, 13, 21, 491]),
    ("openraft panics after its shutdown has timed out", &[1550]),
    ("a removal takes effect after the cluster seems healed", &[4574, 4965]),
    ("a request to install a snapshot, or its answer, is lost", &[6020, 9725]),
    ("a forwarded write is handled twice, and refused once", &[7397]),
    ("all voters are rolled back, and nobody says so", &[92]),
    ("a handover or its forecast ignores a change that has to wait", &[210, 501, 711, 840]),
    ("an election follows when a link becomes slow", &[432, 966]),
    ("a new leader's forecast counts on a machine that is offline", &[1536]),
    ("each late heartbeat on a slow link causes an election", &[1185, 1899]),
    ("a leader that knows of a fork gives the vote to a member that does not", &[1571]),
    ("a correction of the cluster's time shortens a trip", &[615]),
    ("the only voter copies a converted state, and applies an entry that only it has", &[7113]),
    ("the source of a conversion loses its vote before anybody has its state", &[14985]),
];

/// The number of seeds within which each known bug must be caught. Most need fewer than five.
const BUG_SEEDS_MAX: u64 = 60;
/// The number of failed seeds at which a search ends.
const FAILURES_MAX: usize = 20;
/// The number of seeds between two lines of progress.
const PROGRESS_SEEDS: u64 = 250;
/// The number of seeds from which a search must have raised every required counter.
const COVERAGE_SEEDS_MIN: u64 = 200;
/// The events without which a search proves little.
const REQUIRED_COUNTERS: [&str; 34] = [
    "writes",
    "reads",
    "stale reads",
    "unknown outcomes",
    "elections",
    "logs truncated",
    "unsynced log lost",
    "snapshots installed",
    "sole vote handed over",
    "voters shrunk to one",
    "second copies",
    "writes beside sleepers",
    "writes after a cut handover",
    "short outages",
    "dark wakes of a voter",
    "dark wakes without a vote",
    "steps of two",
    "steps of three",
    "forecasts of an outage",
    "forecasts of a move",
    "forecasts of a wait",
    "trips with the vote",
    "trips cut at the start",
    "trips without the vote",
    "actions queued",
    "removals",
    "batch passed",
    "colleague pushed",
    "pull request merged",
    "key repeated",
    "plan confirmed",
    "schedule fired",
    "forks found",
    "old folders found",
];

#[expect(clippy::disallowed_methods, reason = "`ops/prove` passes its options this way")]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn number(name: &str) -> Option<u64> {
    let parse = |text: String| text.parse().unwrap_or_else(|_| panic!("invalid {name} {text:?}"));
    variable(name).map(parse)
}

/// Returns a bug's name on the command line.
fn name_of(bug: KnownBug) -> String {
    let dashed = |letter: char| letter.is_uppercase().then_some('-').into_iter().chain([letter]);
    format!("{bug:?}").chars().flat_map(dashed).skip(1).collect::<String>().to_lowercase()
}

fn chosen_bug() -> Option<KnownBug> {
    let name = variable("NEXUS_PROVE_BUG")?;
    let bug = KnownBug::ALL.into_iter().find(|bug| name_of(*bug) == name);
    let names = KnownBug::ALL.map(name_of).join(", ");
    Some(bug.unwrap_or_else(|| panic!("unknown bug {name:?}: use one of {names}")))
}

/// The results of a search so far.
#[derive(Default)]
struct Totals {
    seeds: u64,
    failures: Vec<String>,
    counters: BTreeMap<String, u64>,
}

impl Totals {
    fn add(&mut self, result: Result<Report, String>) {
        self.seeds += 1;
        match result {
            Ok(report) => {
                for (name, count) in report.counters {
                    *self.counters.entry(name).or_default() += count;
                }
            }
            Err(failure) => {
                println!("{failure}\n");
                self.failures.push(failure);
            }
        }
        if self.seeds.is_multiple_of(PROGRESS_SEEDS) {
            println!("{} seeds so far, {} failed", self.seeds, self.failures.len());
        }
    }
}

#[test]
#[ignore = "run by ops/prove"]
#[expect(clippy::disallowed_methods, reason = "the limit of a search is real time")]
fn search() {
    let bug = chosen_bug();
    if let Some(seed) = number("NEXUS_PROVE_SEED") {
        Run { seed, bug, prints: true }.start().unwrap_or_else(|failure| panic!("{failure}"));
        return;
    }
    let count = number("NEXUS_PROVE_SEEDS");
    let seconds = number("NEXUS_PROVE_SECONDS");
    let limit = seconds.or(count.is_none().then_some(60)).map(Duration::from_secs);
    let first = number("NEXUS_PROVE_FIRST").unwrap_or(1);
    let step = number("NEXUS_PROVE_STEP").unwrap_or(1);
    let seeds = Mutex::new((0..count.unwrap_or(u64::MAX)).map(|number| first + number * step));
    let begun = Instant::now();
    let totals = Mutex::new(Totals::default());
    let next_seed = || {
        let failures_max = if bug.is_some() { 1 } else { FAILURES_MAX };
        let is_over = limit.is_some_and(|limit| begun.elapsed() >= limit)
            || lock(&totals).failures.len() >= failures_max;
        if is_over { None } else { lock(&seeds).next() }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some(seed) = next_seed() {
                    let result = Run { seed, bug, prints: false }.start();
                    lock(&totals).add(result);
                }
            });
        }
    });
    let Totals { seeds, failures, counters } = totals.into_inner().unwrap();
    counters.iter().for_each(|(name, count)| println!("{count:>10} {name}"));
    let seconds = begun.elapsed().as_secs();
    println!("{seeds} seeds from {first} in {seconds} s, {} failed", failures.len());
    assert!(failures.is_empty(), "{}", failures[0]);
    let covers_all = bug.is_none() && step == 1 && seeds >= COVERAGE_SEEDS_MIN;
    if covers_all {
        for name in REQUIRED_COUNTERS {
            assert!(counters.contains_key(name), "no seed has reached {name:?}");
        }
    }
}

#[test]
fn a_seed_gives_the_same_trace_with_and_without_logs() {
    let hash = |seed, prints| Run { seed, bug: None, prints }.start().unwrap().hash;
    for seed in 1..=number("NEXUS_PROVE_SEEDS").unwrap_or(12) {
        assert_eq!(hash(seed, false), hash(seed, true), "seed {seed}");
    }
}

#[test]
fn kept_seeds_pass() {
    for (fault, seeds) in KEPT_SEEDS {
        for &seed in *seeds {
            let run = Run { seed, bug: None, prints: false };
            run.start().unwrap_or_else(|why| panic!("{why}\nthis seed once found that {fault}"));
        }
    }
}

/// Checks that one of the first seeds breaks an invariant while a bug is on.
fn assert_caught(bug: KnownBug, invariant: &str) {
    let failure = |seed| Run { seed, bug: Some(bug), prints: false }.start().err();
    let caught = (1..=BUG_SEEDS_MAX).filter_map(failure).find(|why| why.contains(invariant));
    println!("{}", caught.unwrap_or_else(|| panic!("{bug:?} has not broken {invariant:?}")));
}

#[test]
fn answering_before_the_sync_is_caught() {
    assert_caught(KnownBug::AnswerBeforeSync, "durability");
}

#[test]
fn a_read_without_a_quorum_is_caught() {
    assert_caught(KnownBug::ReadWithoutQuorum, "linearizability");
}

#[test]
fn a_retry_under_a_new_id_is_caught() {
    assert_caught(KnownBug::RetryWithNewId, "one effect per request id");
}

#[test]
fn a_snapshot_without_request_records_is_caught() {
    assert_caught(KnownBug::SnapshotWithoutRequests, "equal digests");
}

#[test]
fn a_reused_node_id_is_caught() {
    assert_caught(KnownBug::ReusedNodeId, "unique node ids");
}

#[test]
fn a_ref_that_moves_before_its_objects_is_caught() {
    assert_caught(KnownBug::RefBeforeObjects, "a moved ref has its copies");
}

#[test]
fn reducing_the_voters_at_the_first_sleep_is_caught() {
    assert_caught(KnownBug::EarlyReduction, "any two of three machines write");
}

#[test]
fn counting_a_dark_wake_as_a_wake_is_caught() {
    assert_caught(KnownBug::AwakeInDarkWake, "a dark wake gives no vote and no task");
}

#[test]
fn a_write_after_a_rollback_is_caught() {
    assert_caught(KnownBug::UncomparedHistories, "no write after a rollback");
}
