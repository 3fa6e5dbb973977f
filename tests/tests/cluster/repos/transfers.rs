//! Commits that cannot be fetched, or copied to a second machine: the error says so, a task retries
//! by itself, and nothing is lost.

use std::path::PathBuf;

use nexus_tests::process::TIMEOUT;
use nexus_tests::repos::{Machine, Task, Team, write_file, write_script};
use nexus_tests::wait;

use super::{ADD_CART, DESK, LAP, MINI, assert_has, assert_no_failure, head, team_with_clones};

/// A git that cannot receive a pack while the file `no-packs` is beside it.
const GIT: &str = r#"#!/bin/sh
case " $* " in *" index-pack "*)
  if [ -e "${0%/*}/no-packs" ]; then
    echo "fatal: mmap failed: Cannot allocate memory" >&2
    exit 128
  fi
  ;;
esac
exec "$(PATH=/usr/local/bin:/usr/bin:/bin; command -v git)" "$@"
"#;

/// Makes all transfers to one machine fail. Unlike a machine that is cut off, it stays recorded as
/// online, so the fault lasts as long as the test needs it.
struct PackFault {
    marker: PathBuf,
}

impl PackFault {
    fn inject(machine: &Machine) -> Self {
        let marker = machine.home().join("bin/no-packs");
        write_file(&marker, "");
        write_script(&machine.home().join("bin/git"), GIT);
        Self { marker }
    }

    fn recover(&self) {
        std::fs::remove_file(&self.marker).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn push_is_refused_until_a_second_machine_takes_a_copy() {
    let team = Team::with_project(&[], &[]).await;
    let lap = &team.machines[LAP];
    let mini = &team.machines[MINI];
    let start = head(&team).await;
    let faults = [DESK, MINI].map(|at| PackFault::inject(&team.machines[at]));
    let commit = lap.commit("Add a cart", &[("cart.txt", "cart\n")]).await;

    let refused = lap.try_git(&["push", "nexus", "main"]).await;
    assert!(!refused.status.success(), "{refused}");
    for part in ["cannot copy commit", "to a second machine", "desk: ", "mini: "] {
        assert_has(&refused.stderr, part);
    }
    assert_eq!(lap.fetch("main").await, start);

    for fault in &faults {
        fault.recover();
    }
    lap.git(&["push", "nexus", "main"]).await;
    assert_eq!(mini.pull().await, commit);
}

#[tokio::test(flavor = "multi_thread")]
async fn result_waits_until_a_second_machine_takes_a_copy() {
    let team = Team::with_project(&[], &[]).await;
    let faults = [DESK, MINI].map(|at| PackFault::inject(&team.machines[at]));
    let id = team.add_task("Add a cart", ADD_CART, &["--on", "lap"]).await;

    let is_blocked = |task: &Task| task.waiting().contains("to a second machine");
    let task = team.wait_for(&id, "the reason", is_blocked).await;
    for part in ["continues by itself", "on lap, cannot copy commit", "desk: ", "mini: "] {
        assert_has(task.waiting(), part);
    }
    assert!(task.steps("handed in").is_empty(), "{task}");

    for fault in &faults {
        fault.recover();
    }
    assert_no_failure(&team.land(&id).await);
    assert_eq!(team.agent.turns(&id).len(), 1);
    let mini = &team.machines[MINI];
    mini.pull().await;
    assert_eq!(mini.read("cart.txt").unwrap(), "cart\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn push_needs_no_second_copy_while_the_other_holder_is_offline() {
    let mut team = team_with_clones(&[]).await;
    team.add_repository(&[]).await;
    // Unless a person removes the repository there, mini keeps a copy as a witness.
    team.machines[MINI].nexus(&["repo", "remove", "shop"]).await;
    team.machines[LAP].node.terminate().await;
    let desk = &team.machines[DESK];
    let commit = desk.commit("Add a cart", &[("cart.txt", "cart\n")]).await;
    // The push is refused until the log records lap as offline.
    wait::until("the push", TIMEOUT, async || {
        let pushed = desk.try_git(&["push", "nexus", "main"]).await;
        if pushed.status.success() { Ok(()) } else { Err(pushed) }
    })
    .await;

    team.machines[LAP].node.start(&[]).await;
    let lap = &team.machines[LAP];
    wait::until("the commit on lap", TIMEOUT, async || {
        let pulled = lap.try_git(&["pull", "--ff-only", "nexus", "main"]).await;
        if lap.git(&["rev-parse", "HEAD"]).await == commit { Ok(()) } else { Err(pulled) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_fetch_is_retried_and_does_not_fail_the_task() {
    let team = Team::with_project(&[], &[]).await;
    let mini = &team.machines[MINI];
    let fault = PackFault::inject(&team.machines[LAP]);
    mini.commit("Add the news", &[("news.txt", "news\n")]).await;
    mini.git(&["push", "nexus", "main"]).await;
    let id = team.add_task("Copy the news", "cp news.txt copy.txt", &["--on", "lap"]).await;

    let is_blocked = |task: &Task| task.waiting().contains("on lap, cannot fetch commit");
    assert_has(team.wait_for(&id, "the reason", is_blocked).await.waiting(), "continues by itself");
    assert!(team.agent.turns(&id).is_empty());

    fault.recover();
    assert_no_failure(&team.land(&id).await);
    assert_eq!(team.agent.turns(&id).len(), 1);
    mini.pull().await;
    assert_eq!(mini.read("copy.txt").unwrap(), "news\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_fetch_from_origin_is_noted_and_does_not_fail_the_task() {
    let team = Team::with_project(&[], &[]).await;
    std::fs::rename(team.origin(), team.folder().join("moved.git")).unwrap();
    let id = team.add_task("Add a cart", ADD_CART, &[]).await;

    let task = team.land(&id).await;
    assert_no_failure(&task);
    assert_has(&task.steps("prepared").concat(), "origin's latest commits may be missing");
    assert_eq!(team.agent.turns(&id).len(), 1);
}
