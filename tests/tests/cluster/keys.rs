//! A person's key: it follows their machines and backups, and never reaches a colleague.

use std::path::Path;

use nexus_tests::api::mail::register;
use nexus_tests::api::{call, codex, texts};
use nexus_tests::call::Caller;
use nexus_tests::files::has_text;
use nexus_tests::process::{Node, TIMEOUT, converge, text};
use nexus_tests::webhook::{SECRET, Webhook};
use nexus_tests::{command, wait};
use serde_json::{Value, json};

const KEY_FILE: &str = "keys/secret-keys.json";

/// Returns the secrets of people that a machine has on disk.
fn secrets(node: &Node) -> Vec<String> {
    let file = std::fs::read(node.data().join(KEY_FILE)).unwrap();
    let mut file: Value = serde_json::from_slice(&file).unwrap();
    serde_json::from_value(file["people"].take()).unwrap()
}

/// Returns whether a machine can send to its owner's first webhook.
async fn sends(node: &Node) -> bool {
    node.nexus(&["notify", "test", "1"]).await.code() == 0
}

/// Returns the owner of a machine as a caller.
fn owner(node: &Node) -> Caller {
    let file = std::fs::read(node.data().join("owner.json")).unwrap();
    let file: Value = serde_json::from_slice(&file).unwrap();
    Caller::Other(format!("person:{}", text(&file["name"])))
}

async fn send(node: &Node, from: &Caller, to: &Caller, message: &str) {
    call(node, from, "send", json!({"to": to.id(), "text": message})).await;
}

/// Returns the texts of a caller's unread messages, one on each line.
async fn read(node: &Node, reader: &Caller) -> String {
    texts(&call(node, reader, "read", json!({})).await).join("\n")
}

async fn back_up(node: &Node, file: &Path) {
    let _saved = node.nexus(&["backup", file.to_str().unwrap()]).await.success();
}

#[tokio::test(flavor = "multi_thread")]
async fn key_reaches_an_own_machine_and_is_replaced_when_that_is_removed() {
    let desk = Node::bootstrap("desk").await;
    let webhook = Webhook::start(&[]).await;
    let _added = desk.nexus(&["notify", "add", &webhook.url]).await.success();
    let first = secrets(&desk);

    // The join waits for the key.
    let lap = Node::join("lap", &desk, &["--learner", "--mine"]).await;
    assert!(secrets(&lap).contains(&first[0]));
    assert!(sends(&lap).await);

    let mut colleague = Node::new("ben");
    colleague.join_as_colleague(&desk, &["--learner"]).await;
    converge(&[&desk, &lap, &colleague], TIMEOUT).await;
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    back_up(&colleague, &folder.path().join("ben.tar")).await;
    for place in [colleague.data(), folder.path()] {
        assert!(!has_text(place, SECRET) && !has_text(place, &first[0]), "{}", place.display());
    }

    let before = secrets(&desk);
    let removed = desk.nexus(&["machine", "remove", "lap"]).await.success();
    let report = removed.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(report.contains("can still read your earlier direct messages"), "{removed}");
    assert!(report.contains("Later ones use a new key."), "{removed}");
    let new = wait::until("a new key", TIMEOUT, async || {
        secrets(&desk).into_iter().find(|it| !before.contains(it)).ok_or("no new key")
    })
    .await;
    assert!(!secrets(&lap).contains(&new));
    assert!(sends(&desk).await, "the earlier key still opens the URL");
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_of_a_removed_machine_open_no_later_message() {
    let mut desk = Node::bootstrap("desk").await;
    let lap = Node::join("lap", &desk, &["--learner", "--mine"]).await;
    let person = owner(&desk);
    let agent = codex("b");
    register(&desk, &agent, "b").await;
    send(&desk, &person, &agent, "balloon").await;

    let _removed = desk.nexus(&["machine", "remove", "lap"]).await.success();
    send(&desk, &person, &agent, "zeppelin").await;
    send(&desk, &agent, &person, "airship").await;
    assert!(read(&desk, &person).await.contains("airship"));

    // The removed machine gets no further entries, so its keys are tried on the desk's data.
    desk.terminate().await;
    std::fs::copy(lap.data().join(KEY_FILE), desk.data().join(KEY_FILE)).unwrap();
    desk.start(&[]).await;
    let opened = read(&desk, &agent).await;
    assert!(opened.contains("balloon") && !opened.contains("zeppelin"), "{opened}");
}

#[tokio::test(flavor = "multi_thread")]
async fn recovered_machine_reads_earlier_messages_and_sends_new_ones() {
    let mut desk = Node::bootstrap("desk").await;
    let mut lap = Node::join("lap", &desk, &["--learner", "--mine"]).await;
    let person = owner(&desk);
    let agent = codex("b");
    register(&desk, &agent, "b").await;
    send(&desk, &person, &agent, "balloon").await;
    send(&desk, &agent, &person, "zeppelin").await;
    converge(&[&desk, &lap], TIMEOUT).await;

    desk.kill();
    lap.terminate().await;
    let _recovered = lap.nexus(&["recover", "--yes"]).await.success();
    lap.start(&[]).await;

    assert!(read(&lap, &person).await.contains("zeppelin"));
    assert!(read(&lap, &agent).await.contains("balloon"));
    send(&lap, &person, &agent, "airship").await;
    assert!(read(&lap, &agent).await.contains("airship"));
}

#[tokio::test(flavor = "multi_thread")]
async fn own_backup_restores_the_keys_into_a_new_or_a_running_cluster() {
    let mut desk = Node::bootstrap("desk").await;
    let webhook = Webhook::start(&[]).await;
    let _added = desk.nexus(&["notify", "add", &webhook.url]).await.success();
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let file = folder.path().join("own.tar");
    let path = file.to_str().unwrap();
    back_up(&desk, &file).await;

    let mut new = Node::new("new");
    let _restored = new.nexus(&["restore", path]).await.success();
    new.start(&[]).await;
    assert!(sends(&new).await);

    desk.terminate().await;
    std::fs::remove_file(desk.data().join(KEY_FILE)).unwrap();
    desk.start(&[]).await;
    assert!(!sends(&desk).await);
    let _imported = desk.nexus(&["restore", path, "--keys-only"]).await.success();
    assert!(sends(&desk).await);

    let stranger = Node::bootstrap("stranger").await;
    let refused = stranger.nexus(&["restore", path, "--keys-only"]).await;
    assert!(refused.stderr.contains("no key of this cluster"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn status_names_the_machine_that_has_a_missing_key() {
    let mut desk = Node::bootstrap("desk").await;
    let mut lap = Node::join("lap", &desk, &["--learner", "--mine"]).await;
    lap.terminate().await;
    desk.terminate().await;
    std::fs::remove_file(desk.data().join(KEY_FILE)).unwrap();
    desk.start(&[]).await;
    let warnings = async || desk.status().await["warnings"].to_string();
    assert!(warnings().await.contains("Start lap, which passes it on"));

    lap.start(&[]).await;
    wait::until("the key", TIMEOUT, async || {
        let warnings = warnings().await;
        if warnings.contains("lacks the key") { Err(warnings) } else { Ok(()) }
    })
    .await;
    assert!(secrets(&desk).iter().all(|secret| secrets(&lap).contains(secret)));
}
