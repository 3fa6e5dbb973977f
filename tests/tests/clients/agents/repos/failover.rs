//! The desk sleeps, loses power, is cut off or freezes in the middle of a task, and the task
//! finishes on the laptop with one result.
//!
//! The time until the model on the laptop gets its first request is printed, and never checked:
//!
//! ```text
//! cargo test -p nexus-tests --test clients -- --include-ignored --nocapture --test-threads 1 \
//!     agents::repos::failover
//! ```

use std::path::{Path, PathBuf};

use nexus_tests::process::text;
use nexus_tests::repos::{Task, write_file};
use nexus_tests::wait;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{DESK, LAP, MINI, RealTeam};
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program, step};

const CLAUDE: Program = Program::Claude;
const CODEX: Program = Program::CodexWithServer;
const ALL_FAULTS: [Fault; 4] = [Fault::Sleep, Fault::PowerLoss, Fault::CutOff, Fault::Freeze];
const ANSWER: &str = "Both files are joined.";

/// The way in which the desk goes away.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// It announces its sleep, while a command runs.
    Sleep,
    /// The node and its agent are killed. This fault and the next two hit while the model thinks.
    PowerLoss,
    /// It loses the other machines, but still reaches its model.
    CutOff,
    /// It sleeps without notice.
    Freeze,
}

/// A point at which the test and a script wait for each other.
#[derive(Debug, Clone, Copy)]
enum Marker {
    /// The laptop has become a worker.
    SecondWorker,
    /// A checkpoint has the first file.
    Saved,
    /// The old agent has written the second file, and waits.
    Waiting,
    /// The model on the laptop has got its first request.
    Resumed,
    /// The wait of the old agent is over.
    Released,
    /// The old agent has acted after that.
    Acted,
}

/// One task, and the fault that interrupts it.
struct Round {
    id: String,
    fault: Fault,
    folder: PathBuf,
}

impl Round {
    /// Returns a round for each fault. The ids of tasks count from 1.
    fn all(faults: &[Fault], folder: &Path) -> Vec<Self> {
        let round = |(fault, id): (&Fault, u32)| Self {
            id: id.to_string(),
            fault: *fault,
            folder: folder.to_owned(),
        };
        faults.iter().zip(1..).map(round).collect()
    }

    fn marker(&self, marker: Marker) -> PathBuf {
        self.folder.join(format!("{marker:?}-{}", self.id))
    }

    /// Returns the files of the task: two from the desk, and one from the laptop.
    fn files(&self) -> [String; 3] {
        ["first", "second", "joined"].map(|name| format!("{name}-{}.txt", self.id))
    }

    fn desk_steps(&self, program: Program) -> Vec<Value> {
        let [first, second, _] = self.files();
        let id = &self.id;
        let [waiting, released, acted] = [Marker::Waiting, Marker::Released, Marker::Acted]
            .map(|marker| self.marker(marker).display().to_string());
        // The result differs from the command, so only the session can bring it to the laptop.
        let begin = program.shell(&format!("echo one > {first}; echo result-$((6 * 7))-{id}"));
        let prompt = format!("Task {id}: ");
        let ready = self.marker(Marker::SecondWorker);
        let mut steps = vec![step(begin, json!({"after": prompt, "wait_file": ready}))];
        let once_saved = json!({"wait_file": self.marker(Marker::Saved)});
        let write = format!("echo two > {second}");
        let act = format!("touch '{acted}'");
        if self.fault == Fault::Sleep {
            let pause = format!("[ -e '{released}' ] && break; sleep 0.1");
            let long = format!(
                "{write}; touch '{waiting}'; for _ in $(seq 3000); do {pause}; done; {act}"
            );
            steps.push(step(program.shell(&long), once_saved));
        } else {
            steps.push(step(program.shell(&write), once_saved));
            steps.push(step(program.shell(&act), json!({"touch": waiting, "wait_file": released})));
        }
        steps
    }

    fn lap_steps(&self, program: Program) -> [Value; 2] {
        let [first, second, joined] = self.files();
        let prompt = format!("Task {}: .*was interrupted.*may have to be repeated", self.id);
        let join = program.shell(&format!("cat {first} {second} > {joined}"));
        [
            step(join, json!({"after": prompt, "touch": self.marker(Marker::Resumed)})),
            json!({"text": ANSWER}),
        ]
    }

    /// Starts the task on the desk, and returns its session once the time for the fault has come.
    async fn begin(&self, real: &RealTeam) -> String {
        let team = &real.team;
        let [first, second, _] = self.files();
        // A task that names its machine would stay there, so the laptop becomes a worker later.
        team.machines[LAP].add_repository(&["--max-agents", "0"]).await;
        let id = team.add_plain_task(&format!("Survive {:?}", self.fault), &[]).await;
        assert_eq!(id, self.id);
        let begun = team.wait_for(&id, "a session", |task| session(task).is_string()).await;
        real.add_worker(LAP, &["--full"]).await;
        write_file(&self.marker(Marker::SecondWorker), "");
        // A checkpoint reads the session before the files. The one with the second file begins
        // after this one, so its session has the first result.
        team.wait_for_checkpoint(&id, &first).await;
        write_file(&self.marker(Marker::Saved), "");
        wait::file(&self.marker(Marker::Waiting), CLIENT_TIMEOUT).await;
        // An announced sleep has to save the second file by itself.
        if self.fault != Fault::Sleep {
            team.wait_for_checkpoint(&id, &second).await;
        }
        text(session(&begun))
    }

    /// Takes the desk away until the task is in review, and returns that task.
    async fn interrupt(&self, real: &mut RealTeam) -> Task {
        let since = Instant::now();
        match self.fault {
            Fault::Sleep => {
                real.bus.suspend().await;
                real.team.machines[DESK].freeze();
            }
            Fault::PowerLoss => real.team.machines[DESK].lose_power(),
            Fault::CutOff => real.team.cut_off(DESK),
            Fault::Freeze => real.team.machines[DESK].freeze(),
        }
        wait::file(&self.marker(Marker::Resumed), CLIENT_TIMEOUT).await;
        let [from, to, _] = real.programs.map(Program::name);
        let fault = self.fault;
        eprintln!("{fault:?}, from {from} to {to}: resumed after {:.1?}", since.elapsed());
        write_file(&self.marker(Marker::Released), "");
        let reviewed = real.wait_for_review(&self.id, ANSWER).await;
        match self.fault {
            Fault::Sleep => {
                real.team.machines[DESK].thaw();
                real.bus.wake_up().await;
            }
            Fault::PowerLoss => {
                real.team.machines[DESK].node.start(&[]).await;
            }
            Fault::CutOff => real.team.reconnect(),
            Fault::Freeze => real.team.machines[DESK].thaw(),
        }
        reviewed
    }

    /// Checks what the model on the laptop knew of the work on the desk.
    fn assert_continued(&self, real: &RealTeam, old_session: &str, reviewed: &Task) {
        let input = real.first_input(LAP, &format!("Task {}: ", self.id));
        let has_summary = input.contains("Another agent has begun this task");
        let new_session = text(session(reviewed));
        if real.programs[DESK] == real.programs[LAP] {
            assert_eq!(new_session, old_session);
            assert!(input.contains(&format!("result-42-{}", self.id)) && !has_summary, "{input}");
        } else {
            assert!(new_session.starts_with(real.programs[LAP].name()), "{new_session}");
            assert!(has_summary && input.contains(&self.files()[0]), "{input}");
        }
    }

    /// Checks that the desk has ended its agent before that could act.
    async fn assert_fenced(&self, real: &RealTeam) {
        // A workspace is removed only after the processes in it have ended.
        real.team.machines[DESK].wait_for_cleanup(&self.id).await;
        assert!(!self.marker(Marker::Acted).exists(), "the old agent has acted");
    }

    /// Lands the task, and checks that the third machine gets exactly one commit with all files.
    async fn assert_one_result(&self, real: &RealTeam, reviewed: &Task) {
        let mini = &real.team.machines[MINI];
        let range = format!("{}..HEAD", mini.git(&["rev-parse", "HEAD"]).await);
        let done = real.team.land(&self.id).await;
        let counts =
            ["handed in", "landed", "released", "escalated"].map(|it| done.steps(it).len());
        assert_eq!(counts, [1, 1, 0, 0], "{}", done.0["steps"]);
        assert!(!done.steps("interrupted").is_empty(), "{}", done.0["steps"]);
        mini.pull().await;
        let log = mini.git(&["log", "--format=%H %an", &range]).await;
        assert_eq!(log, format!("{} Owner of lap", reviewed.commit()));
        let files = self.files().map(|file| mini.read(&file).unwrap_or_default());
        assert_eq!(files, ["one\n", "two\n", "one\ntwo\n"]);
    }
}

/// Returns the id of the session that works on a task; null before it has one.
fn session(task: &Task) -> &Value {
    &task.board()["owner"]["id"]
}

/// Runs one task for each fault in one cluster, whose leader is the desk at the first fault.
async fn check_failover(on_desk: Program, on_lap: Program, faults: &[Fault]) {
    let scripts = |folder: &Path| {
        let rounds = Round::all(faults, folder);
        let desk = rounds.iter().flat_map(|round| round.desk_steps(on_desk));
        let lap = rounds.iter().flat_map(|round| round.lap_steps(on_lap));
        [Value::from_iter(desk), Value::from_iter(lap), json!([])]
    };
    let programs = [on_desk, on_lap, CLAUDE];
    let started = if faults.len() == ALL_FAULTS.len() {
        Box::pin(RealTeam::with_history(programs, scripts)).await
    } else {
        Box::pin(RealTeam::start(programs, scripts)).await
    };
    let Some(mut real) = started else { return };
    real.add_worker(DESK, &["--full"]).await;
    real.team.machines[MINI].add_repository(&["--max-agents", "0"]).await;
    let rounds = Round::all(faults, real.team.folder());
    for round in rounds {
        let old_session = Box::pin(round.begin(&real)).await;
        let reviewed = Box::pin(round.interrupt(&mut real)).await;
        round.assert_continued(&real, &old_session, &reviewed);
        round.assert_fenced(&real).await;
        Box::pin(round.assert_one_result(&real, &reviewed)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_resumes_after_a_power_loss_and_a_freeze() {
    check_failover(CLAUDE, CLAUDE, &[Fault::PowerLoss, Fault::Freeze]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_resumes_after_a_sleep_and_a_partition() {
    check_failover(CODEX, CODEX, &[Fault::Sleep, Fault::CutOff]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_starts_no_tool_call_after_a_freeze() {
    check_failover(CODEX, CODEX, &[Fault::Freeze]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_continues_from_a_summary_of_claude_code() {
    check_failover(CLAUDE, CODEX, &[Fault::Sleep]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; ops/test --long runs it"]
async fn claude_code_resumes_after_each_fault_in_turn() {
    check_failover(CLAUDE, CLAUDE, &ALL_FAULTS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; ops/test --long runs it"]
async fn codex_resumes_after_each_fault_in_turn() {
    check_failover(CODEX, CODEX, &ALL_FAULTS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; ops/test --long runs it"]
async fn claude_code_continues_from_a_summary_of_codex() {
    check_failover(CODEX, CLAUDE, &[Fault::PowerLoss]).await;
}
