//! A log of the bus, with each command and each action.

use nexus_domain::command::board::{Evidence, Move, Plan, TimeSpec};
use nexus_domain::command::bus::{BusAction, ReadPositions};
use nexus_domain::command::{
    BoardCommand, BusCommand, Client, Command, ConversationCommand, DecisionCommand, MailCommand,
    ReminderCommand, Room,
};
use nexus_domain::{Entry, Epoch, TaskId};

use super::base;

/// The number of commands, counting each `BusAction`.
pub(crate) const COMMANDS: usize = 11;

/// Returns a number for each.
pub(crate) fn number(command: &BusCommand) -> usize {
    match command {
        BusCommand::Register { .. } => 0,
        BusCommand::Unregister { .. } => 1,
        BusCommand::Open { .. } => 2,
        BusCommand::Close(_) => 3,
        BusCommand::Acknowledge(_) => 4,
        BusCommand::Send { action, .. } => match action {
            BusAction::Say { .. } => 5,
            BusAction::Mail(_) => 6,
            BusAction::Move { .. } => 7,
            BusAction::Decide(_) => 8,
            BusAction::Remind(_) => 9,
            BusAction::Answer(_) => 10,
        },
    }
}

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut calls = base::founding();
    for (id, name) in [("bus:a", "a"), ("bus:b", "b")] {
        let register =
            ConversationCommand::Register { client: Client::Other, cwd: "".into(), incarnation: 0 };
        let arrive =
            BusCommand::Register { name: name.into(), url: "u".into(), card: Some("{}".into()) };
        let open = BusCommand::Open { room: "team".into(), channel: "team".into() };
        calls.push((id, Command::Conversation(register)));
        calls.extend([arrive, open].map(|command| (id, Command::Bus(command))));
    }
    let criteria = vec!["it sums".into()];
    let owner = Some("a".into());
    let plan = Plan { title: "Cart".into(), criteria, owner, ..Plan::default() };
    calls.push(("person:anna", Command::Board(BoardCommand::Create(Box::new(plan)))));
    for (hash, action) in (1..).zip(actions()) {
        calls.push(("bus:a", Command::Bus(BusCommand::Send { id: "i".into(), hash, action })));
    }
    let ends = [
        BusCommand::Acknowledge(ReadPositions { mail: 1, rooms: vec![("team".into(), 1)] }),
        BusCommand::Close("team".into()),
        BusCommand::Unregister { is_evicted: true },
    ];
    calls.extend(ends.map(|command| ("bus:b", Command::Bus(command))));
    base::entries((6u64..).zip(calls), u64::MAX)
}

fn actions() -> [BusAction; 6] {
    let text = || String::from("t");
    let at = TimeSpec { millis: 9_000, is_from_now: true };
    [
        BusAction::Say {
            room: Room::Meeting("team".into()),
            text: text(),
            envelope: Some("{}".into()),
        },
        BusAction::Mail(MailCommand::Send {
            to: "b".into(),
            text: text(),
            expects_reply: true,
            wake: true,
            notify_when_idle: false,
            is_question: None,
        }),
        BusAction::Move {
            task: TaskId(1),
            epoch: Some(Epoch(1)),
            text: text(),
            what: Move::Submit(Evidence::default()),
        },
        BusAction::Decide(DecisionCommand::Vote {
            decision: 1,
            round: 2,
            option: text(),
            why: text(),
        }),
        BusAction::Remind(ReminderCommand::Set { to: None, text: text(), at }),
        BusAction::Answer("{}".into()),
    ]
}
