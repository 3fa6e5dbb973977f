//! Schedules: one task for each time, pauses, and permissions.

use nexus_domain::command::board::{Evidence, Move, Plan, Priority};
use nexus_domain::command::schedules::{Repeat, ScheduleAction};
use nexus_domain::command::{BoardCommand, Command, SystemCommand};
use nexus_domain::tasks::{self, PauseCause, Phase, Schedule, Task};
use nexus_domain::{TaskId, chat, clock, invariants};

use crate::logs::owners::{
    ALPHA, ANNA, BEN, BETA, GUEST, Owners, TOKEN, WORKER, add, holding, step,
};

const ID: TaskId = TaskId(1);
const HOUR: u64 = 3_600_000;

fn hour(count: u64) -> u64 {
    1_700_000_000_000 + count * HOUR
}

fn hourly(plan: Plan) -> Command {
    let repeat = Some(Repeat { every: "1h".into(), time_zone: "UTC".into(), next: hour(1) });
    let plan = Plan { title: "Tidy".into(), is_to_do: Some(true), repeat, ..plan };
    Command::Board(BoardCommand::Create(Box::new(plan)))
}

fn scheduled() -> Owners {
    let mut owners = Owners::start();
    owners.run(ANNA, hourly(Plan::default()));
    owners
}

fn act(what: ScheduleAction) -> Command {
    Command::Board(BoardCommand::Schedule { task: ID, what })
}

fn fire(due: u64, next: u64) -> Command {
    act(ScheduleAction::Fire { due: hour(due), next: hour(next), latest_clock: None })
}

fn step_to(owners: &mut Owners, count: u64) {
    owners.run(ALPHA, Command::System(SystemCommand::ClockStep { at: hour(count) }));
}

fn task(owners: &Owners, id: TaskId) -> Task {
    assert_eq!(invariants::check(&owners.store).unwrap(), Vec::<String>::new());
    tasks::task(&owners.store, id).unwrap().unwrap()
}

fn schedule(owners: &Owners) -> Schedule {
    *task(owners, ID).schedule.unwrap()
}

/// Fires the schedule at its next time, and returns the new task.
fn fire_next(owners: &mut Owners) -> TaskId {
    let due = (schedule(owners).repeat.next - hour(0)) / HOUR;
    step_to(owners, due);
    owners.run(ALPHA, fire(due, due + 1));
    schedule(owners).last.unwrap()
}

/// Fires the schedule, and releases its task twice, so that it needs a person.
fn fail_next(owners: &mut Owners) -> TaskId {
    let id = fire_next(owners);
    for what in [Move::Claim, Move::Release, Move::Claim, Move::Release] {
        owners.run(BEN, step(id, what));
    }
    id
}

#[test]
fn each_time_creates_one_task_whichever_leader_proposes_it() {
    let mut owners = scheduled();
    owners.refuse(ALPHA, fire(1, 2), "not due");
    let id = fire_next(&mut owners);
    owners.refuse(BETA, fire(1, 2), "not due");
    owners.run(ANNA, step(id, Move::Cancel));
    owners.refuse(BETA, fire(1, 2), "not due");
    assert_eq!(schedule(&owners).last, Some(TaskId(2)));
}

#[test]
fn time_that_was_computed_before_a_clock_step_is_refused() {
    let mut owners = scheduled();
    step_to(&mut owners, 12);
    owners.refuse(ALPHA, fire(1, 2), "has passed");
    owners.run(ALPHA, fire(1, 13));
    assert_eq!(schedule(&owners).last, Some(TaskId(2)));
}

/// Fires the first time while another machine's clock shows hour 12, and cancels the task.
fn fired_with_a_clock_ahead() -> Owners {
    let mut owners = scheduled();
    step_to(&mut owners, 1);
    let due = hour(1);
    let next = hour(2);
    let latest_clock = Some(hour(12));
    owners.run(ALPHA, act(ScheduleAction::Fire { due, next, latest_clock }));
    owners.run(ANNA, step(TaskId(2), Move::Cancel));
    owners
}

#[test]
fn correction_of_the_clusters_time_is_no_second_catch_up() {
    let mut owners = fired_with_a_clock_ahead();
    step_to(&mut owners, 12);
    owners.refuse(ALPHA, fire(2, 3), "has passed");
    owners.run(ALPHA, fire(2, 13));
    assert_eq!(schedule(&owners).last, Some(TaskId(2)));
    assert_eq!(fire_next(&mut owners), TaskId(3));
}

#[test]
fn wrong_clock_postpones_no_time() {
    assert_eq!(fire_next(&mut fired_with_a_clock_ahead()), TaskId(3));
}

#[test]
fn history_keeps_all_pauses_with_their_actors() {
    let mut owners = scheduled();
    for _ in 0..20 {
        owners.run(ANNA, act(ScheduleAction::Pause));
        owners.run(ANNA, act(ScheduleAction::Pause));
        owners.run(BEN, act(ScheduleAction::Resume { next: hour(1) }));
    }
    for _ in 0..3 {
        fail_next(&mut owners);
    }
    let changes = tasks::pause_changes(&owners.store, ID).unwrap();
    let latest: Vec<_> =
        changes[38..].iter().map(|it| (it.by.as_str(), it.cause.clone())).collect();
    let by_person = Some(PauseCause::Person);
    let by_failures = Some(PauseCause::Failures);
    assert_eq!(latest, [(ANNA.1, by_person), (BEN.1, None), (chat::CLUSTER, by_failures)]);
}

#[test]
fn times_are_skipped_while_the_last_task_is_unfinished() {
    let mut owners = scheduled();
    let id = fire_next(&mut owners);
    step_to(&mut owners, 5);
    assert_eq!(tasks::next_schedule(&owners.store).unwrap(), None);
    owners.refuse(ALPHA, fire(2, 6), "not due");
    owners.run(ANNA, step(id, Move::Cancel));
    owners.run(ALPHA, fire(2, 6));
    assert_eq!(schedule(&owners).last, Some(id));
    assert_eq!(fire_next(&mut owners), TaskId(3));
}

#[test]
fn schedule_is_stalled_once_a_ready_task_makes_it_miss_a_time() {
    let stalled = |it: &Owners, now| tasks::stalled_schedules(&it.store, now).unwrap().len();
    let mut owners = scheduled();
    let id = fire_next(&mut owners);
    assert_eq!([stalled(&owners, hour(2) - 1), stalled(&owners, hour(2))], [0, 1]);
    for command in [step(id, Move::Claim), step(id, Move::Cancel), act(ScheduleAction::Pause)] {
        let mut changed = owners.clone();
        changed.run(ANNA, command);
        assert_eq!(stalled(&changed, hour(2)), 0);
    }
}

#[test]
fn three_failures_in_a_row_pause_a_schedule() {
    let mut owners = scheduled();
    let failed = fail_next(&mut owners);
    let good = fire_next(&mut owners);
    let retry = step(failed, Move::Assign { owner: None, tokens_max: None });
    owners.refuse(ANNA, retry, "runs one task at a time");
    let evidence = Evidence { files: vec!["a.rs".into()], ..Evidence::default() };
    owners.run(BEN, step(good, Move::Claim));
    owners.run(BEN, step(good, Move::Submit(evidence)));
    owners.run(ANNA, step(good, Move::Accept));
    for _ in 0..3 {
        assert_eq!(schedule(&owners).pause, None);
        fail_next(&mut owners);
    }
    let now = clock::clock(&owners.store).unwrap().at;
    assert_eq!(schedule(&owners).pause, Some((now, PauseCause::Failures)));
    assert_eq!(tasks::next_schedule(&owners.store).unwrap(), None);
    owners.run(ANNA, act(ScheduleAction::Resume { next: hour(9) }));
    fail_next(&mut owners);
    assert_eq!(schedule(&owners).pause, None);
}

#[test]
fn task_has_the_settings_and_sources_of_its_schedule() {
    let mut owners = Owners::start();
    owners.run(ANNA, add(holding()));
    let priority = Some(Priority::Low);
    let tokens_max = Some(500);
    owners
        .run(BEN, hourly(Plan { priority, tokens_max, is_planned: Some(true), ..Plan::default() }));
    let id = fire_next(&mut owners);
    let created = task(&owners, id);
    assert_eq!((created.scheduled_by, created.created_by.as_str()), (Some(ID), BEN.1));
    let work = created.workflow.unwrap();
    assert_eq!((work.priority, work.tokens_max), (priority, tokens_max));
    assert_eq!(work.phase(), Some(Phase::Planning));
    assert_eq!(work.criteria, ["Tidy"]);
    assert_eq!(work.consent.unwrap().sources().collect::<Vec<_>>(), [BETA.0]);
}

#[test]
fn colleague_who_starts_or_resumes_a_schedule_is_a_source_of_its_task() {
    let sources = |owners: &Owners| {
        let ledger = task(owners, schedule(owners).last.unwrap()).workflow.unwrap().consent;
        ledger.unwrap().sources().collect::<Vec<_>>()
    };
    let mut started = scheduled();
    started.run(BEN, crate::todos::start(ID.0));
    assert_eq!(sources(&started), [ALPHA.0, BETA.0]);

    let mut resumed = scheduled();
    resumed.run(ANNA, act(ScheduleAction::Pause));
    resumed.run(BEN, act(ScheduleAction::Resume { next: hour(1) }));
    fire_next(&mut resumed);
    assert_eq!(sources(&resumed), [ALPHA.0, BETA.0]);
}

#[test]
fn leader_without_the_time_zone_pauses_the_schedule() {
    let mut owners = scheduled();
    step_to(&mut owners, 1);
    owners.run(ALPHA, act(ScheduleAction::Fail { due: hour(1), why: "no tzdata".into() }));
    assert_eq!(tasks::failed_schedules(&owners.store).count(), 1);
    owners.run(ANNA, act(ScheduleAction::Pause));
    assert_eq!(tasks::failed_schedules(&owners.store).count(), 0, "a person has taken over");
}

#[test]
fn only_people_on_permanent_machines_control_schedules() {
    let mut owners = scheduled();
    for command in [hourly(Plan::default()), act(ScheduleAction::Resume { next: hour(1) })] {
        owners.refuse(WORKER, command.clone(), "only a person");
        owners.refuse(TOKEN, command.clone(), "ask a person");
        owners.refuse(GUEST, command, "is temporary");
    }
    owners.refuse(ANNA, fire(1, 2), "only a node");
}
