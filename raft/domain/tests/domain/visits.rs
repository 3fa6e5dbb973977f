//! The summary of the work since a person's last visit to their Inbox.

use nexus_domain::command::board::{Evidence, Move, Plan};
use nexus_domain::command::notifications::WorkTotals;
use nexus_domain::command::{BoardCommand, Command, NotificationCommand};
use nexus_domain::limits::notifications::{FINISHED_LISTED_MAX, PEOPLE_MAX, VISIT_MILLIS};
use nexus_domain::{Reply, TaskId, clock, visits};

use crate::logs::owners::{ALPHA, ANNA, BEN, BETA, Owners, TEMPORARY, WORKER, step};

fn finish_task(owners: &mut Owners) -> TaskId {
    let title = "Add a cart".into();
    let criteria = vec!["it sums".into()];
    let plan = Plan { title, criteria, ..Plan::default() };
    let created = owners.run(ANNA, Command::Board(BoardCommand::Create(Box::new(plan))));
    let Reply::Task { id, .. } = created else { panic!("{created:?}") };
    let evidence = Evidence { output: "12 pass".into(), diff: "+a".into(), ..Evidence::default() };
    owners.run(WORKER, step(id, Move::Claim));
    owners.run(WORKER, step(id, Move::Submit(evidence)));
    owners.run(ANNA, step(id, Move::Accept));
    id
}

fn visit(person: &str, seen: WorkTotals) -> Command {
    Command::Notification(NotificationCommand::Visit { person: person.into(), seen })
}

fn finished(owners: &Owners, person: &str, now: u64) -> (u64, Vec<TaskId>) {
    let summary = visits::summary(&owners.store, person, now).unwrap();
    (summary.work.done, summary.tasks.iter().map(|task| task.id).collect())
}

#[test]
fn summary_stays_during_a_visit_and_the_next_one_has_all_unseen_work() {
    let mut owners = Owners::start();
    assert_eq!(visits::to_record(&owners.store, ANNA.1, 0).unwrap(), None);
    let first = finish_task(&mut owners);
    let seen = visits::to_record(&owners.store, ANNA.1, 0).unwrap().unwrap();
    // This task finishes between the look and its entry.
    let second = finish_task(&mut owners);
    owners.run(ALPHA, visit(ANNA.1, seen));
    let now = clock::clock(&owners.store).unwrap().at;
    owners.run(BETA, visit(ANNA.1, WorkTotals { done: 2, ..seen }));

    assert_eq!(visits::to_record(&owners.store, ANNA.1, now).unwrap(), None);
    assert_eq!(finished(&owners, ANNA.1, now), (2, vec![second, first]));
    assert_eq!(finished(&owners, ANNA.1, now + VISIT_MILLIS), (1, vec![second]));
    assert_eq!(finished(&owners, BEN.1, now + VISIT_MILLIS).0, 2);
}

#[test]
fn reopened_task_counts_once_and_only_while_it_is_done() {
    let mut owners = Owners::start();
    let first = finish_task(&mut owners);
    let second = finish_task(&mut owners);
    let seen = visits::to_record(&owners.store, ANNA.1, 0).unwrap().unwrap();
    owners.run(ALPHA, visit(ANNA.1, seen));

    let reopen = BoardCommand::Move {
        task: first,
        epoch: None,
        text: "it does not sum".into(),
        what: Move::Reopen,
        revision: None,
    };
    owners.run(ANNA, Command::Board(reopen));
    assert_eq!(finished(&owners, BEN.1, u64::MAX), (1, vec![second]));
    assert_eq!(finished(&owners, ANNA.1, u64::MAX), (0, vec![]));

    let evidence = Evidence { output: "13 pass".into(), diff: "+b".into(), ..Evidence::default() };
    owners.run(WORKER, step(first, Move::Submit(evidence)));
    owners.run(ANNA, step(first, Move::Accept));
    assert_eq!(finished(&owners, BEN.1, u64::MAX), (2, vec![first, second]));
    assert_eq!(finished(&owners, ANNA.1, u64::MAX), (1, vec![first]));
}

#[test]
fn visits_are_validated_and_bounded() {
    let mut owners = Owners::start();
    let none = WorkTotals::default();
    owners.refuse(ALPHA, visit(WORKER.1, none), "must begin with person:");
    owners.refuse(ALPHA, visit(ANNA.1, WorkTotals { done: 1, ..none }), "must not exceed");
    assert!(owners.send(TEMPORARY, visit(ANNA.1, none)).is_err());
    for _ in 0..12 {
        finish_task(&mut owners);
    }
    let (count, listed) = finished(&owners, ANNA.1, 0);
    assert_eq!((count, listed.len()), (12, FINISHED_LISTED_MAX));
    for number in 0..=PEOPLE_MAX {
        owners.run(ALPHA, visit(&format!("person:{number}"), none));
    }
    let since = |person| visits::summary(&owners.store, person, u64::MAX).unwrap().since;
    assert!(since("person:0").is_none() && since("person:1").is_some());
}
