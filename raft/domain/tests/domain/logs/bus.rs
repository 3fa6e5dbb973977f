//! A log of the bus, with each command and each deed.

use nexus_domain::Entry;
use nexus_domain::command::board::{Evidence, Move, Plan, When};
use nexus_domain::command::bus::{Deed, Marks};
use nexus_domain::command::{
    BoardCommand, BusCommand, Client, Command, ConversationCommand, DecisionCommand, MailCommand,
    ReminderCommand, Room, SystemCommand,
};

use super::{base, v4};

/// The number of commands, counting each `Deed`.
pub(crate) const COMMANDS: usize = 11;

/// Returns a number for each.
pub(crate) fn number(command: &BusCommand) -> usize {
    match command {
        BusCommand::Arrive { .. } => 0,
        BusCommand::Depart { .. } => 1,
        BusCommand::Open { .. } => 2,
        BusCommand::Close(_) => 3,
        BusCommand::Acknowledge(_) => 4,
        BusCommand::Send { deed, .. } => match deed {
            Deed::Say { .. } => 5,
            Deed::Mail(_) => 6,
            Deed::Move { .. } => 7,
            Deed::Decide(_) => 8,
            Deed::Remind(_) => 9,
            Deed::Answer(_) => 10,
        },
    }
}

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut said = v4::begin(5);
    said.push(("", Command::System(SystemCommand::Upgrade { to: 5 })));
    for (id, name) in [("bus:a", "a"), ("bus:b", "b")] {
        let register =
            ConversationCommand::Register { client: Client::Other, cwd: "".into(), incarnation: 0 };
        let arrive =
            BusCommand::Arrive { name: name.into(), url: "u".into(), card: Some("{}".into()) };
        let open = BusCommand::Open { room: "team".into(), channel: "team".into() };
        said.push((id, Command::Conversation(register)));
        said.extend([arrive, open].map(|command| (id, Command::Bus(command))));
    }
    let (criteria, owner) = (vec!["it sums".into()], Some("a".into()));
    let plan = Plan { title: "Cart".into(), criteria, owner, ..Plan::default() };
    said.push(("person:anna", Command::Board(BoardCommand::Create(Box::new(plan)))));
    for (hash, deed) in (1..).zip(deeds()) {
        said.push(("bus:a", Command::Bus(BusCommand::Send { id: "i".into(), hash, deed })));
    }
    let ends = [
        BusCommand::Acknowledge(Marks { mail: 1, rooms: vec![("team".into(), 1)] }),
        BusCommand::Close("team".into()),
        BusCommand::Depart { is_evicted: true },
    ];
    said.extend(ends.map(|command| ("bus:b", Command::Bus(command))));
    base::entries((2u64..).zip(said), u64::MAX)
}

fn deeds() -> [Deed; 6] {
    let (text, at) = (|| String::from("t"), When { millis: 9_000, is_from_now: true });
    [
        Deed::Say { room: Room::Meeting("team".into()), text: text(), envelope: Some("{}".into()) },
        Deed::Mail(MailCommand::Send {
            to: "b".into(),
            text: text(),
            expects_reply: true,
            wake: true,
            notify_when_idle: false,
        }),
        Deed::Move {
            task: 1,
            epoch: Some(1),
            text: text(),
            what: Move::HandIn(Evidence::default()),
        },
        Deed::Decide(DecisionCommand::Vote { decision: 1, round: 2, option: text(), why: text() }),
        Deed::Remind(ReminderCommand::Set { to: None, text: text(), at }),
        Deed::Answer("{}".into()),
    ]
}
