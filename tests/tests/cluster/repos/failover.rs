//! A running task survives its machine, its agent's usage limit, and an outage of its model.

use nexus_rt::Timings;
use nexus_tests::network::Network;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Link, Team, TeamSetup, Turn, is_alive, write_file, write_script};
use nexus_tests::{skip, wait};
use tokio::time::Instant;

use super::faults::{Fault, Faults};
use super::{DESK, LAP, assert_has, assert_no_failure, count_commits};

/// The first turn leaves one file with a checkpoint and one without. It tries to act again once the
/// task has moved.
const SCRIPT: &str = "if [ $turn = 1 ]; then
    tool sh -c 'echo first > saved.txt'
    await checkpointed
    echo late > unsaved.txt
    signal written
    await moved
    tool signal acted-again
else
    tool sh -c 'echo second >> saved.txt'
    await recovered
fi";

/// Takes a task's machine away in mid-task, and brings it back while another one has the task.
async fn task_survives(link: Link, fault: Fault) {
    let Some((mut team, faults)) = Faults::start_team(link, &[fault]).await else { return };
    team.create_project(&[]).await;
    team.add_repository(&["--check", "grep second saved.txt"]).await;
    let id = team.add_task("Outlive the machine", SCRIPT, &[]).await;
    let first = team.agent.wait_for_turn(&id, 1).await;
    team.wait_for_checkpoint(&id, "saved.txt").await;
    team.agent.signal("checkpointed");
    team.agent.wait_for_signal("written").await;

    let at = Team::position(&first.machine);
    faults.inject(&mut team, at, fault).await;
    let second = team.agent.wait_for_turn(&id, 2).await;
    assert_resumed_elsewhere(&first, &second);
    assert_has(&second.prompt, "may have to be repeated");

    team.agent.signal("moved");
    faults.recover(&mut team, at, fault).await;
    wait::until("the end of the old agent and its workspace", TIMEOUT, async || {
        let left = (is_alive(first.pid), first.folder.exists());
        if left == (false, false) { Ok(()) } else { Err(format!("(agent, workspace): {left:?}")) }
    })
    .await;
    assert!(!team.agent.has_signal("acted-again"), "the old agent made a tool call");
    team.agent.signal("recovered");

    let task = team.land(&id).await;
    assert_no_failure(&task);
    for did in ["interrupted", "handed in", "landed"] {
        assert_eq!(task.steps(did).len(), 1, "{did}: {:?}", task.steps(did));
    }
    let cause = if fault == Fault::Sleep { "went to sleep" } else { "went offline" };
    assert_has(&task.steps("interrupted").concat(), cause);
    assert_eq!(team.agent.turns(&id).len(), 2);
    let back = &team.machines[at];
    let other = &team.machines[Team::position(&second.machine)];
    let sentence = format!("{} {cause}; task {id} continued on {}", first.machine, second.machine);
    assert_has(&other.nexus(&["inbox"]).await, &sentence);
    assert_eq!(back.pull().await, task.commit());
    assert_eq!(back.read("saved.txt").unwrap(), "first\nsecond\n");
    assert_eq!(count_commits(back, "Outlive the machine").await, 1);

    let rescued = &task.code()["rescued"];
    if fault.is_announced() {
        assert_eq!(back.read("unsaved.txt").unwrap(), "late\n", "it checkpoints before it goes");
        assert!(rescued.is_null(), "{rescued}");
    } else {
        assert_eq!(back.read("unsaved.txt"), None);
        let branch = text(&rescued[0]);
        assert_has(&branch, &format!("rescued/{id}-{}-", first.machine));
        other.fetch(&branch).await;
        assert_eq!(other.git(&["show", "FETCH_HEAD:unsaved.txt"]).await, "late");
    }
}

#[track_caller]
fn assert_resumed_elsewhere(first: &Turn, second: &Turn) {
    assert_ne!(second.machine, first.machine);
    assert_eq!((&second.session, second.number), (&first.session, 2), "the same session");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_survives_a_clean_stop() {
    Box::pin(task_survives(Link::Loopback, Fault::Stop)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_survives_announced_sleep() {
    Box::pin(task_survives(Link::Loopback, Fault::Sleep)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_survives_a_killed_node() {
    Box::pin(task_survives(Link::Loopback, Fault::Kill)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_survives_a_frozen_machine() {
    Box::pin(task_survives(Link::Loopback, Fault::Freeze)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn task_survives_an_unplugged_machine() {
    match Network::new('w') {
        Ok(network) => Box::pin(task_survives(Link::Namespaces(network), Fault::CutOff)).await,
        Err(why) => skip("network namespaces, which need root and ip", why),
    }
}

/// Returns the seconds from a fault until the task's agent runs on another machine.
async fn failover_seconds(fault: Fault) -> Option<f64> {
    // A team that may be killed has the real timers.
    let (mut team, faults) = Faults::start_team(Link::Loopback, &[fault, Fault::Kill]).await?;
    team.create_project(&[]).await;
    team.add_repository(&[]).await;
    let script = "if [ $turn = 1 ]; then tool touch saved.txt; await never; fi";
    let id = team.add_task("Outlive the machine", script, &[]).await;
    let first = team.agent.wait_for_turn(&id, 1).await;
    team.wait_for_checkpoint(&id, "saved.txt").await;
    let at = Team::position(&first.machine);
    let since = Instant::now();
    faults.inject(&mut team, at, fault).await;
    let second = team.agent.wait_for_turn(&id, 2).await;
    let seconds = since.elapsed().as_secs_f64();
    assert_resumed_elsewhere(&first, &second);
    faults.recover(&mut team, at, fault).await;
    Some(seconds)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark: see ops/docs/dev/benchmarks.md"]
async fn measure_task_failover() {
    for fault in [Fault::Sleep, Fault::PowerLoss] {
        let mut seconds = Vec::new();
        for _ in 0..3 {
            seconds.extend(Box::pin(failover_seconds(fault)).await);
        }
        println!("{fault:?}, until the agent resumes elsewhere: {seconds:.1?} s");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn checkpoint_is_made_during_a_long_tool_call() {
    let mut setup = TeamSetup::new(Link::Loopback);
    setup.halve_timers();
    let team = Box::pin(setup.start()).await;
    team.create_project(&[]).await;
    team.add_repository(&[]).await;
    let script = "build() { touch early.txt; await checkpointed; touch late.txt; await finished; }
                  tool build";
    let id = team.add_task("Build slowly", script, &[]).await;
    team.wait_for_checkpoint(&id, "early.txt").await;
    // The run has had its first checkpoint, and no tool call ends, so only the timer makes another.
    team.agent.signal("checkpointed");
    team.wait_for_checkpoint(&id, "late.txt").await;

    team.agent.signal("finished");
    let task = team.wait_for_stage(&id, "review").await;
    assert_no_failure(&task);
    assert_eq!((task.steps("interrupted").len(), team.agent.turns(&id).len()), (0, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn sandboxed_task_works_without_the_voter_and_is_submitted_afterwards() {
    let mut team = Box::pin(TeamSetup::new(Link::Loopback).start_pair()).await;
    // The sandbox hides the test's folder, so the script and its signals are in the workspace.
    let program = team.machines[LAP].home().join("bin/claude");
    let source = std::fs::read_to_string(&program).unwrap();
    write_script(&program, &source.replace("shared=${home%/*}/agent", "shared=$PWD"));
    let script = "tool touch before.txt; await alone; tool touch during.txt";
    let files = [("scripts/Work", script), ("signals/keep", ""), ("turns/keep", "")];
    team.create_project(&files).await;
    team.machines[LAP].add_repository(&["--sandbox", "--check", "true"]).await;
    let id = team.add_plain_task("Work", &[]).await;
    wait::until("the workspace", TIMEOUT * 2, async || {
        team.machines[LAP].workspace(&id).map(drop).ok_or("there is none")
    })
    .await;
    // A sole worker would need no lease.
    team.machines[DESK].add_repository(&[]).await;
    team.wait_for_checkpoint(&id, "before.txt").await;
    let workspace = team.machines[LAP].workspace(&id).unwrap();
    // This read makes the lap apply the new worker.
    team.machines[LAP].repository().await;

    team.machines[DESK].freeze();
    // The last lease that the voter has confirmed ends, and the lap looks silent to the voter.
    tokio::time::sleep(Timings::get().down_after).await;
    let shows = async |words: &str| {
        let shown = team.machines[LAP].nexus(&["task", "show", &id]).await;
        if shown.contains(words) { Ok(()) } else { Err(shown) }
    };
    wait::until("the lack of a quorum", TIMEOUT, async || shows("Any result waits").await).await;
    write_file(&workspace.join("signals/alone"), "");
    wait::file(&workspace.join("during.txt"), TIMEOUT).await;
    let finished = "Its agent has finished, and the result waits until a majority";
    wait::until("the waiting result", TIMEOUT, async || shows(finished).await).await;

    team.machines[DESK].thaw();
    let task = team.wait_for_stage(&id, "review").await;
    assert_no_failure(&task);
    assert_eq!((task.steps("interrupted").len(), task.steps("handed in").len()), (0, 1));
    team.wait_for_checkpoint(&id, "during.txt").await;
}

/// Ends a task's first turn with `failure`, a command of the scripted agent.
async fn worker_pauses_and_task_moves(failure: &str, reason: &str) {
    let team = Team::with_project(&[], &[]).await;
    let script = format!("echo turn $turn >> cart.txt; [ $turn != 1 ] || {failure}");
    let id = team.add_task("Add a cart", &script, &[]).await;
    let first = team.agent.wait_for_turn(&id, 1).await;
    team.wait_for(&id, "the interruption", |task| !task.steps("interrupted").is_empty()).await;

    // This comes before the landing, because a pause without a reset time lasts only a minute.
    let paused = team.add_task("Wait", "touch early", &["--on", &first.machine]).await;
    let task = team.wait_for(&paused, "the reason", |task| task.waiting().contains("pause")).await;
    assert_eq!((task.stage(), team.agent.turns(&paused).len()), ("ready", 0));

    let task = team.land(&id).await;
    assert_no_failure(&task);
    assert_has(&task.steps("interrupted").concat(), reason);
    assert_resumed_elsewhere(&first, &team.agent.turns(&id)[1]);
    let desk = &team.machines[DESK];
    desk.pull().await;
    assert_eq!(desk.read("cart.txt").unwrap(), "turn 1\nturn 2\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn usage_limit_pauses_the_worker_and_moves_the_task() {
    Box::pin(worker_pauses_and_task_moves("usage_limit 3600", "usage limit")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn model_outage_pauses_the_worker_and_moves_the_task() {
    Box::pin(worker_pauses_and_task_moves("model_outage", "cannot reach its model")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_worker_continues_after_the_reset() {
    let team = Team::with_project(&[], &[]).await;
    let script = "date +%s >> times.txt; [ $turn != 1 ] || usage_limit 6";
    let id = team.add_task("Note the time", script, &["--on", "lap"]).await;

    assert_no_failure(&team.land(&id).await);
    let desk = &team.machines[DESK];
    desk.pull().await;
    let times = desk.read("times.txt").unwrap();
    let seconds: Vec<u64> = times.lines().map(|line| line.parse().unwrap()).collect();
    assert!(seconds.len() == 2 && seconds[1] >= seconds[0] + 6, "{seconds:?}");
}
