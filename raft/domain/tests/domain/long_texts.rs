//! Long texts of a task's history are kept whole, apart from their steps, until the task goes.

use nexus_domain::command::board::{Evidence, Move};
use nexus_domain::command::landing::Change;
use nexus_domain::command::repos::{Check, RepoCommand, Report, Submission, TextPart};
use nexus_domain::command::retention::{Periods, RetentionCommand};
use nexus_domain::limits::{DAY_TICKS, ENTRY_BYTES_MAX, team};
use nexus_domain::tasks::{self, Remarks, Step, StepKind};
use nexus_domain::{Command, TaskId, codec, invariants};

use crate::logs::idle_runs::{answer, comment, result, start, unscheduled};
use crate::logs::owners::{ALPHA, ANNA, Owners, commit, step};
use crate::logs::plans::fire_timers;

/// Reports the end of a turn as a worker does.
fn end_turn(owners: &mut Owners, task: TaskId, submission: Submission) {
    let Command::Repo(mut report) = owners.report(task, Report::Submitted(Box::new(submission)))
    else {
        unreachable!("a report is a command about a repository");
    };
    let parts = report.split_long_texts().into_iter().map(RepoCommand::KeepText);
    for command in parts.chain([report.truncated()]) {
        assert!(codec::encode_value(&command).len() < ENTRY_BYTES_MAX);
        owners.run(ALPHA, Command::Repo(command));
    }
}

/// Submits as a worker does, and returns the step.
fn submit(owners: &mut Owners, task: TaskId, submission: Submission) -> Step {
    end_turn(owners, task, submission);
    tasks::last_submission(&owners.store, task).unwrap().unwrap()
}

/// Submits an answer to a new task, and returns the text that its step has.
fn submit_answer(owners: &mut Owners, output: &str) -> (TaskId, String) {
    let task = unscheduled(owners);
    let evidence = Evidence { output: output.into(), ..Evidence::default() };
    let step = submit(owners, task, Submission { evidence, ..answer() });
    (task, step.evidence.unwrap().output)
}

fn whole(owners: &Owners, text: &str) -> String {
    assert_eq!(invariants::check(&owners.store).unwrap(), Vec::<String>::new());
    tasks::whole_text(&owners.store, text).unwrap()
}

#[test]
fn answer_of_any_length_up_to_the_limit_comes_back_whole() {
    for length in [team::OUTPUT_CHARS_MAX, team::OUTPUT_CHARS_MAX + 1, team::LONG_TEXT_CHARS_MAX] {
        let mut owners = start();
        let output = format!("Do not ship. {} Fine.", "😀".repeat(length - 19));
        let (_, stored) = submit_answer(&mut owners, &output);

        assert!(stored.starts_with("Do not ship.") && stored.ends_with("Fine."));
        assert!(stored.chars().count() <= team::OUTPUT_CHARS_MAX);
        assert_eq!(stored.contains("nexus task show 1 --full"), length > team::OUTPUT_CHARS_MAX);
        assert!(whole(&owners, &stored) == output, "{length} characters");
    }
}

#[test]
fn summary_and_answer_are_kept_if_their_turn_fails_the_check_or_misses_a_comment() {
    for kind in [StepKind::CheckFailed, StepKind::Superseded] {
        let mut owners = start();
        let task = unscheduled(&mut owners);
        let output = "Do not ship. ".repeat(2_000);
        let evidence = Evidence { output: output.clone(), ..Evidence::default() };
        let summary = "Half is done. ".repeat(500);
        let mut submission = Submission { text: summary.clone(), evidence, ..result() };
        if kind == StepKind::CheckFailed {
            let check = Check { commit: commit("2"), exit_code: Some(1), ..Check::default() };
            submission.check = Some(check);
        } else {
            comment(&mut owners, task, "Add a total");
        }
        end_turn(&mut owners, task, submission);

        let kept = tasks::steps(&owners.store, task).flatten().find(|it| it.kind == kind).unwrap();
        let expected = format!("{summary}\n\n{output}");
        assert!(whole(&owners, &kept.evidence.unwrap().output) == expected, "{kind:?}");
        assert_eq!(tasks::last_submission(&owners.store, task).unwrap(), None);
    }
}

#[test]
fn text_beyond_the_limit_names_that_limit() {
    let mut owners = start();
    let (_, stored) = submit_answer(&mut owners, &"flood ".repeat(team::LONG_TEXT_CHARS_MAX));
    assert!(whole(&owners, &stored).contains("nexus keeps at most 1,000,000 characters"));
}

#[test]
fn largest_submission_keeps_all_its_texts() {
    let mut owners = start();
    let task = unscheduled(&mut owners);
    let long = |letter: &str| letter.repeat(20_000);
    let check = Check {
        command: long("🙂"),
        commit: commit("2"),
        exit_code: Some(0),
        output: long("😀"),
        flake: Some(long("😁")),
        ..Check::default()
    };
    let submission = Submission {
        check: Some(check),
        text: long("😂"),
        evidence: Evidence { files: vec![long("a"); 100], diff: long("+"), output: long("😃") },
        remarks: Some(Remarks { warnings: vec![long("🙂"); 10], ..Remarks::default() }),
        change: Some(Change { id: commit("9").0, message: long("🙂") }),
        ..result()
    };

    let Step { text, evidence, check, .. } = submit(&mut owners, task, submission);
    let Check { output, flake, .. } = check.unwrap();
    let stored = [output, flake.unwrap(), text, evidence.unwrap().output];
    let text =
        format!("{}\n\nAll warnings:{}", long("😂"), format!("\n- {}", long("🙂")).repeat(10));
    let expected = [long("😀"), long("😁"), text, long("😃")];
    assert!(stored.map(|text| whole(&owners, &text)) == expected);
}

#[test]
fn warnings_beyond_the_limit_are_counted_and_kept_in_the_history() {
    for count in [10, 12] {
        let mut owners = start();
        let task = unscheduled(&mut owners);
        let warnings = (1..=count).map(|number| format!("Test {number} is gone.")).collect();
        let remarks = Some(Remarks { warnings, ..Remarks::default() });
        let Step { text, .. } = submit(&mut owners, task, Submission { remarks, ..result() });
        assert_eq!(text.ends_with(&format!("- Test {count} is gone.")), count > 10);

        let work = tasks::task(&owners.store, task).unwrap().unwrap().workflow.unwrap();
        let last = work.code.unwrap().remarks.unwrap().warnings.pop().unwrap();
        let expected = if count > 10 { "There are 3 more warnings." } else { "Test 10 is gone." };
        assert!(last.starts_with(expected), "{last}");
    }
}

#[test]
fn texts_are_deleted_with_their_task() {
    let mut owners = start();
    let (task, stored) = submit_answer(&mut owners, &"word ".repeat(5_000));
    owners.run(ANNA, step(task, Move::Accept));
    let periods = Periods { days: 1, ..Periods::default() };
    owners.run(ANNA, Command::Retention(RetentionCommand::Set(periods)));
    assert_ne!(whole(&owners, &stored), stored);

    owners.skip(2 * DAY_TICKS);
    owners.run(ANNA, Command::Retention(RetentionCommand::CleanUp));
    fire_timers(&mut owners);
    assert_eq!(tasks::task(&owners.store, task).unwrap(), None);
    assert_eq!(whole(&owners, &stored), stored);
}

#[test]
fn purge_deletes_the_texts_of_its_task_alone_and_refuses_new_ones() {
    let mut owners = start();
    let output = "😀".repeat(team::LONG_TEXT_CHARS_MAX);
    let (task, purged) = submit_answer(&mut owners, &output);
    let (_, kept) = submit_answer(&mut owners, &output);

    owners.run(ANNA, Command::Repo(RepoCommand::Purge { task }));
    fire_timers(&mut owners);
    assert_eq!(whole(&owners, &purged), purged);
    assert!(whole(&owners, &kept) == output);

    let part = |task, position| {
        Command::Repo(RepoCommand::KeepText(TextPart { task, position, ..TextPart::default() }))
    };
    owners.refuse(ALPHA, part(task, 0), "was purged");
    owners.refuse(ALPHA, part(TaskId(2), u8::MAX), "at most 64 parts");
    assert!(owners.send(ALPHA, part(TaskId(99), 0)).is_err());
}

#[test]
fn stored_text_cannot_be_replaced_or_extended() {
    let mut owners = start();
    let output = "Do not ship. ".repeat(1_000) + "Fine.";
    let (task, stored) = submit_answer(&mut owners, &output);
    let parts = tasks::split_text(task, &mut output.clone(), team::OUTPUT_CHARS_MAX);
    let part = parts.first().unwrap();
    let keep = |part| Command::Repo(RepoCommand::KeepText(part));

    // A retry stores the same part again.
    owners.run(ALPHA, keep(part.clone()));
    for position in [0, 1, 5] {
        let other = TextPart { position, text: "Ship it.".into(), ..part.clone() };
        owners.refuse(ALPHA, keep(other), "must not change a text that is stored");
    }
    assert!(whole(&owners, &stored) == output);
}
