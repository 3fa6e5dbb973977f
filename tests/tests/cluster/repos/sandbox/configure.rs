//! An agent works out `.nexus.toml`, and the trial judges its file.

use nexus_tests::process::text;
use nexus_tests::repos::{PROJECT, Task, Team, write_file};
use nexus_tests::terminal::Terminal;
use nexus_tests::{command, skip};

use super::trial::{ADD_NOTE, PYTHON, TEST, pair_with};
use crate::repos::{DESK, assert_has};

/// The id of the task that works out the commands.
const ID: &str = "1";
/// Only a project's own instructions could say that this module needs an ignored folder.
const SHOP: &str = "import os\nos.listdir('data')\nONE = 1\n";

/// Returns a script that writes the file, with a first line that may ask for something.
fn writes(first_line: &str, setup: &str) -> String {
    format!(
        "printf '%s\\n' '{first_line}' 'setup = \"{setup}\"' \
         'check = \"{PYTHON} -B -m unittest\"' > .nexus.toml"
    )
}

/// Starts a team whose check fails, and whose agent has this script for the task.
async fn start(script: &str) -> Team {
    let team = pair_with(&[
        ("shop.py", SHOP),
        ("test_shop.py", TEST),
        (".gitignore", "/data\n"),
        (".scripts/Work out the commands of .nexus.toml", script),
        ADD_NOTE,
    ])
    .await;
    team.watch(ID);
    team
}

/// Adds the repository with a check that fails, and starts the task without waiting for it.
async fn configure(team: &Team) -> command::Running {
    let desk = &team.machines[DESK];
    let check = format!("{PYTHON} -B -m unittest");
    desk.add_repository(&["--sandbox", "--max-agents=1", "--check", &check]).await;
    let failed = desk.try_nexus(&["repo", "check", PROJECT]).await;
    assert_has(&failed.stderr, "`nexus repo configure`");
    // No model is called unasked.
    assert!(desk.task(ID).await.is_err());
    command::Running::start(desk.command(&["repo", "configure", PROJECT]))
}

async fn assert_next_task_merges(team: &Team) -> Task {
    let id = team.add_plain_task("Add a note", &[]).await;
    team.land(&id).await
}

#[tokio::test(flavor = "multi_thread")]
async fn file_that_passes_the_trial_is_reviewed_and_then_checks_every_task() {
    let team = start(&writes("", "mkdir data")).await;
    let desk = &team.machines[DESK];
    let _following = configure(&team).await;

    let reviewed = team.approve(ID).await;
    assert_eq!(reviewed.0["evidence"]["files"], serde_json::json!([".nexus.toml"]), "{reviewed}");
    assert_eq!(reviewed.code()["check"]["tests"]["ran"], 1, "{reviewed}");
    team.wait_for_stage(ID, "done").await;

    let next = assert_next_task_merges(&team).await;
    assert_eq!(next.code()["check"]["tests"]["ran"], 1, "{next}");
    let needless = desk.try_nexus(&["repo", "configure", PROJECT]).await;
    assert_has(&needless.stderr, "work already");
}

#[tokio::test(flavor = "multi_thread")]
async fn useless_files_return_to_the_agent_with_the_reason() {
    let good = writes("", "mkdir data");
    // The agent makes progress only if it is told the reason.
    let script = format!(
        "case $prompt in\n\
         *'so it tests nothing'*) {good}; echo 'ONE = 1' > shop.py ;;\n\
         *'files such as shop.py'*) printf \"{SHOP}\" > shop.py ;;\n\
         *) echo 'check = \"true\"' > .nexus.toml ;;\n\
         esac"
    );
    let team = start(&script).await;
    let _following = configure(&team).await;

    let reviewed = team.wait_for_stage(ID, "review").await;
    assert_eq!(reviewed.steps("check failed").len(), 2, "{reviewed}");
    assert_eq!(reviewed.0["evidence"]["files"], serde_json::json!([".nexus.toml"]), "{reviewed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_that_never_succeeds_ends_in_the_inbox_and_the_next_task_runs() {
    let whole_home = writes("# allow-path: ~", "true");
    let fails = writes("", "echo $turn");
    for (script, words) in [(whole_home, "would expose the owner's keys"), (fails, "data")] {
        let team = start(&format!("{script}; echo \"# $turn\" >> .nexus.toml")).await;
        let desk = &team.machines[DESK];
        let _following = configure(&team).await;

        let stopped = team.wait_for_stage(ID, "escalated").await;
        assert_has(&stopped.0.to_string(), words);
        let inbox = desk.nexus(&["inbox"]).await;
        assert_eq!(inbox.matches("Work out the commands").count(), 1, "{inbox}");
        assert!(!desk.repository().await["environment"]["allow"]["paths"][0].is_string());
        assert_next_task_merges(&team).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn owner_is_offered_the_task_and_asked_once_for_all_access() {
    if let Some(why) = Terminal::missing() {
        return skip("the questions of `nexus repo add`", why);
    }
    let file = writes("# allow-path: ../fixtures", "cp -r ../fixtures data");
    let team = start(&format!("{file}; echo '# allow-host: example.test' >> .nexus.toml")).await;
    let desk = &team.machines[DESK];
    write_file(&desk.home().join("fixtures/prices"), "");
    let check = format!("{PYTHON} -B -m unittest");
    let add = ["repo", "add", PROJECT, "--sandbox", "--max-agents=1", "--check", &check];

    let terminal = Terminal::start_and_stay(&desk.command(&add));
    terminal.answer("[Y/n]", "y").await;
    terminal.shows("reach example.test").await;
    terminal.shows("fixtures").await;
    assert!(!desk.repository().await["environment"]["allow"]["hosts"][0].is_string());
    terminal.answer("refuse", "y").await;
    team.wait_for(ID, "a passed trial", |task| task.code()["check"]["passed"] == true).await;
    terminal.answer("approve", "y").await;
    terminal.shows("the repository is ready").await;
    // The three answers above were the only decisions.
    terminal.shows("exit code 0").await;

    let allowed = desk.repository().await["environment"]["allow"].take();
    assert_eq!(text(&allowed["hosts"][0]), "example.test", "{allowed}");
    assert!(text(&allowed["paths"][0]).ends_with("/desk/fixtures"), "{allowed}");
    assert_next_task_merges(&team).await;
}
