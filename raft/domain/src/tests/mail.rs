//! The limits of inboxes, and the eviction that makes room in them.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::{cluster, is_full, run};
use crate::conversation::conversations::tables::CALLERS;
use crate::conversation::mail::tables::{INBOXES, MAIL_TOTALS};
use crate::conversation::mail::{self, MailTotals};
use crate::kernel::capacity::{Fill, StoreKind};
use crate::kernel::due::{self, DUE};
use crate::kernel::store::{Direction, MemoryStore};
use crate::protocol::command::mail::MailCommand;
use crate::protocol::command::{
    Category, ChatCommand, Client, Command, ConversationCommand, DueKind, Room, SystemCommand,
};
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::storage::capacity::nearly_full;

const A: &str = "claude:a";
const B: &str = "claude:b";
const PIA: &str = "person:pia";

/// A cluster with two agents and a person.
struct Log {
    state: MemoryStore,
    index: u64,
}

impl Log {
    fn new() -> Self {
        let mut log = Self { state: cluster(), index: 4 };
        let register = ConversationCommand::Register {
            client: Client::Other,
            cwd: "/x".into(),
            incarnation: 1,
        };
        log.run(PIA, Command::Conversation(register)).unwrap();
        log
    }

    fn run(&mut self, id: &str, command: Command) -> Result<Reply, Rejection> {
        self.index = self.index.saturating_add(1);
        run(&mut self.state, self.index, id, command)
    }

    fn send(&mut self, from: &str, to: &str, text: &str) -> Result<Reply, Rejection> {
        let command = MailCommand::Send {
            to: to.into(),
            text: text.into(),
            expects_reply: false,
            wake: false,
            notify_when_idle: false,
            is_question: None,
        };
        self.run(from, Command::Mail(command))
    }

    fn take(&mut self, reader: &str) {
        let take = MailCommand::Take { limit: 50, confirmation: None, is_late: None };
        self.run(reader, Command::Mail(take)).unwrap();
    }

    /// Reads all messages, and confirms them with a second read.
    fn read(&mut self, reader: &str) {
        self.take(reader);
        self.take(reader);
    }

    /// Fires the timer of the eviction until it stays unset; returns how often.
    fn evict(&mut self) -> usize {
        let timer = |state: &MemoryStore| {
            let mut all = DUE.keys(state, DUE.all(), Direction::Forward).map(Result::unwrap);
            all.find(|(_, kind, ..)| *kind == due::number(DueKind::Mail))
        };
        let mut fired: usize = 0;
        while let Some((due, _, id, generation)) = timer(&self.state) {
            let fire = SystemCommand::Fire { due, kind: DueKind::Mail, id, generation };
            self.run("", Command::System(fire)).unwrap();
            fired = fired.saturating_add(1);
        }
        fired
    }

    /// Makes an inbox count as having so many messages and bytes.
    fn fill(&mut self, owner: &str, count: u64, bytes: u64) {
        let inbox = INBOXES.require(&self.state, owner).unwrap();
        INBOXES.put(&mut self.state, owner, &mail::Inbox { count, bytes, ..inbox }).unwrap();
    }

    fn fill_store(&mut self, kept: u64, bytes: u64) {
        let totals = MAIL_TOTALS.get(&self.state, ()).unwrap().unwrap_or_default();
        MAIL_TOTALS.put(&mut self.state, (), &MailTotals { kept, bytes, ..totals }).unwrap();
    }

    /// Returns all stored texts, in the order of sending.
    fn texts(&self) -> Vec<String> {
        let mut all: Vec<_> = mail::all(&self.state).map(Result::unwrap).collect();
        all.sort_by_key(|(_, envelope, _)| envelope.id);
        all.into_iter().filter_map(|(_, _, text)| text).collect()
    }
}

fn delete(with: &str, is_abandoned: bool) -> Command {
    let is_abandoned = Some(is_abandoned);
    Command::Mail(MailCommand::Delete { with: with.into(), upto: u64::MAX, is_abandoned })
}

#[test]
fn person_deletes_the_unread_messages_of_a_removed_agent() {
    let mut log = Log::new();
    log.send(A, B, "first").unwrap();
    log.send(PIA, B, "of a person").unwrap();
    log.send(A, B, "last").unwrap();
    assert_eq!(log.run(PIA, delete(B, true)), Ok(Reply::Pruned { removed: 0, remaining: 3 }));

    // The rows that matter here change as they do after 30 days without activity.
    CALLERS.delete(&mut log.state, B).unwrap();
    mail::forget(&mut log.state, B).unwrap();
    assert_eq!(mail::abandoned_inboxes(&log.state).unwrap(), [B]);
    assert!(log.run(A, delete(B, true)).is_err());
    log.run(PIA, delete(B, true)).unwrap();
    assert_eq!(log.texts(), ["of a person", "last"]);
    assert!(mail::abandoned_inboxes(&log.state).unwrap().is_empty());

    log.run(PIA, delete(B, false)).unwrap();
    assert_eq!(log.run(PIA, delete(B, true)), Ok(Reply::Pruned { removed: 2, remaining: 0 }));
    assert!(log.texts().is_empty() && !INBOXES.has(&log.state, B).unwrap());
}

#[test]
fn full_inbox_refuses_until_its_agent_has_read() {
    for (count, bytes) in [(limits::INBOX_MESSAGES_MAX, 5), (1, limits::INBOX_BYTES_MAX - 4)] {
        let mut log = Log::new();
        log.send(A, B, "first").unwrap();
        log.fill(B, count, bytes);
        let outcome = log.send(A, B, "hello");
        assert!(is_full(&outcome, "to: the inbox of claude:b is full"), "{outcome:?}");

        // A message that may not have arrived stays.
        log.take(B);
        assert_eq!(log.evict(), 0);
        assert!(log.send(A, B, "hello").is_err());

        log.take(B);
        assert_eq!(log.evict(), 1);
        log.send(A, B, "hello").unwrap();
        assert_eq!(log.texts(), ["hello"]);
    }
}

#[test]
fn eviction_spares_unread_messages_and_those_of_people() {
    let mut log = Log::new();
    log.send(PIA, B, "of a person").unwrap();
    log.send(A, B, "read").unwrap();
    log.send(B, A, "in another inbox").unwrap();
    log.read(A);
    log.read(B);
    log.send(A, B, "unread").unwrap();
    assert_eq!(log.evict(), 0);

    log.fill(B, 190_000, 100);
    log.send(A, B, "newest").unwrap();
    assert_eq!(nearly_full(&log.state).unwrap(), []);
    assert_eq!(log.evict(), 1);
    assert_eq!(log.texts(), ["of a person", "in another inbox", "unread", "newest"]);
    let usage = Fill { kind: StoreKind::Inbox, subject: B.into(), used: 95, limit: 100 };
    assert_eq!(nearly_full(&log.state).unwrap(), [usage]);
}

#[test]
fn nearly_full_store_evicts_the_oldest_of_all_inboxes_until_it_has_room() {
    let mut log = Log::new();
    for number in 1..=15 {
        log.send(A, B, &number.to_string()).unwrap();
        log.send(B, A, &number.to_string()).unwrap();
    }
    log.read(A);
    log.read(B);

    log.fill_store(1_800_000, 1_000);
    log.send(A, PIA, "newest").unwrap();
    assert_eq!(log.evict(), 1);
    assert_eq!(log.texts(), ["11", "11", "12", "12", "13", "13", "14", "14", "15", "15", "newest"]);
    assert_eq!(nearly_full(&log.state).unwrap(), []);
}

#[test]
fn full_inbox_of_a_person_refuses_until_they_delete() {
    let mut log = Log::new();
    log.send(A, PIA, "first").unwrap();
    log.fill(PIA, limits::INBOX_MESSAGES_MAX, 5);
    log.read(PIA);
    assert_eq!(log.evict(), 0);
    let usage = Fill { kind: StoreKind::Inbox, subject: PIA.into(), used: 100, limit: 100 };
    assert_eq!(nearly_full(&log.state).unwrap(), [usage]);
    let refusal = log.send(A, PIA, "hello").unwrap_err().to_string();
    assert!(refusal.contains("make room with `nexus chat --with NAME --delete`"), "{refusal}");

    log.run(PIA, delete(A, false)).unwrap();
    log.send(A, PIA, "hello").unwrap();
    assert_eq!(log.texts(), ["hello"]);
}

#[test]
fn full_inbox_has_a_reserve_for_notifications() {
    for (count, expected) in [(limits::INBOX_MESSAGES_MAX, 2), (220_000, 1)] {
        let mut log = Log::new();
        log.send(A, PIA, "first").unwrap();
        log.fill(PIA, count, 5);
        assert!(log.send(A, PIA, "hello").is_err());

        let text = "@pia look".into();
        let post = ChatCommand::Send { room: Room::Global, text, category: Category::Chat };
        log.run(A, Command::Chat(post)).unwrap();
        assert_eq!(log.texts().len(), expected);
    }
}

#[test]
fn total_mail_count_and_size_are_limited() {
    for (kept, bytes, fits) in [
        (limits::MAIL_KEPT_MAX, 0, false),
        (limits::MAIL_KEPT_MAX - 1, 0, true),
        (0, limits::MAIL_BYTES_MAX - 4, false),
        (0, limits::MAIL_BYTES_MAX - 5, true),
    ] {
        let mut log = Log::new();
        log.fill_store(kept, bytes);
        let outcome = log.send(A, B, "hello");
        assert_eq!(outcome.is_ok(), fits, "{outcome:?}");
        assert!(fits || is_full(&outcome, "mail: the cluster has reached"), "{outcome:?}");
        assert_eq!(nearly_full(&log.state).unwrap().pop().unwrap().kind, StoreKind::Messages);
    }
}
