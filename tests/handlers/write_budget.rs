//! The work that one message causes in the state, from its call to its answer.
//!
//! The counts are exact, so any change shows here. Lower a budget when you can. To raise one, give
//! the reason in the commit, with the output of `ops/benchmark --only counts`.

use nexus_tests::api::mail::register;
use nexus_tests::api::{call, codex, instance};
use nexus_tests::call::Caller;
use serde_json::{Value, json};

use crate::node::Node;

/// The number of measured calls. Background jobs only add work, so the lowest counts are exact.
const CALLS: usize = 100;

/// The work on the state for one call.
#[derive(Debug, PartialEq, Eq)]
struct Work {
    /// Rows that are asked for by key.
    reads: u64,
    /// The reads that miss the row cache.
    lookups: u64,
    scans: u64,
    /// Rows that are written, including those that each batch has once.
    rows: u64,
}

async fn work_of(node: &Node, caller: &Caller, tool: &str, args: Value) -> Work {
    node.ignore_activity();
    let mut lowest = [u64::MAX; 4];
    for number in 0..CALLS {
        // The clock's row is written only if the time has moved on since the last entry.
        let tick = node.cluster().tick();
        while node.cluster().tick() <= tick + 1 {
            tokio::task::yield_now().await;
        }

        let before = node.cluster().state_counts();
        let id = format!("call-{number}");
        node.http().call_as(caller, tool, args.clone(), Some(&id)).await.unwrap();
        let after = node.cluster().state_counts();
        for (kind, lowest) in lowest.iter_mut().enumerate() {
            *lowest = (after[kind] - before[kind]).min(*lowest);
        }
    }
    let [reads, lookups, scans, rows] = lowest;
    Work { reads, lookups, scans, rows }
}

#[tokio::test]
async fn post_in_the_global_chat_keeps_its_budget() {
    let node = Node::bootstrap("desk").await;
    let work = work_of(&node, &instance("bot"), "send_message", json!({"message": "Hello"})).await;
    assert_eq!(work, Work { reads: 28, lookups: 1, scans: 0, rows: 9 });
}

#[tokio::test]
async fn direct_message_keeps_its_budget() {
    let node = Node::bootstrap("desk").await;
    register(&node, &codex("b"), "b").await;
    let message = json!({"to": "codex:b", "text": "Hello", "expectsReply": false});
    let work = work_of(&node, &codex("a"), "send", message).await;
    assert_eq!(work, Work { reads: 56, lookups: 7, scans: 2, rows: 15 });
}

#[tokio::test]
async fn post_in_a_meeting_keeps_its_budget() {
    let node = Node::bootstrap("desk").await;
    let started = call(&node, &codex("b"), "start_meeting", json!({"topic": "Budget"})).await;
    let meeting = &started["meetingId"];
    call(&node, &codex("a"), "join_meeting", json!({"meetingId": meeting})).await;
    let post = json!({"meetingId": meeting, "message": "Hello"});
    let work = work_of(&node, &codex("a"), "send_message", post).await;
    assert_eq!(work, Work { reads: 32, lookups: 1, scans: 1, rows: 10 });
}
