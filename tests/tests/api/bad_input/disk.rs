//! Folders that cannot be written, and disks that are full.

use std::path::Path;

use nexus_tests::call::CallOptions;
use nexus_tests::command::{run, scratch};
use nexus_tests::disk::Disk;
use nexus_tests::process::{Node, Setup, TIMEOUT, converge};
use nexus_tests::wait;
use serde_json::json;

use super::{CheckedNode, refused};

async fn up(data: &Path) -> nexus_tests::command::Output {
    let node = Node::new("nowhere");
    let mut command = node.command(&["up", "--http", "127.0.0.1:0", "--cluster", "127.0.0.1:0"]);
    command.arg("--data").arg(data);
    run(command).await
}

#[tokio::test(flavor = "multi_thread")]
async fn folders_that_cannot_be_written_are_named() {
    let mut intact = CheckedNode::new().await;
    let folder = tempfile::tempdir_in(scratch()).unwrap();
    let file = folder.path().join("file");
    std::fs::write(&file, "not a folder").unwrap();
    let ended = up(&file).await;
    refused(&ended, 1, &[&file.display().to_string(), "--data"]);
    let ended = up(&file.join("below")).await;
    refused(&ended, 1, &[&file.display().to_string(), "--data"]);
    if let Some(disk) = Disk::mount("ro,size=1m") {
        let ended = up(&disk.path().join("data")).await;
        refused(&ended, 1, &[&disk.path().display().to_string(), "read-only", "--data"]);
    }
    if let Some(disk) = Disk::mount("size=256k") {
        disk.fill();
        let ended = up(&disk.path().join("data")).await;
        refused(&ended, 1, &[&disk.path().display().to_string(), "full"]);
    }
    intact.check("folders that cannot be written").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_disk_loses_no_acknowledged_write() {
    let Some(disk) = Disk::mount("size=96m") else { return };
    let setup = Setup { data: Some(disk.path().join("data")), ..Setup::default() };
    let mut node = Node::with("cramped", setup);
    node.start(&[]).await;
    let text = "x".repeat(30_000);
    let say = async |node: &Node, count: usize| {
        let who = CallOptions { instance: "writer", request: None };
        let message = format!("{count} {text}");
        node.http().call("send_message", json!({"message": message}), who).await
    };
    let mut answered = 0;
    for _ in 0..10 {
        say(&node, answered).await.unwrap();
        answered += 1;
    }
    let filler = disk.fill();
    // What is in RocksDB's buffers may still find room for a while.
    let failed = loop {
        match say(&node, answered).await {
            Ok(_) => answered += 1,
            // It may be in the log or not: its outcome is not known.
            Err(failed) => break failed,
        }
        assert!(answered < 10_000, "a full disk takes everything");
    };
    assert!(["disk_full", "internal"].contains(&failed.code()), "{failed}");
    assert!(names_the_disk(&failed.to_string()), "{failed}");
    // A disk fault stops the node with an explanation.
    let ended = node.wait_for_failure().await;
    assert_eq!(ended.code(), 1, "{ended}");
    assert!(!ended.stderr.contains("panicked"), "{ended}");
    let last = ended.stderr.lines().rev().take(3).collect::<String>();
    assert!(last.contains("error: ") && names_the_disk(&last), "{ended}");
    eprintln!("full after {answered} messages: {failed}");
    // With free space again, every acknowledged write is there.
    std::fs::remove_file(filler).unwrap();
    node.start(&[]).await;
    let history = node.http().history().await.unwrap();
    assert!(history.len() >= answered, "{} of {answered} messages are there", history.len());
    for (count, message) in history.iter().take(answered).enumerate() {
        let number = message["text"].as_str().unwrap().split(' ').next().unwrap();
        assert_eq!(number, count.to_string(), "an answered message is not in its place");
    }
    say(&node, usize::MAX).await.unwrap();
}

/// The node with the full disk stops and says why. The other two continue, and it catches up once
/// it has space.
#[tokio::test(flavor = "multi_thread")]
async fn full_disk_stops_only_its_own_node() {
    let Some(disk) = Disk::mount("size=96m") else { return };
    let setup = Setup { data: Some(disk.path().join("data")), ..Setup::default() };
    // First the leader, and once it is back a follower.
    let mut cramped = Node::with("cramped", setup);
    cramped.start(&[]).await;
    let one = Node::join("one", &cramped, &["--voter"]).await;
    let two = Node::join("two", &cramped, &["--voter"]).await;
    wait::until("three voters", TIMEOUT, async || {
        let status = one.status().await;
        let members = status["members"].as_array().into_iter().flatten();
        let voters = members.filter(|member| member["role"] == "voter").count();
        if voters == 3 { Ok(()) } else { Err(format!("{status:#}")) }
    })
    .await;
    let text = "x".repeat(30_000);
    let mut answered = 0_usize;
    for role in ["leader", "follower"] {
        let leads = one.status().await["leader"] == "cramped";
        assert_eq!(leads, role == "leader");
        let filler = disk.fill();
        let ended = loop {
            assert!(answered < 20_000, "a full disk takes everything");
            let request = format!("message-{answered}");
            // One caller can give 1,000 ids a day, and a fast disk takes more messages than that.
            let instance = format!("writer-{}", answered / 500);
            let who = CallOptions { instance: &instance, request: Some(&request) };
            let message = json!({"message": format!("{answered} {text}")});
            // The healthy node keeps responding.
            one.http().call("send_message", message, who).await.unwrap_or_else(|failed| {
                panic!("message {answered}, {role}: {failed}\n{}", cramped.log())
            });
            answered += 1;
            if let Some(ended) = cramped.try_wait() {
                break ended;
            }
        };
        eprintln!("the {role} ended after {answered} messages");
        assert_eq!(ended.code(), 1, "{ended}");
        assert!(!ended.stderr.contains("panicked"), "{ended}");
        let last = ended.stderr.lines().rev().take(3).collect::<String>();
        assert!(last.contains("error: ") && names_the_disk(&last), "{ended}");
        std::fs::remove_file(filler).unwrap();
        cramped.start(&[]).await;
        converge(&[&one, &cramped, &two], TIMEOUT).await;
        let history = cramped.http().history().await.unwrap();
        for (count, message) in history.iter().enumerate() {
            let number = message["text"].as_str().unwrap().split(' ').next().unwrap();
            assert_eq!(number, count.to_string(), "a message is not in its place");
        }
        assert_eq!(history.len(), answered);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_never_uses_the_space_that_the_log_needs() {
    let Some(disk) = Disk::mount("size=192m") else { return };
    let setup = Setup { data: Some(disk.path().join("data")), ..Setup::default() };
    let mut node = Node::with("cramped", setup);
    node.start(&[]).await;
    let folder = disk.path().join("backups");
    std::fs::create_dir(&folder).unwrap();
    let filler = disk.leave_free(8);
    let failed = node.nexus(&["backup", folder.to_str().unwrap()]).await;
    assert!(!failed.status.success() && names_the_disk(&failed.stderr), "{failed}");
    let status = node.nexus(&["status"]).await;
    assert!(status.stdout.contains("the disk of cramped is nearly full"), "{status}");
    assert!(names_the_disk(&node.status().await["warnings"].to_string()));
    super::say(&node, "still running").await;
    std::fs::remove_file(filler).unwrap();

    let Some(target) = Disk::mount("size=16m") else { return };
    target.leave_free(1);
    let failed = node.nexus(&["backup", target.path().to_str().unwrap()]).await;
    assert!(!failed.status.success() && names_the_disk(&failed.stderr), "{failed}");
    assert_eq!(std::fs::read_dir(target.path()).unwrap().count(), 1, "only the filler is left");
    drop(node.nexus(&["backup", folder.to_str().unwrap()]).await.success());
}

/// Returns whether a text says that there is no room, in our words or in the system's.
fn names_the_disk(text: &str) -> bool {
    text.contains("disk is full") || text.contains("No space left")
}
