//! A task's session goes only to workers that may read it, and only while the task is unfinished.

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Link, Machine, Team, TeamSetup, Turn};
use nexus_tests::wait;

use super::{DESK, LAP, MINI, assert_has};

/// The colleague's machine.
const GUEST: usize = MINI;
/// The first turn on any machine saves a file, and waits.
const SCRIPT: &str = "if [ ! -e saved.txt ]; then tool touch saved.txt; await finish; fi";

/// Starts the desk and the lap of one owner, and a colleague's machine, with default permissions.
/// Only the lap is a worker so far, and runs a task that has a checkpoint with a session.
async fn start_task() -> (Team, String, Turn) {
    let team = Box::pin(TeamSetup::new(Link::Loopback).start_owner_and_colleague()).await;
    team.create_project(&[]).await;
    team.machines[LAP].add_repository(&[]).await;
    let id = team.add_task("Keep the notes private", SCRIPT, &[]).await;
    let first = team.agent.wait_for_turn(&id, 1).await;
    let saved = format!("refs/nexus/tasks/{id}/checkpoint:saved.txt");
    wait::until("the checkpoint", TIMEOUT, async || {
        in_replica(&team.machines[LAP], &["cat-file", "-e", &saved]).await.ok_or("no file")
    })
    .await;
    wait_for_ref(&team.machines[LAP], &id, "session", true).await;
    (team, id, first)
}

/// Runs git in a machine's replica, and returns its output if it succeeds.
async fn in_replica(machine: &Machine, arguments: &[&str]) -> Option<String> {
    let id = text(&machine.repository().await["id"]);
    let replica = format!("--git-dir={}/repos/{id}.git", machine.node.data().display());
    let output = machine.try_git(&[&[replica.as_str()], arguments].concat()).await;
    output.status.success().then(|| output.stdout.trim().to_owned())
}

async fn task_ref(machine: &Machine, id: &str, name: &str) -> Option<String> {
    in_replica(machine, &["rev-parse", "--verify", &format!("refs/nexus/tasks/{id}/{name}")]).await
}

async fn wait_for_ref(machine: &Machine, id: &str, name: &str, is_there: bool) {
    wait::until(&format!("the {name} on {}: {is_there}", machine.name()), TIMEOUT, async || {
        let found = task_ref(machine, id, name).await;
        if found.is_some() == is_there { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;
}

/// Checks that a replica has no snapshot of any session, with or without a ref.
async fn assert_no_session(machine: &Machine) {
    let list = ["cat-file", "--batch-all-objects", "--batch-check=%(objecttype) %(objectname)"];
    let objects = in_replica(machine, &list).await.unwrap();
    for commit in objects.lines().filter_map(|line| line.strip_prefix("commit ")) {
        let subject = in_replica(machine, &["log", "-1", "--format=%s", commit]).await.unwrap();
        assert_ne!(subject, "Session", "{} has {commit}", machine.name());
    }
}

/// Stops the lap, and returns the turn on the machine that takes over.
async fn fail_over(team: &mut Team, id: &str) -> Turn {
    team.machines[LAP].node.terminate().await;
    team.agent.wait_for_turn(id, 2).await
}

#[tokio::test(flavor = "multi_thread")]
async fn session_reaches_own_workers_until_the_task_ends_and_never_a_colleague() {
    let (team, id, _) = start_task().await;
    let [lap, desk, guest] = [LAP, DESK, GUEST].map(|at| &team.machines[at]);
    guest.add_repository(&[]).await;
    desk.add_repository(&[]).await;
    wait_for_ref(desk, &id, "session", true).await;
    wait_for_ref(guest, &id, "checkpoint", true).await;

    team.agent.signal("finish");
    team.wait_for_stage(&id, "review").await;
    wait_for_ref(guest, &id, "result", true).await;
    assert_no_session(guest).await;

    lap.nexus(&["task", "cancel", &id]).await;
    wait_for_ref(desk, &id, "session", false).await;
    assert!(task_ref(lap, &id, "session").await.is_some(), "the task can be reopened");
}

#[tokio::test(flavor = "multi_thread")]
async fn session_follows_the_permission_read() {
    let (team, id, _) = start_task().await;
    let [lap, guest] = [LAP, GUEST].map(|at| &team.machines[at]);
    let folder = lap.clone_folder().display().to_string();
    lap.nexus(&["access", "allow", guest.name(), "read", "--folder", &folder]).await;
    guest.add_repository(&[]).await;
    wait_for_ref(guest, &id, "checkpoint", true).await;
    assert_no_session(guest).await;

    lap.nexus(&["access", "deny", guest.name()]).await;
    lap.nexus(&["access", "allow", guest.name(), "read"]).await;
    wait_for_ref(guest, &id, "session", true).await;
    lap.nexus(&["access", "deny", guest.name()]).await;
    wait_for_ref(guest, &id, "session", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn own_machine_resumes_the_session() {
    let (mut team, id, first) = start_task().await;
    team.machines[DESK].add_repository(&[]).await;
    let second = fail_over(&mut team, &id).await;
    assert_eq!((second.machine.as_str(), &second.session), ("desk", &first.session));
}

#[tokio::test(flavor = "multi_thread")]
async fn colleague_resumes_from_the_files_and_a_summary() {
    let (mut team, id, first) = start_task().await;
    let guest = &team.machines[GUEST];
    guest.node.trust_all().await;
    guest.add_repository(&[]).await;
    let second = fail_over(&mut team, &id).await;
    assert_eq!(Team::position(&second.machine), GUEST);
    assert_ne!(second.session, first.session);
    assert_has(&second.prompt, "Changed files: saved.txt");
    assert!(!second.prompt.contains("could not be restored"), "{}", second.prompt);
    team.wait_for_stage(&id, "review").await;
}
