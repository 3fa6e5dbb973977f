//! Consent to plans between two owners. Only [`ALPHA`] is a worker, and it has no sandbox.

use nexus_domain::command::board::{Comment, Edit, Move, Observation, Plan, Subtask};
use nexus_domain::command::consent::{Answer, Subject};
use nexus_domain::command::repos::AddRepo;
use nexus_domain::command::{BoardCommand, Command, ConsentCommand, SystemCommand};
use nexus_domain::tasks::{self, Stage, Workflow};
use nexus_domain::{TaskId, consent, due};

use crate::logs::owners::{ALPHA, ANNA, BEN, BETA, GUEST, Owners, Sender, add, holding, step};

const PARENT: TaskId = TaskId(1);
const SUBTASK: TaskId = TaskId(2);

/// Applies a command and the timers that are due immediately.
fn run(owners: &mut Owners, sender: Sender, command: Command) {
    owners.run(sender, command);
    for _ in 0..100 {
        let first = due::first(&owners.store).unwrap().filter(|first| first.due == 0);
        let Some(due::Due { due, kind, id, generation }) = first else { return };
        owners.run(ALPHA, Command::System(SystemCommand::Fire { due, kind, id, generation }));
    }
    panic!("the timers do not end");
}

fn work(owners: &Owners, task: TaskId) -> Workflow {
    tasks::task(&owners.store, task).unwrap().unwrap().workflow.unwrap()
}

/// Asserts that a task waits for consent to the changes of [`BETA`], and answers the request.
fn answer(owners: &mut Owners, task: TaskId, answer: Answer) {
    assert_eq!(work(owners, task).stage, Stage::Ready);
    let request = consent::requests(&owners.store, ALPHA.0).unwrap().remove(0);
    assert_eq!((&request.subject, request.from), (&Subject::Task(task), vec![BETA.0]));
    assert!(request.change.contains("they work"), "the goal is missing: {}", request.change);
    let subject = request.subject;
    let revision = request.revision;
    let by = ANNA.1.into();
    run(owners, ALPHA, Command::Consent(ConsentCommand::Answer { subject, revision, answer, by }));
}

fn proposed(author: Sender) -> Owners {
    let mut owners = Owners::start();
    run(&mut owners, ANNA, add(AddRepo { max_agents: 1, ..holding() }));
    let title = "Support coupons".into();
    let criteria = vec!["they work".into()];
    let plan = Plan { title, criteria, is_planned: Some(true), ..Plan::default() };
    run(&mut owners, author, Command::Board(BoardCommand::Create(Box::new(plan))));
    if author == BEN {
        answer(&mut owners, PARENT, Answer::Once);
    }
    let subtasks = vec![Subtask { title: "Part".into(), ..Subtask::default() }];
    let what = Observation::Proposed { text: "My plan".into(), subtasks };
    let epoch = work(&owners, PARENT).epoch;
    let observe = BoardCommand::Observe { task: PARENT, epoch, tokens: None, millis: None, what };
    run(&mut owners, ALPHA, Command::Board(observe));
    owners
}

fn confirm() -> Command {
    Command::Board(BoardCommand::ConfirmPlan {
        task: PARENT,
        revision: Some(1),
        subtasks: None,
        note: None,
    })
}

#[test]
fn consent_to_planning_does_not_cover_subtasks_that_a_colleague_confirms() {
    for command in [confirm(), step(PARENT, Move::Confirm), step(PARENT, Move::Accept)] {
        let mut owners = proposed(BEN);
        owners.refuse(GUEST, command.clone(), "temporary");
        run(&mut owners, BEN, command);
        answer(&mut owners, SUBTASK, Answer::Once);
        assert_eq!(work(&owners, SUBTASK).stage, Stage::InProgress);
    }
}

#[test]
fn owner_who_confirms_a_colleagues_plan_is_not_asked_again() {
    let mut owners = proposed(BEN);
    run(&mut owners, ANNA, confirm());
    assert_eq!(work(&owners, SUBTASK).stage, Stage::InProgress);
    let missing = consent::missing(&owners.store, BETA.0, &Subject::Task(SUBTASK));
    assert_eq!(missing.unwrap(), [ALPHA.0]);
    run(&mut owners, ANNA, step(SUBTASK, Move::Cancel));
    assert_eq!(work(&owners, PARENT).stage, Stage::InProgress);
}

#[test]
fn combining_needs_consent_after_a_colleague_edits_a_subtask() {
    for (given, stage) in [(Answer::Once, Stage::InProgress), (Answer::Decline, Stage::Done)] {
        let mut owners = proposed(ANNA);
        run(&mut owners, ANNA, confirm());
        let edit = Box::new(Edit { title: Some("Another part".into()), ..Edit::default() });
        let edit = BoardCommand::Edit { task: SUBTASK, epoch: None, edit, revision: None };
        run(&mut owners, BEN, Command::Board(edit));
        run(&mut owners, BEN, step(SUBTASK, Move::Cancel));
        answer(&mut owners, PARENT, given);
        assert_eq!(work(&owners, PARENT).stage, stage);
    }
}

#[test]
fn colleagues_comment_on_the_parent_is_a_source_of_its_subtasks() {
    let mut owners = proposed(ANNA);
    run(&mut owners, ANNA, confirm());
    let comment = Comment { text: "Use cents".into(), ..Comment::default() };
    let comment = BoardCommand::Comment { task: PARENT, epoch: None, comment, revision: None };
    run(&mut owners, BEN, Command::Board(comment));
    let missing = consent::missing(&owners.store, ALPHA.0, &Subject::Task(SUBTASK));
    assert_eq!(missing.unwrap(), [BETA.0]);
}
