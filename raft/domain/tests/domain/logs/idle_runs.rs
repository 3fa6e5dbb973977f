//! A log with a scheduled run with nothing to do, and the pending comments of a
//! review.

use nexus_domain::command::board::{Comment, Evidence, Move, Plan};
use nexus_domain::command::repos::{AddRepo, Report, Stored, Submission};
use nexus_domain::command::schedules::ScheduleAction;
use nexus_domain::command::{BoardCommand, Command};
use nexus_domain::tasks::{Outcome, Remarks, Stage};
use nexus_domain::{Entry, TaskId};

use super::owners::{ALPHA, ANNA, Owners, add, commit, holding, step};
use super::ownership;
use super::plans::{HOUR_MILLIS, act, add_schedule, create, fire_timers, load, titled};

/// The number of commands that only this log has.
pub(crate) const COMMANDS: usize = 1;

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut owners = start();
    let schedule = schedule(&mut owners, Plan::default());
    let idle = fire(&mut owners, schedule);
    submit(&mut owners, idle, answer());
    assert_eq!(load(&owners, idle).stage(), Stage::Done);

    let task = fire(&mut owners, schedule);
    submit(&mut owners, task, result());
    let [edited, deleted] = ["Use cents", "Remove this"].map(|it| comment(&mut owners, task, it));
    owners.run(ANNA, edit(task, edited, Some("Use whole cents")));
    owners.run(ANNA, edit(task, deleted, None));
    owners.run(ANNA, step(task, Move::Return));
    owners.entries
}

/// Returns a cluster with a worker for the repository.
pub(crate) fn start() -> Owners {
    let mut owners = ownership::start();
    owners.run(ANNA, add(AddRepo { max_agents: 1, ..holding() }));
    owners
}

/// Adds an hourly schedule for the repository.
pub(crate) fn schedule(owners: &mut Owners, settings: Plan) -> TaskId {
    let title = "Update dependencies".into();
    add_schedule(owners, Plan { title, project: "shop".into(), ..settings })
}

/// Fires a schedule at its next time, and returns the task whose agent has started.
pub(crate) fn fire(owners: &mut Owners, schedule: TaskId) -> TaskId {
    let due = load(owners, schedule).schedule.unwrap().repeat.next;
    owners.skip(HOUR_MILLIS);
    let action = ScheduleAction::Fire { due, next: due + HOUR_MILLIS, latest_clock: None };
    owners.run(ALPHA, act(schedule, action));
    fire_timers(owners);
    let task = load(owners, schedule).schedule.unwrap().last.unwrap();
    assert_eq!(load(owners, task).stage(), Stage::InProgress);
    task
}

/// Returns a task of no schedule, whose agent has started.
pub(crate) fn unscheduled(owners: &mut Owners) -> TaskId {
    let task = create(owners, Plan { project: "shop".into(), ..titled("Add a cart") });
    fire_timers(owners);
    task
}

/// Returns a submission without changes.
pub(crate) fn answer() -> Submission {
    Submission {
        base: commit("1"),
        result: Stored { commit: commit("1"), copies: vec![ALPHA.0] },
        evidence: Evidence { output: "All 12 packages are current.".into(), ..Evidence::default() },
        remarks: Some(Remarks { outcome: Outcome::Answer, ..Remarks::default() }),
        ..Submission::default()
    }
}

/// Returns a submission with changes.
pub(crate) fn result() -> Submission {
    let result = Stored { commit: commit("2"), copies: vec![ALPHA.0] };
    Submission { result, remarks: None, ..answer() }
}

pub(crate) fn submit(owners: &mut Owners, task: TaskId, submission: Submission) {
    fire_timers(owners);
    owners.run(ALPHA, owners.report(task, Report::Submitted(Box::new(submission))));
}

/// Adds Anna's comment on a line, and returns the number of its step.
pub(crate) fn comment(owners: &mut Owners, task: TaskId, text: &str) -> u64 {
    let comment = Comment { text: text.into(), file: Some("cart.rs".into()), line: Some(3) };
    owners.run(
        ANNA,
        Command::Board(BoardCommand::Comment { task, epoch: None, comment, revision: None }),
    );
    load(owners, task).settings().unwrap().steps
}

pub(crate) fn edit(task: TaskId, step: u64, text: Option<&str>) -> Command {
    Command::Board(BoardCommand::EditComment { task, step, text: text.map(Into::into) })
}
