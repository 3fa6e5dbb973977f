//! Queued messages wait for any length of time, unless a person discards them.

use std::path::PathBuf;

use nexus_tests::process::{Node, Setup, TIMEOUT, text};
use nexus_tests::{command, skip, wait};
use serde_json::{Value, json};

use super::{call, codex, hook, read, receipt, register};

const DAY_MILLIS: u64 = 24 * 3_600 * 1_000;

/// Starts a voter with the agent `b`, and a learner with the agent `a`.
async fn start_pair(setup: Setup) -> (Node, Node) {
    let mut desk = Node::with("desk", setup.clone());
    desk.start(&[]).await;
    let mut lap = Node::with("lap", setup);
    lap.join_via(&desk, &["--learner"]).await;
    register(&desk, &codex("b"), "b").await;
    register(&lap, &codex("a"), "a").await;
    (desk, lap)
}

/// Sends a message from `a` to `b` that has to be queued, and returns its id.
async fn queue(lap: &Node, words: &str, request_id: &str) -> String {
    let message = json!({"to": "b", "text": words});
    let sent = call(lap, &codex("a"), "send", message, Some(request_id)).await;
    assert_eq!(sent["state"], "queued-local", "{sent}");
    text(&sent["messageId"])
}

fn number(id: &str) -> &str {
    id.strip_prefix("queued-").unwrap()
}

fn file(node: &Node, id: &str) -> PathBuf {
    node.data().join(format!("local/outbox/{}.json", number(id)))
}

/// Edits the file of a queued message while its node is stopped.
fn edit(node: &Node, id: &str, change: impl FnOnce(&mut Value)) {
    let mut stored = serde_json::from_slice(&std::fs::read(file(node, id)).unwrap()).unwrap();
    change(&mut stored);
    std::fs::write(file(node, id), stored.to_string()).unwrap();
}

async fn wait_for_empty_outbox(node: &Node) {
    wait::until("an empty outbox", TIMEOUT, async || {
        let status = node.status().await;
        if status["queued"] == 0 { Ok(()) } else { Err(status) }
    })
    .await;
}

async fn posts(node: &Node) -> Vec<String> {
    node.http().history().await.unwrap().iter().map(|post| text(&post["text"])).collect()
}

/// Lets days pass while only the desk runs, until its log has forgotten the lap's request ids.
async fn let_days_pass(desk: &Node, lap: &Node, days: u64) {
    let probe = async || {
        let post = json!({"message": "probe"});
        call(desk, &codex("b"), "send_message", post, Some("probe")).await["messageId"].take()
    };
    let first = probe().await;
    for node in [desk, lap] {
        std::fs::write(node.data().join("clock-ahead"), (days * DAY_MILLIS).to_string()).unwrap();
    }
    wait::until("the end of the request ids", TIMEOUT, async || {
        if probe().await == first { Err("the id is remembered") } else { Ok(()) }
    })
    .await;
}

fn shiftable_clock() -> Result<Setup, String> {
    let binary = command::conformance_binary()?;
    Ok(Setup { binary: Some(binary), ..Setup::default() })
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_and_posts_arrive_after_three_weeks() {
    let setup = match shiftable_clock() {
        Ok(setup) => setup,
        Err(why) => return skip("a clock that can be set forward", why),
    };
    let (mut desk, mut lap) = start_pair(setup).await;
    let a = codex("a");
    call(&lap, &a, "send", json!({"to": "b", "text": "again"}), Some("m-0")).await;
    // The first attempt is lost with the process. An earlier message has the same text.
    desk.freeze();
    let first = queue(&lap, "again", "m-1").await;
    queue(&lap, "again", "m-2").await;
    call(&lap, &a, "send_message", json!({"message": "to all"}), Some("m-3")).await;
    lap.kill();
    desk.kill();
    desk.start(&[]).await;

    let_days_pass(&desk, &lap, 21).await;
    lap.start(&[]).await;
    wait_for_empty_outbox(&lap).await;
    assert_eq!(read(&desk, &codex("b"), 3).await, ["again"; 3]);
    assert_eq!(posts(&desk).await.last().unwrap(), "to all");
    assert!(text(&receipt(&lap, &a, &first).await["messageId"]).starts_with("dm-"));
}

#[tokio::test(flavor = "multi_thread")]
async fn attempt_that_arrived_unacknowledged_is_not_repeated_after_three_weeks() {
    let setup = match shiftable_clock() {
        Ok(setup) => setup,
        Err(why) => return skip("a clock that can be set forward", why),
    };
    let (desk, mut lap) = start_pair(setup).await;
    register(&lap, &codex("c"), "c").await;
    desk.freeze();
    let poster = codex("c");
    let post = call(&lap, &poster, "send_message", json!({"message": "to all"}), Some("m-2"));
    tokio::join!(queue(&lap, "once", "m-1"), post);

    // The lap keeps the files from before the answers came, as if these had been lost.
    let folder = lap.data().join("local/outbox");
    let paths = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let files = Vec::from_iter(paths.map(|path| (std::fs::read(&path).unwrap(), path)));
    assert_eq!(files.len(), 2);
    desk.thaw();
    wait_for_empty_outbox(&lap).await;
    lap.kill();
    for (content, path) in files {
        std::fs::write(path, content).unwrap();
    }

    let_days_pass(&desk, &lap, 21).await;
    lap.start(&[]).await;
    wait_for_empty_outbox(&lap).await;
    assert_eq!(read(&desk, &codex("b"), 1).await, ["once"]);
    assert_eq!(posts(&desk).await.iter().filter(|post| *post == "to all").count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn inbox_lists_queued_messages_and_discards_one() {
    let (mut desk, lap) = start_pair(Setup::default()).await;
    let a = codex("a");
    register(&lap, &codex("near"), "near").await;
    drop(lap.nexus(&["inbox"]).await.success());
    desk.kill();
    queue(&lap, "kept", "m-1").await;
    drop(lap.nexus(&["send", "b", "by hand"]).await.success());
    let thread = lap.nexus(&["chat", "--with", "b"]).await.success().stdout;
    assert!(thread.contains("(queued, not sent yet)\n  by hand"), "{thread}");
    let unwanted = queue(&lap, "unwanted", "m-2").await;
    let listed = lap.nexus(&["inbox"]).await.success().stdout;
    let line = format!("{}. Send a message to b: unwanted", number(&unwanted));
    assert!(listed.contains(&line), "{listed}");

    let discard = async |id: &str| lap.nexus(&["inbox", "--discard", number(id)]).await;
    let discarded = discard(&unwanted).await.success().stdout;
    assert_eq!(discarded, "Discarded. Send a message to b: unwanted\n");
    assert_ne!(discard(&unwanted).await.code(), 0, "it is gone");
    assert_eq!(receipt(&lap, &a, &unwanted).await["state"], "refused");
    assert!(hook(&lap, "a", "UserPromptSubmit").await.contains("it was discarded"));

    let seen = call(&lap, &a, "send", json!({"to": "near", "text": "seen"}), Some("m-3")).await;
    call(&lap, &codex("near"), "read", json!({}), None).await;
    let too_late = discard(&text(&seen["messageId"])).await;
    assert!(too_late.code() != 0 && too_late.stderr.contains("already read"), "{too_late}");

    desk.start(&[]).await;
    wait_for_empty_outbox(&lap).await;
    let mut arrived = read(&desk, &codex("b"), 2).await;
    arrived.sort();
    assert_eq!(arrived, ["by hand", "kept"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn outbox_of_an_earlier_release_is_sent_and_its_expired_text_is_shown() {
    let (mut desk, mut lap) = start_pair(Setup::default()).await;
    desk.kill();
    let tried = queue(&lap, "tried", "m-1").await;
    let untried = queue(&lap, "untried", "m-2").await;
    let expired = queue(&lap, "the only copy", "m-3").await;
    lap.kill();
    for id in [&tried, &untried, &expired] {
        edit(&lap, id, |stored| {
            stored.as_object_mut().unwrap().remove("baseline");
            stored["lastTick"] = json!(1);
            stored["wasTried"] = json!(*id == tried);
            stored["end"] = json!((*id == expired).then_some("expired"));
        });
    }

    desk.start(&[]).await;
    lap.start(&[]).await;
    wait_for_empty_outbox(&lap).await;
    assert_eq!(read(&desk, &codex("b"), 2).await, ["tried", "untried"]);
    let shown = lap.nexus(&["inbox"]).await.success().stdout;
    assert!(shown.contains("> the only copy") && shown.contains("earlier release"), "{shown}");
    drop(lap.nexus(&["inbox", "--discard", number(&expired)]).await.success());
    assert!(!lap.nexus(&["inbox"]).await.stdout.contains("the only copy"));
}
