//! A person's key: it follows their machines and backups, and never reaches a colleague.

use std::path::Path;

use nexus_tests::files::has_text;
use nexus_tests::process::{Node, TIMEOUT, converge};
use nexus_tests::webhook::{SECRET, Webhook};
use nexus_tests::{command, wait};
use serde_json::Value;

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
    let _removed = desk.nexus(&["machine", "remove", "lap"]).await.success();
    let new = wait::until("a new key", TIMEOUT, async || {
        secrets(&desk).into_iter().find(|it| !before.contains(it)).ok_or("no new key")
    })
    .await;
    assert!(!secrets(&lap).contains(&new));
    assert!(sends(&desk).await, "the earlier key still opens the URL");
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
