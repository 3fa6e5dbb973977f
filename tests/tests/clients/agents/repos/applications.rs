//! The real agents work on applications, and start as people have installed and configured them.

use std::net::TcpListener;
use std::path::Path;

use nexus_tests::repos::{NAMES, PROJECT, write_file, write_script};
use serde_json::{Value, json};

use super::{DESK, LAP, RealTeam, WRAPPERS, required};
use crate::agents::terminal_client::{Program, step};

const PROGRAMS: [Program; 3] = [Program::Claude, Program::CodexWithApprovals, Program::Claude];
const MANUAL: &str = include_str!("../../../../../ops/docs/guides/repositories.md");

async fn start(
    files: &[(&str, &str)],
    script: impl Fn(Program, &Path) -> Value,
) -> Option<RealTeam> {
    let scripts = |folder: &_| PROGRAMS.map(|program| script(program, folder));
    let real = Box::pin(RealTeam::without_project(PROGRAMS, scripts)).await?;
    real.team.create_project(&[&[("ops/test", "")], files].concat()).await;
    Some(real)
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_and_checks_each_get_the_postgresql_of_the_manual() {
    if required("PostgreSQL", std::fs::read_dir("/usr/lib/postgresql")).is_none() {
        return;
    }
    let example = MANUAL.split("```toml\n").find(|it| it.starts_with("[env]")).unwrap();
    let example = example.split_once("```").unwrap().0;
    // It fails in a database that anyone else has used.
    let create = "psql $DATABASE_URL -c 'create table carts (id int)'";
    let script = |program: Program, _: &_| {
        let write = step(program.shell("echo cart > cart.txt"), json!({"expect": "CREATE TABLE"}));
        json!([program.shell(create), write, {"text": "Done."}])
    };
    let Some(real) = start(&[(".nexus.toml", example)], script).await else { return };
    let mut ids = Vec::new();
    for at in [DESK, LAP] {
        let options = ["--agent", PROGRAMS[at].name(), "--check", create];
        real.team.machines[at].add_repository(&options).await;
        ids.push(real.team.add_plain_task("Add a cart", &["--on", NAMES[at]]).await);
    }
    for id in &ids {
        let task = real.wait_for_review(id, "Done.").await;
        assert_eq!(task.code()["check"]["output"], "CREATE TABLE\n");
    }
    real.team.land(&ids[0]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_get_the_variables_of_the_project_and_skipped_tests_are_explained() {
    let hook = json!({"type": "command", "command": "echo export LATE=two >> $CLAUDE_ENV_FILE"});
    let settings = json!({"env": {"EARLY": "one"}, "hooks": {"SessionStart": [{"hooks": [hook]}]}});
    let script = |it: Program, _: &_| json!([it.shell("touch $EARLY-$LATE"), {"text": "Done."}]);
    let Some(real) = start(&[(".claude/settings.json", &settings.to_string())], script).await
    else {
        return;
    };
    let database = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("localhost:{}", database.local_addr().unwrap().port());
    let check = format!("curl -s {address} || echo '1 passed, 2 skipped in 0.1s'");
    real.team.machines[DESK].add_repository(&["--agent=claude", "--check", &check]).await;
    let id = real.team.add_plain_task("Write", &[]).await;
    let task = real.wait_for_review(&id, "Done.").await;
    assert_eq!(task.0["evidence"]["files"], json!(["one-two"]));

    // The check that decides is not watched, so only a trial can name the port.
    assert!(task.code()["warnings"].to_string().contains("skipped 2 of 3 tests"), "{task}");
    let trial = real.team.machines[DESK].nexus(&["repo", "check", "shop"]).await;
    assert!(trial.contains(&format!("--allow-host {address}")), "{trial}");
}

/// Starts the agent by whose name it was called, as a version manager does.
const MANAGER: &str = r#"#!/bin/bash
[ "${0##*/}" != manager ] || { echo "error: unexpected argument '$1'" >&2; exit 2; }
exec "$(type -ap "${0##*/}" | grep -vm1 wrappers)" "$@""#;

#[tokio::test(flavor = "multi_thread")]
async fn agents_start_behind_shims_and_see_the_files_of_their_settings() {
    let script = |program: Program, folder: &Path| {
        write_script(&folder.join("tools/manager"), MANAGER);
        std::fs::create_dir_all(folder.join(WRAPPERS)).unwrap();
        let shim = folder.join(WRAPPERS).join(program.name());
        std::os::unix::fs::symlink(folder.join("tools/manager"), shim).ok();
        json!([program.shell("cat ~/dotfiles/* > seen; true"), {"text": "Done."}])
    };
    let Some(real) = start(&[], script).await else { return };
    let desk = &real.team.machines[DESK];
    let lap = &real.team.machines[LAP];
    write_file(&desk.home().join(".claude/CLAUDE.md"), "@~/dotfiles/own.md");
    let config = lap.home().join(".codex/config.toml");
    let known = std::fs::read_to_string(&config).unwrap();
    write_file(&config, &format!("model_instructions_file = '../dotfiles/own.md'\n{known}"));
    for at in [DESK, LAP] {
        let machine = &real.team.machines[at];
        write_file(&machine.home().join("dotfiles/own.md"), "OWN-MARK");
        real.add_worker(at, &[]).await;
        let trial = machine.nexus(&["repo", "check", PROJECT]).await;
        assert!(trial.contains(&format!("{} can start", PROGRAMS[at].name())), "{trial}");
        assert_eq!(real.models[at].requests(), Vec::<Value>::new(), "the trial is free");
        let id = real.team.add_plain_task("Write", &["--on", NAMES[at]]).await;
        assert!(!real.wait_for_review(&id, "Done.").await.0.to_string().contains("OWN-MARK"));
        assert!(json!(real.models[at].requests()).to_string().contains("OWN-MARK"));
    }
}
