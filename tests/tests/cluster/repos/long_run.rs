//! Random faults while tasks arrive and a person approves them. Every approved change must reach
//! every machine exactly once, every head must pass the check, and no task may be stuck.
//!
//! `ops/test --repos [MINUTES]` runs it at length. The seed fixes the tasks and the faults, but not
//! the timing between them.

mod project;

use std::collections::{BTreeSet, VecDeque};
use std::process::Command;
use std::time::Duration;

use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::random::{Rng, env_number};
use nexus_tests::repos::{Link, NAMES, PROJECT, Task, Team};
use nexus_tests::{command, wait};
use project::Plan;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::faults::{Fault, Faults};
use super::{MINI, assert_no_failure, count_commits, head};

/// The check takes a second, so that faults also hit the merge queue.
const CHECK: &str = "sleep 1 && sh check.sh";
/// The number of tasks that arrive together, and so can conflict.
const BURST: u64 = 3;
/// The longest fault. The work of a silent machine moves after about 11 s.
const FAULT_MILLIS_MAX: u64 = 18_000;
/// The longest calm between two faults.
const CALM_MILLIS_MAX: u64 = 6_000;
/// The interval at which the person looks at the open tasks.
const REVIEW_INTERVAL: Duration = Duration::from_millis(500);
/// The time after the last fault in which no task lands, after which the others count as stuck.
const STUCK_AFTER: Duration = Duration::from_secs(120);

/// The size of a run.
#[derive(Debug, Clone, Copy)]
struct Scale {
    duration: Duration,
    tasks: u64,
    /// The most seconds that an agent works on a task.
    steps_max: u64,
}

impl Scale {
    /// Returns 100 tasks for every 30 minutes of `NEXUS_TEST_MINUTES`, or else a short run.
    fn from_environment() -> Self {
        match env_number("NEXUS_TEST_MINUTES").filter(|minutes| *minutes > 0) {
            Some(minutes) => Self {
                duration: Duration::from_secs(minutes * 60),
                tasks: (minutes * 100).div_ceil(30),
                steps_max: 40,
            },
            None => Self { duration: Duration::from_secs(35), tasks: 6, steps_max: 6 },
        }
    }

    /// Returns the number of tasks that have arrived after this time.
    fn tasks_due(self, elapsed: Duration) -> u64 {
        let even = self.tasks * elapsed.as_secs() / self.duration.as_secs();
        (even + 1).next_multiple_of(BURST).min(self.tasks)
    }
}

/// A task that was added.
struct Entry {
    id: String,
    plan: Plan,
    /// The commits that the person has tried to approve.
    approved: BTreeSet<String>,
    /// The last state that the person has seen.
    seen: Option<Task>,
}

impl Entry {
    fn is_done(&self) -> bool {
        self.seen.as_ref().is_some_and(|task| task.stage() == "done")
    }
}

/// The team, and the person who adds and approves its tasks.
struct Run {
    team: Team,
    faults: Faults,
    entries: Vec<Entry>,
}

impl Run {
    /// Adds a task. It uses the API, where a request id makes a retry safe just after a fault.
    async fn add(&mut self, plan: Plan) {
        let title = plan.title();
        let request = format!("add-{}", self.entries.len());
        self.team.agent.set_script(&title, &plan.script());
        let mut input = json!({"title": title, "criteria": ["it works"], "project": PROJECT});
        if let Some(previous) = self.entries.last()
            && plan.needs_previous()
        {
            input["depends_on"] = json!([previous.id]);
        }
        let http = self.team.available().node.http();
        let person = Caller::Other("person:anna".into());
        let added = wait::until("a new task", TIMEOUT, async || {
            http.call_as(&person, "create_task", input.clone(), Some(request.as_str())).await
        })
        .await;
        let id = text(&added["task_id"]);
        self.entries.push(Entry { id, plan, approved: BTreeSet::new(), seen: None });
    }

    /// Looks at each open task once, and approves those in review.
    async fn review(&mut self) {
        let machine = self.team.available();
        for entry in self.entries.iter_mut().filter(|entry| !entry.is_done()) {
            // Reads and approvals fail while there is no leader. The next round repeats them.
            let Ok(task) = machine.task(&entry.id).await else { return };
            self.team.watch(&entry.id);
            assert_no_failure(&task);
            if task.stage() == "review" {
                let commit = task.commit();
                machine.try_nexus(&["task", "approve", &entry.id, "--commit", &commit]).await;
                entry.approved.insert(commit);
            }
            entry.seen = Some(task);
        }
    }

    async fn review_for(&mut self, duration: Duration) {
        let since = Instant::now();
        while since.elapsed() < duration {
            self.review().await;
            sleep(REVIEW_INTERVAL).await;
        }
    }

    /// Returns the machine of the task that is being merged, or else of one in progress.
    fn busy_machine(&self) -> Option<usize> {
        let in_stage = |stage: &str| {
            let mut seen = self.entries.iter().filter_map(|entry| entry.seen.as_ref());
            let task = seen.find(|task| task.stage() == stage)?;
            Some(Team::position(task.board()["started_on"].as_str()?))
        };
        in_stage("merging").or_else(|| in_stage("in_progress"))
    }

    /// Injects a fault, and recovers from it. Sometimes a second machine loses power meanwhile.
    async fn suffer(&mut self, round: &Round, at: usize) {
        self.faults.inject(&mut self.team, at, round.fault).await;
        self.review_for(round.duration).await;
        if let Some(duration) = round.without_majority {
            let other = (at + 1) % NAMES.len();
            self.faults.inject(&mut self.team, other, Fault::PowerLoss).await;
            sleep(duration).await;
            self.faults.recover(&mut self.team, other, Fault::PowerLoss).await;
        }
        self.faults.recover(&mut self.team, at, round.fault).await;
    }

    /// Approves tasks until all have landed.
    async fn finish(&mut self) {
        let mut left_before = usize::MAX;
        let mut progress = Instant::now();
        loop {
            self.review_for(REVIEW_INTERVAL).await;
            let open = self.entries.iter().filter(|entry| !entry.is_done());
            let left: Vec<&str> = open.map(|entry| entry.id.as_str()).collect();
            if left.is_empty() {
                return;
            }
            if left.len() < left_before {
                left_before = left.len();
                progress = Instant::now();
            }
            assert!(progress.elapsed() < STUCK_AFTER, "stuck tasks: {left:?}");
        }
    }

    /// Asserts that every machine has the same head, with each approved change exactly once.
    async fn assert_all_landed(&self) {
        let head = head(&self.team).await;
        for machine in &self.team.machines {
            // A machine that has just come back serves its own copy until it has a leader.
            wait::until(&format!("the head on {}", machine.name()), TIMEOUT, async || {
                let pulled = machine.pull().await;
                if pulled == head { Ok(()) } else { Err(pulled) }
            })
            .await;
        }
        for Entry { id, plan, approved, seen } in &self.entries {
            self.team.watch(id);
            let task = seen.as_ref().unwrap();
            let commit = task.commit();
            assert!(approved.contains(&commit), "task {id} landed {commit}, not {approved:?}");
            assert_eq!(task.steps("landed").len(), 1, "task {id}");
            let landed = text(&task.code()["landed"]);
            let mini = &self.team.machines[MINI];
            assert_eq!(mini.fetch(&format!("task/{id}")).await, commit);
            let reviewed = mini.changed_lines(&text(&task.code()["base"]), &commit).await;
            assert_eq!(mini.changed_lines(&format!("{landed}^"), &landed).await, reviewed);
            for machine in &self.team.machines {
                machine.git(&["merge-base", "--is-ancestor", &landed, "HEAD"]).await;
                plan.assert_done_in(machine);
            }
            assert_eq!(
                count_commits(&self.team.machines[MINI], &plan.title()).await,
                1,
                "task {id}"
            );
        }
    }

    /// Asserts that the history has one commit for each task, and that each passes the check.
    async fn assert_every_head_passes(&self, start: &str) {
        let mini = &self.team.machines[MINI];
        let history = mini.git(&["rev-list", &format!("{start}..HEAD")]).await;
        let heads: BTreeSet<String> = history.lines().map(str::to_owned).collect();
        let tasks = self.entries.iter().filter_map(|entry| entry.seen.as_ref());
        assert_eq!(heads, tasks.map(|task| text(&task.code()["landed"])).collect::<BTreeSet<_>>());
        assert_eq!(heads.len(), self.entries.len());
        for commit in &heads {
            mini.git(&["checkout", "--quiet", "--detach", commit]).await;
            let mut check = Command::new("sh");
            check.arg("check.sh").current_dir(mini.clone_folder());
            let checked = command::run(check).await;
            assert!(checked.status.success(), "the head {commit} fails the check: {checked}");
        }
    }

    /// Returns the number of steps of one kind in all tasks.
    fn count_steps(&self, did: &str) -> usize {
        let tasks = self.entries.iter().filter_map(|entry| entry.seen.as_ref());
        tasks.map(|task| task.steps(did).len()).sum()
    }
}

/// A calm, and the fault that follows it.
#[derive(Debug)]
struct Round {
    calm: Duration,
    fault: Fault,
    duration: Duration,
    /// The position of the machine, unless a busy one is preferred and exists.
    machine: usize,
    prefers_busy: bool,
    /// The time for which a second machine is lost too.
    without_majority: Option<Duration>,
}

impl Round {
    fn random(rng: &mut Rng) -> Self {
        let mut position =
            |length: usize| usize::try_from(rng.below(u64::try_from(length).unwrap())).unwrap();
        let fault = Fault::ALL[position(Fault::ALL.len())];
        let machine = position(NAMES.len());
        let prefers_busy = rng.below(3) > 0;
        let loses_majority = rng.below(8) == 0;
        let mut time = |millis_max: u64| Duration::from_millis(1 + rng.below(millis_max));
        let calm = time(CALM_MILLIS_MAX);
        let duration = time(FAULT_MILLIS_MAX);
        let without_majority = loses_majority.then(|| time(FAULT_MILLIS_MAX / 2));
        Self { calm, fault, duration, machine, prefers_busy, without_majority }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn random_faults_neither_lose_nor_duplicate_tasks() {
    let scale = Scale::from_environment();
    let (mut rng, seed) = Rng::seeded();
    eprintln!(
        "to repeat: NEXUS_TEST_SEED={seed} ops/test --repos {}",
        scale.duration.as_secs() / 60
    );
    let plans = (0..scale.tasks).map(|number| Plan::random(number, scale.steps_max, &mut rng));
    let mut plans: VecDeque<Plan> = plans.collect();
    let Some((team, faults)) = Faults::start_team(Link::proxy(), &Fault::ALL).await else { return };
    team.create_project(&project::FILES).await;
    team.add_repository(&["--check", CHECK, "--max-agents", "2"]).await;
    let start = head(&team).await;

    let mut run = Run { team, faults, entries: Vec::new() };
    let since = Instant::now();
    let mut rounds = 0;
    while since.elapsed() < scale.duration || !plans.is_empty() {
        let due = usize::try_from(scale.tasks_due(since.elapsed())).unwrap();
        for plan in plans.drain(..due - run.entries.len()) {
            run.add(plan).await;
        }
        let round = Round::random(&mut rng);
        run.review_for(round.calm).await;
        let at = match run.busy_machine() {
            Some(busy) if round.prefers_busy => busy,
            Some(_) | None => round.machine,
        };
        eprintln!("{:>5} s, {}: {round:?}", since.elapsed().as_secs(), NAMES[at]);
        Box::pin(run.suffer(&round, at)).await;
        rounds += 1;
    }
    run.finish().await;
    run.assert_all_landed().await;
    run.assert_every_head_passes(&start).await;
    let counts = ["interrupted", "rescued", "conflicted", "check failed"]
        .map(|did| format!("{} {did}", run.count_steps(did)));
    eprintln!("{} tasks landed through {rounds} faults: {}", scale.tasks, counts.join(", "));
}
