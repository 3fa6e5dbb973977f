//! A task lands exactly once, at whichever step its merger is lost. `land_modes` has the steps on
//! origin.

use nexus_tests::repos::{Link, NAMES, Team};

use super::faults::{Fault, Faults};
use super::trap::Trap;
use super::{DESK, LAP, MINI, assert_no_failure, count_commits};

/// The point at which the merger is lost.
#[derive(Debug, Clone, Copy)]
enum Step {
    /// Before it hears of the approval.
    Start,
    /// While git merges.
    Merge,
    /// During the check. A merger that still runs then passes the check, and tries to land.
    Check,
}

/// The commands in which a merger can be held.
struct Traps {
    merge: Trap,
    check: Trap,
}

/// Adds a project in which `list.txt` has a merge driver.
async fn add_project(team: &Team) -> Traps {
    let traps = Traps { merge: Trap::new(team, "merge"), check: Trap::new(team, "check") };
    let files = [("list.txt", "start\n"), (".gitattributes", "list.txt merge=held\n")];
    team.create_project(&files).await;
    let driver = format!("{} && git merge-file --union %A %O %B", traps.merge.command());
    for machine in &team.machines {
        machine.git(&["config", "merge.held.driver", &driver]).await;
    }
    team.add_repository(&["--check", &traps.check.command()]).await;
    traps
}

/// Loses the machine `at`, which ran a task and is therefore its first merger.
async fn task_lands_once(at: usize, step: Step, fault: Fault) {
    let link = if fault == Fault::CutOff { Link::proxy() } else { Link::Loopback };
    let Some((mut team, faults)) = Faults::start_team(link, &[fault]).await else { return };
    let traps = add_project(&team).await;
    let id = team.add_task("List apples", "echo apples >> list.txt", &["--on", NAMES[at]]).await;
    team.wait_for_stage(&id, "review").await;
    let pears = team.machines[MINI].commit("List pears", &[("list.txt", "start\npears\n")]).await;
    team.machines[MINI].git(&["push", "nexus", "main"]).await;

    let trap = match step {
        Step::Start => None,
        Step::Merge => Some(&traps.merge),
        Step::Check => Some(&traps.check),
    };
    if let Some(trap) = trap {
        trap.arm();
        team.approve(&id).await;
        assert_eq!(trap.caught().await, at);
    }
    faults.inject(&mut team, at, fault).await;
    match trap {
        Some(trap) => trap.release(),
        None => drop(team.approve(&id).await),
    }
    team.wait_for_stage(&id, "done").await;

    faults.recover(&mut team, at, fault).await;
    // If it is the machine that takes the commands, it has to catch up first.
    team.wait_for_stage(&id, "done").await;
    // The next merge on that machine follows whatever is left of the old one.
    let next = team.add_task("List plums", "echo plums >> list.txt", &["--on", NAMES[at]]).await;
    let last = team.land(&next).await.commit();
    let task = team.task(&id).await;
    assert_no_failure(&task);
    assert_eq!((task.steps("landed").len(), team.agent.turns(&id).len()), (1, 1));
    for machine in &team.machines {
        assert_eq!(machine.pull().await, last);
        assert_eq!(machine.read("list.txt").unwrap(), "start\npears\napples\nplums\n");
    }
    let mini = &team.machines[MINI];
    assert_eq!(task.code()["landed"], mini.git(&["rev-parse", "HEAD^"]).await);
    assert_eq!(mini.git(&["rev-parse", "HEAD^^@"]).await, pears, "it lands as one commit");
    assert_eq!(count_commits(mini, "List apples").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn task_lands_once_if_the_merger_dies_before_the_approval() {
    Box::pin(task_lands_once(LAP, Step::Start, Fault::PowerLoss)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_lands_once_if_the_merger_sleeps_before_the_approval() {
    Box::pin(task_lands_once(LAP, Step::Start, Fault::Sleep)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_lands_once_if_the_merger_freezes_before_the_approval() {
    Box::pin(task_lands_once(LAP, Step::Start, Fault::Freeze)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_lands_once_if_the_merger_is_cut_off_before_the_approval() {
    Box::pin(task_lands_once(LAP, Step::Start, Fault::CutOff)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_lands_once_if_the_merger_dies_during_the_merge() {
    Box::pin(task_lands_once(LAP, Step::Merge, Fault::PowerLoss)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_lands_once_if_the_merger_sleeps_during_the_merge() {
    Box::pin(task_lands_once(LAP, Step::Merge, Fault::Sleep)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_lands_once_if_the_merger_freezes_during_the_merge() {
    Box::pin(task_lands_once(LAP, Step::Merge, Fault::Freeze)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_lands_once_if_the_merger_is_cut_off_during_the_merge() {
    Box::pin(task_lands_once(LAP, Step::Merge, Fault::CutOff)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_lands_once_if_the_merging_leader_is_killed_during_the_check() {
    Box::pin(task_lands_once(DESK, Step::Check, Fault::Kill)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_lands_once_if_the_merger_stops_during_the_check() {
    Box::pin(task_lands_once(LAP, Step::Check, Fault::Stop)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_lands_once_if_the_merger_sleeps_during_the_check() {
    Box::pin(task_lands_once(DESK, Step::Check, Fault::Sleep)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_lands_once_if_the_merger_freezes_and_then_passes_the_check() {
    Box::pin(task_lands_once(LAP, Step::Check, Fault::Freeze)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_lands_once_if_the_merging_leader_is_cut_off_after_the_check() {
    Box::pin(task_lands_once(DESK, Step::Check, Fault::CutOff)).await;
}
