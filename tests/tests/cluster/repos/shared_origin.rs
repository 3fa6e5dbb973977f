//! Fifty tasks land on one branch of a real Gitea, first by push and then by pull request.
//! Meanwhile a colleague pushes, every tenth check flakes, and workers are killed and restarted.
//!
//! The seed fixes the dependencies, the kills and the colleague's pauses, but not the timing
//! between them.
#![expect(clippy::print_stderr, reason = "a long test shows its progress")]

mod disturbances;

use std::collections::BTreeSet;
use std::time::Duration;

use disturbances::{Colleague, FlakyCheck, Kills};
use nexus_tests::call::Caller;
use nexus_tests::gitea::{Gitea, Project};
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::random::Rng;
use nexus_tests::repos::{PROJECT, Task, Team};
use nexus_tests::wait;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout_at};

use super::pull_requests::{number, polling_team, wait_for_alerts};
use super::{MINI, assert_no_failure};

/// The number of tasks for each land mode.
const TASKS: usize = 25;
/// The most tasks that have been added and have not landed.
const OPEN_MAX: usize = 6;
/// The pause between two reads of the open tasks.
const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// The time without progress after which the test fails.
const STALL_TIMEOUT: Duration = Duration::from_secs(90);

/// A task that was added.
struct Entry {
    id: String,
    /// The only file that the task adds.
    file: String,
    /// The only line of that file.
    line: String,
    /// The state at the last read.
    task: Task,
    /// The commits that the person has tried to approve.
    approved: BTreeSet<String>,
    /// The commit that Gitea made of the pull request.
    squashed: Option<String>,
    has_reported_flake: bool,
    /// The last failure of a read, an approval or a squash.
    error: Option<String>,
}

impl Entry {
    fn landed(&self) -> Option<&str> {
        self.task.code()["landed"].as_str()
    }

    /// Counts the milestones so far. Retries and repeated reviews add none.
    fn progress(&self) -> usize {
        let reached = [!self.approved.is_empty(), self.squashed.is_some(), self.landed().is_some()];
        reached.into_iter().map(usize::from).sum()
    }

    /// Reads the task, and approves it or squashes its pull request. That fails while the cluster
    /// has no leader, or Gitea looks for conflicts.
    async fn advance(&mut self, team: &Team, shop: &Project<'_>) -> Result<(), String> {
        team.watch(&self.id);
        self.task = team.available().task(&self.id).await?;
        assert_no_failure(&self.task);
        let blamed = self.task.steps("check failed");
        assert!(blamed.is_empty(), "task {} was blamed for a flake: {blamed:?}", self.id);
        self.has_reported_flake |= self.task.code()["check"]["flake"].is_string();
        if self.task.stage() == "review" {
            let commit = self.task.commit();
            let approve = ["task", "approve", &self.id, "--commit", &commit];
            let output = team.available().try_nexus(&approve).await;
            self.approved.insert(commit);
            if !output.status.success() {
                return Err(output.stderr);
            }
        } else if self.task.code()["pull_request_state"] == "open" && self.squashed.is_none() {
            self.squashed = Some(shop.try_merge(number(&self.task), "squash").await?);
        }
        Ok(())
    }

    /// Asserts that the task has landed once, as one commit with exactly its change.
    async fn assert_landed(&self, team: &Team, is_pull_request: bool) {
        let id = &self.id;
        let mini = &team.machines[MINI];
        let landed = self.landed().unwrap();
        let task = team.wait_for(id, "its commit", |task| task.code()["landed"] == landed).await;
        assert_eq!(task.stage(), "done", "task {id}");
        assert!(self.approved.contains(&task.commit()), "task {id}: {:?}", self.approved);
        assert_eq!(self.squashed.as_deref(), is_pull_request.then_some(landed), "task {id}");
        // Opening a pull request is a step of this kind too.
        let steps = task.steps("landed");
        assert_eq!(steps.len(), 1 + usize::from(is_pull_request), "task {id}: {steps:?}");
        let files = mini.git(&["show", "--format=", "--name-status", landed]).await;
        assert_eq!(files, format!("A\t{}", self.file), "task {id}");
        assert_eq!(mini.read(&self.file), Some(format!("{}\n", self.line)), "task {id}");
    }
}

/// The half of the run that has one land mode.
struct Phase<'a> {
    mode: &'static str,
    team: &'a mut Team,
    shop: &'a Project<'a>,
    rng: Rng,
    kills: Kills,
    colleague: Colleague,
    entries: Vec<Entry>,
}

impl Phase<'_> {
    fn open(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.landed().is_none())
    }

    /// Adds a task. One in eight depends on the previous one, and copies its file.
    async fn add_task(&mut self) {
        let name = format!("{}-{}", self.mode, self.entries.len());
        let title = format!("Add {name}");
        let file = format!("{name}.txt");
        let mut input = json!({"title": title, "criteria": ["it works"], "project": PROJECT});
        let is_dependent = self.rng.below(8) == 0;
        let (print, line) = match self.entries.last() {
            Some(previous) if is_dependent => {
                input["depends_on"] = json!([previous.id]);
                (format!("cat {}", previous.file), previous.line.clone())
            }
            Some(_) | None => (format!("echo {name}"), name.clone()),
        };
        let script = format!("tool sh -c '{print} > {file}'; {}", self.kills.agent.command());
        self.team.agent.set_script(&title, &script);
        let http = self.team.available().node.http();
        let anna = Caller::Other("person:anna".into());
        // The request id makes a retry safe just after a kill.
        let added = wait::until("a new task", TIMEOUT, async || {
            http.call_as(&anna, "create_task", input.clone(), Some(name.as_str())).await
        })
        .await;
        self.entries.push(Entry {
            id: text(&added["task_id"]),
            file,
            line,
            task: Task(Value::Null),
            approved: BTreeSet::new(),
            squashed: None,
            has_reported_flake: false,
            error: None,
        });
    }

    async fn step(&mut self) {
        sleep(POLL_INTERVAL).await;
        Box::pin(self.kills.advance(self.team)).await;
        while self.entries.len() < TASKS
            && self.open().count() < OPEN_MAX
            && self.kills.admit_task(self.entries.len())
        {
            Box::pin(self.add_task()).await;
        }
        for entry in self.entries.iter_mut().filter(|entry| entry.landed().is_none()) {
            entry.error = Box::pin(entry.advance(self.team, self.shop)).await.err();
        }
        Box::pin(self.colleague.push_if_due(&self.team.machines[MINI])).await;
    }

    /// Runs until all tasks have landed, and all machines are up.
    async fn land_tasks(&mut self) {
        let since = Instant::now();
        let mut best = 0;
        let mut deadline = since + STALL_TIMEOUT;
        while self.entries.len() < TASKS || self.open().next().is_some() || self.kills.is_down() {
            let is_in_time = timeout_at(deadline, Box::pin(self.step())).await.is_ok();
            assert!(is_in_time, "no progress for {STALL_TIMEOUT:?}\n{}", self.describe_stall());
            let progress: usize = self.entries.iter().map(Entry::progress).sum();
            if progress > best {
                best = progress;
                deadline = Instant::now() + STALL_TIMEOUT;
                eprintln!("{:>4} s, {}", since.elapsed().as_secs(), self.summary());
            }
        }
    }

    fn summary(&self) -> String {
        let open: Vec<_> = self.open().map(|it| format!("{} {}", it.id, it.task.stage())).collect();
        let landed = self.entries.len() - open.len();
        format!("--land {}: {landed} of {TASKS} landed; open: {}", self.mode, open.join(", "))
    }

    /// Describes the open tasks, and has the team print the histories of the oldest ones.
    fn describe_stall(&self) -> String {
        let mut lines = vec![self.summary(), format!("remaining kills: {:?}", self.kills.planned)];
        for Entry { id, task, squashed, error, .. } in self.open().rev() {
            self.team.watch(id);
            lines.push(format!("task {id}: squashed as {squashed:?}, error {error:?}, {task}"));
        }
        lines.join("\n")
    }

    /// Asserts that origin and all machines have the same linear history, and that since `start` it
    /// has exactly one commit for each task, and the colleague's commits.
    async fn assert_history(&self, start: &str) {
        let mini = &self.team.machines[MINI];
        mini.git(&["fetch", "--no-tags", &self.shop.url, "main:refs/test/origin"]).await;
        mini.git(&["merge", "--ff-only", "refs/test/origin"]).await;
        assert_eq!(mini.git(&["rev-list", "--merges", "HEAD"]).await, "");
        let log = mini.git(&["rev-list", &format!("{start}..HEAD")]).await;
        let history: Vec<&str> = log.lines().collect();
        let mut expected: Vec<&str> = self.entries.iter().filter_map(Entry::landed).collect();
        let newest = history.iter().position(|commit| expected.contains(commit)).unwrap();
        let oldest = history.iter().rposition(|commit| expected.contains(commit)).unwrap();
        expected.extend(self.colleague.pushed.iter().map(String::as_str));
        expected.sort_by_key(|commit| history.iter().position(|other| other == commit));
        assert_eq!(history, expected);
        assert!(oldest - newest >= TASKS, "the colleague never pushed between two tasks");
        for entry in &self.entries {
            Box::pin(entry.assert_landed(self.team, self.mode == "pr")).await;
        }
        // An idle cluster does not poll origin, so it may lack the colleague's last commits.
        for machine in &self.team.machines {
            wait::until(&format!("the last task on {}", machine.name()), TIMEOUT, async || {
                let tip = machine.fetch("main").await;
                if history[..=newest].contains(&tip.as_str()) { Ok(()) } else { Err(tip) }
            })
            .await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; ops/test --repos and --long run it"]
async fn fifty_tasks_land_once_despite_pushes_flakes_and_kills() {
    let (mut rng, seed) = Rng::seeded();
    eprintln!("to repeat: NEXUS_TEST_SEED={seed} ops/test --repos 0");
    let Some(gitea) = Box::pin(Gitea::start()).await else { return };
    let mut team = Box::pin(polling_team()).await;
    let shop = Box::pin(gitea.host(&team)).await;
    let mut has_reported_flake = false;
    for (mode, pull_requests) in [("push", 0), ("pr", TASKS)] {
        let kills = Kills::new(&team, &mut rng);
        let mini = &team.machines[MINI];
        let check = FlakyCheck::new(&team, mode, &kills.queue);
        let start = mini.git(&["rev-parse", "HEAD"]).await;
        let colleague = Colleague::new(mini, &shop.url, mode, Rng(rng.below(u64::MAX))).await;
        team.add_repository(&["--land", mode, "--check", &check.command(), "--max-agents=2"]).await;

        let rng = Rng(rng.below(u64::MAX));
        let entries = Vec::new();
        let mut phase =
            Phase { mode, team: &mut team, shop: &shop, rng, kills, colleague, entries };
        Box::pin(phase.land_tasks()).await;
        Box::pin(phase.assert_history(&start)).await;
        let Phase { kills, entries, .. } = phase;
        assert_eq!(shop.pulls("all").await.len(), pull_requests);
        assert!(kills.planned.is_empty(), "these kills never happened: {:?}", kills.planned);
        let was_resumed = entries.iter().any(|entry| team.agent.turns(&entry.id).len() > 1);
        assert!(was_resumed, "no kill interrupted an agent");
        check.assert_flaked();
        has_reported_flake |= entries.iter().any(|entry| entry.has_reported_flake);
        wait_for_alerts(&team, &[]).await;
    }
    assert!(has_reported_flake, "no task reported a flake");
}
