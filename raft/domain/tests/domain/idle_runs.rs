//! A scheduled run that finds nothing to do is done without a review. All others get one.

use nexus_domain::command::board::{Move, Plan};
use nexus_domain::command::repos::Submission;
use nexus_domain::tasks::{self, Outcome, Remarks, Shortfall, Stage, StepKind};
use nexus_domain::{TaskId, chat, invariants, visits};

use crate::logs::idle_runs::{answer, comment, fire, result, schedule, start, submit, unscheduled};
use crate::logs::owners::{ANNA, Owners, step};

const SCHEDULE: TaskId = TaskId(1);

/// Returns a cluster with a schedule, and its first task, which is in progress.
fn running(settings: Plan) -> (Owners, TaskId) {
    let mut owners = start();
    assert_eq!(schedule(&mut owners, settings), SCHEDULE);
    let task = fire(&mut owners, SCHEDULE);
    (owners, task)
}

fn stage(owners: &Owners, task: TaskId) -> Stage {
    assert_eq!(invariants::check(&owners.store).unwrap(), Vec::<String>::new());
    tasks::task(&owners.store, task).unwrap().unwrap().stage()
}

#[test]
fn answer_is_done_unreviewed_and_the_next_run_follows() {
    for is_planned in [None, Some(true)] {
        let (mut owners, task) = running(Plan { is_planned, ..Plan::default() });
        submit(&mut owners, task, answer());
        assert_eq!(stage(&owners, task), Stage::Done);
        let done = tasks::task(&owners.store, task).unwrap().unwrap();
        let reason = done.workflow.clone().unwrap().reason.unwrap();
        assert!(reason.contains("Nobody has reviewed"), "{reason}");
        let steps: Vec<_> = tasks::steps(&owners.store, task).flatten().collect();
        assert_eq!((steps[0].kind, steps[0].by.as_str()), (StepKind::Finished, chat::CLUSTER));
        assert!(steps.iter().all(|it| it.kind != StepKind::Accepted), "{steps:?}");
        assert_eq!(visits::summary(&owners.store, ANNA.1, 0).unwrap().tasks, [done]);
        assert_ne!(fire(&mut owners, SCHEDULE), task);
    }
}

#[test]
fn questions_failures_doubts_and_changes_wait_for_a_review() {
    let plain = || Remarks { outcome: Outcome::Answer, ..Remarks::default() };
    let doubts = [
        Remarks { outcome: Outcome::Question, ..plain() },
        Remarks { outcome: Outcome::GaveUp, ..plain() },
        Remarks { shortfall: Some(Shortfall::Partial), ..plain() },
        Remarks { shortfall: Some(Shortfall::Unclear), ..plain() },
        Remarks { warnings: vec!["Work that is not in the commit: a".into()], ..plain() },
        Remarks { refused_hosts: vec!["registry.example".into()], ..plain() },
    ];
    let answers = doubts.map(|remarks| Submission { remarks: Some(remarks), ..answer() });
    let changes = [result(), Submission { remarks: Some(plain()), ..result() }];
    for submission in answers.into_iter().chain(changes) {
        let (mut owners, task) = running(Plan::default());
        submit(&mut owners, task, submission.clone());
        assert_eq!(stage(&owners, task), Stage::Review, "{submission:?}");
    }
}

#[test]
fn person_who_has_commented_gets_the_answer() {
    let (mut owners, task) = running(Plan::default());
    comment(&mut owners, task, "Is serde current?");
    // The comment gives the agent one more turn.
    for expected in [Stage::InProgress, Stage::Review] {
        submit(&mut owners, task, answer());
        assert_eq!(stage(&owners, task), expected);
    }
}

#[test]
fn person_who_has_replied_gets_the_answer() {
    let (mut owners, task) = running(Plan::default());
    let remarks = Some(Remarks { outcome: Outcome::Question, ..Remarks::default() });
    submit(&mut owners, task, Submission { remarks, ..answer() });
    owners.run(ANNA, step(task, Move::Return));
    submit(&mut owners, task, answer());
    assert_eq!(stage(&owners, task), Stage::Review);
}

#[test]
fn comment_on_the_schedule_needs_no_answer() {
    let mut owners = start();
    schedule(&mut owners, Plan::default());
    comment(&mut owners, SCHEDULE, "Skip major versions");
    let task = fire(&mut owners, SCHEDULE);
    submit(&mut owners, task, answer());
    assert_eq!(stage(&owners, task), Stage::Done);
}

#[test]
fn answer_waits_for_a_review_without_a_schedule() {
    let mut owners = start();
    let task = unscheduled(&mut owners);
    submit(&mut owners, task, answer());
    assert_eq!(stage(&owners, task), Stage::Review);
}
