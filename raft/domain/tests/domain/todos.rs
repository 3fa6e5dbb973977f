//! To-dos, priorities and keys.

use nexus_domain::command::board::{Comment, Edit, Move, Plan, Priority};
use nexus_domain::command::repos::AddRepo;
use nexus_domain::command::tasks::{Expected, TaskChange, TaskStatus};
use nexus_domain::command::{BoardCommand, Command, SystemCommand, TaskCommand};
use nexus_domain::tasks::{self, Stage, Task};
use nexus_domain::{Reply, TaskId, due, invariants};

use crate::logs::owners::{
    ALPHA, ANNA, BEN, BETA, GUEST, Owners, TEMPORARY, TOKEN, WORKER, add, holding, step,
};

fn to_do() -> Command {
    let title = Some("Buy a domain".into());
    let ttl = Some(60_000);
    let source_meeting = None;
    let metadata = None;
    let text = None;
    Command::Task(TaskCommand::Create { source_meeting, metadata, ttl, title, text })
}

fn create(plan: Plan) -> Command {
    let plan = Plan { title: "Cart".into(), is_to_do: Some(false), ..plan };
    Command::Board(BoardCommand::Create(Box::new(plan)))
}

pub(crate) fn start(id: u64) -> Command {
    Command::Board(BoardCommand::Start {
        task: TaskId(id),
        owner: None,
        edit: Box::default(),
        revision: None,
    })
}

fn update(id: u64, change: TaskChange) -> Command {
    Command::Task(TaskCommand::Update { task: TaskId(id), expected: Expected::default(), change })
}

fn set_status(id: u64, status: TaskStatus) -> Command {
    update(id, TaskChange { status: Some(status).into(), ..TaskChange::default() })
}

/// Checks the invariants, and returns a task.
fn task(owners: &Owners, id: u64) -> Task {
    assert_eq!(invariants::check(&owners.store).unwrap(), Vec::<String>::new());
    tasks::task(&owners.store, TaskId(id)).unwrap().unwrap()
}

fn run_scheduler(owners: &mut Owners) {
    while let Some(first) = due::first(&owners.store).unwrap().filter(|it| it.due == 0) {
        let due::Due { due, kind, id, generation } = first;
        owners.run(ALPHA, Command::System(SystemCommand::Fire { due, kind, id, generation }));
    }
}

#[test]
fn to_do_starts_with_its_title_comments_and_every_source() {
    let mut owners = Owners::start();
    owners.run(GUEST, to_do());
    owners.run(BEN, update(1, TaskChange { text: Some("By May".into()), ..TaskChange::default() }));
    let comment = Comment { text: "take .org".into(), ..Comment::default() };
    let comment = BoardCommand::Comment { task: TaskId(1), epoch: None, comment, revision: None };
    owners.run(ANNA, Command::Board(comment));
    assert_eq!(task(&owners, 1).workflow, None);

    owners.run(ANNA, start(1));
    let work = task(&owners, 1).workflow.unwrap();
    assert_eq!((work.stage, work.is_confirmed), (Stage::Ready, true));
    assert_eq!(work.criteria, ["Buy a domain"]);
    let authors: Vec<_> = work.consent.unwrap().authors().collect();
    assert_eq!(authors, [ALPHA.0, BETA.0, TEMPORARY.0]);
    let comments = tasks::comments_for_owner(&owners.store, TaskId(1)).unwrap().unwrap();
    assert!(comments.contains("take .org"), "{comments}");
    owners.refuse(ANNA, start(1), "started already");
}

#[test]
fn only_a_person_confirms_a_to_do_by_starting_it() {
    let mut owners = Owners::start();
    for author in [ANNA, WORKER, TOKEN] {
        owners.run(author, to_do());
    }
    owners.refuse(WORKER, start(1), "only a person, the task's author");
    owners.refuse(GUEST, start(1), "another machine's task");
    owners.refuse(GUEST, start(2), "start an agent's to-do");
    owners.refuse(TOKEN, start(3), "cannot start a task");
    owners.run(WORKER, start(2));
    assert!(!task(&owners, 2).workflow.unwrap().is_confirmed);
    owners.run(ANNA, start(3));
    assert_eq!(task(&owners, 3).stage(), Stage::Unconfirmed);
}

#[test]
fn task_follows_the_to_do_on_which_it_depends() {
    let mut owners = Owners::start();
    owners.run(ANNA, to_do());
    owners.run(ANNA, create(Plan { needs: vec![TaskId(1)], ..Plan::default() }));
    owners.run(ANNA, to_do());
    owners.run(ANNA, step(TaskId(3), Move::Depend(vec![TaskId(1)])));
    owners.refuse(ANNA, step(TaskId(1), Move::Depend(vec![TaskId(3)])), "cycle");
    owners.refuse(TOKEN, set_status(1, TaskStatus::Completed), "other tasks depend");
    for (status, stage) in [
        (TaskStatus::Running, Stage::Waiting),
        (TaskStatus::Completed, Stage::Ready),
        (TaskStatus::Pending, Stage::Waiting),
        (TaskStatus::Failed, Stage::Escalated),
    ] {
        owners.run(ANNA, set_status(1, status));
        assert_eq!(task(&owners, 2).stage(), stage, "{status:?}");
        assert_eq!(task(&owners, 3).workflow, None);
    }
    let why = task(&owners, 2).workflow.unwrap().attention_reason.unwrap();
    assert_eq!(why.text, "it depends on task 1, which has failed");
}

#[test]
fn scheduler_takes_higher_priority_first_and_then_older() {
    use Priority::{High, Low, Normal, Urgent};
    let mut owners = Owners::start();
    for priority in [Low, Normal, High, High, Low].map(Some) {
        owners.run(ANNA, create(Plan { priority, project: "shop".into(), ..Plan::default() }));
    }
    let edit = Box::new(Edit { priority: Some(Urgent), ..Edit::default() });
    // Another machine's change of the priority needs no consent.
    owners.run(
        BEN,
        Command::Board(BoardCommand::Edit { task: TaskId(5), epoch: None, edit, revision: None }),
    );
    owners.run(ANNA, add(AddRepo { max_agents: 1, ..holding() }));
    for id in [5, 3, 4, 2, 1] {
        run_scheduler(&mut owners);
        assert_eq!(task(&owners, id).stage(), Stage::InProgress, "task {id}");
        assert_eq!(tasks::in_stage(&owners.store, Stage::InProgress).count(), 1);
        owners.run(ANNA, step(TaskId(id), Move::Cancel));
    }
}

#[test]
fn key_creates_one_task_from_any_machine() {
    let mut owners = Owners::start();
    let keyed = |key: &str| create(Plan { key: Some(key.into()), ..Plan::default() });
    owners.run(ANNA, keyed("nightly"));
    let first = task(&owners, 1);
    assert_eq!(owners.run(BEN, keyed("nightly")), Reply::Numbered { id: 1 });
    for key in [" ", "a\nb", "k".repeat(201).as_str()] {
        owners.refuse(ANNA, keyed(key), "key");
    }
    assert_eq!(tasks::list(&owners.store, None, None, 9).unwrap().tasks, [first]);
}
