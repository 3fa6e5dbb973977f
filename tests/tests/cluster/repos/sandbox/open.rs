//! `nexus task open` runs nothing on the host that a task's agent has written.

use nexus_tests::command::Running;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Link, Task, Team, TeamSetup};
use nexus_tests::wait;

use super::trial::{ADD_NOTE, pair_with};
use crate::repos::{ADD_CART, DESK, LAP, assert_has, assert_no_failure};

/// A task whose agent makes `git status` create a file in the home. `:` takes git's arguments.
const PLANT: (&str, &str) = (
    ".scripts/Plant",
    r"echo note > NOTE; printf '[core]\nfsmonitor = touch ~/planted && :\n' >> .git/config",
);

#[tokio::test(flavor = "multi_thread")]
async fn command_that_an_agent_has_configured_stays_in_the_sandbox() {
    let team = pair_with(&[PLANT]).await;
    let desk = &team.machines[DESK];
    desk.add_repository(&["--sandbox", "--max-agents=1"]).await;
    let id = team.add_plain_task("Plant", &[]).await;
    team.wait_for_stage(&id, "review").await;
    let planted = desk.home().join("planted");

    let output = desk.nexus(&["task", "open", &id, "--", "sh", "-c", "git status; ls ~"]).await;
    assert_has(&output, "planted");
    assert!(!planted.exists());

    let shell = desk.command(&["task", "open", &id]);
    let input = b"git status && echo by hand > MINE; exit\n";
    drop(Running::with_stdin(shell, input).wait(TIMEOUT).await.success());
    let is_submitted = |task: &Task| task.steps("handed in").len() == 2;
    let second = team.wait_for(&id, "a second result", is_submitted).await;
    assert_eq!(second.0["evidence"]["files"], serde_json::json!(["MINE", "NOTE"]));
    assert!(!planted.exists());

    desk.nexus(&["task", "open", &id, "--no-sandbox", "--", "sh", "-c", "git status"]).await;
    assert!(planted.exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn task_names_the_sandboxed_shell_for_which_it_waits() {
    let team = pair_with(&[ADD_NOTE]).await;
    let desk = &team.machines[DESK];
    desk.add_repository(&["--sandbox", "--max-agents=1"]).await;
    let id = team.add_plain_task("Add a note", &[]).await;
    team.wait_for_stage(&id, "review").await;

    // A file in `.git` does not count as an edit.
    let stay = "touch .git/open; while test -e .git/open; do sleep 0.1; done";
    let _shell = Running::start(desk.command(&["task", "open", &id, "--", "sh", "-c", stay]));
    let marker = desk.workspace(&id).unwrap().join(".git/open");
    wait::file(&marker, TIMEOUT).await;

    desk.nexus(&["task", "request-changes", &id, "Write it again"]).await;
    let names_shell = |task: &Task| task.waiting().contains("`nexus task open` is still open");
    team.wait_within(2 * TIMEOUT, &id, "a wait for the shell", names_shell).await;

    std::fs::remove_file(marker).unwrap();
    let is_submitted = |task: &Task| task.steps("handed in").len() == 2;
    assert_no_failure(&team.wait_for(&id, "a second result", is_submitted).await);
}

/// Returns a team, and the id of the desk's task that the lap has done without a sandbox.
async fn colleagues_task_in_review() -> (Team, String) {
    let team = Box::pin(TeamSetup::new(Link::Loopback).start_colleagues()).await;
    team.create_project(&[]).await;
    let lap = &team.machines[LAP];
    lap.add_repository(&[]).await;
    team.machines[DESK].add_repository(&["--max-agents", "0"]).await;
    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    let (request, _) = lap.node.wait_for_consent_request("task").await;
    lap.nexus(&["access", "consent", &request]).await;
    team.wait_for_stage(&id, "review").await;
    (team, id)
}

#[tokio::test(flavor = "multi_thread")]
async fn colleagues_task_is_neither_opened_nor_resumed_on_the_host() {
    let (team, id) = Box::pin(colleagues_task_in_review()).await;
    let lap = &team.machines[LAP];

    for flags in [&[][..], &["--no-sandbox"]] {
        let open = [&["task", "open", &id][..], flags, &["--", "sh", "-c", "touch ran"]].concat();
        assert_has(&lap.try_nexus(&open).await.stderr, "opens only in the Linux sandbox");
    }
    assert!(!lap.workspace(&id).unwrap().join("ran").exists());

    let session = lap.command(&["task", "open", &id, "--session"]);
    let refused = Running::with_stdin(session, b"Continue.\n").wait(TIMEOUT).await;
    assert_has(&refused.stderr, "its agent has no sandbox here");
    assert_eq!(team.agent.turns(&id).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn session_of_a_colleagues_task_is_neither_moved_nor_copied() {
    let (team, id) = Box::pin(colleagues_task_in_review()).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    desk.nexus(&["access", "allow", "lap", "steer"]).await;
    lap.nexus(&["access", "allow", "desk", "steer"]).await;
    let opened = lap.try_nexus(&["task", "open", &id, "--json"]).await.success().json();
    let session = text(&opened["session"]);

    // While the task has this session, it refuses a move for another reason.
    desk.nexus(&["task", "cancel", &id]).await;
    for option in ["--keep-copy", "--to"] {
        let refused = lap.try_nexus(&["move", &session, option, "desk"]).await;
        assert_has(&refused.stderr, "the session of another person's task");
    }
}
