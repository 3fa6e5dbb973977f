//! A log with plans, to-dos, priorities, schedules, keys, visits to the Inbox, and
//! messages that were read from an outbox.

use nexus_domain::command::board::{
    Comment, Edit, Evidence, Move, Observation, Plan, Priority, Subtask,
};
use nexus_domain::command::repos::{AddRepo, Report, Stored, Submission};
use nexus_domain::command::retention::{Periods, RetentionCommand};
use nexus_domain::command::schedules::{Repeat, ScheduleAction};
use nexus_domain::command::{
    BoardCommand, Command, DueKind, NotificationCommand, SystemCommand, TaskCommand,
};
use nexus_domain::tasks::{self, Outcome, Remarks, Task};
use nexus_domain::{Entry, MailCommand, Reply, TaskId, clock, due, limits, visits};

use super::owners::{ALPHA, ANNA, BEN, Owners, WORKER, add, commit, holding, step};

/// The number of commands that no other log counts: `Visit` and `MarkRead`.
pub(crate) const COMMANDS: usize = 2;

pub(super) const HOUR_MILLIS: u64 = 3_600_000;

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut owners = Owners::start();
    let old_to_do = add_to_do(&mut owners);
    local_reads(&mut owners);
    finished_plan(&mut owners);
    visit(&mut owners);
    comments_during_turns(&mut owners);
    unfinished_plans(&mut owners);
    // The scheduler does not run after this, so ready tasks stay in its index.
    to_dos(&mut owners, old_to_do);
    running_schedule(&mut owners);
    paused_schedules(&mut owners);
    visit(&mut owners);
    keys(&mut owners);
    owners.entries
}

fn local_reads(owners: &mut Owners) {
    for is_confirmed in [true, false, true] {
        let send = MailCommand::Send {
            to: WORKER.1.into(),
            text: "The build is fixed".into(),
            expects_reply: false,
            wake: false,
            notify_when_idle: false,
            is_question: None,
        };
        let sent = owners.run(ANNA, Command::Mail(send));
        let Reply::Sent { id: message, .. } = sent else { panic!("{sent:?}") };
        owners.run(ALPHA, Command::Mail(MailCommand::MarkRead { message, is_confirmed }));
    }
}

fn finished_plan(owners: &mut Owners) {
    owners.run(ANNA, add(AddRepo { max_agents: 4, ..holding() }));
    let task = propose(owners);
    let mut edited = subtasks();
    edited.first_mut().unwrap().title = "Store coupons and their expiry".into();
    let confirm = BoardCommand::ConfirmPlan {
        task,
        revision: Some(1),
        subtasks: Some(edited),
        note: Some("Use cents".into()),
    };
    owners.run(ANNA, Command::Board(confirm));
    let first = TaskId(task.0 + 1);
    let second = TaskId(task.0 + 2);
    answer(owners, first);
    owners.run(ANNA, step(first, Move::Accept));
    owners.run(ANNA, step(second, Move::Cancel));
    answer(owners, task);
}

/// Comments on a running task, which gets another turn, and then on that turn.
fn comments_during_turns(owners: &mut Owners) {
    let task = create(owners, Plan { project: "shop".into(), ..titled("Check the coupons") });
    fire_timers(owners);
    owners.run(ANNA, comment(task));
    answer(owners, task);
    fire_timers(owners);
    owners.run(ANNA, comment(task));
    assert!(load(owners, task).workflow.unwrap().has_new_comment);
}

/// Leaves one plan proposed, and another in the middle of its cancellation.
fn unfinished_plans(owners: &mut Owners) {
    propose(owners);
    let task = propose(owners);
    let confirm = BoardCommand::ConfirmPlan { task, revision: Some(1), subtasks: None, note: None };
    owners.run(ANNA, Command::Board(confirm));
    owners.run(ANNA, step(task, Move::Cancel));
}

fn to_dos(owners: &mut Owners, old: TaskId) {
    owners.run(BEN, comment(old));
    let edit = Box::new(Edit { priority: Some(Priority::High), ..Edit::default() });
    let start = BoardCommand::Start { task: old, owner: Some(BEN.1.into()), edit, revision: None };
    owners.run(ANNA, Command::Board(start));
    for priority in [Priority::Urgent, Priority::High, Priority::Normal, Priority::Low] {
        let plan = Plan { priority: Some(priority), is_to_do: Some(true), ..titled("Cart") };
        let task = create(owners, plan);
        start_as_it_is(owners, task);
    }
    let needs = vec![add_to_do(owners)];
    create(owners, Plan { needs, ..titled("Set up DNS") });
}

fn running_schedule(owners: &mut Owners) {
    let task = add_schedule(owners, goal());
    let every = "0 * * * *".into();
    let time_zone = "Europe/Berlin".into();
    let next = next_hour(owners);
    let repeat = Some(Repeat { every, time_zone, next });
    let edit = Box::new(Edit { repeat, priority: Some(Priority::Low), ..Edit::default() });
    owners
        .run(ANNA, Command::Board(BoardCommand::Edit { task, epoch: None, edit, revision: None }));
    owners.run(ANNA, act(task, ScheduleAction::Pause));
    owners.run(ANNA, act(task, ScheduleAction::Resume { next }));
    owners.skip(HOUR_MILLIS);
    let fire = ScheduleAction::Fire { due: next, next: next + HOUR_MILLIS, latest_clock: None };
    owners.run(ALPHA, act(task, fire));
}

/// Leaves one schedule paused for each cause, and one that waits for its time.
fn paused_schedules(owners: &mut Owners) {
    let [by_person, by_error, by_failures, _] =
        ["Tidy", "Report", "Update", "Audit"].map(|title| add_schedule(owners, titled(title)));
    owners.run(ANNA, act(by_person, ScheduleAction::Pause));
    let due = load(owners, by_error).schedule.unwrap().repeat.next;
    owners.skip(HOUR_MILLIS);
    owners.run(ALPHA, act(by_error, ScheduleAction::Fail { due, why: "unknown time zone".into() }));
    for _ in 0..3 {
        start_as_it_is(owners, by_failures);
        let last = load(owners, by_failures).schedule.unwrap().last.unwrap();
        for what in [Move::Claim, Move::Release, Move::Claim, Move::Release] {
            owners.run(BEN, step(last, what));
        }
    }
    assert_eq!(tasks::failed_schedules(&owners.store).count(), 2);
}

fn visit(owners: &mut Owners) {
    let seen = visits::summary(&owners.store, "person:nobody", 0).unwrap().work;
    let visit = NotificationCommand::Visit { person: ANNA.1.into(), seen };
    owners.run(ALPHA, Command::Notification(visit));
}

/// Repeats the key of a kept task, and that of a deleted one.
fn keys(owners: &mut Owners) {
    let plans = ["kept", "deleted"].map(|key| Plan { key: Some(key.into()), ..titled("Build") });
    let ids = plans.clone().map(|plan| create(owners, plan));
    owners.run(ANNA, step(ids[1], Move::Cancel));
    owners.skip(limits::DAY_TICKS);
    let periods = Periods { days: 1, ..Periods::default() };
    owners.run(ANNA, Command::Retention(RetentionCommand::Set(periods)));
    owners.run(ANNA, Command::Retention(RetentionCommand::CleanUp));
    while tasks::task(&owners.store, ids[1]).unwrap().is_some() {
        let due = clock::clock(&owners.store).unwrap().tick;
        let id = "cleanup".into();
        let fire = SystemCommand::Fire { due, kind: DueKind::Retention, id, generation: 1 };
        owners.run(ALPHA, Command::System(fire));
    }
    for (plan, TaskId(id)) in plans.into_iter().zip(ids) {
        let again = Command::Board(BoardCommand::Create(Box::new(plan)));
        assert_eq!(owners.run(BEN, again), Reply::Numbered { id });
    }
}

pub(super) fn titled(title: &str) -> Plan {
    Plan { title: title.into(), is_to_do: Some(false), ..Plan::default() }
}

pub(super) fn goal() -> Plan {
    let project = "shop".into();
    let tokens_max = Some(5_000);
    Plan { project, tokens_max, is_planned: Some(true), ..titled("Support coupons") }
}

pub(super) fn subtasks() -> Vec<Subtask> {
    let second = Subtask {
        title: "Apply coupons".into(),
        text: "Do it at checkout.".into(),
        criteria: vec!["the total drops".into()],
        project: "shop".into(),
        after: vec![1],
    };
    vec![Subtask { title: "Store coupons".into(), ..Subtask::default() }, second]
}

pub(super) fn load(owners: &Owners, id: TaskId) -> Task {
    tasks::task(&owners.store, id).unwrap().unwrap()
}

fn id_of(created: &Reply) -> TaskId {
    let Reply::Task { id, .. } = created else { panic!("{created:?}") };
    *id
}

#[track_caller]
pub(super) fn create(owners: &mut Owners, plan: Plan) -> TaskId {
    id_of(&owners.run(ANNA, Command::Board(BoardCommand::Create(Box::new(plan)))))
}

/// Creates a to-do without settings.
fn add_to_do(owners: &mut Owners) -> TaskId {
    let title = Some("Buy a domain".into());
    let source_meeting = None;
    let to_do =
        TaskCommand::Create { source_meeting, metadata: None, ttl: None, title, text: None };
    id_of(&owners.run(ANNA, Command::Task(to_do)))
}

#[track_caller]
pub(super) fn start_as_it_is(owners: &mut Owners, task: TaskId) {
    let start = BoardCommand::Start { task, owner: None, edit: Box::default(), revision: None };
    owners.run(ANNA, Command::Board(start));
}

pub(super) fn next_hour(owners: &Owners) -> u64 {
    clock::clock(&owners.store).unwrap().at + HOUR_MILLIS
}

pub(super) fn add_schedule(owners: &mut Owners, plan: Plan) -> TaskId {
    let repeat = Repeat { every: "1h".into(), time_zone: "UTC".into(), next: next_hour(owners) };
    create(owners, Plan { repeat: Some(repeat), is_to_do: Some(true), ..plan })
}

fn comment(task: TaskId) -> Command {
    let comment = Comment { text: "Keep it short".into(), file: None, line: None };
    Command::Board(BoardCommand::Comment { task, epoch: None, comment, revision: None })
}

pub(crate) fn act(task: TaskId, what: ScheduleAction) -> Command {
    Command::Board(BoardCommand::Schedule { task, what })
}

/// Creates a parent task, whose agent then proposes two subtasks.
fn propose(owners: &mut Owners) -> TaskId {
    let task = create(owners, goal());
    fire_timers(owners);
    let epoch = load(owners, task).workflow.unwrap().epoch;
    let tokens = Some(300);
    let what = Observation::Proposed { text: "It takes two steps.".into(), subtasks: subtasks() };
    owners.run(
        ALPHA,
        Command::Board(BoardCommand::Observe { task, epoch, tokens, millis: None, what }),
    );
    task
}

/// Lets a task's agent start, use tokens, and answer without changing files.
fn answer(owners: &mut Owners, task: TaskId) {
    fire_timers(owners);
    let epoch = load(owners, task).workflow.unwrap().epoch;
    let what = Observation::Progress;
    let progress = BoardCommand::Observe { task, epoch, tokens: Some(70), millis: None, what };
    owners.run(ALPHA, Command::Board(progress));
    let submission = Submission {
        base: commit("1"),
        result: Stored { commit: commit("1"), copies: vec![ALPHA.0] },
        evidence: Evidence { output: "Coupons already work.".into(), ..Evidence::default() },
        remarks: Some(Remarks { outcome: Outcome::Answer, ..Remarks::default() }),
        ..Submission::default()
    };
    owners.run(ALPHA, owners.report(task, Report::Submitted(Box::new(submission))));
}

pub(crate) fn fire_timers(owners: &mut Owners) {
    while let Some(due::Due { due, kind, id, generation }) = due::first(&owners.store).unwrap()
        && due <= clock::clock(&owners.store).unwrap().tick
    {
        owners.run(ALPHA, Command::System(SystemCommand::Fire { due, kind, id, generation }));
    }
}

#[test]
fn tokens_reported_after_a_budget_stop_are_counted_once() {
    let mut owners = Owners::start();
    finished_plan(&mut owners);
    let task = create(&mut owners, Plan { is_planned: None, ..goal() });
    fire_timers(&mut owners);
    let epoch = load(&owners, task).workflow.unwrap().epoch;
    let report = |tokens, what| {
        Command::Board(BoardCommand::Observe { task, epoch, tokens, millis: None, what })
    };
    owners.run(ALPHA, report(Some(9_000), Observation::Progress));
    let late = report(Some(13_500), Observation::Cost);
    owners.refuse(super::owners::BETA, late.clone(), "not on this machine");
    owners.run(ALPHA, late.clone());
    owners.refuse(ALPHA, late, "nobody is working on it");
    let work = load(&owners, task).workflow.unwrap();
    assert_eq!((work.stage, work.tokens()), (tasks::Stage::Escalated, Some(13_500)));
}
