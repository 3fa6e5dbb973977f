//! Today's binary opens the data that each release has stored, and shows all of it.
//!
//! The fixtures are real folders and backups, with the answers of the release that wrote them.
//! `ops/docs/dev/old-data.md` describes them, and how a release adds its own.

mod answers;
mod bad_input;
mod fixture;

use std::time::Duration;

use nexus_tests::api::{call, codex, texts};
use nexus_tests::command;
use nexus_tests::files::has_text;
use nexus_tests::process::{Node, TIMEOUT, converge};
use nexus_tests::wait;
use serde_json::{Value, json};

pub(crate) use self::fixture::releases;
use self::fixture::{Fixture, Kind, OWNER, start, wait_until_writable};

/// Longer than a certificate, an invite, a request id and every retention period last.
const DECADE: Duration = Duration::from_secs(10 * 365 * 24 * 3_600);

/// Asserts that a node accepts a write, and that all nodes then have it.
async fn assert_writable(through: &Node, all: &[&Node]) {
    let writer = codex("writer");
    let document = json!({"docId": "today", "title": "Today", "content": "written today"});
    call(through, &writer, "sync_global_doc", document).await;

    converge(all, TIMEOUT).await;
    for node in all {
        assert_has_new_write(node).await;
    }
}

async fn assert_has_new_write(node: &Node) {
    let reader = codex(node.name());
    let read = call(node, &reader, "get_global_doc", json!({"docId": "today"})).await;
    assert_eq!(read["content"], "written today", "on {}", node.name());
}

/// Starts the only node of a cluster, and starts it again after a write and a crash.
async fn write_and_crash(desk: &mut Node) {
    start(desk).await;
    wait_until_writable(desk).await;
    assert_writable(desk, &[desk]).await;

    desk.kill();
    start(desk).await;
    wait_until_writable(desk).await;
    assert_has_new_write(desk).await;
}

async fn check_one_node(fixture: &Fixture, mut desk: Node) {
    write_and_crash(&mut desk).await;
    answers::check(fixture, &desk).await;
}

async fn check_single(fixture: Fixture) {
    let [desk] = fixture.nodes(["desk"]);
    check_one_node(&fixture, desk).await;
}

async fn check_backup(fixture: Fixture) {
    let [mut desk] = fixture.nodes(["desk"]);
    let mut restore = desk.command(&["restore", "--name", "desk"]);
    restore.arg(fixture.path().join("backup.tar")).env("USER", OWNER);
    drop(command::run(restore).await.success());

    write_and_crash(&mut desk).await;
    answers::check_restored(&fixture, &desk).await;
}

/// Starts two nodes of the killed cluster, and the third once they can write.
async fn check_cluster(fixture: Fixture, order: [&str; 3]) {
    let [mut first, mut second, mut third] = fixture.nodes(order);
    tokio::join!(start(&mut first), start(&mut second));
    wait_until_writable(&first).await;
    start(&mut third).await;
    wait_until_writable(&third).await;

    let nodes = [&first, &second, &third];
    converge(&nodes, TIMEOUT).await;
    // The callers in the answers belong to this node.
    let desk = nodes.iter().find(|node| node.name() == "desk").unwrap();
    answers::check(&fixture, desk).await;
    assert_writable(&third, &nodes).await;
}

async fn check_outbox(fixture: Fixture) {
    let expected = &fixture.expected;
    let [mut desk, mut lap] = fixture.nodes(["desk", "lap"]);
    start(&mut lap).await;
    assert_eq!(lap.status().await["queued"], expected["queued"], "{fixture}");

    start(&mut desk).await;
    wait_for_empty_outbox(&lap).await;
    // Nothing may be sent again after a crash.
    lap.kill();
    start(&mut lap).await;
    wait_until_writable(&lap).await;
    wait_for_empty_outbox(&lap).await;
    assert_writable(&lap, &[&desk, &lap]).await;

    let ben = codex("ben");
    let messages = call(&desk, &ben, "read", json!({})).await;
    assert_eq!(json!(texts(&messages)), expected["messages"], "{fixture}");
    let chat = call(&desk, &ben, "read_messages", json!({"afterId": 0})).await;
    assert_eq!(json!(texts(&chat)), expected["chat"], "{fixture}");

    let tasks = call(&desk, &ben, "list_tasks", json!({})).await;
    assert_eq!(queued_texts(&tasks["tasks"], "title"), expected["tasks"], "{fixture}: {tasks}");
    let show = json!({"action": "show", "taskId": expected["task"]});
    let task = call(&desk, &ben, "board", show).await;
    assert_eq!(queued_texts(&task["steps"], "text"), expected["comments"], "{fixture}: {task}");
}

/// Returns the values of a field that were written through the outbox.
fn queued_texts(list: &Value, field: &str) -> Value {
    let values = list.as_array().into_iter().flatten().filter_map(|item| item[field].as_str());
    values.filter(|value| value.starts_with("Queued")).collect()
}

/// Waits until a node has delivered its queued messages and changes.
pub(crate) async fn wait_for_empty_outbox(node: &Node) {
    wait::until(&format!("an empty outbox on {}", node.name()), TIMEOUT, async || {
        let status = node.status().await;
        let changes = node.http().get("/api/outbox").await.unwrap();
        if status["queued"] == 0 && changes["actions"] == json!([]) {
            return Ok(());
        }
        Err(format!("{status} {changes}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn single_node_of_each_release_opens() {
    for fixture in Fixture::all(Kind::Single) {
        check_single(fixture).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_messages_of_an_earlier_release_leave_the_files_and_stay_readable() {
    // The last release without encryption.
    let fixture = Fixture::unpack("0.28.0", Kind::Single, &command::scratch()).with_test_timers();
    let [mut desk] = fixture.nodes(["desk"]);
    let messages = [
        "Which port do we use?",
        "Unread, with",
        "May I delete the old branch?",
        "Renew the certificate.",
    ];
    for part in ["log", "state"] {
        assert!(messages.iter().all(|text| has_text(&desk.data().join(part), text)), "{part}");
    }

    start(&mut desk).await;
    wait_until_writable(&desk).await;
    assert_writable(&desk, &[&desk]).await;

    // The changelog asks users to delete the state from before the conversion.
    for entry in std::fs::read_dir(desk.data().join("state")).unwrap().flatten() {
        if entry.file_name().to_string_lossy().starts_with("before-") {
            std::fs::remove_dir_all(entry.path()).unwrap();
        }
    }
    // A binary from `NEXUS_BIN` ignores the timers of tests, and needs a minute.
    wait::until("files without plain messages", 2 * TIMEOUT, async || {
        messages.into_iter().find(|text| has_text(desk.data(), text)).map_or(Ok(()), Err)
    })
    .await;
    answers::check(&fixture, &desk).await;
}

/// Only `lap` has the last acknowledged writes then, and it had not applied them.
#[tokio::test(flavor = "multi_thread")]
async fn killed_cluster_of_each_release_opens_without_its_leader() {
    for fixture in Fixture::all(Kind::Cluster) {
        check_cluster(fixture, ["mini", "lap", "desk"]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn outbox_of_each_release_is_delivered_once() {
    for fixture in Fixture::all(Kind::Outbox) {
        check_outbox(fixture).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_of_each_release_restores() {
    for fixture in Fixture::all(Kind::Backup) {
        check_backup(fixture).await;
    }
}

/// The other voters are lost for good. The survivor has waited for them with today's binary, or has
/// not started since its upgrade.
#[tokio::test(flavor = "multi_thread")]
async fn survivor_of_each_release_recovers() {
    for has_waited in [false, true] {
        for fixture in Fixture::all(Kind::Cluster) {
            let [mut desk] = fixture.nodes(["desk"]);
            if has_waited {
                start(&mut desk).await;
                desk.kill();
            }

            let mut recover = desk.command(&["recover", "--yes"]);
            recover.args(has_waited.then_some("--drop-unconfirmed"));
            recover.env("USER", OWNER);
            drop(command::run(recover).await.success());

            start(&mut desk).await;
            wait_until_writable(&desk).await;
            answers::check_recovered(&fixture, &desk).await;
            assert_writable(&desk, &[&desk]).await;
        }
    }
}

/// The tests above must still pass when the fixtures are old. The cluster starts in another order.
#[tokio::test(flavor = "multi_thread")]
async fn folders_of_each_release_open_ten_years_later() {
    for fixture in Fixture::all(Kind::Single) {
        check_single(fixture.opened_after(DECADE)).await;
    }
    for fixture in Fixture::all(Kind::Cluster) {
        check_cluster(fixture.opened_after(DECADE), ["desk", "mini", "lap"]).await;
    }
    for fixture in Fixture::all(Kind::Outbox) {
        check_outbox(fixture.opened_after(DECADE)).await;
    }
    for fixture in Fixture::all(Kind::Backup) {
        check_backup(fixture.opened_after(DECADE)).await;
    }
}
