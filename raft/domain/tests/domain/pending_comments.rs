//! A person's comments on the files of a review can be changed until the agent gets them.

use nexus_domain::command::board::{Move, Observation};
use nexus_domain::command::repos::Report;
use nexus_domain::command::{BoardCommand, Command};
use nexus_domain::{TaskId, invariants, limits, mail, tasks};

use crate::logs::idle_runs::{comment, edit, result, start, submit, unscheduled};
use crate::logs::owners::{ALPHA, ANNA, BEN, Owners, WORKER, step};

const TOO_LATE: &str = "was sent or deleted";

/// Returns a task that an open agent has submitted.
fn in_review() -> (Owners, TaskId) {
    let mut owners = start();
    let task = owners.submit(ANNA, None);
    (owners, task)
}

/// Returns a task that a started agent has submitted.
fn started_in_review() -> (Owners, TaskId) {
    let mut owners = start();
    let task = unscheduled(&mut owners);
    let epoch = tasks::task(&owners.store, task).unwrap().unwrap().workflow.unwrap().epoch;
    let what = Observation::Began(WORKER.1.into());
    owners.run(
        ALPHA,
        Command::Board(BoardCommand::Observe { task, epoch, tokens: None, millis: None, what }),
    );
    submit(&mut owners, task, result());
    (owners, task)
}

/// Returns all messages to the agent.
fn messages(owners: &Owners) -> String {
    assert_eq!(invariants::check(&owners.store).unwrap(), Vec::<String>::new());
    let own = mail::all(&owners.store).flatten().filter(|(to, ..)| to == WORKER.1);
    own.filter_map(|(.., text)| text).collect::<Vec<_>>().join("\n")
}

/// Leaves the comment "final words", after an edit and a deletion.
fn change_comments(owners: &mut Owners, task: TaskId) {
    let [edited, deleted] = ["first words", "wrong words"].map(|it| comment(owners, task, it));
    owners.run(ANNA, edit(task, edited, Some("final words")));
    owners.run(ANNA, edit(task, deleted, None));
    owners.refuse(ANNA, edit(task, deleted, Some("wrong words")), TOO_LATE);
    assert!(!messages(owners).contains(" words"));
}

fn assert_only_final(text: &str) {
    assert!(text.contains("on cart.rs:3: final words"), "{text}");
    assert!(!text.contains("first words") && !text.contains("wrong words"), "{text}");
}

#[test]
fn open_agent_gets_the_edited_text_and_no_deleted_one() {
    let (mut owners, task) = in_review();
    change_comments(&mut owners, task);
    owners.run(ANNA, step(task, Move::Return));
    assert_only_final(&messages(&owners));
}

#[test]
fn prompt_has_the_edited_text_and_no_deleted_one() {
    let (mut owners, task) = started_in_review();
    change_comments(&mut owners, task);
    owners.run(ANNA, step(task, Move::Return));
    assert_only_final(&tasks::comments_for_prompt(&owners.store, task).unwrap().unwrap());
    assert!(!messages(&owners).contains(" words"));
}

#[test]
fn follow_up_in_the_workspace_sends_the_comments() {
    let (mut owners, task) = started_in_review();
    change_comments(&mut owners, task);
    owners.run(ALPHA, owners.report(task, Report::FollowedUp { text: "Add tax".into() }));
    assert_only_final(&messages(&owners));
}

#[test]
fn open_agent_gets_the_comments_that_its_brief_cuts_off() {
    let (mut owners, task) = in_review();
    for _ in 0..7 {
        comment(&mut owners, task, &"x".repeat(limits::team::NOTE_CHARS_MAX));
    }
    change_comments(&mut owners, task);
    owners.run(ANNA, step(task, Move::Return));
    assert_only_final(&messages(&owners));
}

#[test]
fn only_the_author_changes_a_comment_and_only_before_the_verdict() {
    let (mut owners, task) = started_in_review();
    let number = comment(&mut owners, task, "Use cents");
    owners.refuse(BEN, edit(task, number, None), "only its author");
    owners.refuse(WORKER, edit(task, number, Some("Fine")), "only its author");
    owners.refuse(ANNA, edit(task, number, Some(" ")), "is blank");
    // This step is the submission.
    owners.refuse(ANNA, edit(task, number - 1, None), TOO_LATE);
    owners.run(ANNA, step(task, Move::Return));
    owners.refuse(ANNA, edit(task, number, None), TOO_LATE);
    submit(&mut owners, task, result());
    owners.refuse(ANNA, edit(task, number, None), TOO_LATE);
}
