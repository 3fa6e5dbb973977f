//! `nexus pause` stops Claude Code and Codex on two machines, each in the middle of a command.
//!
//! The times until each command stops, and until `nexus pause` returns, are printed, and never
//! checked:
//!
//! ```text
//! cargo test -p nexus-tests --test clients -- --nocapture agents::repos::pause
//! ```

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use nexus_tests::repos::{NAMES, write_file};
use nexus_tests::wait;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{DESK, LAP, MINI, RealTeam};
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program, step};

const PROGRAMS: [Program; 3] = [Program::Claude, Program::CodexWithServer, Program::Claude];
const WORKERS: [usize; 2] = [DESK, LAP];
/// More pauses than a task has tries.
const PAUSES: usize = 5;
const ANSWER: &str = "Every round is recorded.";

fn marker(folder: &Path, name: &str, worker: usize, round: usize) -> PathBuf {
    folder.join(format!("{name}-{worker}-{round}"))
}

fn modified(file: &Path) -> SystemTime {
    file.metadata().unwrap().modified().unwrap()
}

/// Returns the steps of a worker's model. Each command records its round, and touches a marker
/// while it waits. It would act again if it outlived the pause.
fn steps(folder: &Path, worker: usize) -> Value {
    let mut steps = Vec::new();
    for round in 1..=PAUSES {
        let [waiting, released, acted] = ["waiting", "released", "acted"]
            .map(|name| marker(folder, name, worker, round).display().to_string());
        let command = format!(
            "echo {round} >> rounds-{worker}.txt; for _ in $(seq 3000); do touch '{waiting}'; \
             [ -e '{released}' ] && break; sleep 0.1; done; touch '{acted}'"
        );
        let prompt = if round == 1 { "Task [0-9]+: " } else { "paused all their work" };
        steps.push(step(PROGRAMS[worker].shell(&command), json!({"after": prompt})));
    }
    steps.push(json!({"text": ANSWER, "after": "paused all their work"}));
    steps.into()
}

#[tokio::test(flavor = "multi_thread")]
async fn real_agents_stop_in_a_command_and_resume_with_their_files() {
    let scripts = |folder: &Path| [steps(folder, DESK), steps(folder, LAP), json!([])];
    let Some(real) = Box::pin(RealTeam::start(PROGRAMS, scripts)).await else { return };
    let team = &real.team;
    let folder = team.folder();
    let mut tasks = Vec::new();
    for worker in WORKERS {
        real.add_worker(worker, &["--full"]).await;
        tasks.push(team.add_plain_task("Record the rounds", &["--on", NAMES[worker]]).await);
    }

    for round in 1..=PAUSES {
        for worker in WORKERS {
            wait::file(&marker(folder, "waiting", worker, round), CLIENT_TIMEOUT).await;
        }

        let start = folder.join("start");
        write_file(&start, "now");
        let since = Instant::now();
        let paused = team.machines[MINI].try_nexus(&["pause"]).await.success();
        eprintln!("nexus pause returned after {:.2?}", since.elapsed());
        assert!(!paused.stderr.contains("has not confirmed"), "{paused}");

        for worker in WORKERS {
            let last_sign = modified(&marker(folder, "waiting", worker, round));
            let ran = last_sign.duration_since(modified(&start)).unwrap_or_default();
            eprintln!("the command of {} ran for another {ran:.2?}", PROGRAMS[worker].name());
            write_file(&marker(folder, "released", worker, round), "");
        }
        team.machines[MINI].nexus(&["resume"]).await;
    }

    for (worker, id) in WORKERS.into_iter().zip(&tasks) {
        let task = real.wait_for_review(id, ANSWER).await;
        assert_eq!(task.steps("interrupted").len(), PAUSES, "{task}");
        assert!((1..=PAUSES).all(|round| !marker(folder, "acted", worker, round).exists()));

        let machine = &team.machines[worker];
        machine.fetch(&format!("task/{id}")).await;
        let rounds = machine.git(&["show", &format!("FETCH_HEAD:rounds-{worker}.txt")]).await;
        assert_eq!(rounds, "1\n2\n3\n4\n5");
    }
}
