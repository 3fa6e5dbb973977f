//! Tests of the bus's limits and of repeated envelopes.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use crate::apply::apply;
use crate::conversation::bus::tables::BROADCASTS;
use crate::conversation::bus::{ROOMS_MAX, envelope, rooms_of};
use crate::conversation::conversations::tables::CALLERS;
use crate::conversation::{chat, mail, people};
use crate::invariants;
use crate::kernel::store::MemoryStore;
use crate::protocol::STATE_VERSION;
use crate::protocol::command::bus::{BusAction, ReadPositions};
use crate::protocol::command::{
    BusCommand, Client, ClusterCommand, Command, ConversationCommand, MailCommand, Room, Status,
};
use crate::protocol::entry::{Actor, Answered, Entry, Proposal, RequestId, Stamp};
use crate::protocol::limits::team;
use crate::protocol::reply::Reply;
use crate::work::bus_commands::AGENTS_MAX;

/// A single-node cluster in which a minute passes with each entry.
struct Log {
    state: MemoryStore,
    index: u64,
}

impl Log {
    fn new() -> Self {
        let mut log = Self { state: MemoryStore::default(), index: 0 };
        let found = ClusterCommand::Found {
            cluster: "c1".into(),
            authority: [1].into(),
            public_key: [1].into(),
            name: "alpha".into(),
            host: String::new(),
        };
        log.run("", Command::Cluster(found)).unwrap();
        for id in ["bus:a", "bus:b"] {
            log.register(id).unwrap();
            log.open(id, "team").unwrap();
        }
        log
    }

    fn run(&mut self, id: &str, command: Command) -> Result<Reply, &'static str> {
        self.index = self.index.saturating_add(1);
        let index = self.index;
        let tick = self.index.saturating_mul(team::MINUTE_TICKS);
        let proposal = Proposal {
            version: STATE_VERSION,
            request: RequestId::Node { node: NodeId(1), boot: 0, counter: index },
            actor: if id.is_empty() { Actor::Node } else { Actor::Caller(id.into()) },
            answered: Answered { boot: 0, below: index },
            not_after: u64::MAX,
            command,
        };
        let entry = Entry { index, stamp: Stamp { tick, at: tick, node: NodeId(1) }, proposal };
        apply(&mut self.state, &entry, &mut Vec::new()).unwrap().map_err(|it| it.code())
    }

    fn bus(&mut self, id: &str, command: BusCommand) -> Result<Reply, &'static str> {
        self.run(id, Command::Bus(command))
    }

    fn register(&mut self, id: &str) -> Result<Reply, &'static str> {
        let register =
            ConversationCommand::Register { client: Client::Other, cwd: "".into(), incarnation: 0 };
        self.run(id, Command::Conversation(register))?;
        self.bus(id, BusCommand::Register { name: "same".into(), url: "".into(), card: None })
    }

    fn open(&mut self, id: &str, room: &str) -> Result<Reply, &'static str> {
        self.bus(id, BusCommand::Open { room: room.into(), channel: room.into() })
    }

    fn send(&mut self, id: u64, action: BusAction) -> Result<Reply, &'static str> {
        self.bus("bus:a", BusCommand::Send { id: format!("{id}"), hash: 0, action })
    }

    fn check(&self) {
        assert_eq!(invariants::check(&self.state).unwrap(), [""; 0]);
    }
}

fn broadcast(room: Room) -> BusAction {
    BusAction::Say { room, text: "t".into(), envelope: Some("e".into()) }
}

fn direct_message() -> BusAction {
    let to = "bus:b".into();
    let text = "t".into();
    BusAction::Mail(MailCommand::Send {
        to,
        text,
        expects_reply: false,
        wake: true,
        notify_when_idle: false,
        is_question: None,
    })
}

#[test]
fn agents_and_their_rooms_are_bounded_and_an_eviction_makes_room() {
    let mut log = Log::new();
    assert_eq!(people::name_of(&log.state, "bus:b").unwrap(), "same#2");
    assert_eq!(log.register("person:pat"), Err("invalid_arguments"));
    for number in 2..AGENTS_MAX {
        log.register(&format!("bus:{number}")).unwrap();
    }
    for number in 1..ROOMS_MAX {
        log.open("bus:a", &format!("r{number}")).unwrap();
    }
    assert_eq!((log.register("bus:late"), log.open("bus:a", "more")), (Err("full"), Err("full")));
    log.bus("bus:b", BusCommand::Close("r1".into())).unwrap();
    log.open("bus:a", "more").unwrap();
    log.bus("bus:a", BusCommand::Unregister { is_evicted: true }).unwrap();
    assert_eq!(rooms_of(&log.state, "bus:a").unwrap(), [""; 0]);
    assert_eq!(CALLERS.require(&log.state, "bus:a").unwrap().status, Status::Offline);
    assert_eq!(log.send(1, direct_message()), Err("forbidden"));
    log.register("bus:late").unwrap();
    log.check();
}

#[test]
fn only_newest_envelopes_are_kept_and_deduplicated() {
    let mut log = Log::new();
    for id in (1..=4_100).chain([3_973, 4_100]) {
        assert_eq!(log.send(id, broadcast(Room::Global)), Ok(Reply::Posted { id }));
    }
    assert_eq!(log.send(3_972, broadcast(Room::Global)), Ok(Reply::Posted { id: 4_101 }));
    assert_eq!(BROADCASTS.count(&log.state, BROADCASTS.all(), usize::MAX).unwrap(), 4_096);
    for (id, is_kept) in [(5, false), (6, true)] {
        let message = chat::message(&log.state, &Room::Global, id).unwrap().unwrap();
        assert_eq!(envelope(&log.state, &Room::Global, &message).unwrap().is_some(), is_kept);
    }
    log.check();
}

#[test]
fn acknowledgement_is_monotonic_and_bounded() {
    let mut log = Log::new();
    let room = Room::Meeting("team".into());
    for (id, action) in (0..).zip([direct_message(), direct_message(), broadcast(room.clone())]) {
        log.send(id, action).unwrap();
    }
    for (upto, unread) in [(1, 1), (1, 1), (0, 1), (9, 0)] {
        let rooms = [("team".into(), upto), ("none".into(), upto)].into();
        log.bus("bus:b", BusCommand::Acknowledge(ReadPositions { mail: upto, rooms })).unwrap();
        assert_eq!(mail::unread(&log.state, "bus:b").unwrap(), unread);
        assert_eq!(mail::unconfirmed(&log.state, "bus:b"), Ok(None));
        assert_eq!(chat::cursor(&log.state, &room, "bus:b").unwrap().unwrap().taken, 1);
        log.check();
    }
}
