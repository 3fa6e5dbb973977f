//! Measures sandboxed tasks beside the same agent and commands run by hand.

use std::process::Command;

use nexus_tests::command;
use nexus_tests::repos::{NAMES, PROJECT};
use nexus_tests::scripted::{Clients, Home};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{DESK, LAP, RealTeam};
use crate::agents::terminal_client::Program;

const PROGRAMS: [Program; 3] = [Program::Claude, Program::CodexWithApprovals, Program::Claude];
const ROUNDS: usize = 5;
/// The number of commands in a timed turn.
const COMMANDS: usize = 12;

/// Starts a team whose models repeat a turn with this many commands.
async fn start(turns: usize, commands: usize) -> Option<RealTeam> {
    let script = |program: Program| {
        let mut turn = vec![program.shell("date +%N >> times.txt"); commands];
        turn.push(json!({"text": "Done."}));
        Value::from(vec![turn; turns].concat())
    };
    let real = Box::pin(RealTeam::without_project(PROGRAMS, |_| PROGRAMS.map(script))).await?;
    real.team.create_project(&[("ops/test", ""), (".gitignore", "node_modules")]).await;
    Some(real)
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Returns the median milliseconds from one command of a model's last turn to the next.
fn command_time(real: &RealTeam, at: usize) -> f64 {
    let requests = real.models[at].requests();
    let steps = requests.iter().rev().filter(|request| !request["step"].is_null());
    let times: Vec<_> = steps.take(COMMANDS).map(|step| step["at"].as_f64().unwrap()).collect();
    median(times.windows(2).map(|pair| (pair[0] - pair[1]) * 1e3).collect())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark: see ops/docs/dev/benchmarks.md"]
async fn measure_task_and_command() {
    let Some(real) = start(2 * ROUNDS, COMMANDS).await else { return };
    let clients = Clients::find().unwrap();
    for at in [DESK, LAP] {
        real.add_worker(at, &[]).await;
        let home = Home::new(real.team.folder(), NAMES[at]);
        let model = &real.models[at];
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            let mut agent = clients.installed_codex(&home, model);
            if PROGRAMS[at] == Program::Claude {
                agent = clients.installed_claude(&home, model);
                agent.arg("--dangerously-skip-permissions");
            }
            agent.current_dir(real.team.machines[at].clone_folder());
            let since = Instant::now();
            let _done = command::run(agent).await.success();
            let by_hand = [since.elapsed().as_secs_f64(), command_time(&real, at)];
            let since = Instant::now();
            let id = real.team.add_plain_task("Write", &["--on", NAMES[at]]).await;
            real.wait_for_review(&id, "Done.").await;
            rounds.push([by_hand, [since.elapsed().as_secs_f64(), command_time(&real, at)]]);
        }
        for (side, name) in ["by hand", "as a task"].into_iter().enumerate() {
            let [turn, step] =
                [0, 1].map(|it| median(rounds.iter().map(|round| round[side][it]).collect()));
            eprintln!("{} {name}: {turn:.1} s, {step:.0} ms a command", PROGRAMS[at].name());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark: see ops/docs/dev/benchmarks.md"]
async fn measure_trial() {
    let Some(real) = start(0, 0).await else { return };
    let desk = &real.team.machines[DESK];
    desk.commit("Add a source", &[("index.js", "")]).await;
    let setup = "sleep 3";
    let check = "sleep 2; node .";
    desk.add_repository(&["--agent", "claude", "--setup", setup, "--check", check]).await;
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        let mut shell = Command::new("sh");
        shell.args(["-c", &[setup, check, check].join(";")]).current_dir(desk.clone_folder());
        let since = Instant::now();
        let _done = command::run(shell).await.success();
        let by_hand = since.elapsed().as_secs_f64();
        let since = Instant::now();
        let shown = desk.nexus(&["repo", "check", PROJECT]).await;
        assert!(shown.contains("The check reads a task's sources"), "{shown}");
        rounds.push([by_hand, since.elapsed().as_secs_f64()]);
    }
    let [by_hand, trial] = [0, 1].map(|it| median(rounds.iter().map(|round| round[it]).collect()));
    eprintln!("one setup and two checks: {by_hand:.1} s; the trial: {trial:.1} s");
}

/// Returns the milliseconds that a command has printed as its last line.
fn printed_time(output: &str) -> f64 {
    output.lines().last().and_then(|line| line.parse().ok()).unwrap_or_else(|| panic!("{output}"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark: see ops/docs/dev/benchmarks.md"]
async fn measure_install_and_compile() {
    let Some(real) = start(0, 0).await else { return };
    let desk = &real.team.machines[DESK];
    let by_hand = async |line: &str| {
        let mut shell = desk.node.command_of("sh".as_ref(), &["-ec", line]);
        shell.current_dir(desk.clone_folder()).env("HOME", desk.home());
        shell.env("PATH", "/usr/local/bin:/usr/bin:/bin");
        command::run(shell).await.success().stdout
    };
    by_hand("npm init -y && npm install eslint@9.30.0 typescript@5.8.3 lodash@4.17.21").await;
    let source = "#include <regex>\n#include <iostream>\nint main() { std::regex a(\"a\"); }";
    desk.commit("Add the sources", &[("tools/main.txt", source)]).await;

    for line in ["npm ci --prefer-offline --no-audit", "g++ -x c++ -o /dev/null tools/main.txt"] {
        // The command times itself, so that both sides are measured in the same way.
        let timed = format!(
            "rm -rf node_modules; start=$(date +%s%3N); {line} && echo $(($(date +%s%3N) - start))"
        );
        desk.add_repository(&["--sandbox", "--max-agents=0", "--check", &timed]).await;
        let mut rounds = Vec::new();
        // The first round fills the caches.
        for _ in 0..=ROUNDS * 2 {
            let outside = printed_time(&by_hand(&timed).await);
            let found = desk.try_nexus(&["repo", "check", PROJECT, "--json"]).await.json();
            rounds.push([outside, printed_time(found["result"]["output"].as_str().unwrap())]);
        }
        let [outside, inside] =
            [0, 1].map(|it| median(rounds[1..].iter().map(|round| round[it]).collect()));
        eprintln!("{line}: {outside} ms by hand, {inside} ms in the sandbox");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark: see ops/docs/dev/benchmarks.md; needs poetry in the PATH"]
async fn measure_disk_after_20_poetry_tasks() {
    let Some(real) = start(20, 1).await else { return };
    let desk = &real.team.machines[DESK];
    let project = "[tool.poetry]\npackage-mode = false\n[tool.poetry.dependencies]\n\
                   python = '^3.9'\nsix = '1.16.0'\n";
    desk.commit("Use Poetry", &[("pyproject.toml", project)]).await;
    // The nodes have their own PATH.
    let path = std::env::var_os("PATH").unwrap();
    let poetry = std::env::split_paths(&path).map(|it| it.join("poetry")).find(|it| it.exists());
    let poetry = poetry.expect("poetry is in the PATH").canonicalize().unwrap();
    let installation = poetry.ancestors().nth(2).unwrap().display().to_string();
    let poetry = poetry.display();
    let [setup, check] =
        ["install", "run python -c 'import six'"].map(|it| format!("{poetry} {it}"));
    let options = ["--agent", "claude", "--allow-path", &installation];
    desk.add_repository(&[&options[..], &["--setup", &setup, "--check", &check]].concat()).await;
    for _ in 0..20 {
        let id = real.team.add_plain_task("Write", &[]).await;
        real.team.land(&id).await;
        desk.wait_for_cleanup(&id).await;
    }
    let mut search = Command::new("find");
    search.args([desk.node.data(), desk.home()]).args(["-name", "pyvenv.cfg"]);
    eprintln!("environments: {}", command::run(search).await.stdout.lines().count());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark: see ops/docs/dev/benchmarks.md"]
async fn measure_disk_after_100_tasks() {
    let Some(real) = start(100, 1).await else { return };
    // Only the trial and the first task may download the package.
    let setup = "npm install --no-save --no-audit typescript@5.8.3 \
                 $(test -d ~/.npm/_cacache && echo --offline)";
    real.add_worker(DESK, &["--setup", setup]).await;
    let desk = &real.team.machines[DESK];
    for count in 1..=100 {
        let id = real.team.add_plain_task("Write", &[]).await;
        real.team.land(&id).await;
        if [10, 100].contains(&count) {
            desk.wait_for_cleanup(&id).await;
            let mut du = Command::new("du");
            du.args(["-k", "--max-depth=2", "--threshold=200K"]).current_dir(desk.node.data());
            eprintln!("KiB after {count} tasks:\n{}", command::run(du).await.stdout);
        }
    }
}
