//! Bots talk while nodes, links and their own calls fail, and only what they have seen is judged.
//!
//! Each bot follows the guide: it waits in `read`, names its last message, answers questions and
//! takes its turns. `NEXUS_TEST_MESSAGES` sets the number of messages, and `NEXUS_TEST_SEED`
//! repeats the choices of a run.

mod client;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use nexus_tests::api::tokens;
use nexus_tests::process::{Node, TIMEOUT, start_voters, text};
use nexus_tests::random::{Rng, env_number};
use nexus_tests::udp_proxy::UdpProxy;
use nexus_tests::wait;
use serde_json::{Value, json};

use self::client::{Client, Route};

const BOTS: [&str; 6] = ["stdio-a", "http-b", "token-c", "http-d", "token-e", "stdio-f"];
const MESSAGES_DEFAULT: u64 = 900;
/// The bounds of the number of rounds. Each has a meeting, and a fault of a node or its links.
const ROUNDS_MIN: u64 = 3;
const ROUNDS_MAX: u64 = 60;
/// The most messages that are on their way. More would only fill the inboxes.
const UNSEEN_MAX: usize = 60;

/// Everything that the bots have been told.
#[derive(Default)]
struct Record {
    /// The messages that a node has accepted and their recipient has not seen, with that recipient.
    unseen: RefCell<BTreeSet<(String, String)>>,
    seen: RefCell<BTreeSet<(String, String)>>,
    /// The questions whose asker has no answer, with that asker.
    unanswered: RefCell<BTreeSet<(String, String)>>,
    accepted: Cell<u64>,
    repeats: Cell<u64>,
    decided: Cell<u64>,
    may_send: Cell<bool>,
    has_ended: Cell<bool>,
}

struct Bot<'a> {
    name: &'static str,
    client: Client,
    record: &'a Record,
    confirm: String,
    /// The number of its last message, and of the last one that it has seen from each sender.
    sent: u64,
    newest: BTreeMap<String, u64>,
}

impl Bot<'_> {
    /// Repeats a write under one key until it has an outcome.
    async fn write(&mut self, tool: &str, input: &Value) -> Result<Value, String> {
        let key = format!("{}-{}", self.name, self.client.rng.below(u64::MAX));
        let passing = ["no_quorum", "unknown_outcome", "node_unreachable", "retry"];
        loop {
            match self.client.call(tool, input, Some(&key)).await {
                Some(Err(error)) if !passing.iter().any(|it| error.contains(it)) => {
                    return Err(error);
                }
                Some(Ok(result)) => return Ok(result),
                Some(Err(_)) | None => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }

    /// Sends a message whose text begins with this bot's name and next number.
    async fn send(&mut self, to: &str, tool: &str, mut input: Value, rest: &str) {
        self.sent += 1;
        let words = format!("{} {} {rest}", self.name, self.sent);
        input["text"] = words.as_str().into();
        self.record.unseen.borrow_mut().insert((to.to_owned(), words.clone()));
        if rest == "asks?" {
            self.record
                .unanswered
                .borrow_mut()
                .insert((self.name.to_owned(), self.sent.to_string()));
        }
        self.write(tool, &input).await.unwrap_or_else(|error| panic!("{words}: {error}"));
        self.record.accepted.set(self.record.accepted.get() + 1);
    }

    async fn handle(&mut self, message: &Value) {
        self.confirm = text(&message["messageId"]);
        let words = text(&message["text"]);
        let [from, number, rest] = words.splitn(3, ' ').collect::<Vec<_>>()[..] else { return };
        if !BOTS.contains(&from) || number.parse::<u64>().is_err() {
            return;
        }

        let key = (self.name.to_owned(), words.clone());
        if !self.record.seen.borrow_mut().insert(key.clone()) {
            assert_eq!(message["again"], true, "{} got an unmarked repeat: {message}", self.name);
            self.record.repeats.set(self.record.repeats.get() + 1);
            return;
        }
        assert!(self.record.unseen.borrow_mut().remove(&key), "{} got {message}", self.name);
        let before = self.newest.insert(from.to_owned(), number.parse().unwrap());
        assert!(before < number.parse().ok(), "{} got {message} after {before:?}", self.name);

        if let Some(question) = rest.strip_prefix("answers ") {
            let key = (self.name.to_owned(), question.to_owned());
            assert!(self.record.unanswered.borrow_mut().remove(&key), "{key:?} got {message}");
        }
        assert_eq!(message["isQuestion"] == true, rest == "asks?", "{message}");
        if rest == "asks?" {
            let input = json!({"messageId": message["messageId"]});
            self.send(from, "reply", input, &format!("answers {number}")).await;
        }
    }

    /// Takes a turn. The meeting may have moved on meanwhile, and refuse it.
    async fn take_turn(&mut self, turn: &Value) {
        let meeting = &turn["meetingId"];
        let (tool, input) = if turn["step"] == "stance" {
            (
                "stance",
                json!({"meetingId": meeting, "messageId": turn["draftId"], "stance": "endorse"}),
            )
        } else {
            let is_draft = turn["step"] == "draft";
            ("send_message", json!({"meetingId": meeting, "message": "REST.", "draft": is_draft}))
        };
        drop(self.write(tool, &input).await);
    }

    async fn run(&mut self) {
        while !self.record.has_ended.get() {
            let to = BOTS[usize::try_from(self.client.rng.below(6)).unwrap()];
            let has_room = self.record.unseen.borrow().len() < UNSEEN_MAX;
            let sends = self.record.may_send.get() && has_room;
            if sends && to != self.name {
                let rest = if self.client.rng.below(2) == 0 { "asks?" } else { "says." };
                self.send(to, "send", json!({"to": to}), rest).await;
            }

            let waits = !sends || self.client.rng.below(4) == 0;
            let input = json!({"confirm": self.confirm, "waitSeconds": u8::from(waits)});
            let Some(news) = self.client.read("read", &input).await else {
                tokio::time::sleep(Duration::from_millis(10)).await;
                continue;
            };
            for message in news["messages"].as_array().unwrap() {
                self.handle(message).await;
            }
            for turn in news["turns"].as_array().into_iter().flatten() {
                self.take_turn(turn).await;
            }
        }
    }
}

async fn route(name: &str, node: &Node) -> Route {
    if name.starts_with("http") {
        return Route::Http(node.data().to_owned());
    }
    let mut command = node.command(&["mcp"]);
    if name.starts_with("token") {
        let made = node.http().post("/api/tokens", &json!({"name": name})).await.unwrap();
        command.env("NEXUS_URL", tokens::url_of(&made).expose());
    } else {
        command.args(["--id", name]);
    }
    Route::Stdio(Box::new(command))
}

/// Holds a meeting of all bots, and makes a node fail in it.
async fn meet_and_fail(nodes: &mut [Node; 3], links: &UdpProxy, rng: &mut Rng, record: &Record) {
    let at = usize::try_from(rng.below(3)).unwrap();
    let topic = format!("Meeting {}", record.decided.get());
    let start = ["meeting", "start", &topic, "--with", &BOTS.join(","), "--question", "REST?"];
    let started = nodes[at].nexus(&[&start[..], &["--json"]].concat()).await.success().json();

    // Long enough for an election, and sometimes for the outbox.
    let outage = Duration::from_millis(500 + rng.below(6_000));
    match record.decided.get() % ROUNDS_MIN {
        0 => {
            nodes[at].kill();
            tokio::time::sleep(outage).await;
            nodes[at].start(&[]).await;
        }
        1 => {
            nodes[at].freeze();
            tokio::time::sleep(outage).await;
            nodes[at].thaw();
        }
        _ => {
            links.isolate(at);
            tokio::time::sleep(outage * 2).await;
            links.heal();
        }
    }

    let id = text(&started["meetingId"]);
    let followed = nodes[(at + 1) % 3].nexus(&["meeting", "follow", &id]).await.success();
    assert!(followed.stdout.contains("REST."), "{followed}");
    record.decided.set(record.decided.get() + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_message_reaches_its_reader_despite_faults() {
    let (mut rng, seed) = Rng::seeded();
    eprintln!("NEXUS_TEST_SEED={seed}");
    let wanted = env_number("NEXUS_TEST_MESSAGES").unwrap_or(MESSAGES_DEFAULT);
    let rounds = (wanted / 300).clamp(ROUNDS_MIN, ROUNDS_MAX);
    let links = UdpProxy::new(3);
    let nodes = [(0, "desk"), (1, "lap"), (2, "mini")];
    let mut nodes = start_voters(nodes.map(|(at, name)| Node::with(name, links.setup(at)))).await;
    let record = Record::default();

    let mut bots = Vec::new();
    for (at, name) in BOTS.into_iter().enumerate() {
        let client = Client::new(name, route(name, &nodes[at % 3]).await, Rng(rng.below(u64::MAX)));
        let confirm = "none".to_owned();
        let mut bot =
            Bot { name, client, record: &record, confirm, sent: 0, newest: BTreeMap::new() };
        bot.write("peers", &json!({})).await.unwrap();
        bots.push(bot);
    }

    let direct = async {
        record.may_send.set(true);
        for round in 1..=rounds {
            meet_and_fail(&mut nodes, &links, &mut rng, &record).await;
            while record.accepted.get() < wanted * round / rounds {
                let before = record.accepted.get();
                wait::until("the next message", TIMEOUT, async || {
                    let has_more = record.accepted.get() > before;
                    if has_more { Ok(()) } else { Err(format!("{:?}", record.unseen)) }
                })
                .await;
            }
        }

        record.may_send.set(false);
        wait::until("every message and every answer", TIMEOUT, async || {
            let missing = (record.unseen.borrow().clone(), record.unanswered.borrow().clone());
            if missing.0.is_empty() && missing.1.is_empty() {
                Ok(())
            } else {
                Err(format!("{missing:?}"))
            }
        })
        .await;
        record.has_ended.set(true);
    };
    tokio::join!(Box::pin(direct), join_all(bots.iter_mut().map(Bot::run)));

    let lost: u64 = bots.iter().map(|bot| bot.client.faults).sum();
    let Record { accepted, repeats, decided, .. } = &record;
    eprintln!(
        "{} messages, {lost} lost results, {} repeats, {} meetings",
        accepted.get(),
        repeats.get(),
        decided.get()
    );
    assert!(lost > 0);
}
