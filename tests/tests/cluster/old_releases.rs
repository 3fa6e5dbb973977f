//! Real nodes of earlier releases upgrade with the manual's commands: `nexus restart` on the first
//! machine, `nexus upgrade` on the others, and `nexus status`.
//!
//! `ops/test --upgrade` builds the last release, and runs its tests. `--releases` runs them all.

mod measure;
mod rolling;
mod writers;

use std::net::TcpListener;
use std::path::{Path, PathBuf};

use nexus_tests::call::Caller;
use nexus_tests::process::{Node, Setup, TIMEOUT, converge, text};
use nexus_tests::udp_proxy::claim_ports;
use nexus_tests::{command, wait};
use serde_json::{Value, json};

use crate::old_data::{releases, wait_for_empty_outbox};

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn last_release() -> String {
    releases().pop().unwrap()
}

/// A machine's own copy of an earlier release, and a cluster port that stays over restarts.
#[derive(Debug)]
struct Installation {
    folder: tempfile::TempDir,
    address: String,
    _claim: Vec<TcpListener>,
}

impl Installation {
    fn new(release: &str) -> Self {
        let built = command::installed("NEXUS_TEST_RELEASES", "releases").unwrap();
        let built = built.join(release).join("nexus");
        assert!(built.exists(), "{} is missing: run `ops/test --releases`", built.display());

        let folder = tempfile::tempdir_in(command::scratch()).unwrap();
        let (addresses, _claim) = claim_ports(1);
        let installation = Self { folder, address: addresses[0].to_string(), _claim };
        install(&built, &installation.binary());
        installation
    }

    fn binary(&self) -> PathBuf {
        self.folder.path().join("nexus")
    }

    fn setup(&self, base: Setup) -> Setup {
        let cluster = Some(self.address.clone());
        Setup { binary: Some(self.binary()), is_old_release: true, cluster, ..base }
    }

    /// Installs today's binary by hand, and runs `nexus restart`.
    async fn restart(&self, node: &mut Node) {
        install(&command::binary(), &self.binary());
        drop(node.nexus(&["restart"]).await.success());
        assert_upgraded(node).await;
    }
}

/// Replaces a binary, which may be running.
fn install(from: &Path, to: &Path) {
    let mut install = std::process::Command::new("install");
    assert!(install.arg(from).arg(to).status().unwrap().success(), "{install:?}");
}

/// Runs the old `nexus upgrade`, which has to find today's binary on another machine.
async fn upgrade(node: &mut Node) {
    wait::until(&format!("an upgrade for {}", node.name()), TIMEOUT, async || {
        let offer = node.nexus(&["upgrade", "--check"]).await;
        if offer.stdout.contains(&format!("has nexus {VERSION}")) { Ok(()) } else { Err(offer) }
    })
    .await;

    // The first release with this command did not ask.
    let asks = node.nexus(&["upgrade", "--help"]).await.stdout.contains("--yes");
    let arguments: &[&str] = if asks { &["upgrade", "--yes"] } else { &["upgrade"] };
    drop(node.nexus(arguments).await.success());
    assert_upgraded(node).await;
}

async fn assert_upgraded(node: &mut Node) {
    node.follow_restart();
    assert_eq!(node.http().get("/health").await.unwrap()["version"], VERSION);
}

/// Waits until `nexus status` names a machine that is left behind, and the command that it needs.
async fn wait_for_advice(on: &Node, outdated: &str) {
    wait::until(&format!("the advice to upgrade {outdated}"), TIMEOUT, async || {
        let status = on.nexus(&["status"]).await;
        let mut lines = status.stdout.lines().chain(status.stderr.lines());
        let is_advised =
            lines.any(|line| line.contains(outdated) && line.contains("nexus upgrade"));
        if is_advised { Ok(()) } else { Err(status) }
    })
    .await;
}

/// Waits until all machines are upgraded, have delivered their queues, and have the same data.
async fn wait_until_settled(nodes: &[&Node]) {
    for node in nodes {
        wait::until(&format!("{} with only upgraded machines", node.name()), TIMEOUT, async || {
            let status = node.nexus(&["status", "--json"]).await.json();
            let mut members = status["members"].as_array().into_iter().flatten();
            let are_upgraded = members.all(|it| it["state"] == "up" && it["version"] == VERSION);
            let is_advised = status["warnings"].to_string().contains("nexus upgrade");
            let is_ready = node.http().get("/ready").await.is_ok();
            if are_upgraded && is_ready && !is_advised { Ok(()) } else { Err(status) }
        })
        .await;
        wait_for_empty_outbox(node).await;
    }
    converge(nodes, TIMEOUT).await;
}

/// Posts to the chat, and returns the result. An old result need not match today's schema.
async fn post(node: &Node, message: &str) -> Value {
    let caller = Caller::Instance(format!("poster-{}", node.name()));
    let body = caller.body("send_message", &json!({"message": message}), Some(message));
    wait::until(&format!("{message:?} on {}", node.name()), TIMEOUT, async || {
        match node.http().post("/api/tools/call", &body).await {
            Err(error) if !error.is_retryable() => panic!("{message} on {}: {error}", node.name()),
            answer => answer.map(|answer| answer["result"].clone()),
        }
    })
    .await
}

async fn chat(node: &Node) -> Vec<String> {
    node.http().history().await.unwrap().iter().map(|message| text(&message["text"])).collect()
}

/// The machine of two that is upgraded first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum First {
    /// The founder, which has the only vote.
    Voter,
    /// The machine that has joined.
    Other,
}

/// Upgrades two machines, of which the second has joined with the flag `role`.
#[expect(clippy::print_stderr, reason = "a failing test shows which case it had reached")]
async fn upgrade_pair(release: &str, role: &str, first: First) {
    eprintln!("upgrading {release} with {role}, {first:?} first");
    let installations = [Installation::new(release), Installation::new(release)];
    let mut desk = Node::with("desk", installations[0].setup(Setup::default()));
    let mut lap = Node::with("lap", installations[1].setup(Setup::default()));
    desk.start(&[]).await;
    lap.join_as_colleague(&desk, &[role]).await;
    post(&desk, "before-desk").await;
    post(&lap, "before-lap").await;

    let (installation, early, late) = match first {
        First::Voter => (&installations[0], &mut desk, &mut lap),
        First::Other => (&installations[1], &mut lap, &mut desk),
    };
    installation.restart(early).await;
    wait_for_advice(early, late.name()).await;
    let on_early = post(early, "between-early").await;
    let on_late = post(late, "between-late").await;

    // The machine with the only vote can write, and the other one queues.
    if role == "--learner" {
        let is_queued = [&on_early, &on_late].map(|posted| posted["state"] == "queued-local");
        let expected = [first == First::Other, first == First::Voter];
        assert_eq!(is_queued, expected, "{on_early} {on_late}");
    }

    upgrade(late).await;
    wait_until_settled(&[&desk, &lap]).await;
    for node in [&desk, &lap] {
        let posted = post(node, &format!("after-{}", node.name())).await;
        assert_ne!(posted["state"], "queued-local", "{posted}");
    }

    let mut all = chat(&lap).await;
    all.sort();
    let expected =
        ["after-desk", "after-lap", "before-desk", "before-lap", "between-early", "between-late"];
    assert_eq!(all, expected);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of the last release"]
async fn last_release_upgrades_two_machines_with_the_voter_first() {
    for role in ["--learner", "--voter"] {
        Box::pin(upgrade_pair(&last_release(), role, First::Voter)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of the last release"]
async fn last_release_upgrades_two_machines_with_the_voter_last() {
    for role in ["--learner", "--voter"] {
        Box::pin(upgrade_pair(&last_release(), role, First::Other)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binaries of all releases"]
async fn older_releases_upgrade_with_their_own_command() {
    let releases = releases();
    // The first release has no `nexus upgrade`, and the last one has the tests above.
    for release in &releases[1..releases.len() - 1] {
        for first in [First::Voter, First::Other] {
            Box::pin(upgrade_pair(release, "--learner", first)).await;
        }
    }
}
