//! Clients on every machine that record a history: meetings are its lists, and documents are its
//! registers. Calls time out early, and are sometimes retried on another node under the same
//! request id.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use nexus_history::{History, Op, Outcome, Value as Returned};
use nexus_rt::{CancellationToken, Clock as _, SystemClock};
use nexus_tests::call::{CallError, Caller};
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::random::Rng;
use nexus_tests::wait;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use super::machines::Endpoints;
use super::{pick, sleep_up_to};

const CLIENTS_PER_MACHINE: usize = 2;
/// The longest pause between two operations of a client.
const PAUSE_MILLIS_MAX: u64 = 300;
/// The timeouts of calls. Short ones leave unknown outcomes, and send a frozen node reads that
/// began after newer writes. The long one waits for stale reads and queued messages.
const CALL_TIMEOUT_MILLIS: [u64; 3] = [500, 1_500, 6_000];
/// The operations after which a client takes a new identity: each has 1,000 request ids a day.
const OPERATIONS_PER_CALLER: u64 = 500;
/// The time after which the clients move to the next meeting and document.
const KEY_SECONDS: u64 = 30;
/// The tolerance for `asOf`, which a node computes from two clocks that it reads in turn.
const CLOCK_SLACK_MILLIS: u64 = 50;
const CHECK_TIMEOUT: Duration = Duration::from_secs(600);

/// The state of a meeting or document. The version is the number of messages, or the time of the
/// last write; both only grow.
#[derive(Debug, Clone, Copy)]
struct Content {
    version: u64,
    value: Option<u64>,
}

/// The facts that the history does not cover. Keys are the ids of meetings and documents.
#[derive(Default)]
struct Evidence {
    /// Key, version → the value that clients saw, also in stale reads.
    values: BTreeMap<(String, u64), u64>,
    /// Key → the versions that were confirmed, each with the time of the response.
    confirmed: BTreeMap<String, Vec<(u64, u64)>>,
    /// The key, version and `asOf` of each stale read that had a time.
    stale: Vec<(String, u64, u64)>,
    /// Meeting → the messages that were acknowledged, or queued on a permanent member.
    promised: BTreeMap<String, BTreeSet<u64>>,
    /// The messages that were definitely refused.
    refused: BTreeSet<u64>,
    queued: usize,
}

impl Evidence {
    /// Records the content that a response showed. Returns false if the response is stale.
    fn record(&mut self, key: &str, content: Content, result: &Value) -> bool {
        let Content { version, value } = content;
        if let Some(value) = value {
            let first = *self.values.entry((key.to_owned(), version)).or_insert(value);
            assert_eq!(first, value, "version {version} of {key} has two values");
        }
        let is_current = result["stale"] != true;
        if is_current {
            let now = SystemClock.wall_millis();
            self.confirmed.entry(key.to_owned()).or_default().push((version, now));
        } else if let Some(as_of) = millis(&text(&result["asOf"])) {
            // After a crash, `asOf` says that the time is unknown.
            self.stale.push((key.to_owned(), version, as_of));
        }
        is_current
    }

    /// Checks that each stale read contains everything that was confirmed before its `asOf`.
    fn check_stale_reads(&self) {
        for (key, seen, as_of) in &self.stale {
            for (version, at) in self.confirmed.get(key).into_iter().flatten() {
                assert!(
                    version <= seen || at + CLOCK_SLACK_MILLIS >= *as_of,
                    "a stale read of {key} has version {seen} as of {as_of}, but version \
                     {version} was confirmed at {at}"
                );
            }
        }
    }

    /// Checks the final messages of a meeting against everything that clients were told.
    fn check_meeting(&self, meeting: &str, messages: &[u64]) {
        let mut distinct = BTreeSet::new();
        for value in messages {
            assert!(distinct.insert(value), "{meeting} has message {value} twice");
            assert!(!self.refused.contains(value), "{meeting} has the refused message {value}");
        }
        let versions = (meeting.to_owned(), 0)..(meeting.to_owned(), u64::MAX);
        for ((_, position), value) in self.values.range(versions) {
            let stored = messages.get(usize::try_from(position - 1).unwrap());
            assert_eq!(stored, Some(value), "message {position} of {meeting} has changed");
        }
    }
}

/// Parses a timestamp into milliseconds since 1970.
fn millis(timestamp: &str) -> Option<u64> {
    u64::try_from(timestamp.parse::<jiff::Timestamp>().ok()?.as_millisecond()).ok()
}

fn number(value: &Value) -> u64 {
    text(value).parse().unwrap()
}

/// The state that all clients share.
pub(super) struct Workload {
    endpoints: Endpoints,
    meetings: Vec<String>,
    since: Instant,
    history: History,
    evidence: RefCell<Evidence>,
    last_value: Cell<u64>,
}

impl Workload {
    /// Starts enough meetings for a run of this duration.
    pub(super) async fn new(endpoints: Endpoints, duration: Duration) -> Self {
        let mut workload = Self {
            endpoints,
            meetings: Vec::new(),
            since: Instant::now(),
            history: History::default(),
            evidence: RefCell::default(),
            last_value: Cell::new(0),
        };
        for index in 0..duration.as_secs() / KEY_SECONDS + 3 {
            let args = json!({"topic": format!("list {index}")});
            let request = format!("m-{index}");
            let meeting = workload.call_until_current("start_meeting", args, Some(&request)).await;
            workload.meetings.push(text(&meeting["meetingId"]));
        }
        workload
    }

    async fn call_until_current(&self, tool: &str, args: Value, request: Option<&str>) -> Value {
        let http = self.endpoints.get(0).unwrap();
        let caller = Caller::Codex("host".to_owned());
        wait::until(tool, TIMEOUT, async || {
            let result = http.call_as(&caller, tool, args.clone(), request).await;
            let result = result.map_err(|error| error.to_string())?;
            if result["stale"] == true { Err(result.to_string()) } else { Ok(result) }
        })
        .await
    }

    /// Runs the clients until `stop` is cancelled.
    pub(super) async fn run(&self, mut rng: Rng, stop: &CancellationToken) {
        let clients = (0..self.endpoints.machines() * CLIENTS_PER_MACHINE)
            .map(|index| Client::new(self, index, Rng(rng.below(u64::MAX))).run(stop));
        join_all(clients).await;
    }

    /// Returns all messages of a meeting.
    async fn messages(&self, meeting: &str) -> Vec<u64> {
        let mut all = Vec::new();
        loop {
            let args = json!({"meetingId": meeting, "afterId": all.len(), "count": 500});
            let page = self.call_until_current("read_messages", args, None).await;
            let page = page["messages"].as_array().unwrap();
            if page.is_empty() {
                return all;
            }
            all.extend(page.iter().map(|message| number(&message["text"])));
        }
    }

    /// Reads every key a last time, and checks all results. The faults must have ended.
    pub(super) async fn verify(&self) {
        let counts = self.history.counts();
        eprintln!("operations: {counts:?}");
        assert!(counts.done > 0, "no operation succeeded");
        let mut reader = Client::new(self, 0, Rng(0));
        for (index, meeting) in self.meetings.iter().enumerate() {
            let promised = self.evidence.borrow().promised.get(meeting).cloned();
            let promised = promised.unwrap_or_default();
            let messages = wait::until("every promised message", TIMEOUT, async || {
                let messages = self.messages(meeting).await;
                let lost: Vec<_> = promised.iter().filter(|it| !messages.contains(it)).collect();
                if lost.is_empty() { Ok(messages) } else { Err(format!("{meeting}: {lost:?}")) }
            })
            .await;
            self.evidence.borrow().check_meeting(meeting, &messages);
            wait::until("the last reads", TIMEOUT, async || {
                let is_done =
                    reader.read_list(meeting).await && reader.read(&document(index)).await;
                is_done.then_some(()).ok_or("no current result")
            })
            .await;
        }
        let evidence = self.evidence.borrow();
        evidence.check_stale_reads();
        self.history.check(CHECK_TIMEOUT).unwrap();
        let stale = evidence.stale.len();
        let queued = evidence.queued;
        eprintln!("linearizable; {stale} stale reads were honest; {queued} posts were queued");
    }
}

fn document(index: usize) -> String {
    format!("register-{index}")
}

/// Returns whether this is the refusal that a removed machine gets for its writes.
fn is_not_allowed(error: &CallError) -> bool {
    matches!(error, CallError::Refused { body, .. } if body["details"]["reason"] == "not_allowed")
}

/// The end of a call and its retries.
enum Reply {
    /// The result, and the machine that returned it.
    Result(Value, usize),
    /// An error that a retry would not change.
    Refused(CallError),
    /// No attempt got either.
    Failed(Outcome),
}

struct Client<'a> {
    workload: &'a Workload,
    id: u32,
    machine: usize,
    rng: Rng,
    calls: u64,
    /// The document, value and `lastUpdated` of the last read, for a compare-and-set.
    last_read: Option<(String, u64, String)>,
}

impl<'a> Client<'a> {
    fn new(workload: &'a Workload, index: usize, rng: Rng) -> Self {
        let id = u32::try_from(index).unwrap();
        let machine = index / CLIENTS_PER_MACHINE;
        Self { workload, id, machine, rng, calls: 0, last_read: None }
    }

    async fn run(mut self, stop: &CancellationToken) {
        let Workload { endpoints, meetings, since, .. } = self.workload;
        while !stop.is_cancelled() {
            sleep_up_to(&mut self.rng, PAUSE_MILLIS_MAX).await;
            if endpoints.get(self.machine).is_none() {
                continue;
            }
            let period = usize::try_from(since.elapsed().as_secs() / KEY_SECONDS).unwrap();
            let index = period % meetings.len();
            match self.rng.below(7) {
                0 | 1 => self.append(&meetings[index]).await,
                2 => _ = self.read_list(&meetings[index]).await,
                3 => self.write(&document(index)).await,
                4 | 5 if self.last_read.is_some() => self.compare_and_set().await,
                _ => _ = self.read(&document(index)).await,
            }
        }
    }

    fn next_value(&self) -> u64 {
        let value = self.workload.last_value.get() + 1;
        self.workload.last_value.set(value);
        value
    }

    /// Calls a tool on the client's machine, and up to twice more on permanent members. The value
    /// of a write is also its request id.
    async fn call(&mut self, tool: &str, args: Value, value: Option<u64>) -> Reply {
        self.calls += 1;
        let caller = format!("client-{}-{}", self.id, self.calls / OPERATIONS_PER_CALLER);
        let caller = Caller::Codex(caller);
        let request = value.map(|value| format!("w-{value}"));
        let endpoints = &self.workload.endpoints;
        let mut machine = self.machine;
        let mut outcome = Outcome::NoEffect;
        for _ in 0..=self.rng.below(3) {
            let Some(http) = endpoints.get(machine) else { break };
            let limit = CALL_TIMEOUT_MILLIS[pick(&mut self.rng, CALL_TIMEOUT_MILLIS.len())];
            let call = http.call_as(&caller, tool, args.clone(), request.as_deref());
            match timeout(Duration::from_millis(limit), call).await {
                Ok(Ok(result)) => return Reply::Result(result, machine),
                // The guest may have sent the write once before it was removed.
                Ok(Err(error)) if machine >= endpoints.permanent && is_not_allowed(&error) => {
                    if value.is_some() {
                        outcome = Outcome::Unknown;
                    }
                }
                Ok(Err(error)) if !error.is_retryable() => return Reply::Refused(error),
                Ok(Err(error)) if error.is_definite() || value.is_none() => {}
                Err(_) if value.is_none() => {}
                Ok(Err(_)) | Err(_) => outcome = Outcome::Unknown,
            }
            machine = pick(&mut self.rng, endpoints.permanent);
        }
        Reply::Failed(outcome)
    }

    async fn append(&mut self, meeting: &str) {
        let value = self.next_value();
        let workload = self.workload;
        let pending = workload.history.begin(self.id, Op::Append { list: meeting.into(), value });
        let args = json!({"meetingId": meeting, "message": value.to_string()});
        let reply = self.call("send_message", args, Some(value)).await;
        let mut evidence = workload.evidence.borrow_mut();
        let (outcome, is_promised) = match reply {
            Reply::Result(result, machine) if result["state"] == "queued-local" => {
                evidence.queued += 1;
                // A guest's queue leaves with the guest.
                (Outcome::Unknown, machine < workload.endpoints.permanent)
            }
            Reply::Result(result, _) => {
                let version = result["messageId"].as_u64().unwrap();
                evidence.record(meeting, Content { version, value: Some(value) }, &result);
                (Outcome::Done(Returned::Position(version)), true)
            }
            Reply::Refused(error) => panic!("post {value} to {meeting}: {error}"),
            Reply::Failed(outcome) => (outcome, false),
        };
        if is_promised {
            evidence.promised.entry(meeting.to_owned()).or_default().insert(value);
        } else if outcome == Outcome::NoEffect {
            evidence.refused.insert(value);
        }
        pending.end(outcome);
    }

    /// Reads the last message of a meeting. Returns whether the result was current.
    async fn read_list(&mut self, meeting: &str) -> bool {
        let pending = self.workload.history.begin(self.id, Op::ReadList { list: meeting.into() });
        let args = json!({"meetingId": meeting, "latest": true, "count": 1});
        let tail = match self.call("read_messages", args, None).await {
            Reply::Result(result, _) => {
                let message = result["messages"].get(0);
                let length = message.map_or(0, |message| message["id"].as_u64().unwrap());
                let last = message.map(|message| number(&message["text"]));
                let content = Content { version: length, value: last };
                let is_current = self.record(meeting, content, &result);
                is_current.then_some(Returned::Tail { length, last })
            }
            Reply::Refused(error) => panic!("read {meeting}: {error}"),
            Reply::Failed(_) => None,
        };
        pending.end(tail.map_or(Outcome::NoEffect, Outcome::Done));
        tail.is_some()
    }

    /// Reads a document. Returns whether the result was current.
    async fn read(&mut self, key: &str) -> bool {
        let pending = self.workload.history.begin(self.id, Op::Read { key: key.into() });
        let register = match self.call("get_global_doc", json!({"docId": key}), None).await {
            Reply::Result(result, _) => {
                let value = number(&result["content"]);
                let updated = text(&result["lastUpdated"]);
                let content = Content { version: millis(&updated).unwrap(), value: Some(value) };
                self.last_read = Some((key.to_owned(), value, updated));
                self.record(key, content, &result).then_some(Returned::Register(Some(value)))
            }
            Reply::Refused(error) if error.code() == "not_found" => Some(Returned::Register(None)),
            Reply::Refused(error) => panic!("read {key}: {error}"),
            Reply::Failed(_) => None,
        };
        pending.end(register.map_or(Outcome::NoEffect, Outcome::Done));
        register.is_some()
    }

    fn record(&self, key: &str, content: Content, result: &Value) -> bool {
        self.workload.evidence.borrow_mut().record(key, content, result)
    }

    async fn write(&mut self, key: &str) {
        let value = self.next_value();
        let pending = self.workload.history.begin(self.id, Op::Write { key: key.into(), value });
        let args = json!({"docId": key, "title": key, "content": value.to_string()});
        pending.end(match self.call("sync_global_doc", args, Some(value)).await {
            Reply::Result(..) => Outcome::Done(Returned::None),
            // Another client has written since this one last read the document.
            Reply::Refused(error) if error.code() == "conflict" => Outcome::NoEffect,
            Reply::Refused(error) => panic!("write {value} to {key}: {error}"),
            Reply::Failed(outcome) => outcome,
        });
    }

    /// Replaces the document that the client read last, unless it has changed since.
    async fn compare_and_set(&mut self) {
        let value = self.next_value();
        let (key, expected, updated) = self.last_read.take().unwrap();
        let op = Op::CompareAndSet { key: key.clone(), expected: Some(expected), value };
        let pending = self.workload.history.begin(self.id, op);
        let args = json!({
            "docId": key, "title": key, "content": value.to_string(), "expectedUpdatedAt": updated,
        });
        pending.end(match self.call("sync_global_doc", args, Some(value)).await {
            Reply::Result(..) => Outcome::Done(Returned::Swapped(true)),
            Reply::Refused(error) if error.code() == "conflict" => {
                Outcome::Done(Returned::Swapped(false))
            }
            Reply::Refused(error) => panic!("swap {expected} for {value} in {key}: {error}"),
            Reply::Failed(outcome) => outcome,
        });
    }
}
