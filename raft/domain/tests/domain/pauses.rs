//! State version 27: a person pauses all their work, and resumes it without any loss.

use nexus_domain::command::board::{Move, Plan};
use nexus_domain::command::schedules::ScheduleAction;
use nexus_domain::command::{BoardCommand, ClusterCommand, Command, PauseCommand};
use nexus_domain::limits::DAY_TICKS;
use nexus_domain::meetings::{self, Phase};
use nexus_domain::tasks::{self, Hold, Stage, Waiting, Workflow};
use nexus_domain::{Reply, TaskId, chat, invariants, questions};

use crate::logs::owners::{ALPHA, ANNA, BEN, BETA, Owners, Sender, TOKEN, WORKER, step};
use crate::logs::pausing::{MEETING_TICKS, convene, deny_alpha, give_back, pause, queued, resume};
use crate::logs::plans::{act, fire_timers};
use crate::logs::{idle_runs, peers};

/// Returns a cluster in which Anna owns the worker, and Ben the other machine.
fn start() -> Owners {
    let mut owners = idle_runs::start();
    for (machine, (_, person)) in [(ALPHA, ANNA), (BETA, BEN)] {
        let owner = ClusterCommand::SetOwner { node: machine.0, person: person.into() };
        owners.run(machine, Command::Cluster(owner));
    }
    owners
}

fn work(owners: &Owners, task: TaskId) -> Workflow {
    assert_eq!(invariants::check(&owners.store).unwrap(), [""; 0]);
    tasks::task(&owners.store, task).unwrap().unwrap().workflow.unwrap()
}

fn is_waiting_for(owners: &Owners, task: TaskId, (_, person): Sender) -> bool {
    let task = tasks::task(&owners.store, task).unwrap().unwrap();
    tasks::waiting_for(&owners.store, &task).unwrap() == Some(Waiting::WorkPaused(person.into()))
}

/// Creates a task for an open agent.
fn assign(owners: &mut Owners, by: Sender, (_, agent): Sender) -> TaskId {
    let plan = Plan {
        title: "Cart".into(),
        criteria: vec!["it sums".into()],
        owner: Some(agent.into()),
        ..Plan::default()
    };
    let created = owners.run(by, Command::Board(BoardCommand::Create(Box::new(plan))));
    let Reply::Task { id, .. } = created else { panic!("{created:?}") };
    id
}

/// Lets time pass in steps, so that no timer counts as late.
fn pass(owners: &mut Owners, ticks: u64) {
    for _ in 0..ticks.div_ceil(30_000) {
        owners.skip(30_000);
        // The clock moves only with an entry.
        owners.run(ALPHA, peers::set_turn_limit(false));
        fire_timers(owners);
    }
}

#[test]
fn only_a_person_pauses_and_repeating_changes_nothing() {
    let mut owners = start();
    owners.refuse(WORKER, Command::Pause(PauseCommand::Pause), "only a person");
    owners.refuse(TOKEN, Command::Pause(PauseCommand::Resume), "token");

    pause(&mut owners, ANNA);
    let since = nexus_domain::pauses::since(&owners.store, ANNA.1).unwrap();
    pause(&mut owners, ANNA);
    resume(&mut owners, BEN);
    assert!(since.is_some());
    assert_eq!(nexus_domain::pauses::since(&owners.store, ANNA.1).unwrap(), since);
}

#[test]
fn task_resumes_on_its_machine_without_a_used_try() {
    let mut owners = start();
    let task = idle_runs::unscheduled(&mut owners);
    let before = work(&owners, task);

    pause(&mut owners, ANNA);
    give_back(&mut owners, task);
    let later = idle_runs::unscheduled(&mut owners);
    assert!(is_waiting_for(&owners, task, ANNA) && is_waiting_for(&owners, later, ANNA));
    assert!(!work(&owners, task).code.unwrap().is_handed_over);

    resume(&mut owners, ANNA);
    let after = work(&owners, task);
    assert_eq!((after.stage, &after.started), (Stage::InProgress, &before.started));
    assert_eq!((after.former.len(), after.refusals, after.check_failures), (0, 0, 0));
}

#[test]
fn pause_of_another_person_leaves_a_task_alone() {
    let mut owners = start();
    pause(&mut owners, BEN);
    let task = idle_runs::unscheduled(&mut owners);
    assert_eq!(work(&owners, task).stage, Stage::InProgress);
}

#[test]
fn lease_outlasts_a_pause_and_then_ends_as_usual() {
    let mut owners = start();
    let task = assign(&mut owners, ANNA, WORKER);
    let lease = work(&owners, task).lease_ticks;

    pause(&mut owners, ANNA);
    pass(&mut owners, 2 * lease + lease / 2);
    resume(&mut owners, ANNA);
    pass(&mut owners, lease - 60_000);
    assert_eq!(work(&owners, task).stage, Stage::InProgress);

    pass(&mut owners, lease);
    assert_eq!(work(&owners, task).former, [WORKER.1]);
}

#[test]
fn open_agent_gets_no_paused_task() {
    let mut owners = start();
    pause(&mut owners, ANNA);
    let task = assign(&mut owners, ANNA, WORKER);
    owners.run(WORKER, step(task, Move::Claim));
    fire_timers(&mut owners);
    assert!(is_waiting_for(&owners, task, ANNA));

    resume(&mut owners, ANNA);
    assert_eq!(work(&owners, task).stage, Stage::InProgress);
}

#[test]
fn queued_task_is_held_and_keeps_its_approval() {
    let mut owners = start();
    let task = queued(&mut owners);
    let merger = |owners: &Owners| work(owners, task).code.unwrap().merger;
    assert_eq!(merger(&owners), Some(ALPHA.0));

    pause(&mut owners, ANNA);
    assert_eq!((work(&owners, task).hold(), merger(&owners)), (Some(&Hold::Pause), None));
    assert!(is_waiting_for(&owners, task, ANNA));

    resume(&mut owners, ANNA);
    assert_eq!((work(&owners, task).stage, merger(&owners)), (Stage::Merging, Some(ALPHA.0)));
}

#[test]
fn schedule_creates_no_task_and_keeps_its_time() {
    let mut owners = start();
    let schedule = idle_runs::schedule(&mut owners, Plan::default());
    let next = tasks::next_schedule(&owners.store).unwrap();
    let due = next.as_ref().unwrap().1.repeat.next;

    pause(&mut owners, ANNA);
    owners.skip(DAY_TICKS);
    let fire = ScheduleAction::Fire { due, next: due + 2 * DAY_TICKS, latest_clock: None };
    owners.refuse(ALPHA, act(schedule, fire.clone()), "paused");
    assert_eq!(tasks::next_schedule(&owners.store).unwrap(), None);

    resume(&mut owners, ANNA);
    assert_eq!(tasks::next_schedule(&owners.store).unwrap(), next);
    owners.run(ALPHA, act(schedule, fire));
}

#[test]
fn meetings_have_no_turns_and_keep_their_remaining_time() {
    let mut owners = start();
    let own: Vec<String> = (0..9).map(|_| convene(&mut owners, ANNA)).collect();
    let other = convene(&mut owners, BEN);
    let load = |owners: &Owners, id: &str| meetings::meeting(&owners.store, id).unwrap().unwrap();
    let turns = |owners: &Owners, id| meetings::turns(&owners.store, &load(owners, id)).unwrap();

    pause(&mut owners, ANNA);
    assert_eq!((turns(&owners, &own[8]).len(), turns(&owners, &other).len()), (0, 1));
    owners.skip(3 * DAY_TICKS);
    pass(&mut owners, 1);
    assert_eq!(load(&owners, &other).phase, Phase::Closed);

    resume(&mut owners, ANNA);
    pass(&mut owners, MEETING_TICKS / 2);
    for id in &own {
        assert_eq!(turns(&owners, id).len(), 1);
        let posts = chat::after(&owners.store, &load(&owners, id).room(), 0, 100).unwrap();
        assert_eq!(posts.iter().filter(|post| post.text.contains("is paused")).count(), 1);
    }
    pass(&mut owners, MEETING_TICKS / 2);
    assert_eq!(load(&owners, &own[0]).phase, Phase::Closed);
    assert_eq!(invariants::check(&owners.store).unwrap(), [""; 0]);
}

#[test]
fn question_of_a_paused_agent_stays_open_but_a_colleague_is_told() {
    let mut owners = start();
    owners.register(peers::PEER);
    peers::send(&mut owners, WORKER, peers::PEER, "Which fee?");
    peers::send(&mut owners, peers::PEER, TOKEN, "Which rate?");
    let open = |owners: &Owners, (_, id): Sender| questions::asked_by(&owners.store, id).unwrap();
    assert_eq!(open(&owners, peers::PEER).len(), 1);

    pause(&mut owners, ANNA);
    owners.skip(DAY_TICKS);
    pass(&mut owners, 1);
    assert_eq!((open(&owners, WORKER).len(), open(&owners, peers::PEER).len()), (1, 0));
    assert_eq!(invariants::check(&owners.store).unwrap(), [""; 0]);
}

#[test]
fn only_a_grant_needs_no_home() {
    let mut owners = start();
    let elsewhere = (crate::logs::votes::join_as_own(&mut owners).0, ANNA.1);
    owners.run(elsewhere, deny_alpha());
    assert!(owners.send((elsewhere.0, WORKER.1), deny_alpha()).is_err());
    assert!(owners.send(elsewhere, Command::Pause(PauseCommand::Pause)).is_err());
}
