//! `nexus demo` without a terminal, which runs on the self-test's nodes.

use std::process::Command;

use nexus_tests::command::{Running, binary};
use nexus_tests::wait;
use rustix::process::{Pid, Signal, kill_process};

use super::{TIMEOUT, User};

fn start(user: &User, options: &[&str]) -> Running {
    let mut command = Command::new(binary());
    command.arg("demo").args(options);
    Running::start(user.at_home(command))
}

#[tokio::test]
async fn nodes_join_talk_fail_over_and_land_a_task() {
    let user = User::new();
    let printed = start(&user, &[]).wait(TIMEOUT).await.success().stdout;
    let word_after = |text: &str| {
        let (_, rest) = printed.split_once(text).unwrap();
        format!("{text}{}", rest.split([' ', '.']).next().unwrap())
    };
    let normalized = printed
        .replace(&word_after("into main, as "), "into main, as 5d1f0c2")
        .replace(&word_after("machines have all "), "machines have all 12");

    let manual = std::fs::read_to_string("../ops/docs/start/install.md").unwrap();
    assert!(manual.contains(&format!("cat\n{normalized}```")), "{printed}");
    user.assert_clean().await;
}

#[tokio::test]
async fn interrupted_demo_fails_and_leaves_nothing_behind() {
    let user = User::new();
    let running = start(&user, &[]);
    wait::until("the task", TIMEOUT, async || {
        if running.stdout().contains("works on task") { Ok(()) } else { Err(running.stderr()) }
    })
    .await;
    kill_process(Pid::from_raw(running.pid().cast_signed()).unwrap(), Signal::INT).unwrap();
    let ended = running.wait(TIMEOUT).await;
    assert!(ended.code() == 1 && ended.stderr.contains("the demo was stopped"), "{ended}");
    user.assert_clean().await;
}

#[tokio::test]
async fn failed_check_is_not_reported_as_a_finished_story() {
    let user = User::new();
    user.script("bin/sh", r#"[ "$2" != tests/cart.sh ] && exec /bin/sh "$@""#);
    let ended = start(&user, &["--json"]).wait(TIMEOUT).await;
    let report = ended.json();
    assert!(ended.code() == 1 && report["ok"] == false, "{ended}");
    let last = report["steps"].as_array().unwrap().last().unwrap();
    assert!(last.to_string().contains("laptop is killed"), "{report}");
    user.assert_clean().await;
}
