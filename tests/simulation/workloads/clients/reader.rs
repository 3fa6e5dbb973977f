//! The client that reads the end of the chat and the documents.

use nexus_domain::command::Room;
use nexus_domain::{Fault, Read, chat, documents};
use nexus_history::{Op, Outcome, Value};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

use super::{Client, LIST, REGISTERS};
use crate::workload::Violation;

impl Client {
    pub(super) async fn read_forever(mut self) {
        while self.pause().await {
            let key = REGISTERS.choose(&mut self.random).copied();
            let key = if self.random.random_bool(0.3) { key } else { None };
            let result = self.read(key).await;
            self.report(result);
        }
    }

    /// Reads a document, or else the chat.
    async fn read(&self, key: Option<&str>) -> Result<(), Violation> {
        let op = key.map_or(Op::ReadList { list: LIST.into() }, |key| Op::Read { key: key.into() });
        let pending = self.shared.history.begin(self.number, op);
        let required = self.records().ledger.highest_index();
        let fresh = self.node.cluster.read(|view| value_of(view, key)).await?;
        let trace = &self.node.trace;
        let applied = fresh.applied;
        trace.event(format_args!("reads {:?} up to {applied}", fresh.value));
        let Some(stale) = fresh.stale else {
            pending.end(Outcome::Done(fresh.value));
            trace.count("reads");
            self.succeeded();
            if applied >= required {
                return Ok(());
            }
            let detail = format!("a read up to {applied} began after {required} was acknowledged");
            return Err(Violation::new("linearizability", detail));
        };
        pending.end(Outcome::NoEffect);
        let Some(as_of) = stale.as_of else { return Ok(()) };
        trace.count("stale reads");
        self.records().ledger.check_stale(self.node.true_clock.earliest_time_of(as_of), applied)
    }
}

fn value_of(state: &dyn Read, key: Option<&str>) -> Result<Value, Fault> {
    if let Some(key) = key {
        let document = documents::document(state, key)?;
        return Ok(Value::Register(document.map(|document| document.title.parse().unwrap())));
    }
    let last = chat::latest(state, &Room::Global, 1)?.pop();
    let length = last.as_ref().map_or(0, |message| message.id);
    Ok(Value::Tail { length, last: last.map(|message| message.text.parse().unwrap()) })
}
