//! The trial names what a workspace lacks, and does not take a check's pass on trust.

use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Link, Machine, PROJECT, Team, TeamSetup, write_file, write_script};
use nexus_tests::wait;
use serde_json::{Value, json};

use super::{output_of, try_check, wait_for_inbox};
use crate::repos::{DESK, assert_has};

pub(super) const TEST: &str = "import unittest, shop\nclass Cart(unittest.TestCase):\n    \
    def test_sum(self): assert shop.ONE == 1\n    \
    @unittest.skip('later')\n    def test_tax(self): pass\n";
pub(super) const PYTHON: &str = "/usr/bin/python3";

/// The script of a task for the scripted agent in a sandbox.
pub(super) const ADD_NOTE: (&str, &str) = (".scripts/Add a note", "echo note > NOTE");

pub(super) async fn pair_with(files: &[(&str, &str)]) -> Team {
    let team = TeamSetup::new(Link::Loopback).start_pair().await;
    team.create_project(files).await;
    team
}

/// Returns the findings of a trial as `kind name`, with `~` for the desk's home.
fn hidden(team: &Team, found: &Value) -> Vec<String> {
    let home = team.machines[DESK].home().display().to_string();
    let all = found["hidden"].as_array().into_iter().flatten();
    all.map(|it| format!("{} {}", text(&it["kind"]), text(&it["name"]).replace(&home, "~")))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn check_that_cannot_fail_or_runs_no_test_is_flagged_in_each_review() {
    let team = pair_with(&[("shop.py", "ONE = 1\n"), ("test_shop.py", TEST)]).await;
    let desk = &team.machines[DESK];
    let found = try_check(desk, &format!("{PYTHON} -m unittest"), &[]).await;
    assert_eq!(found["failsOnBrokenSources"], true, "{found}");
    assert_eq!(found["result"]["tests"], json!({"ran": 1, "skipped": 1}));

    let built = ["--setup", "cp *.py /var/tmp"];
    let found = try_check(desk, &format!("{PYTHON} /var/tmp/shop.py"), &built).await;
    assert_eq!(found["failsOnBrokenSources"], true, "{found}");

    let empty = "echo 'Ran 0 tests in 0.000s'; echo; echo OK";
    desk.add_repository(&["--max-agents=1", "--setup=", "--check", empty]).await;
    let shown = desk.try_nexus(&["repo", "check", PROJECT]).await.success();
    assert_has(&shown.stdout, "(0 tests ran, 0 skipped)");
    assert_has(&shown.stderr, "also passes if the sources are broken");
    let id = team.add_task("Break the shop", "echo '(' > shop.py", &[]).await;
    let warnings = team.wait_for_stage(&id, "review").await.code()["warnings"].to_string();
    assert_has(&warnings, "also passes if the sources are broken");
    assert_has(&warnings, "The check ran no test.");
}

#[tokio::test(flavor = "multi_thread")]
async fn skipped_tests_are_counted_before_the_output_is_cut_and_flagged_in_the_review() {
    let team = pair_with(&[("shop.py", "ONE = 1\n"), ("test_shop.py", TEST), ADD_NOTE]).await;
    let desk = &team.machines[DESK];
    let check = format!("seq 50000; {PYTHON} -B -m unittest && seq 50000");
    desk.add_repository(&["--sandbox", "--max-agents=1", "--check", &check]).await;
    let shown = desk.try_nexus(&["repo", "check", PROJECT]).await.success();
    assert_has(&shown.stdout, "(1 test ran, 1 skipped)");

    let id = team.add_plain_task("Add a note", &[]).await;
    let warnings = team.wait_for_stage(&id, "review").await.code()["warnings"].to_string();
    assert_has(&warnings, "The check skipped 1 of 2 tests.");
}

#[tokio::test(flavor = "multi_thread")]
async fn check_that_skips_tests_names_the_ports_and_files_that_it_has_missed() {
    let team = pair_with(&[(".gitignore", ".env\n")]).await;
    let desk = &team.machines[DESK];
    let servers = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [database, own] = servers.each_ref().map(|it| it.local_addr().unwrap().port());
    for file in ["fixtures/a/prices.csv", "shop/.env", ".ssh/id", ".bashrc"] {
        write_file(&desk.home().join(file), "");
    }
    let ports = format!(
        "import socket; [socket.socket().connect_ex(('127.0.0.1', it)) for it in ({database}, \
         {own}, 1)]; socket.socket().bind(('', {own}))"
    );
    let check = format!(
        "{PYTHON} -c \"{ports}\"; cat ~/fixtures/a/prices.csv .env ~/.ssh/id ~/.bashrc ~/none \
         2>/dev/null; echo '1 passed, 2 skipped in 0.1s'"
    );
    let found = try_check(desk, &check, &[]).await;
    let port = format!("port localhost:{database}");
    assert_eq!(hidden(&team, &found), [&port, "ignored_file .env", "path ~/fixtures/a"], "{found}");
    assert_eq!(found["missingRules"], json!([]));
    let shown = desk.nexus(&["repo", "check", PROJECT]).await;
    assert_has(&shown, &format!("`nexus repo add --allow-host localhost:{database}` lets every"));
    assert_has(&shown, ">> .worktreeinclude");

    let fixtures = desk.home().join("fixtures").display().to_string();
    write_file(&desk.clone_folder().join(".worktreeinclude"), "/.env\n");
    let found = try_check(desk, &check, &["--allow-path", &fixtures]).await;
    assert_eq!(hidden(&team, &found), [port]);
}

#[tokio::test(flavor = "multi_thread")]
async fn home_lasts_from_the_setup_to_the_check_and_no_longer() {
    let team = pair_with(&[]).await;
    let desk = &team.machines[DESK];
    write_file(&desk.home().join(".cache/ms-playwright/chromium-1/chrome"), "browser\n");
    // The link would lead the mount point of cargo's downloads out of the home.
    let setup = "! ls ~/env ~/.cache/pypoetry/virtualenvs /var/tmp/env 2>/dev/null | grep . && \
                 mkdir ~/.cache/pypoetry/virtualenvs && echo kept | tee ~/env /var/tmp/env && \
                 mv ~/.cargo ~/moved && ln -s /tmp ~/.cargo";
    let check = "cat ~/env /var/tmp/env ~/.cache/ms-playwright/*/chrome; test ! -L ~/.cargo && \
                 test \"$(getent passwd $(id -u) | cut -d: -f6)\" = \"$HOME\" && \
                 git init -q /tmp/a && git -C /tmp/a commit -q --allow-empty -m a && \
                 echo $NEXUS_WORKSPACE $(cat /proc/self/oom_score_adj); test $(nice) -gt 0";
    for _ in 0..2 {
        let output = output_of(desk, check, &["--setup", setup]).await;
        assert_has(&output, "kept\nkept\nbrowser\nnexus_");
        assert_has(&output, " 1000\n");
    }
    let mut search = std::process::Command::new("find");
    search.arg(desk.node.data()).args(["-name", "virtualenvs"]);
    assert_eq!(nexus_tests::command::run(search).await.stdout, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn hooks_find_the_scripts_beside_them_and_a_broken_one_pauses_the_worker() {
    let team = pair_with(&[]).await;
    let desk = &team.machines[DESK];
    let clone = desk.clone_folder();
    let hook = "#!/bin/sh\ncd \"$(dirname \"$(readlink -f \"$0\")\")/..\" && scripts/lint.sh\n";
    write_script(&clone.join(".githooks/pre-commit"), hook);
    write_script(&clone.join("scripts/lint.sh"), "#!/bin/sh\necho linted; exit 1\n");
    desk.git(&["add", "."]).await;
    desk.git(&["commit", "-m", "Add a hook"]).await;
    let linked = clone.join(".git/hooks/pre-commit");
    symlink("../../.githooks/pre-commit", &linked).unwrap();
    assert_has(&text(&try_check(desk, "true", &[]).await["failedHook"]), "linted");
    desk.git(&["config", "core.hooksPath", ".githooks"]).await;
    let found = try_check(desk, "true", &[]).await;
    assert_has(&text(&found["failedHook"]), "linted");
    // It may refuse only an empty commit.
    assert!(found["hookStopsTasks"].is_null(), "{found}");

    desk.add_repository(&["--sandbox", "--max-agents=1", "--check-timeout=5s"]).await;
    for (script, words) in [("shoplint", "shoplint: not found"), ("sleep 600", "may hang")] {
        write_script(&clone.join(".githooks/pre-commit"), &format!("#!/bin/sh\n{script}\n"));
        assert_eq!(desk.try_nexus(&["repo", "check", PROJECT]).await.code(), 1);
        wait_for_inbox(desk, words, 1).await;
    }
    write_script(&clone.join(".githooks/pre-commit"), "#!/bin/sh\n");
    desk.nexus(&["repo", "check", PROJECT]).await;
    wait_for_inbox(desk, "cannot start tasks", 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn check_finds_the_downloads_of_maven_but_no_artifact_that_was_installed() {
    let team = pair_with(&[]).await;
    let desk = &team.machines[DESK];
    let install = "cd ~/.m2/repository; mkdir -p shop/cart/1 org/junit; touch org/junit/a.jar \
                   org/junit/b.jar.lastUpdated shop/cart/maven-metadata-local.xml \
                   shop/cart/1/a.jar";
    output_of(desk, install, &[]).await;
    let found = output_of(desk, "cd ~/.m2/repository; find . -type f", &[]).await;
    assert_eq!(found.trim(), "./org/junit/a.jar");
}

#[tokio::test(flavor = "multi_thread")]
async fn requested_trial_ends_an_automatic_one_and_a_failure_runs_once() {
    let team = pair_with(&[]).await;
    let desk = &team.machines[DESK];
    desk.add_repository(&["--sandbox", "--max-agents=1", "--check=sleep 600"]).await;
    wait::until("the trial's check", TIMEOUT, async || {
        let progress = desk.node.http().get("/api/repo-progress").await.unwrap();
        if progress["trials"][PROJECT] == "`sleep 600`" {
            Ok(())
        } else {
            Err(progress.to_string())
        }
    })
    .await;
    // A second run, with empty caches, would pass.
    let check = "test ! -e ~/.npm/seen";
    std::fs::write(checks_npm_folder(desk).await.join("seen"), "").unwrap();
    assert_eq!(try_check(desk, check, &[]).await["result"]["exit_code"], 1);
}

async fn checks_npm_folder(machine: &Machine) -> PathBuf {
    let mut found = String::new();
    wait::until("the downloads", TIMEOUT, async || {
        let mut search = std::process::Command::new("find");
        search.arg(machine.node.data()).args(["-path", "*/check-caches/npm"]);
        found = nexus_tests::command::run(search).await.stdout;
        if found.is_empty() { Err("none".to_owned()) } else { Ok(()) }
    })
    .await;
    found.trim().into()
}

#[tokio::test(flavor = "multi_thread")]
async fn check_that_expects_no_proxy_passes_after_the_printed_advice() {
    let team = pair_with(&[]).await;
    let desk = &team.machines[DESK];
    let found = try_check(desk, "echo \"got $http_proxy\"; test -z \"$http_proxy\"", &[]).await;
    assert_has(&desk.try_nexus(&["repo", "check", PROJECT]).await.stderr, "--check 'unset http");
    output_of(desk, &text(&found["checkWithoutProxy"]), &[]).await;
}
