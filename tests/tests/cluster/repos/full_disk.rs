//! A nearly full disk: git operations say so and can be repeated, and the node keeps running.

use std::fs;

use nexus_tests::disk::Disk;
use nexus_tests::repos::{Link, PROJECT, Task, Team, TeamSetup};

use super::{DESK, assert_has, assert_no_failure, head};

/// The options of the disk, whose reserve is 12 MiB.
const DISK: &str = "size=192m";
/// The free space of a disk that has used a part of its reserve, in MiB.
const LITTLE_MIB: u64 = 8;
/// The part of every message about it.
const FULL: &str = "the disk is full";

/// Starts a team in which the desk has its data folder on a disk.
async fn team_on(disk: &Disk) -> Team {
    let mut setup = TeamSetup::new(Link::Loopback);
    setup.nodes[DESK].data = Some(disk.path().join("data"));
    let team = setup.start().await;
    team.create_project(&[]).await;
    team
}

#[tokio::test(flavor = "multi_thread")]
async fn add_and_push_are_refused_until_there_is_space() {
    let Some(disk) = Disk::mount(DISK) else { return };
    let team = team_on(&disk).await;
    let desk = &team.machines[DESK];
    let filler = disk.leave_free(LITTLE_MIB);
    assert_has(&desk.try_nexus(&["repo", "add", PROJECT]).await.stderr, FULL);
    fs::remove_file(filler).unwrap();
    desk.add_repository(&[]).await;

    let before = head(&team).await;
    desk.git(&["config", "pack.compression", "0"]).await;
    desk.git(&["config", "core.looseCompression", "0"]).await;
    let commit = desk.commit("Add a large file", &[("large", &"x".repeat(30 << 20))]).await;
    // With 20 MiB, the push begins, and would fill the disk.
    for (free, message) in [(LITTLE_MIB, FULL), (20, "free some space for a larger push")] {
        let filler = disk.leave_free(free);
        let pushed = desk.try_git(&["push", "nexus", "main"]).await;
        assert!(!pushed.status.success(), "{pushed}");
        assert_has(&pushed.stderr, message);
        assert_eq!(head(&team).await, before);
        fs::remove_file(filler).unwrap();
    }
    desk.git(&["push", "nexus", "main"]).await;
    assert_eq!(head(&team).await, commit);
}

#[tokio::test(flavor = "multi_thread")]
async fn workspace_and_checkpoint_wait_for_space() {
    let Some(disk) = Disk::mount(DISK) else { return };
    let team = team_on(&disk).await;
    let desk = &team.machines[DESK];
    desk.git(&["remote", "remove", "origin"]).await;
    desk.add_repository(&[]).await;
    let is_blocked = |task: &Task| task.waiting().contains(FULL);

    let filler = disk.leave_free(LITTLE_MIB);
    let id = team.add_task("Count", "await full; seq 300000 > numbers", &[]).await;
    team.wait_for(&id, "no space for the workspace", is_blocked).await;
    assert!(team.agent.turns(&id).is_empty());
    fs::remove_file(filler).unwrap();

    team.agent.wait_for_turn(&id, 1).await;
    team.wait_for(&id, "the end of the wait", |task| !is_blocked(task)).await;
    let filler = disk.leave_free(LITTLE_MIB);
    team.agent.signal("full");
    team.wait_for(&id, "no space for the checkpoint", is_blocked).await;
    fs::remove_file(filler).unwrap();
    assert_no_failure(&team.land(&id).await);
    desk.pull().await;
    assert!(desk.read("numbers").unwrap().ends_with("\n300000\n"));
    assert_eq!(team.agent.turns(&id).len(), 1);
}
