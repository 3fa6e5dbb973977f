//! Repositories beyond single scenarios: the largest reports, the order of landings, costs, and a
//! restore.

use nexus_domain::command::board::{Evidence, Move, Plan};
use nexus_domain::command::landing::{Batch, Candidate};
use nexus_domain::command::repos::{AddRepo, Check, Report, Stored, Submission};
use nexus_domain::command::{BoardCommand, Command, DueKind, RepoCommand};
use nexus_domain::membership::{self, NewCluster};
use nexus_domain::repos::{self, Target};
use nexus_domain::tasks::{self, Stage, StepKind, Waiting, Workflow};
use nexus_domain::{CommitId, NodeId, Overlay, RepoId, TaskId, limits};

use super::cluster::{Cluster, Cost};

const PIA: &str = "person:pia";

fn commit(number: u64) -> CommitId {
    CommitId(format!("{number:040x}"))
}

fn stored(number: u64) -> Stored {
    Stored { commit: commit(number), copies: vec![NodeId(1)] }
}

/// Creates a cluster with the repository 0, whose head is also 0.
fn with_repository() -> Cluster {
    let mut cluster = Cluster::of_team();
    let add = AddRepo {
        repo: RepoId(commit(0).0),
        name: "shop".into(),
        folder: "/shop".into(),
        branch: "main".into(),
        head: commit(0),
        agent: "codex".into(),
        max_agents: 1,
        ..AddRepo::default()
    };
    cluster.run(PIA, Command::Repo(RepoCommand::Add(Box::new(add))));
    cluster
}

fn work(cluster: &Cluster, task: TaskId) -> Workflow {
    tasks::task(&cluster.store, task).unwrap().unwrap().workflow.unwrap()
}

fn target(cluster: &Cluster) -> Target {
    repos::by_name(&cluster.store, "shop").unwrap().unwrap().target.unwrap()
}

fn report(cluster: &Cluster, task: TaskId, report: Report) -> Command {
    let epoch = work(cluster, task).epoch;
    Command::Repo(
        RepoCommand::Report { task, epoch, tokens: None, millis: None, report }.truncated(),
    )
}

fn step(task: TaskId, what: Move) -> Command {
    Command::Board(BoardCommand::Move {
        task,
        epoch: None,
        text: "for good reasons".into(),
        what,
        revision: None,
    })
}

/// Creates the next task, and starts its agent.
fn start(cluster: &mut Cluster) {
    let title = "Build it".into();
    let criteria = vec!["it works".into()];
    let plan = Plan { title, criteria, project: "shop".into(), ..Plan::default() };
    cluster.run(PIA, Command::Board(BoardCommand::Create(Box::new(plan))));
    let assign = cluster.first_due_of(DueKind::AssignTasks);
    cluster.run("", assign);
}

/// Takes the next task as far as the merge queue. Its result has its number.
fn enqueue(cluster: &mut Cluster, task: TaskId) -> Cost {
    start(cluster);
    let submission =
        Submission { base: commit(0), result: stored(task.0), ..Submission::default() };
    let submitted = report(cluster, task, Report::Submitted(Box::new(submission)));
    cluster.run("", submitted);
    cluster.cost(PIA, step(task, Move::Accept))
}

fn landed(cluster: &Cluster, task: TaskId) -> Command {
    let tip = stored(task.0);
    let candidates = vec![Candidate { task, result: commit(task.0), commit: commit(task.0) }];
    let batch = Batch { onto: target(cluster).head.commit, candidates, tip, check: None };
    report(cluster, task, Report::Passed(Box::new(batch)))
}

#[test]
fn tasks_land_once_in_order_and_cancelled_ones_never() {
    let mut cluster = with_repository();
    for task in 1..=3 {
        enqueue(&mut cluster, TaskId(task));
    }
    let early = landed(&cluster, TaskId(3));
    assert!(cluster.refused("", early).contains("does not merge it"));
    let first = landed(&cluster, TaskId(1));
    cluster.run("", first);
    let again = landed(&cluster, TaskId(1));
    assert!(cluster.refused("", again).contains("is done"));
    let cancelled = landed(&cluster, TaskId(2));
    cluster.run(PIA, step(TaskId(2), Move::Cancel));
    assert!(cluster.refused("", cancelled).contains("is cancelled"));
    assert_eq!((target(&cluster).head, target(&cluster).queue), (stored(1), vec![TaskId(3)]));
    let last = landed(&cluster, TaskId(3));
    cluster.run("", last);
    assert_eq!((target(&cluster).head, work(&cluster, TaskId(3)).stage), (stored(3), Stage::Done));
}

#[test]
fn landing_cost_is_independent_of_the_number_of_tasks() {
    let costs = |count: u64| {
        let mut cluster = with_repository();
        for task in 1..count {
            enqueue(&mut cluster, TaskId(task));
        }
        let accept = enqueue(&mut cluster, TaskId(count));
        let land = landed(&cluster, TaskId(1));
        [accept, cluster.cost("", land)]
    };
    assert_eq!(costs(20), costs(200));
}

#[test]
fn a_full_queue_refuses_the_next_task() {
    let mut cluster = with_repository();
    let full = u64::try_from(limits::repos::QUEUE_MAX).unwrap();
    for task in 1..=full {
        enqueue(&mut cluster, TaskId(task));
    }
    start(&mut cluster);
    let submission = Submission { base: commit(0), result: stored(1), ..Submission::default() };
    let submitted = report(&cluster, TaskId(full + 1), Report::Submitted(Box::new(submission)));
    cluster.run("", submitted);
    assert!(cluster.refused(PIA, step(TaskId(full + 1), Move::Accept)).contains("1,000 tasks"));
}

/// `Cluster` checks the size of every entry.
#[test]
fn the_largest_submission_fits_an_entry_without_its_diff() {
    let mut cluster = with_repository();
    start(&mut cluster);
    let long = || "😀".repeat(40_000);
    let command = long();
    let output = long();
    let exit_code = Some(0);
    let check = Check { command, commit: commit(1), exit_code, output, ..Check::default() };
    let files = vec![format!("new\nline {}", "😀".repeat(400)); 500];
    let copies = (0..128).map(|node| u64::MAX - node).map(NodeId).collect();
    let diff = "+".repeat(limits::team::DIFF_BYTES_MAX);
    let submission = Submission {
        base: commit(0),
        result: Stored { commit: commit(1), copies },
        check: Some(check),
        text: long(),
        evidence: Evidence { files, diff, output: long() },
        ..Submission::default()
    };
    let submitted = report(&cluster, TaskId(1), Report::Submitted(Box::new(submission)));
    cluster.run("", submitted);
    let evidence =
        tasks::last_submission(&cluster.store, TaskId(1)).unwrap().unwrap().evidence.unwrap();
    assert_eq!((evidence.files.len(), evidence.diff.len()), (limits::team::FILES_MAX, 0));
    assert!(evidence.files[0].starts_with("new?line"), "{}", evidence.files[0]);
}

#[test]
fn a_restore_keeps_the_head_and_the_queue_without_holders() {
    let mut cluster = with_repository();
    enqueue(&mut cluster, TaskId(1));
    enqueue(&mut cluster, TaskId(2));
    let before = target(&cluster);
    let new = NewCluster {
        cluster: "new",
        authority: b"authority",
        public_key: b"key",
        name: "desk",
        host: "desk",
        at: 0,
        action: "cluster.restore",
    };
    let mut state = Overlay::new(&cluster.store);
    membership::rebuild(&mut state, NodeId(1_000), &new).unwrap().unwrap();
    let repo = repos::by_name(&state, "shop").unwrap().unwrap();
    assert_eq!((repo.target, repo.holders), (Some(before), Vec::new()));
    let second = tasks::task(&state, TaskId(2)).unwrap().unwrap();
    assert_eq!(tasks::waiting_for(&state, &second).unwrap(), Some(Waiting::Queue { ahead: 1 }));
}

#[test]
fn each_task_of_a_batch_has_its_own_copy_of_a_long_check() {
    let mut cluster = with_repository();
    let ids = [TaskId(1), TaskId(2)];
    for task in ids {
        enqueue(&mut cluster, task);
    }
    let output = "one test passed\n".repeat(10_000);
    let check =
        Check { commit: commit(2), exit_code: Some(0), output: output.clone(), ..Check::default() };
    let candidates =
        ids.map(|task| Candidate { task, result: commit(task.0), commit: commit(task.0) }).into();
    let batch = Batch { onto: commit(0), candidates, tip: stored(2), check: Some(check) };
    let task = TaskId(1);
    let epoch = work(&cluster, task).epoch;
    let report = Report::Passed(Box::new(batch));
    let mut passed = RepoCommand::Report { task, epoch, tokens: None, millis: None, report };
    for part in passed.split_long_texts() {
        cluster.run("", Command::Repo(RepoCommand::KeepText(part)));
    }
    cluster.run("", Command::Repo(passed.truncated()));

    for (task, other) in [(1, 2), (2, 1)] {
        let mut steps = tasks::steps(&cluster.store, TaskId(task)).flatten();
        let landed = steps.find(|step| step.kind == StepKind::Landed).unwrap();
        let short = landed.check.unwrap().output;
        assert!(short.contains(&format!("(text {task}/")), "{short}");
        assert!(!short.contains(&format!("task show {other}")), "{short}");
        assert!(tasks::whole_text(&cluster.store, &short).unwrap() == output, "task {task}");
    }
}
