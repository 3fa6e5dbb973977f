//! One conversation on each permanent member. Their direct messages must arrive once and in order.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use nexus_rt::{Backoff, CancellationToken};
use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::machines::Endpoints;

/// The shortest pause between two messages of a conversation.
const PAUSE_MIN: Duration = Duration::from_millis(250);
/// The most messages that a conversation writes. A caller has 1,000 request ids a day; each message
/// takes two, and the last reads take the rest.
const MESSAGES_MAX: usize = 350;
/// The timeout for all retries of one call. Every fault ends before that.
const RETRY_TIMEOUT: Duration = Duration::from_secs(90);

/// The messages that the conversations sent and read.
pub(super) struct Ledger {
    endpoints: Endpoints,
    pause: Duration,
    /// From, to → how many messages were accepted.
    sent: RefCell<BTreeMap<(usize, usize), usize>>,
    /// From, to → the numbers of the messages that were read, in their order.
    read: RefCell<BTreeMap<(usize, usize), Vec<usize>>>,
    /// From, to, number → the message as it was read first.
    seen: RefCell<BTreeMap<(usize, usize, usize), String>>,
    queued: Cell<usize>,
}

fn caller(own: usize) -> Caller {
    Caller::Codex(format!("c-{own}"))
}

impl Ledger {
    /// Registers the conversations, whose messages are spread over `duration`.
    pub(super) async fn new(endpoints: Endpoints, duration: Duration) -> Self {
        let ledger = Self {
            endpoints,
            pause: PAUSE_MIN.max(duration / u32::try_from(MESSAGES_MAX).unwrap()),
            sent: RefCell::default(),
            read: RefCell::default(),
            seen: RefCell::default(),
            queued: Cell::new(0),
        };
        for own in 0..ledger.endpoints.permanent {
            ledger.call(own, "set_profile", json!({"name": format!("c{own}")}), "name").await;
        }
        ledger
    }

    /// Calls a tool on a conversation's own machine until that answers, as its client does.
    async fn call(&self, own: usize, tool: &str, args: Value, id: &str) -> Value {
        let http = self.endpoints.get(own).unwrap();
        let since = Instant::now();
        let mut backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(500));
        loop {
            match http.call_as(&caller(own), tool, args.clone(), Some(id)).await {
                Ok(answer) => return answer,
                Err(failed) if failed.is_retryable() && since.elapsed() < RETRY_TIMEOUT => {
                    sleep(backoff.next()).await;
                }
                Err(failed) => panic!("c-{own}: {tool} {id}: {failed}"),
            }
        }
    }

    async fn send(&self, own: usize, to: usize, id: &str) {
        let count = self.sent.borrow().get(&(own, to)).copied().unwrap_or_default();
        let message = json!({"to": caller(to).id(), "text": format!("{own} {count}")});
        if self.call(own, "send", message, id).await["state"] == "queued-local" {
            self.queued.set(self.queued.get() + 1);
        }
        self.sent.borrow_mut().insert((own, to), count + 1);
    }

    async fn receive(&self, own: usize, id: &str) {
        let answer = self.call(own, "read", json!({}), id).await;
        // Without a majority, the same messages come again as long as they are unread.
        if answer.get("cursorMoved").is_none() {
            self.record(own, &answer, id);
        }
    }

    /// Records the messages that a conversation read. A repeat must be marked `again`.
    fn record(&self, own: usize, answer: &Value, id: &str) {
        let mut read = self.read.borrow_mut();
        let mut seen = self.seen.borrow_mut();
        for message in answer["messages"].as_array().unwrap() {
            let words = text(&message["text"]);
            let parts: Vec<usize> = words.split(' ').map(|part| part.parse().unwrap()).collect();
            let numbers = read.entry((parts[0], own)).or_default();
            let now = format!("{id}: {message}");
            let first = seen.entry((parts[0], own, parts[1])).or_insert_with(|| now.clone());
            if numbers.contains(&parts[1]) {
                assert!(message.get("again").is_some(), "c-{own} read twice: {first}, then {now}");
            } else {
                numbers.push(parts[1]);
            }
        }
    }

    /// Describes the messages to a conversation that it has not read yet.
    fn missing(&self, own: usize) -> Vec<String> {
        let sent = self.sent.borrow();
        let read = self.read.borrow();
        let came = |way| read.get(way).map_or(0, Vec::len);
        let late = sent.iter().filter(|(way, count)| way.1 == own && came(way) < **count);
        late.map(|(way, count)| format!("{way:?}: {} of {count}", came(way))).collect()
    }

    /// Lets each conversation write to all others in turn, and read their messages.
    pub(super) async fn run(&self, stop: &CancellationToken) {
        join_all((0..self.endpoints.permanent).map(|own| self.converse(own, stop))).await;
    }

    async fn converse(&self, own: usize, stop: &CancellationToken) {
        let all = self.endpoints.permanent;
        for round in 0..MESSAGES_MAX {
            if stop.is_cancelled() {
                break;
            }
            self.send(own, (own + 1 + round % (all - 1)) % all, &format!("s-{round}")).await;
            self.receive(own, &format!("r-{round}")).await;
            stop.run_until_cancelled(sleep(self.pause)).await;
        }
    }

    /// Reads the remaining messages, and checks that each arrived once and in order.
    pub(super) async fn verify(&self) {
        for own in 0..self.endpoints.permanent {
            let since = Instant::now();
            for round in MESSAGES_MAX.. {
                self.receive(own, &format!("r-{round}")).await;
                let missing = self.missing(own);
                if missing.is_empty() {
                    break;
                }
                assert!(since.elapsed() < TIMEOUT, "messages are lost: {missing:?}");
                sleep(PAUSE_MIN).await;
            }
        }
        let sent = self.sent.borrow();
        let read = self.read.borrow();
        for (way, numbers) in &*read {
            let expected: Vec<usize> = (0..sent[way]).collect();
            assert_eq!(*numbers, expected, "{way:?}: each once, and in order");
        }
        let sent = sent.values().sum::<usize>();
        let queued = self.queued.get();
        eprintln!("direct messages: {sent}, of which {queued} were queued; each was read once");
    }
}
