//! Concurrent claims of one task on three nodes, during network partitions: one claim wins, and all
//! others are told the winner.
//!
//! 40 rounds, or as many as `NEXUS_TEST_CLAIMS` says; `NEXUS_TEST_SEED` repeats a run's choices.

use std::time::Duration;

use nexus_tests::call::Caller;
use nexus_tests::process::{Node, TIMEOUT, converge, text};
use nexus_tests::random::{Rng, env_number};
use nexus_tests::udp_proxy::UdpProxy;
use nexus_tests::wait;
use serde_json::{Value, json};
use tokio::time::Instant;

const ROUNDS: u64 = 40;
/// The number of callers on each node.
const CALLERS: usize = 2;
/// Calls of one conversation: the log keeps at most 1,000 of its request ids in a day.
const CALLS: u64 = 400;
/// Rounds from one cut to the next, at most.
const ROUNDS_BETWEEN: u64 = 40;
/// The longest delay from the claims to a partition. Most claims finish within it.
const DELAY_MILLIS_MAX: u64 = 40;
/// The longest partition, which outlasts an election.
const LENGTH_MILLIS_MAX: u64 = 2_500;

/// The network fault of one round.
#[derive(Debug, Clone, Copy)]
enum Partition {
    /// A node alone.
    Alone(usize),
    /// Two nodes, which both reach the third.
    Between(usize, usize),
}

impl Partition {
    fn chosen(rng: &mut Rng) -> Self {
        let at = usize::try_from(rng.below(3)).unwrap();
        if rng.below(3) == 0 { Partition::Between(at, (at + 1) % 3) } else { Partition::Alone(at) }
    }

    fn make(self, proxy: &UdpProxy) {
        match self {
            Partition::Alone(at) => proxy.isolate(at),
            Partition::Between(one, other) => proxy.partition(one, other),
        }
    }
}

/// A caller, and the node that it uses.
struct Claimer {
    node: usize,
    caller: Caller,
    name: String,
}

/// Calls under one request id until it is answered or refused for good; returns the result, or the
/// text of the refusal.
async fn call_with_retry(
    node: &Node,
    by: &Caller,
    (tool, args): (&str, &Value),
    request: &str,
) -> Result<Value, String> {
    wait::until("the end of a call", 2 * TIMEOUT, async || {
        match node.http().call_as(by, tool, args.clone(), Some(request)).await {
            Ok(result) => Ok(Ok(result)),
            Err(failed) if failed.is_retryable() => Err(failed),
            Err(failed) => Ok(Err(failed.to_string())),
        }
    })
    .await
}

/// Makes callers whose request ids are all unused, and lets the cluster know them.
async fn claimers(nodes: &[Node; 3], generation: u64) -> Vec<Claimer> {
    let mut all = Vec::new();
    for at in 0..nodes.len() * CALLERS {
        let node = at % nodes.len();
        let name = format!("worker-{at}-{generation}");
        let caller = Caller::Codex(name.clone());
        let args = json!({"name": name});
        let named = call_with_retry(&nodes[node], &caller, ("set_profile", &args), &name).await;
        assert_eq!(named.unwrap()["profile"]["name"], name.as_str());
        all.push(Claimer { node, caller, name });
    }
    all
}

/// One round: a task, and all that claim it; returns who won, as a place in the list.
async fn round(
    nodes: &[Node; 3],
    proxy: &UdpProxy,
    claimers: &[Claimer],
    number: u64,
    cut: Option<(Partition, Duration, Duration)>,
) -> usize {
    let maker = &claimers[usize::try_from(number).unwrap() % claimers.len()];
    let make = json!({});
    let request = format!("make-{number}");
    let make = ("create_task", &make);
    let made = call_with_retry(&nodes[maker.node], &maker.caller, make, &request).await;
    let task = text(&made.unwrap()["task_id"]);
    let args = json!({"taskId": task, "status": "running", "expected_status": "pending"});
    let request = format!("claim-{number}");
    let network = async {
        if let Some((cut, after, length)) = cut {
            tokio::time::sleep(after).await;
            cut.make(proxy);
            tokio::time::sleep(length).await;
            proxy.heal();
        }
    };
    let claim = |at: usize| {
        let Claimer { node, caller, .. } = &claimers[at];
        call_with_retry(&nodes[*node], caller, ("update_task", &args), &request)
    };
    let (a, b, c, d, e, f, ()) =
        tokio::join!(claim(0), claim(1), claim(2), claim(3), claim(4), claim(5), network);
    let ends = [a, b, c, d, e, f];
    let winners: Vec<usize> = (0..ends.len()).filter(|at| ends[*at].is_ok()).collect();
    let [winner] = winners.as_slice() else { panic!("round {number}, {cut:?}: {ends:#?}") };
    let Claimer { caller, name, .. } = &claimers[*winner];
    let told = format!("task {task}: is running, set by {name} ({}), updated_at ", caller.id());
    for end in &ends {
        match end {
            Ok(task) => assert_eq!(task["updated_by"], caller.id(), "round {number}: {task}"),
            Err(said) => {
                assert!(said.starts_with("409 "), "round {number}, {cut:?}: {said}");
                assert!(said.contains(&told), "round {number}, {cut:?}: no {told:?} in {said}");
            }
        }
    }
    *winner
}

#[tokio::test(flavor = "multi_thread")]
async fn one_claim_wins_under_network_partitions() {
    let rounds = env_number("NEXUS_TEST_CLAIMS").unwrap_or(ROUNDS);
    let (mut rng, seed) = Rng::seeded();
    eprintln!(
        "to repeat: NEXUS_TEST_SEED={seed} NEXUS_TEST_CLAIMS={rounds} cargo test -p nexus-tests \
         --test cluster claims"
    );
    let proxy = UdpProxy::new(3);
    let mut nodes: [Node; 3] =
        std::array::from_fn(|at| Node::with(["one", "two", "three"][at], proxy.setup(at)));
    nodes[0].start(&[]).await;
    let [first, others @ ..] = &mut nodes;
    for node in others {
        node.join_via(first, &["--voter"]).await;
    }
    wait::until("three voters", TIMEOUT, async || {
        let status = nodes[1].status().await;
        let members = status["members"].as_array().into_iter().flatten();
        let voters = members.filter(|member| member["role"] == "voter").count();
        if voters == 3 { Ok(()) } else { Err(format!("{status:#}")) }
    })
    .await;
    // Check that the proxy really partitions, or the rest proves nothing.
    let is_ready = async || nodes[2].http().get("/ready").await;
    proxy.isolate(2);
    wait::until("a node that is cut off", TIMEOUT, async || {
        let ready = is_ready().await;
        if ready.is_err() { Ok(()) } else { Err(format!("{ready:?}")) }
    })
    .await;
    proxy.heal();
    wait::until("a node that is back", TIMEOUT, is_ready).await;
    let since = Instant::now();
    let mut cuts = 0_u64;
    let mut next_cut = 0_u64;
    let mut longest = Duration::ZERO;
    let mut won = [0_u64; 3];
    let mut all = Vec::new();
    for number in 0..rounds {
        if number % CALLS == 0 {
            all = claimers(&nodes, number / CALLS).await;
        }
        let cut = (number >= next_cut).then(|| {
            next_cut = number + 1 + rng.below(ROUNDS_BETWEEN.min(rounds / 4 + 1));
            let after = Duration::from_millis(rng.below(DELAY_MILLIS_MAX));
            let length = Duration::from_millis(100 + rng.below(LENGTH_MILLIS_MAX));
            (Partition::chosen(&mut rng), after, length)
        });
        cuts += u64::from(cut.is_some());
        let begun = Instant::now();
        let winner = round(&nodes, &proxy, &all, number, cut).await;
        longest = longest.max(begun.elapsed());
        won[all[winner].node] += 1;
        if (number + 1) % 500 == 0 {
            let took = since.elapsed().as_secs_f32();
            eprintln!("{} rounds, {cuts} cuts in {took:.0} s", number + 1);
        }
    }
    // All nodes agree on every task and its owner.
    converge(&[&nodes[0], &nodes[1], &nodes[2]], TIMEOUT).await;
    eprintln!(
        "{rounds} rounds of {} claims, {cuts} of them under a cut, in {:.1} s, the longest {:.1} \
         s: each won by one, by node {won:?}",
        all.len(),
        since.elapsed().as_secs_f32(),
        longest.as_secs_f32(),
    );
}
