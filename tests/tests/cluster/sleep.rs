//! Sleep with notice: systemd-logind tells the node, which lets the others continue without it.
#![cfg(target_os = "linux")]

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nexus_tests::call::CallOptions;
use nexus_tests::network::Network;
use nexus_tests::process::{Node, Setup, TIMEOUT, text};
use nexus_tests::{SystemBus, command, skip, wait};
use serde_json::{Value, json};
use tokio::time::Instant;

/// A node on a machine of its own, which has a bus.
async fn node(name: &str, folder: &Path, inviter: Option<&Node>) -> Option<(Node, SystemBus)> {
    node_with(name, folder, inviter, Setup::default()).await
}

async fn node_with(
    name: &str,
    folder: &Path,
    inviter: Option<&Node>,
    setup: Setup,
) -> Option<(Node, SystemBus)> {
    std::fs::create_dir_all(folder).unwrap();
    let bus = SystemBus::start(folder).await?;
    let variables = vec![bus.variable()];
    let mut node = Node::with(name, Setup { variables, ..setup });
    match inviter {
        Some(inviter) => node.join_via(inviter, &["--voter"]).await,
        None => drop(node.start(&[]).await),
    }
    bus.wait_for_inhibitor().await;
    Some((node, bus))
}

async fn say(node: &Node, words: &str) {
    let who = CallOptions { instance: "writer", request: None };
    node.http().call("send_message", json!({"message": words}), who).await.unwrap();
}

/// Waits until a node shows another one in a state.
async fn shows(node: &Node, name: &str, state: &str) {
    wait::until(&format!("{name} {state}"), TIMEOUT, async || {
        let status = node.status().await;
        let members = status["members"].as_array().cloned().unwrap_or_default();
        let is = |member: &Value| member["name"] == name && member["state"] == state;
        if members.iter().any(is) { Ok(()) } else { Err(format!("{status:#}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn either_of_two_machines_can_sleep() {
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let Some(one) = node("one", &folder.path().join("one"), None).await else {
        return skip("machines that sleep", "dbus-daemon is missing");
    };
    let two = node("two", &folder.path().join("two"), Some(&one.0)).await.unwrap();
    say(&one.0, "both are awake").await;
    let mut goes = &one;
    let mut stays = &two;
    for round in 0..4 {
        wait::until("a second copy", TIMEOUT, async || {
            let status = stays.0.status().await;
            let warnings = status["warnings"].to_string();
            if warnings.contains("are stored only on") {
                Err(format!("{status:#}"))
            } else {
                Ok(())
            }
        })
        .await;
        goes.1.suspend().await;
        goes.0.freeze();
        say(&stays.0, &format!("round {round}")).await;
        shows(&stays.0, goes.0.name(), "asleep").await;
        goes.0.thaw();
        goes.1.wake_up().await;
        shows(&stays.0, goes.0.name(), "up").await;
        std::mem::swap(&mut goes, &mut stays);
    }
    assert_eq!(one.0.http().history().await.unwrap().len(), 5);
}

/// A Mac runs its processes during a sleep, and announces neither that nor the next sleep.
#[tokio::test(flavor = "multi_thread")]
async fn dark_wake_does_not_take_the_vote_back() {
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let Some((mac, bus)) = node("mac", &folder.path().join("mac"), None).await else {
        return skip("machines that sleep", "dbus-daemon is missing");
    };
    let (lap, _bus) = node("lap", &folder.path().join("lap"), Some(&mac)).await.unwrap();
    say(&lap, "both are awake").await;
    bus.suspend().await;
    mac.freeze();
    shows(&lap, "mac", "asleep").await;

    // The dark wake outlasts the ten seconds after which an announcement expires.
    mac.thaw();
    let begun = Instant::now();
    while begun.elapsed() < Duration::from_secs(13) {
        let status = mac.status().await;
        let members = status["members"].as_array().unwrap();
        let is_back = status["leader"] == "mac" || members[0]["state"] == "up";
        assert!(status["stale"] == true || !is_back, "{status:#}");
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    mac.freeze();
    let answer = write_one(&lap, "after the dark wake").await.unwrap();
    assert!(answer["messageId"].is_u64(), "{answer}");

    mac.thaw();
    bus.wake_up().await;
    wait::until("the vote's return", TIMEOUT, async || {
        let status = lap.status().await;
        if status["leader"] == "mac" { Ok(()) } else { Err(status) }
    })
    .await;
}

/// The messages that were acknowledged or queued.
#[derive(Default)]
struct Written {
    answered: Mutex<Vec<String>>,
    queued: Mutex<Vec<String>>,
    is_over: AtomicBool,
}

/// Writes one message after the other on a machine, as a script there does.
async fn write(node: &Node, written: &Written) {
    for number in 0.. {
        if written.is_over.load(Ordering::Acquire) {
            return;
        }
        let words = format!("{} {number}", node.name());
        if let Some(answer) = write_one(node, &words).await {
            let told =
                if answer["messageId"].is_u64() { &written.answered } else { &written.queued };
            told.lock().unwrap().push(words);
        }
    }
}

/// Writes a message. Returns `None` if the outcome is unknown because the machine slept.
async fn write_one(node: &Node, words: &str) -> Option<Value> {
    let args = json!({"message": words}).to_string();
    let ended = node.nexus(&["call", "send_message", &args, "--instance", node.name()]).await;
    (ended.code() == 0).then(|| ended.json())
}

/// Returns the leader, and then the other node.
async fn leader_first(pair: [&(Node, SystemBus); 2]) -> [&(Node, SystemBus); 2] {
    let [one, two] = pair;
    let leader = wait::until("a machine that decides, and a copy", TIMEOUT, async || {
        let here = one.0.status().await;
        let there = two.0.status().await;
        let is_well = here["leader"] == there["leader"] && here["leader"].is_string();
        let up = here["members"].as_array().unwrap().iter().all(|it| it["state"] == "up");
        let is_safe = !here["warnings"].to_string().contains("are stored only on");
        if is_well && up && is_safe { Ok(text(&here["leader"])) } else { Err(format!("{here:#}")) }
    })
    .await;
    if one.0.name() == leader { [one, two] } else { [two, one] }
}

/// Suspends each machine with and without notice, and checks whether the other can still write.
async fn sleep_and_wake(pair: [&(Node, SystemBus); 2]) {
    for _ in 0..2 {
        let [goes, stays] = leader_first(pair).await;
        goes.1.suspend().await;
        goes.0.freeze();
        let answer = write_one(&stays.0, "with notice").await.unwrap();
        assert!(answer["messageId"].is_u64(), "the other one goes on: {answer}");
        goes.0.thaw();
        goes.1.wake_up().await;
    }
    let [decides, other] = leader_first(pair).await;
    let shown = decides.0.nexus(&["status"]).await.success().stdout;
    let said = format!("Writes stop only if {} goes offline unexpectedly", decides.0.name());
    assert!(shown.contains(&said), "{shown}");
    other.0.freeze();
    let answer = write_one(&decides.0, "may go at any time").await.unwrap();
    assert!(answer["messageId"].is_u64(), "{answer}");
    other.0.thaw();
    let [decides, other] = leader_first(pair).await;
    decides.0.freeze();
    let answer = write_one(&other.0, "only with notice").await.unwrap();
    assert_eq!(answer["state"], "queued-local", "{answer}");
    // The background writer queues messages too.
    wait::until("more that wait", TIMEOUT, async || {
        let queued = other.0.status().await["queued"].clone();
        if queued.as_u64() > Some(1) { Ok(()) } else { Err(queued) }
    })
    .await;
    decides.0.thaw();
    leader_first(pair).await;
}

/// Returns how often each message is there.
async fn message_counts(node: &Node) -> BTreeMap<String, usize> {
    let mut times = BTreeMap::new();
    let mut last = json!(0);
    loop {
        let args = json!({"afterId": last, "count": 500}).to_string();
        let read = node.nexus(&["call", "read_messages", &args]).await.success().json();
        let messages = read["messages"].as_array().unwrap();
        let Some(newest) = messages.last() else { return times };
        last = newest["id"].clone();
        for message in messages {
            *times.entry(text(&message["text"])).or_default() += 1;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_machines_lose_nothing_to_sleep_or_a_lost_disk() {
    let mut network = match Network::new('z') {
        Ok(network) => network,
        Err(why) => return skip("network namespaces, which need root and ip", why),
    };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let mut setup = |number| Setup {
        namespace: Some(network.host(number).unwrap()),
        arguments: Vec::new(),
        ..Setup::default()
    };
    let here = setup(1);
    let there = setup(2);
    let Some(one) = node_with("one", &folder.path().join("one"), None, here).await else {
        return skip("machines that sleep", "dbus-daemon is missing");
    };
    let two = node_with("two", &folder.path().join("two"), Some(&one.0), there).await.unwrap();
    let written = Written::default();
    let cycles = async {
        sleep_and_wake([&one, &two]).await;
        written.is_over.store(true, Ordering::Release);
    };
    tokio::join!(write(&one.0, &written), write(&two.0, &written), cycles);
    for (node, _bus) in [&one, &two] {
        wait::until("an empty outbox", TIMEOUT, async || {
            let status = node.status().await;
            if status["queued"] == 0 { Ok(()) } else { Err(status) }
        })
        .await;
    }

    // The leader is lost together with its disk.
    let is_one = leader_first([&one, &two]).await[0].0.name() == "one";
    let (mut lost, mut left) = if is_one { (one, two) } else { (two, one) };
    lost.0.kill();
    left.0.terminate().await;
    let recovered = left.0.nexus(&["recover", "--yes"]).await.success();
    assert!(recovered.stdout.contains("Created a new cluster from"), "{recovered}");
    left.0.start(&[]).await;
    let answered = written.answered.into_inner().unwrap();
    let queued = written.queued.into_inner().unwrap();
    assert!(answered.len() > 20 && !queued.is_empty(), "{answered:?} {queued:?}");
    let times = message_counts(&left.0).await;
    for words in answered.iter().chain(queued.iter()) {
        assert_eq!(times.get(words), Some(&1), "{words}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn link_cut_after_the_sleep_signal_loses_nothing_and_heals() {
    let mut network = match Network::new('Z') {
        Ok(network) => network,
        Err(why) => return skip("network namespaces, which need root and ip", why),
    };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let [here, there] = [1, 2].map(|number| Setup {
        namespace: Some(network.host(number).unwrap()),
        arguments: Vec::new(),
        ..Setup::default()
    });
    let Some(one) = node_with("one", &folder.path().join("one"), None, here).await else {
        return skip("machines that sleep", "dbus-daemon is missing");
    };
    let two = node_with("two", &folder.path().join("two"), Some(&one.0), there).await.unwrap();
    for (node, _bus) in [&one, &two] {
        write_one(node, "both are awake").await.unwrap();
    }
    for millis in [500, 50, 0] {
        let leader = one.0.status().await["leader"].clone();
        let (goes, stays, port) = if leader == "one" { (&one, &two, 1) } else { (&two, &one, 2) };
        goes.1.wait_for_inhibitor().await;
        let cut = async {
            tokio::time::sleep(Duration::from_millis(millis)).await;
            network.unplug(port);
        };
        tokio::join!(goes.1.suspend(), cut);
        goes.0.freeze();
        // This machine's speed decides the race. The simulator checks that the vote moves in time.
        let has_vote = stays.0.status().await["leader"] == stays.0.name();
        let words = format!("cut after {millis} ms");
        let answer = write_one(&stays.0, &words).await.unwrap();
        let is_queued = !has_vote && answer["state"] == "queued-local";
        assert!(answer["messageId"].is_u64() || is_queued, "{words}: {answer}");

        goes.0.thaw();
        goes.1.wake_up().await;
        network.plug_in(port);
        wait::until("a write after waking", TIMEOUT, async || {
            let answer = write_one(&goes.0, "awake again").await.unwrap_or_default();
            if answer["messageId"].is_u64() { Ok(()) } else { Err(answer) }
        })
        .await;
        wait::until("the message, once", TIMEOUT, async || {
            let counts = message_counts(&goes.0).await;
            if counts.get(&words) == Some(&1) { Ok(()) } else { Err(format!("{counts:?}")) }
        })
        .await;
        shows(&stays.0, goes.0.name(), "up").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn setup_prints_the_sleep_script_alone() {
    let node = Node::with("one", Setup::default());
    let printed = node.nexus(&["setup", "--sleep-script"]).await.success().stdout;
    assert_eq!(printed, include_str!("../../../node/handout/pre-down.sh"));
}
