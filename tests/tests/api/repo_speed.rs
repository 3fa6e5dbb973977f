//! Measures a replicated repository beside plain git, with 50,000 files and 200 MB of history:
//!
//! ```text
//! cargo build && cargo test -p nexus-tests --test api -- --ignored --nocapture --test-threads 1 \
//!     repo_speed
//! ```
//!
//! Each test can be run alone. Both sides work on the same repository, and take turns. A sample is
//! the wall time that a user waits. The figures are printed with their targets, and never checked.
#![expect(clippy::print_stderr, reason = "all of this module is a measurement")]

mod history;

use std::fmt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nexus_tests::command::Running;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Link, Machine, PROJECT, Team, TeamSetup, write_file};
use nexus_tests::wait;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::load::{beside_a_chat, memories};

/// The number of samples of each side.
const ROUNDS: usize = 3;
/// The same for checkpoints, which are quick.
const CHECKPOINT_ROUNDS: usize = 5;
/// The timeout of a command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);
/// The delay between a tool call and its checkpoint: `DEBOUNCE` in the worker's `checkpoints`.
const DEBOUNCE: Duration = Duration::from_millis(300);
/// The duration of the baseline for messages.
const QUIET_PERIOD: Duration = Duration::from_secs(5);

/// The samples of one side.
#[derive(Default)]
struct Samples(Vec<Duration>);

impl Samples {
    fn median(&self) -> Duration {
        let mut sorted = self.0.clone();
        sorted.sort();
        sorted[sorted.len() / 2]
    }

    fn ratio_to(&self, plain: &Self) -> f64 {
        self.median().div_duration_f64(plain.median())
    }

    /// Flushes pending writes, so that no side pays for those of the other, and times some work.
    async fn measure<T>(&mut self, work: impl Future<Output = T>) -> T {
        rustix::fs::sync();
        let since = Instant::now();
        let result = work.await;
        self.0.push(since.elapsed());
        result
    }
}

impl fmt::Display for Samples {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:.2?}, the median of {:.2?}", self.median(), self.0)
    }
}

async fn run(command: Command) {
    let _ended = Running::start(command).wait(COMMAND_TIMEOUT).await.success();
}

fn machines(team: &Team) -> [&Machine; 3] {
    [0, 1, 2].map(|at| &team.machines[at])
}

fn file_url(folder: &Path) -> String {
    format!("file://{}", folder.display())
}

/// Starts three nodes. The desk has a checkout of the repository, and the laptop its first commit.
async fn start_team() -> Team {
    let team = Box::pin(TeamSetup::new(Link::Loopback).start()).await;
    let [desk, lap, _] = machines(&team);
    for machine in [desk, lap] {
        machine.git_in(machine.home(), &["init", PROJECT]).await;
        history::add_root(machine);
    }
    history::add_sources(desk);
    desk.git(&["reset", "--hard"]).await;
    team
}

/// Prints the size of the desk's repository, and makes the desk its only worker.
async fn add_on_desk(desk: &Machine) {
    let files = desk.git(&["ls-tree", "-r", "--name-only", "main"]).await.lines().count();
    let objects = desk.git(&["count-objects", "--verbose", "--human-readable"]).await;
    let size = objects.lines().find_map(|line| line.strip_prefix("size-pack: ")).unwrap();
    eprintln!("\nthe repository: {files} files, {size} of history");
    // The scripted agent needs files outside its workspace.
    let add = ["repo", "add", PROJECT, "--agent", "claude", "--check", "true", "--sandbox=false"];
    run(desk.command(&add)).await;
}

/// Returns the command that makes a machine keep a copy, which transfers the whole history to it.
fn add_copy(machine: &Machine) -> Command {
    machine.command(&["repo", "add", PROJECT, "--max-agents", "0"])
}

/// Keeps a voter from copying the repository as a witness, which would disturb the measurement.
async fn decline_copy(desk: &Machine, voter: &Machine) {
    let id = text(&desk.repository().await["id"]);
    write_file(&voter.node.data().join(format!("repos/{id}.declined")), "");
}

/// Starts a team in which the desk is the worker, and the laptop has the second copy.
async fn start_with_two_copies() -> Team {
    let team = Box::pin(start_team()).await;
    let [desk, lap, mini] = machines(&team);
    add_on_desk(desk).await;
    decline_copy(desk, mini).await;
    run(add_copy(lap)).await;
    team
}

/// Waits until a field of a task's `code` has another value, and returns that. It polls more often
/// than [`Team::wait_for`].
async fn changed(machine: &Machine, id: &str, field: &str, old: &Value) -> Value {
    wait::until(&format!("task {id}: a new {field}"), TIMEOUT, async || {
        let task = machine.task(id).await?;
        let value = &task.code()[field];
        if value == old { Err(task.to_string()) } else { Ok(value.clone()) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn measure_a_new_workspace() {
    let team = Box::pin(start_with_two_copies()).await;
    let [desk, ..] = machines(&team);
    let mut plain = Samples::default();
    let mut nexus = Samples::default();
    for _ in 0..ROUNDS {
        plain.measure(desk.git(&["worktree", "add", "--detach", "../worktree"])).await;
        desk.git(&["worktree", "remove", "--force", "../worktree"]).await;
        let start_agent = async {
            let id = team.add_task("Wait", "signal begun-$task; await never", &[]).await;
            team.agent.wait_for_signal(&format!("begun-{id}")).await;
            id
        };
        let id = nexus.measure(start_agent).await;
        desk.nexus(&["task", "cancel", &id, "it was measured"]).await;
        desk.wait_for_cleanup(&id).await;
    }
    eprintln!("git worktree add: {plain}");
    eprintln!("from nexus task add until the agent runs: {nexus}");
    eprintln!("ratio: {:.2} (target: 1.5)", nexus.ratio_to(&plain));
}

/// An agent that changes one file in a tool call whenever it is told to.
struct Editor<'a> {
    team: &'a Team,
    id: String,
    changes: usize,
    /// The time of the last checkpoint.
    saved_at: Value,
}

impl<'a> Editor<'a> {
    async fn start(team: &'a Team) -> Self {
        let script = format!(
            r#"change=0
            while :; do
              change=$((change + 1))
              await "change-$change"
              remember "\"type\":\"system\",\"change\":$change"
              tool sh -c "echo $change >> {}"
              signal "changed-$change"
            done"#,
            history::source_path(0, 0)
        );
        let id = team.add_task("Edit", &script, &[]).await;
        let saved_at = changed(&team.machines[0], &id, "checkpoint_at", &Value::Null).await;
        Self { team, id, changes: 0, saved_at }
    }

    /// Has the agent make a change, and runs `beside` from the start of its checkpoint. Returns the
    /// time from that start until the log has the checkpoint.
    async fn change(&mut self, beside: impl Future<Output = ()>) -> Duration {
        let agent = &self.team.agent;
        let desk = &self.team.machines[0];
        self.changes += 1;
        rustix::fs::sync();
        agent.signal(&format!("change-{}", self.changes));
        agent.wait_for_signal(&format!("changed-{}", self.changes)).await;
        sleep(DEBOUNCE).await;
        let since = Instant::now();
        beside.await;
        self.saved_at = changed(desk, &self.id, "checkpoint_at", &self.saved_at).await;
        let took = since.elapsed();
        // The node pauses after a checkpoint: for three times its duration, and at least 2 s.
        sleep((took * 3).max(Duration::from_secs(2)) + DEBOUNCE).await;
        took
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn measure_a_checkpoint() {
    let team = Box::pin(start_with_two_copies()).await;
    let [desk, ..] = machines(&team);
    let mut editor = Editor::start(&team).await;
    let workspace = desk.workspace(&editor.id).unwrap();
    // The first look at a new checkout reads files that are as recent as its index.
    editor.change(async {}).await;
    desk.git(&["status"]).await;
    desk.git_in(&workspace, &["status"]).await;

    let mut plain = Samples::default();
    let mut nexus = Samples::default();
    for round in 0..CHECKPOINT_ROUNDS {
        write_file(&desk.clone_folder().join(history::source_path(0, 0)), &round.to_string());
        plain.measure(desk.git(&["status"])).await;
        nexus.0.push(editor.change(async {}).await);
    }
    eprintln!("git status: {plain}");
    eprintln!("a checkpoint on two machines, after its delay of {DEBOUNCE:?}: {nexus}");
    let extra = nexus.median().saturating_sub(plain.median());
    eprintln!("difference: {extra:.0?} (target: 300ms)");

    // This command fails if a checkpoint holds the lock of the agent's index.
    let add = async || {
        let since = Instant::now();
        desk.git_in(&workspace, &["add", "--update"]).await;
        since.elapsed()
    };
    let mut alone = Samples::default();
    let mut beside = Samples::default();
    for round in 0..ROUNDS {
        write_file(&workspace.join(history::source_path(0, 1)), &round.to_string());
        alone.0.push(add().await);
        editor.change(async { beside.0.push(add().await) }).await;
    }
    eprintln!("the agent's git add, alone: {alone}");
    eprintln!("the agent's git add, during a checkpoint: {beside}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn measure_an_approval() {
    let team = Box::pin(start_with_two_copies()).await;
    let [desk, lap, _] = machines(&team);
    lap.fetch("main").await;
    let server = file_url(&team.origin());
    desk.git_in(team.folder(), &["clone", "--bare", "desk/shop", "origin.git"]).await;
    // All start from the same head, so the first is a fast-forward and the others are merged.
    let mut tasks = Vec::new();
    for _ in 0..=ROUNDS {
        let id = team.add_task("Write", "echo $task > task-$task.txt", &[]).await;
        team.wait_for_stage(&id, "review").await;
        tasks.push((desk.fetch(&format!("task/{id}")).await, id));
    }
    let mut plain = Samples::default();
    let mut nexus = Samples::default();
    for (commit, id) in &tasks {
        let approve = async {
            desk.nexus(&["task", "approve", id]).await;
            let landed = changed(lap, id, "landed", &Value::Null).await;
            assert_eq!(lap.fetch("main").await, text(&landed));
        };
        nexus.measure(approve).await;
        desk.wait_for_cleanup(id).await;
        let merge = async {
            desk.git(&["merge", "--no-edit", commit]).await;
            desk.git(&["push", &server, "main"]).await;
            lap.git(&["fetch", &server, "main"]).await;
            lap.git(&["rev-parse", "FETCH_HEAD"]).await;
        };
        plain.measure(merge).await;
    }
    let [plain_first, nexus_first] = [plain.0.remove(0), nexus.0.remove(0)];
    eprintln!("git merge and push, until another clone has fetched it: {plain}");
    eprintln!("nexus task approve, until another machine has fetched it: {nexus}");
    eprintln!("as a fast-forward: {plain_first:.2?} with git, {nexus_first:.2?} with nexus");
    eprintln!("the check is `true` (target: the check plus 2s)");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn measure_a_clone() {
    let team = Box::pin(start_team()).await;
    let [desk, _, mini] = machines(&team);
    add_on_desk(desk).await;
    let source = file_url(&desk.clone_folder());
    let folder = team.folder().join("clone");
    let url = desk.git(&["config", "remote.nexus.url"]).await;
    let program = desk.git(&["config", "remote.nexus.uploadpack"]).await;
    let target = folder.to_str().unwrap();
    let clone = async |samples: &mut Samples, command: Command| {
        samples.measure(run(command)).await;
        assert!(folder.join(history::source_path(0, 0)).exists());
        std::fs::remove_dir_all(&folder).unwrap();
    };
    let git = |arguments: &[&str]| desk.git_command(desk.home(), arguments);
    let [mut plain, mut local, mut remote]: [Samples; 3] = Default::default();
    for _ in 0..ROUNDS {
        clone(&mut plain, git(&["clone", &source, target])).await;
        clone(&mut local, git(&["clone", "--upload-pack", &program, &url, target])).await;
        clone(&mut remote, mini.command(&["repo", "clone", PROJECT, target])).await;
        mini.nexus(&["repo", "remove", PROJECT]).await;
    }
    eprintln!("git clone over file://: {plain}");
    eprintln!("git clone from the remote nexus: {local}");
    eprintln!("nexus repo clone, on a machine without a copy: {remote}");
    let [local, remote] = [local, remote].map(|side| side.ratio_to(&plain));
    eprintln!("ratios: {local:.2} and {remote:.2} (target: 1.5)");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "measures, by hand"]
async fn measure_a_transfer_of_one_gigabyte() {
    let team = Box::pin(start_team()).await;
    let [desk, lap, mini] = machines(&team);
    let nodes = [&desk.node, &lap.node, &mini.node];
    history::add_large_files(desk);
    add_on_desk(desk).await;
    decline_copy(desk, mini).await;
    desk.git_in(team.folder(), &["init", "--bare", "origin.git"]).await;
    let source = file_url(&desk.clone_folder());
    let fetch = lap.git_command(&team.origin(), &["fetch", &source, "main:main"]);
    let term = async || mini.node.status().await["term"].as_u64().unwrap();
    rustix::fs::sync();
    eprintln!("after nexus repo add: {}", memories(nodes));

    let (_, quiet) = beside_a_chat(&mini.node, sleep(QUIET_PERIOD)).await;
    eprintln!("no transfer: {quiet}\n  {}", memories(nodes));
    for (name, command) in [("git fetch over file://", fetch), ("nexus repo add", add_copy(lap))] {
        rustix::fs::sync();
        let before = term().await;
        let since = Instant::now();
        let (_, loaded) = beside_a_chat(&mini.node, run(command)).await;
        eprintln!("{name}, in {:.1?}: {loaded}\n  {}", since.elapsed(), memories(nodes));
        let ratio = loaded.percentile(99).div_duration_f64(quiet.percentile(99));
        eprintln!("  ratio of p99: {ratio:.1}; elections: {}", term().await - before);
    }
    eprintln!("(targets: a ratio of 3, no election, and 150 MB for each node without its git)");
}
