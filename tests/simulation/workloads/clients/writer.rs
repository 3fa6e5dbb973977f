//! The clients that write, and retry under the same request id while the outcome is unknown.

use nexus_domain::command::projects::Content;
use nexus_domain::command::revisions::{Expected, Revision};
use nexus_domain::command::{self, Category, Revise, Room};
use nexus_domain::{Actor, ChatCommand, Command, ConversationCommand, DocumentCommand};
use nexus_domain::{Rejection, Reply, documents};
use nexus_history::{Op, Outcome, Pending, Value};
use nexus_raft::{Committed, ProposeError, Request};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

use super::{Client, LIST, REGISTERS};
use crate::workload::Violation;

/// A write that has no final answer yet.
pub(super) struct Write {
    value: u64,
    pending: Pending,
    request: Request,
    /// True if the client chose the request id. One that the node chose ends with the boot.
    has_own_id: bool,
    /// True if an earlier attempt may have been applied.
    is_retry: bool,
}

impl Client {
    pub(super) async fn write_forever(mut self) {
        let open = self.records().open.remove(&self.number);
        if let Some(write) = open.filter(|write| write.has_own_id) {
            self.records().open.insert(self.number, Write { is_retry: true, ..write });
        }
        let mut is_registered = false;
        let mut answered = Vec::new();
        while self.pause().await {
            if !is_registered {
                is_registered = self.register().await;
                continue;
            }
            if let Some(earlier) = answered.choose(&mut self.random)
                && self.random.random_bool(0.1)
            {
                let result = self.repeat(earlier).await;
                self.report(result);
            }
            let request = self.next_request();
            let result = Box::pin(self.node.cluster.propose(request.clone())).await;
            match &result {
                Ok(done) if request.id.as_ref().is_some_and(|id| id.starts_with('w')) => {
                    answered.push((request, done.reply.clone()));
                }
                Err(ProposeError::Rejected(Rejection::NotHere { .. })) => is_registered = false,
                Ok(_) | Err(_) => {}
            }
            self.record_answer(result);
        }
    }

    fn actor(&self) -> Actor {
        Actor::Caller(format!("cli-{}", self.number))
    }

    async fn register(&self) -> bool {
        let client = command::Client::Instance;
        let register = ConversationCommand::Register { client, cwd: String::new(), incarnation: 1 };
        let command = Command::Conversation(register);
        let request = Request { actor: self.actor(), id: None, command };
        Box::pin(self.node.cluster.propose(request)).await.is_ok()
    }

    /// Sends an answered request again, as after a lost reply. It must get the first answer.
    async fn repeat(&self, (request, reply): &(Request, Reply)) -> Result<(), Violation> {
        let Ok(again) = Box::pin(self.node.cluster.propose(request.clone())).await else {
            return Ok(());
        };
        self.node.trace.count("repeated requests");
        if again.reply == *reply {
            return Ok(());
        }
        let detail = format!("{:?} got {reply:?} and then {:?}", request.id, again.reply);
        Err(Violation::new("one effect per request id", detail))
    }

    /// Returns the request of the open write, or else of a new one.
    fn next_request(&mut self) -> Request {
        if let Some(open) = self.records().open.get(&self.number) {
            return open.request.clone();
        }
        self.records().last_value += 1;
        let value = self.records().last_value;
        let (op, command) = self.draw_write(value);
        let has_own_id = self.random.random();
        let id = if has_own_id { Some(format!("w{value}")) } else { None };
        let request = Request { actor: self.actor(), id, command };
        let pending = self.shared.history.begin(self.number, op);
        let write = Write { value, pending, request: request.clone(), has_own_id, is_retry: false };
        self.records().open.insert(self.number, write);
        request
    }

    fn draw_write(&mut self, value: u64) -> (Op, Command) {
        let text = value.to_string();
        let key = *REGISTERS.choose(&mut self.random).unwrap();
        if self.random.random_bool(0.75) {
            let send = ChatCommand::Send { room: Room::Global, text, category: Category::None };
            return (Op::Append { list: LIST.into(), value }, Command::Chat(send));
        }
        let content = Content::Inline(text.clone());
        let sync = DocumentCommand::Sync { id: key.into(), title: text, content };
        if self.random.random() {
            return (Op::Write { key: key.into(), value }, Command::Document(sync));
        }
        // Each version of a document has a time of its own, which so stands for its value.
        let seen = self.node.cluster.read_local(|view| documents::document(view, key)).unwrap();
        let expected = seen.as_ref().map(|document| document.title.parse().unwrap());
        let revise = Revise {
            expected: seen.map_or(Expected::Nothing, |it| Expected::WrittenAt(it.updated_at)),
            change: Revision::Document(sync),
        };
        (Op::CompareAndSet { key: key.into(), expected, value }, Command::Revise(revise))
    }

    /// Ends the open write, unless it is to be retried.
    fn record_answer(&self, result: Result<Committed, ProposeError>) {
        let mut write = self.records().open.remove(&self.number).unwrap();
        let trace = &self.node.trace;
        let value = write.value;
        let outcome = match result {
            Ok(committed) => Outcome::Done(self.acknowledged(&write, &committed)),
            Err(ProposeError::Rejected(Rejection::TextChanged { .. })) => {
                Outcome::Done(Value::Swapped(false))
            }
            Err(
                ProposeError::Unknown { request, .. }
                | ProposeError::Abandoned { request }
                | ProposeError::DiskFull { request },
            ) => {
                trace.event(format_args!("write {value}: unknown"));
                trace.count("unknown outcomes");
                write.request.id = Some(request);
                write.is_retry = true;
                self.records().open.insert(self.number, write);
                return;
            }
            // The answer to a retry says nothing about the earlier attempt.
            Err(ProposeError::Rejected(_)) if write.is_retry => Outcome::Unknown,
            Err(_) if write.is_retry => {
                self.records().open.insert(self.number, write);
                return;
            }
            Err(error) => {
                tracing::info!("write {value}: {error}");
                self.records().ledger.fail(value);
                Outcome::NoEffect
            }
        };
        trace.event(format_args!("write {value}: {outcome:?}"));
        write.pending.end(outcome);
    }

    fn acknowledged(&self, write: &Write, committed: &Committed) -> Value {
        self.node.trace.count("writes");
        self.succeeded();
        let ledger = &mut self.records().ledger;
        ledger.acknowledge(self.node.true_clock.now(), committed.index);
        if let Reply::Posted { id } = committed.reply {
            ledger.post(write.value, id);
            return Value::Position(id);
        }
        if matches!(write.request.command, Command::Revise(_)) {
            Value::Swapped(true)
        } else {
            Value::None
        }
    }
}
