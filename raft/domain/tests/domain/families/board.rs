//! The cost of the board with many tasks.

use nexus_domain::command::board::{Evidence, Move, Plan, TimeSpec};
use nexus_domain::command::retention::Periods;
use nexus_domain::command::{
    BoardCommand, Change, Client, Command, ConversationCommand, DueKind, Status,
};
use nexus_domain::tasks::{self, Stage};
use nexus_domain::{Reply, TaskId, due, limits};

use super::cluster::{Cluster, Cost};

const PIA: &str = "person:pia";
const ADA: &str = "claude:ada";

fn plan(project: &str, needs: &[TaskId]) -> Command {
    let title = "Build it".into();
    let criteria = vec!["it works".into()];
    let plan =
        Plan { title, criteria, project: project.into(), needs: needs.into(), ..Plan::default() };
    Command::Board(BoardCommand::Create(Box::new(plan)))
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

fn listen() -> Command {
    let changes = vec![Change { id: ADA.into(), status: Status::Listening, title: String::new() }];
    Command::Conversation(ConversationCommand::Transition { changes })
}

/// Returns the cost of a command, and of each entry that assigns tasks after it.
fn with_assignments(cluster: &mut Cluster, actor: &str, command: Command) -> Vec<Cost> {
    let mut costs = vec![cluster.cost(actor, command)];
    while due::first(&cluster.store).unwrap().is_some_and(|due| due.kind == DueKind::AssignTasks) {
        let fire = cluster.first_due().unwrap();
        costs.push(cluster.cost("", fire));
    }
    costs
}

fn filled(count: usize, project: &str) -> Cluster {
    let mut cluster = Cluster::of_team();
    cluster.register(ADA, Client::Claude, 1);
    for _ in 0..count {
        cluster.run(PIA, plan(project, &[]));
    }
    cluster
}

/// Returns the costs of commands and queries on a board with so many ready tasks.
fn board_cost(count: usize) -> Vec<Cost> {
    let mut cluster = filled(count, "");
    let evidence = Evidence { files: vec!["a.rs".into()], ..Evidence::default() };
    let at = Some(TimeSpec { millis: 60_000, is_from_now: true });
    let commands = [
        (PIA, plan("", &[])),
        (PIA, plan("", &[TaskId(1)])),
        ("", listen()),
        (ADA, step(TaskId(1), Move::Renew)),
        (ADA, step(TaskId(1), Move::Promise { by: None, at })),
        (ADA, step(TaskId(1), Move::Submit(evidence))),
        (PIA, step(TaskId(1), Move::Accept)),
        (ADA, step(TaskId(9), Move::Claim)),
        (ADA, step(TaskId(9), Move::Release)),
        (PIA, step(TaskId(7), Move::Depend(vec![TaskId(8)]))),
        (PIA, step(TaskId(8), Move::Cancel)),
    ];
    let mut costs: Vec<_> = commands
        .into_iter()
        .flat_map(|(by, command)| with_assignments(&mut cluster, by, command))
        .collect();
    let column = |stage| {
        cluster.rows_read(|state| {
            tasks::in_stage(state, stage).take(20).try_for_each(|it| it.map(drop))
        })
    };
    let looks = [
        column(Stage::Ready),
        column(Stage::InProgress),
        column(Stage::Done),
        cluster.rows_read(|state| tasks::last_submission(state, TaskId(1))),
        cluster.rows_read(|state| tasks::has_task_in_progress(state, ADA)),
    ];
    costs.extend(looks.map(|read| Cost { read, changed: 0 }));
    costs
}

#[test]
fn board_cost_is_independent_of_task_count() {
    let few = board_cost(100);
    // With a full list of events, each new one also deletes the oldest.
    let many = board_cost(9_000);
    assert_eq!(few, many);
    assert!(few.iter().all(|cost| cost.read < 80 && cost.changed < 40), "{few:?}");
}

#[test]
fn unassignable_tasks_are_scanned_in_steps_and_not_per_new_task() {
    let mut cluster = filled(2_500, "bank");
    let costs = with_assignments(&mut cluster, "", listen());
    assert_eq!(costs.len(), 4);
    assert!(costs.iter().all(|cost| cost.read < 3 * limits::team::SCAN_MAX + 80), "{costs:?}");
    let costs = with_assignments(&mut cluster, PIA, plan("", &[]));
    assert!(costs.iter().all(|cost| cost.read < 80), "{costs:?}");
    assert!(tasks::has_task_in_progress(&cluster.store, ADA).unwrap());
}

#[test]
fn key_outlives_its_task() {
    let mut cluster = Cluster::new();
    cluster.register(PIA, Client::Other, 1);
    let title = "Build it".into();
    let key = Some("nightly".into());
    let plan = Plan { title, key, is_to_do: Some(false), ..Plan::default() };
    let create = Command::Board(BoardCommand::Create(Box::new(plan)));
    cluster.run(PIA, create.clone());
    cluster.run(PIA, step(TaskId(1), Move::Cancel));
    let deletion = cluster.retain(Periods { days: 1, ..Periods::default() });
    cluster.run("", deletion);
    assert_eq!(tasks::task(&cluster.store, TaskId(1)).unwrap(), None);

    cluster.register("person:max", Client::Other, 1);
    assert_eq!(cluster.run("person:max", create), Reply::Numbered { id: 1 });
    let remains = tasks::deleted_with_key(&cluster.store, TaskId(1)).unwrap().unwrap();
    assert_eq!((remains.stage(), remains.title), (Stage::Cancelled, None));
}

#[test]
fn the_search_for_a_cycle_is_bounded() {
    let mut cluster = filled(2, "");
    for last in 2..1_004 {
        cluster.run(PIA, plan("", &[TaskId(last)]));
    }
    let refusal = cluster.refused(PIA, step(TaskId(2), Move::Depend(vec![TaskId(1)])));
    assert!(refusal.contains("more than 1,000 tasks depend"), "{refusal}");
}
