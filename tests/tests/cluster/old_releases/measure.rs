//! Measures the upgrade of three machines with many messages. The figures are printed, not checked.
//!
//! `NEXUS_TEST_MESSAGES` sets the number of messages.

use std::cell::Cell;
use std::time::Duration;

use futures::future::join_all;
use nexus_tests::api::{call, instance};
use nexus_tests::process::{Node, Setup, TIMEOUT, converge, start_voters};
use nexus_tests::random::env_number;
use nexus_tests::repos::NAMES;
use nexus_tests::wait;
use serde_json::{Value, json};

use super::writers::{Write, Writers};
use super::{Installation, last_release, upgrade, wait_until_settled};

const MESSAGES_DEFAULT: u64 = 1_000_000;
/// The number of clients that fill the chat, so that many messages share one sync of the disk.
const FILLERS: usize = 128;

/// Writes this many messages of about 100 bytes. A write that may have taken effect counts.
async fn fill(node: &Node, count: u64) {
    let remaining = Cell::new(count);
    let filler = async |number: usize| {
        let caller = instance(&format!("filler-{number}"));
        while let Some(left) = remaining.get().checked_sub(1) {
            remaining.set(left);
            let message = format!("Message {left}: {}", "the build is green again. ".repeat(3));
            let body = caller.body("send_message", &json!({"message": message}), None);
            wait::until("a message", TIMEOUT, async || {
                match node.http().post("/api/tools/call", &body).await {
                    Err(error) if error.is_definite() => Err(error),
                    Ok(_) | Err(_) => Ok(()),
                }
            })
            .await;
        }
    };
    join_all((0..FILLERS).map(filler)).await;
}

/// Returns the newest message of the chat, whose id is the number of messages.
async fn newest_message(node: &Node) -> Value {
    let reader = instance(&format!("reader-{}", node.name()));
    call(node, &reader, "read_messages", json!({"latest": true, "count": 1})).await["messages"][0]
        .take()
}

/// Returns the most resident memory of a node since it has restarted with today's binary.
fn peak_megabytes(node: &Node) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    let kibibytes: u64 = peak.trim_end_matches("kB").trim().parse().unwrap();
    kibibytes * 1_024 / 1_000_000
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement, which needs the binary of the last release, and Linux"]
async fn pause_and_memory_of_an_upgrade() {
    let installations = NAMES.map(|_| Installation::new(&last_release()));
    let nodes =
        [0, 1, 2].map(|at| Node::with(NAMES[at], installations[at].setup(Setup::default())));
    let [mut desk, mut lap, mut mini] = Box::pin(start_voters(nodes)).await;
    fill(&desk, env_number("NEXUS_TEST_MESSAGES").unwrap_or(MESSAGES_DEFAULT)).await;
    converge(&[&desk, &lap, &mini], TIMEOUT).await;
    let newest = newest_message(&desk).await;

    let writers = Writers::default();
    let folders = [&desk, &lap, &mini].map(|node| (node.name().to_owned(), node.data().to_owned()));
    let writing = folders.iter().map(|(name, data)| writers.run(name, data, Write::Task));
    let upgrading = async {
        writers.wait_for_progress("writes before the upgrade").await;
        installations[0].restart(&mut desk).await;
        for node in [&mut lap, &mut mini] {
            writers.wait_for_progress("writes between two upgrades").await;
            upgrade(node).await;
        }
        writers.wait_for_progress("writes after the upgrade").await;
        writers.stop();
    };
    tokio::join!(join_all(writing), Box::pin(upgrading));
    wait_until_settled(&[&desk, &lap, &mini]).await;

    let times = writers.acknowledgements();
    let pause: Duration = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap();
    eprintln!("messages: {}", newest["id"]);
    eprintln!("longest time without an acknowledged write on any machine: {pause:.1?}");
    for node in [&desk, &lap, &mini] {
        eprintln!("peak memory of {}: {} MB", node.name(), peak_megabytes(node));
    }

    for node in [&desk, &lap, &mini] {
        assert_eq!(newest_message(node).await["text"], newest["text"]);
        writers.assert_stored_once(node, Write::Task).await;
    }
}
