//! A log with rooms, the board, decisions, reminders and principles. The cluster's
//! notifications are among its rows, so their texts are pinned too.

use super::repos;
use nexus_domain::command::board::{Evidence, Move, Observation, Plan, TimeSpec};
use nexus_domain::command::decisions::Motion;
use nexus_domain::command::meetings::Mode;
use nexus_domain::command::repos::{LandMode, Report, Submission};
use nexus_domain::command::tasks::Metadata;
use nexus_domain::command::{
    BoardCommand, Category, ChatCommand, Client, Command, ConversationCommand, DecisionCommand,
    DueKind, PrincipleCommand, ReminderCommand, Room, RoomCommand, SystemCommand,
};
use nexus_domain::rejection::EntityKind;
use nexus_domain::reply::IdRange;
use nexus_domain::rooms::gates::Gate;
use nexus_domain::tasks::Stage;
use nexus_domain::{Entry, Epoch, MemoryStore, Rejection, Reply, TaskId, due, testing};

use super::{Call, base};

/// The number of team commands, counting each `Move` and `Observation`, and those of later state
/// versions.
pub(crate) const COMMANDS: usize = 40;

const ANNA: &str = "person:anna";
const ADA: &str = "claude:ada";

/// Returns a number for each command, as do the next four.
pub(crate) fn room(command: &RoomCommand) -> usize {
    match command {
        RoomCommand::Enter { .. } => 0,
        RoomCommand::Gates { .. } => 1,
    }
}

pub(crate) fn decision(command: &DecisionCommand) -> usize {
    match command {
        DecisionCommand::Open(_) => 2,
        DecisionCommand::Vote { .. } => 3,
        DecisionCommand::Settle { .. } => 4,
        DecisionCommand::Reopen { .. } => 5,
    }
}

pub(crate) fn reminder(command: &ReminderCommand) -> usize {
    match command {
        ReminderCommand::Set { .. } => 6,
        ReminderCommand::Cancel(_) => 7,
    }
}

pub(crate) fn principle(command: &PrincipleCommand) -> usize {
    match command {
        PrincipleCommand::Learn { .. } => 8,
        PrincipleCommand::Pin(_) => 9,
        PrincipleCommand::Retire(_) => 10,
    }
}

pub(crate) fn board(command: &BoardCommand) -> usize {
    match command {
        BoardCommand::Create(_) => 11,
        BoardCommand::Withdraw(_) => 12,
        BoardCommand::SetTokenLimit(_) => 13,
        BoardCommand::SetOverBudget(_) => 14,
        BoardCommand::SetLabels(_) => 60_000,
        BoardCommand::DescribeWorker(_) => 60_001,
        BoardCommand::EditComment { .. } => 60_002,
        BoardCommand::Edit { .. } => 34,
        BoardCommand::Comment { .. } => 35,
        BoardCommand::Start { .. } => 36,
        BoardCommand::ConfirmPlan { .. } => 37,
        BoardCommand::Schedule { .. } => 39,
        BoardCommand::Observe { what, .. } => match what {
            Observation::Progress => 15,
            Observation::Cost => 16,
            Observation::Began(_) => 17,
            Observation::Failed { .. } => 19,
            Observation::Proposed { .. } => 38,
        },
        BoardCommand::Move { what, .. } => match what {
            Move::Confirm => 20,
            Move::Claim => 21,
            Move::Renew => 22,
            Move::Release => 23,
            Move::Submit(_) => 24,
            Move::Accept => 25,
            Move::Return => 26,
            Move::Assign { .. } => 27,
            Move::Depend(_) => 28,
            Move::Cancel => 29,
            Move::Reopen => 30,
            Move::Promise { .. } => 31,
            Move::Decline => 32,
        },
    }
}

/// Returns the replies that came with this version, with each gate and stage.
pub(crate) fn replies() -> Vec<Reply> {
    let unread = IdRange { after: 3, upto: 300 };
    let stages = [
        Stage::Unconfirmed,
        Stage::Waiting,
        Stage::Ready,
        Stage::InProgress,
        Stage::Review,
        Stage::Escalated,
        Stage::Done,
        Stage::Cancelled,
    ];
    let mut all = vec![Reply::Numbered { id: 300 }];
    all.extend(Gate::ALL.map(|gate| Reply::Held { gate, room: dev(), unread }));
    all.extend(stages.map(|stage| Reply::Moved { stage, epoch: Epoch(300) }));
    all
}

/// Returns the refusals that came with this version.
pub(crate) fn refusals() -> [Rejection; 6] {
    [
        EntityKind::Decision,
        EntityKind::Reminder,
        EntityKind::Lesson,
        EntityKind::Owner,
        EntityKind::Approver,
        EntityKind::Dependency,
    ]
    .map(|thing| Rejection::NotFound { id: "x".into(), thing: Some(thing) })
}

/// Returns the log. It ends with the timers of its first minute, each at its time.
pub(crate) fn log() -> Vec<Entry> {
    let calls =
        [base::founding(), rooms(), by_hand(), by_machine(), open_tasks(), decisions(), notes()];
    let mut entries = base::entries((6u64..).zip(calls.concat()), u64::MAX);
    let mut store = MemoryStore::default();
    for batch in testing::batches(&entries, 0) {
        testing::apply_batch(&mut store, batch).unwrap();
    }
    while let Some(first) = due::first(&store).unwrap().filter(|first| first.due < 60_000) {
        let due::Due { due, kind, id, generation } = first;
        let fire = Command::System(SystemCommand::Fire { due, kind, id, generation });
        let index = entries.last().unwrap().index + 1;
        let mut entry = base::entries([(index, ("", fire))].into_iter(), u64::MAX).remove(0);
        let later = due.saturating_sub(entry.stamp.tick);
        entry.stamp.tick += later;
        entry.stamp.at += later;
        testing::apply_batch(&mut store, std::slice::from_ref(&entry)).unwrap().remove(0).unwrap();
        entries.push(entry);
    }
    entries
}

fn dev() -> Room {
    Room::Meeting("dev".into())
}

fn after(millis: u64) -> TimeSpec {
    TimeSpec { millis, is_from_now: true }
}

fn evidence() -> Evidence {
    Evidence { files: vec!["cart.rs".into()], diff: "+sum".into(), output: "2 passed".into() }
}

fn plan(plan: Plan) -> Call {
    let plan = Plan { title: "Cart".into(), criteria: vec!["it sums".into()], ..plan };
    (ANNA, Command::Board(BoardCommand::Create(Box::new(plan))))
}

fn step(by: &'static str, task: TaskId, what: Move) -> Call {
    let epoch = (what == Move::Renew).then_some(1);
    (
        by,
        Command::Board(BoardCommand::Move {
            task,
            epoch: epoch.map(Epoch),
            text: "for a reason".into(),
            what,
            revision: None,
        }),
    )
}

fn rooms() -> Vec<Call> {
    let register = ConversationCommand::Register {
        client: Client::Claude,
        cwd: "/shop".into(),
        incarnation: 7,
    };
    let enter = RoomCommand::Enter { name: "dev".into(), topic: "Shop".into(), mode: Mode::Async };
    let send = |text: &str| {
        Command::Chat(ChatCommand::Send {
            room: dev(),
            text: text.into(),
            category: Category::None,
        })
    };
    vec![
        (ADA, Command::Conversation(register)),
        (ADA, Command::Room(enter)),
        (ANNA, Command::Room(RoomCommand::Gates { room: Room::Global, on: true })),
        (ADA, send("hello")),
        (ANNA, send("@claude@shop go")),
        (ADA, send("@anna yes")),
        (ADA, send("@anna yes")),
        (ADA, send("@anna yes")),
    ]
}

fn by_hand() -> Vec<Call> {
    vec![
        plan(Plan {
            text: Some("Keep it small.".into()),
            owner: Some(ADA.into()),
            approver: Some("anna".into()),
            is_risky: true,
            project: "shop".into(),
            room: Some("dev".into()),
            lease_ticks: Some(70_000),
            tokens_max: Some(300),
            metadata: Some(Metadata { json: "{}".into(), target: "t".into() }),
            ..Plan::default()
        }),
        step(ANNA, TaskId(1), Move::Confirm),
        step(ADA, TaskId(1), Move::Renew),
        step(ANNA, TaskId(1), Move::Promise { by: Some(ADA.into()), at: Some(after(9_000)) }),
        step(ADA, TaskId(1), Move::Promise { by: None, at: None }),
        step(ADA, TaskId(1), Move::Release),
        step(ADA, TaskId(1), Move::Claim),
        step(ADA, TaskId(1), Move::Submit(Evidence::default())),
        step(ADA, TaskId(1), Move::Submit(evidence())),
        step(ANNA, TaskId(1), Move::Return),
        step(ADA, TaskId(1), Move::Submit(evidence())),
        step(ANNA, TaskId(1), Move::Accept),
    ]
}

fn by_machine() -> Vec<Call> {
    let result = repos::stored("1");
    let base = result.commit.clone();
    let submission = Submission { base, result, evidence: evidence(), ..Submission::default() };
    let fire = SystemCommand::Fire {
        due: 0,
        kind: DueKind::AssignTasks,
        id: "board".into(),
        generation: 0,
    };
    let observe = |epoch, what| {
        (
            "",
            Command::Board(BoardCommand::Observe {
                task: TaskId(2),
                epoch,
                tokens: Some(70),
                millis: None,
                what,
            }),
        )
    };
    vec![
        plan(Plan { needs: vec![TaskId(1)], approver: Some(ADA.into()), ..Plan::default() }),
        repos::add(LandMode::Branch),
        ("", Command::System(fire)),
        observe(Epoch(1), Observation::Began("codex:new".into())),
        observe(Epoch(1), Observation::Progress),
        observe(Epoch(1), Observation::Cost),
        repos::report(TaskId(2), Epoch(1), Report::Submitted(Box::new(submission))),
        step(ADA, TaskId(2), Move::Accept),
        step(ANNA, TaskId(2), Move::Reopen),
        observe(Epoch(2), Observation::Failed { why: "stopped".into(), was_stopped: true }),
        (ANNA, Command::Board(BoardCommand::Withdraw("shop".into()))),
    ]
}

fn open_tasks() -> Vec<Call> {
    vec![
        plan(Plan::default()),
        step(ANNA, TaskId(3), Move::Assign { owner: Some(ADA.into()), tokens_max: Some(300) }),
        step(ADA, TaskId(3), Move::Promise { by: None, at: Some(after(9_000)) }),
        plan(Plan::default()),
        step(ANNA, TaskId(4), Move::Depend(vec![TaskId(3)])),
        step(ANNA, TaskId(4), Move::Promise { by: Some(ADA.into()), at: Some(after(9_000)) }),
        step(ADA, TaskId(4), Move::Decline),
        plan(Plan::default()),
        step(ANNA, TaskId(5), Move::Cancel),
        plan(Plan { owner: Some(ADA.into()), lease_ticks: Some(40_000), ..Plan::default() }),
        (ANNA, Command::Board(BoardCommand::SetTokenLimit(Some(70_000)))),
        ("", Command::Board(BoardCommand::SetOverBudget(true))),
    ]
}

fn decisions() -> Vec<Call> {
    let open = |ticks| {
        DecisionCommand::Open(Motion {
            room: dev(),
            question: "Colour?".into(),
            options: vec!["red".into(), "blue".into()],
            default: "blue".into(),
            ticks,
            percent: 51,
            criterion: "contrast".into(),
        })
    };
    let calls = [
        (ANNA, open(70_000)),
        (ANNA, DecisionCommand::Settle { decision: 1, option: "red".into(), round: None }),
        (ANNA, DecisionCommand::Reopen { decision: 1, evidence: "it fades".into() }),
        (
            ADA,
            DecisionCommand::Vote { decision: 1, round: 2, option: "2".into(), why: "calm".into() },
        ),
        (ADA, open(40_000)),
        (ADA, open(70_000)),
    ];
    calls.map(|(by, command)| (by, Command::Decision(command))).into()
}

fn notes() -> Vec<Call> {
    let remind = |at| {
        (
            ANNA,
            Command::Reminder(ReminderCommand::Set {
                to: Some(ADA.into()),
                text: "tea".into(),
                at,
            }),
        )
    };
    let learn = |text: &str| {
        (ADA, Command::Principle(PrincipleCommand::Learn { task: TaskId(1), text: text.into() }))
    };
    vec![
        remind(after(5_000)),
        remind(after(6_000)),
        remind(TimeSpec { millis: 1_800_000_000_000, is_from_now: false }),
        (ADA, Command::Reminder(ReminderCommand::Cancel(2))),
        learn("Test first."),
        learn("Test last."),
        learn("Ask."),
        (ANNA, Command::Principle(PrincipleCommand::Pin(1))),
        (ANNA, Command::Principle(PrincipleCommand::Retire(2))),
    ]
}
