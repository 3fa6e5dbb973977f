//! A night's tasks with the default settings, two workers, untidy agents and nobody who answers.
//! One task asks a question, and one worker loses power.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use nexus_tests::command::Running;
use nexus_tests::containers::BASE_IMAGE;
use nexus_tests::process::text;
use nexus_tests::repos::{Machine, NAMES, PROJECT, Task};
use serde_json::{Value, json};

use super::logins::{self, Subscriptions};
use super::{DESK, LAP, MINI, RealTeam, clone_project};
use crate::agents::terminal_client::{Program, step};

pub(super) const PROGRAMS: [Program; 3] =
    [Program::Claude, Program::CodexWithApprovals, Program::Claude];
/// The timeout for one task, which may wait for all the others.
const LIMIT: Duration = Duration::from_secs(540);
/// The numbers of the job whose worker loses power, and of the one that asks.
const INTERRUPTED: usize = 1;
const ASKING: usize = 2;

/// The commands of an agent in one language. `JOB` stands for the job's number.
struct Language {
    /// The file by which a project is recognized.
    manifest: &'static str,
    add_dependency: &'static str,
    write_test: &'static str,
    run_test: &'static str,
}

const LANGUAGES: [Language; 4] = [
    Language {
        manifest: "package-lock.json",
        add_dependency: "npm install --no-audit ms@2.1.3",
        write_test: "echo 'require(\"assert\").equal(require(\"ms\")(\"JOBs\"), JOB000)' > \
                     jobJOB.test.js",
        run_test: "npm test",
    },
    Language {
        manifest: "pnpm-lock.yaml",
        add_dependency: "pnpm add -D mitt@3.0.1",
        write_test: "echo \"import { expect, it } from '@jest/globals'; it('loads', () => \
                     expect(require.resolve('mitt')).toContain('mitt'));\" > src/jobJOB.test.ts",
        run_test: "pnpm exec jest --coverage=false jobJOB",
    },
    Language {
        manifest: "uv.lock",
        add_dependency: "uv add six==1.17.0",
        write_test: "printf 'import six\\ndef test_job(): assert six.PY3\\n' > \
                     tests/test_jobJOB.py",
        run_test: "uv run pytest tests/test_jobJOB.py",
    },
    Language {
        manifest: "Cargo.toml",
        add_dependency: "cargo add itoa@1",
        write_test: "echo '#[test] fn job() { assert_eq!(itoa::Buffer::new().format(JOB), \
                     \"JOB\"); }' > tests/jobJOB.rs",
        run_test: "cargo test --test jobJOB",
    },
];

/// The only toolchain of the tests' image. Its "dependency" goes into the container's home.
const PLAIN_PYTHON: Language = Language {
    manifest: "test_shop.py",
    add_dependency: "mkdir -p ~/.cache && touch ~/.cache/library",
    write_test: "echo 'assert JOB > 0' > test_jobJOB.py",
    run_test: "python3 -B test_jobJOB.py",
};

/// Returns the steps that run a long command in the background, and require its success.
fn long_command(program: Program, command: &str) -> [Value; 3] {
    let command = format!("({command}; echo exit $?) > /tmp/log 2>&1");
    let poll = "for _ in $(seq 40); do grep -q ^exit /tmp/log || sleep 0.2; done; tail /tmp/log";
    [
        in_background(program, &command),
        step(program.shell(poll), json!({"until": "(?m)^exit \\d"})),
        step(program.shell("rm -rf /tmp/log"), json!({"expect": "exit 0"})),
    ]
}

fn in_background(program: Program, command: &str) -> Value {
    let mut step = program.shell(command);
    match program {
        Program::Claude => step["input"]["run_in_background"] = json!(true),
        Program::Codex | Program::CodexWithServer | Program::CodexWithApprovals => {
            step["input"]["yield_time_ms"] = json!(250);
        }
    }
    step
}

fn subagent(program: Program, prompt: &str) -> Value {
    match program {
        Program::Claude => {
            json!({"tool": "Agent", "input": {"description": "Help", "prompt": prompt}})
        }
        Program::Codex | Program::CodexWithServer | Program::CodexWithApprovals => {
            let input = json!({"message": prompt});
            json!({"tool": "spawn_agent", "namespace": "multi_agent_v1", "input": input})
        }
    }
}

fn script(program: Program, job: usize, language: &Language, folder: &Path) -> Vec<Value> {
    let shell = |command: &str| program.shell(command);
    let expecting = |words: &str, next: Value| step(next, json!({"expect": words}));
    let mut steps = vec![shell("git status --short && git --no-pager log --oneline -3 && ls")];
    if job == ASKING {
        steps.push(json!({"text": "Gross or net?\n\nOutcome: question"}));
    }
    if job != INTERRUPTED || program != Program::Claude {
        steps.extend(long_command(program, language.add_dependency));
        steps.extend([shell(language.write_test), shell("git stash -u && git status --short")]);
    }
    if job == INTERRUPTED && program != Program::Claude {
        steps.push(shell("echo begun > begun.txt"));
        steps
            .push(json!({"text": "Lost.", "wait_file": folder.join("never"), "wait_seconds": 900}));
    }
    steps.extend([
        shell("git stash pop"),
        expecting("Dropped", shell("git --no-pager diff --stat")),
    ]);
    let test = format!("{} && {}", language.add_dependency, language.run_test);
    steps.extend(long_command(program, &test));
    // All tasks use this port, and leave their server running.
    let mut serve = "python3 -m http.server 8000";
    let mut request = "curl -sI --retry 4 --retry-connrefused localhost:8000";
    if language.manifest == PLAIN_PYTHON.manifest {
        // The tests' containers share the host's ports.
        serve = "python3 -u -m http.server -b 127.0.0.1 0 > /tmp/server";
        request = "sleep 0.2; grep -o 'http://[0-9.:]*' /tmp/server | xargs -r curl -sI";
    }
    steps.extend([
        in_background(program, serve),
        step(shell(request), json!({"until": "200 OK"})),
        subagent(program, "Notes JOB."),
        step(shell("cat notesJOB.txt || sleep 1"), json!({"until": "written by a subagent"})),
    ]);
    steps.extend(long_command(program, "git add -A && git commit -m 'test: cover case JOB'"));
    steps.extend([json!({"text": "Finished."}), json!({"text": "Finished.", "until": "never$"})]);
    steps
}

/// Returns the scripts of all jobs and their subagents, by the words that start a conversation.
fn scripts(program: Program, count: usize, language: &Language, folder: &Path) -> Value {
    let of_job = |job: usize| {
        let notes =
            [program.shell("echo written by a subagent > notesJOB.txt"), json!({"text": "OK"})];
        let both = json!({"Job JOB.": script(program, job, language, folder), "Notes JOB.": notes});
        let text = both.to_string().replace("JOB", &job.to_string());
        serde_json::from_str::<serde_json::Map<_, _>>(&text).unwrap()
    };
    (1..=count).flat_map(of_job).collect()
}

/// Adds the repository with the commands that nexus proposes, and returns those.
async fn add_worker(real: &RealTeam, at: usize) -> Vec<String> {
    let machine = &real.team.machines[at];
    if machine.read(PLAIN_PYTHON.manifest).is_some() {
        let check = "cat test_*.py | python3";
        logins::add_worker(real, at, &["--image", BASE_IMAGE, "--check", check]).await;
        return vec![check.to_owned()];
    }
    let add = ["repo", "add", PROJECT, "--agent", PROGRAMS[at].name(), "--max-agents=2", "--json"];
    let added = machine.try_nexus(&add).await.success().json();
    let mut commands = Vec::new();
    let mut options = Vec::new();
    for (name, flag) in [("setup", "--setup"), ("check", "--check")] {
        if let Some(command) = added["proposal"][name].as_str() {
            options.extend([flag, command]);
            commands.push(command.to_owned());
        }
    }
    machine.add_repository(&options).await;
    commands
}

/// Puts the toolchains of the test's `PATH` into that of a machine's owner.
fn link_toolchains(machine: &Machine) {
    let path = std::env::var_os("PATH").unwrap();
    for tool in ["cargo", "rustc", "rustdoc", "node", "npm", "pnpm", "uv"] {
        let mut places = std::env::split_paths(&path).map(|folder| folder.join(tool));
        if let Some(found) = places.find(|place| place.is_file()) {
            std::os::unix::fs::symlink(found, machine.home().join("bin").join(tool)).unwrap();
        }
    }
}

async fn wait_for_turn(real: &RealTeam, id: &str) -> Task {
    let has_ended = |task: &Task| {
        real.models.iter().for_each(|model| assert_eq!(model.mismatch(), None));
        assert!(task.steps("released").is_empty(), "{task}");
        !["ready", "in_progress", "merging"].contains(&task.stage())
    };
    real.team.wait_within(LIMIT, id, "the end of its work", has_ended).await
}

async fn night(real: &mut RealTeam, count: usize) {
    real.team.machines.iter().for_each(link_toolchains);
    let commands = add_worker(real, LAP).await;
    real.team.machines[MINI].add_repository(&["--max-agents=0"]).await;
    let mut ids = vec![real.team.add_plain_task("Job 1.", &[]).await];
    real.team.wait_for_stage(&ids[0], "in_progress").await;
    add_worker(real, DESK).await;
    for job in 2..=count {
        ids.push(real.team.add_plain_task(&format!("Job {job}."), &["--on", NAMES[job % 2]]).await);
    }
    for id in &ids[1..] {
        wait_for_turn(real, id).await;
    }
    real.team.wait_for_checkpoint(&ids[0], "begun.txt").await;
    real.team.machines[LAP].lose_power();

    let desk = &real.team.machines[DESK];
    for (job, id) in (1..).zip(&ids) {
        let task = wait_for_turn(real, id).await;
        let code = task.code();
        let asks = job == ASKING;
        assert_eq!(code["outcome"].as_str(), asks.then_some("question"), "{task}");
        assert_eq!(code["check"]["passed"] == true, !asks, "{task}");
        let mut warnings = code["warnings"].as_array().into_iter().flatten();
        let names_server = |it: &Value| {
            it.as_str()
                .is_some_and(|it| it.starts_with("nexus stopped") && it.contains("http.server"))
        };
        assert!(warnings.clone().all(names_server) && warnings.any(names_server) != asks, "{task}");
    }
    assert_eq!(desk.node.nexus(&["agents", "--json"]).await.json()["approvals"], json!([]));
    for at in [DESK, LAP] {
        real.first_input(at, "Background work of yours is still running");
    }
    desk.nexus(&["task", "reply", &ids[ASKING - 1], "Net."]).await;
    for id in &ids {
        wait_for_turn(real, id).await;
        desk.nexus(&["task", "approve", id]).await;
    }
    for id in &ids {
        assert_eq!(wait_for_turn(real, id).await.stage(), "done");
    }
    assert_eq!(desk.pull().await, text(&desk.repository().await["head"]));
    assert_eq!(desk.git(&["log", "--format=%s"]).await.matches("test: cover case").count(), count);
    let mut fresh = Command::new("sh");
    let line = format!("git clone -q {PROJECT} fresh && cd fresh && {}", commands.join(" && "));
    fresh.args(["-c", &line]).current_dir(desk.home()).env("HOME", desk.home());
    fresh.env_remove("CARGO_HOME").env_remove("CARGO_TARGET_DIR");
    let _passed = Running::start(fresh).wait(LIMIT).await.success();
}

async fn start(count: usize, language: &Language) -> Option<RealTeam> {
    let all = |folder: &_| PROGRAMS.map(|program| scripts(program, count, language, folder));
    Box::pin(RealTeam::without_project(PROGRAMS, all)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn three_tasks_on_a_small_project() {
    let Some(mut real) = start(3, &LANGUAGES[0]).await else { return };
    let files = [
        ("package.json", "{\n  \"name\": \"shop\", \"scripts\": {\"test\": \"node --test\"}\n}\n"),
        ("package-lock.json", "{\n  \"lockfileVersion\": 3, \"packages\": {\"\": {}}\n}\n"),
        (".gitignore", "node_modules\n"),
    ];
    real.team.create_project(&files).await;
    Box::pin(night(&mut real, 3)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes, and needs NEXUS_TEST_PROJECT"]
async fn ten_tasks_on_a_real_project() {
    let project = std::env::var_os("NEXUS_TEST_PROJECT").map(PathBuf::from).ok_or("it is unset");
    let Some(project) = super::required("a clone in NEXUS_TEST_PROJECT", project) else { return };
    let language = LANGUAGES.iter().find(|it| project.join(it.manifest).exists()).unwrap();
    let Some(mut real) = start(10, language).await else { return };
    clone_project(&real.team, &project).await;
    Box::pin(night(&mut real, 10)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes"]
async fn ten_tasks_in_rootless_podman_leave_the_hosts_logged_in() {
    let all = |folder: &Path| PROGRAMS.map(|program| scripts(program, 10, &PLAIN_PYTHON, folder));
    let Some((mut real, logins)) = Box::pin(Subscriptions::start(all)).await else { return };
    real.team.create_project(&[(PLAIN_PYTHON.manifest, "assert True\n")]).await;
    logins.log_in(&real);
    Box::pin(night(&mut real, 10)).await;
    logins.assert_logged_in(&real).await;
}
