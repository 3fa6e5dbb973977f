//! A client that makes the requests of 0xAgent's transport, and the nodes that it calls.

use std::cell::Cell;

use nexus_tests::call::Speaker;
use nexus_tests::process::{LIMIT, Node, Setup, text};
use nexus_tests::wait;
use serde_json::{Value, json};

pub(crate) const TOKEN: &str = "open-sesame";

/// A status and a body; 0 if no answer came.
pub(crate) type Answer = (u16, Value);

pub(crate) fn error(status: u16, text: &str) -> Answer {
    (status, json!({"error": text}))
}

#[track_caller]
pub(crate) fn good((status, body): Answer) -> Value {
    assert_eq!(status, 200, "{body}");
    body
}

pub(crate) fn node(name: &str, address: &str, token: Option<&str>) -> Node {
    let settings = json!({"timing": "wired", "rateLimit": 0, "bus": address, "busToken": token});
    Node::with(name, Setup { settings, ..Setup::default() })
}

pub(crate) async fn alone() -> (Node, Bus) {
    let mut node = node("one", "127.0.0.1:0", Some(TOKEN));
    node.start(&[]).await;
    let bus = Bus::of(&node).await;
    (node, bus)
}

/// Calls a tool as a person.
pub(crate) async fn person(node: &Node, tool: &str, args: Value) -> Value {
    let pat = Speaker::Other("person:pat".to_owned());
    node.http().call_as(&pat, tool, args, None).await.unwrap()
}

pub(crate) async fn person_says(node: &Node, room: &str, text: &str) {
    person(node, "send_message", json!({"meetingId": room, "message": text})).await;
}

pub(crate) async fn answer(request: reqwest::RequestBuilder) -> Answer {
    let whole = async {
        let response = request.send().await?;
        Ok((response.status().as_u16(), response.json().await?))
    };
    whole.await.unwrap_or_else(|error: reqwest::Error| (0, error.to_string().into()))
}

#[derive(Clone)]
pub(crate) struct Bus {
    pub(crate) url: String,
    pub(crate) token: &'static str,
    pub(crate) http: reqwest::Client,
}

impl Bus {
    pub(crate) async fn of(node: &Node) -> Self {
        let url = wait::until("the address of the bus", LIMIT, async || {
            let log = node.log();
            let rest = log.split_once("the bus is served at ").and_then(|it| it.1.split_once('\n'));
            rest.map(|(url, _)| url.to_owned()).ok_or(log)
        });
        Self { url: url.await, token: TOKEN, http: node.http().client().clone() }
    }

    pub(crate) async fn get(&self, path: &str) -> Answer {
        answer(self.http.get(format!("{}{path}", self.url)).header("x-bus-token", self.token)).await
    }

    pub(crate) async fn post(&self, path: &str, body: Value) -> Answer {
        let request = self.http.post(format!("{}{path}", self.url)).json(&body);
        answer(request.header("x-bus-token", self.token)).await
    }

    /// Starts an agent: its first heartbeat, and its greeting.
    pub(crate) async fn connect(&self, id: &str, channel: &str) -> Agent {
        let (id, channel) = (id.to_owned(), channel.to_owned());
        let agent = Agent { bus: self.clone(), id, channel, count: Cell::new(0) };
        agent.heartbeat().await;
        let greeting = json!({"online": true, "agent": agent.id, "host": "h"});
        good(self.send(&agent.envelope("event", "broadcast", greeting)).await);
        agent
    }

    pub(crate) async fn send(&self, envelope: &Value) -> Answer {
        let path = if envelope["to"] == "broadcast" { "/broadcast" } else { "/relay" };
        self.post(path, envelope.clone()).await
    }
}

pub(crate) struct Agent {
    bus: Bus,
    pub(crate) id: String,
    channel: String,
    /// How many envelopes it has made.
    pub(crate) count: Cell<u32>,
}

impl Agent {
    pub(crate) async fn heartbeat(&self) {
        let own = json!({"agentId": self.id, "url": "http://127.0.0.1:0", "card": {"os": "linux"}});
        assert_eq!(good(self.bus.post("/register", own).await), json!({"ok": true}));
        let home = json!({"channel": self.channel, "agentId": self.id});
        good(self.bus.post("/channels/create", home).await);
    }

    pub(crate) fn envelope(&self, kind: &str, to: &str, payload: Value) -> Value {
        let id =
            format!("{}-1700000000000-{:07}", self.id, self.count.replace(self.count.get() + 1));
        let mut envelope = json!({"id": id, "type": kind, "from": self.id, "to": to,
            "payload": payload, "timestamp": 1_700_000_000_000_u64, "channel": self.channel});
        if kind == "request" {
            envelope["correlationId"] = id.into();
        }
        envelope
    }

    pub(crate) fn line(&self, text: &str) -> Value {
        self.envelope("event", "broadcast", json!({"kind": "chat", "text": text}))
    }

    pub(crate) async fn say(&self, text: &str) -> Answer {
        self.bus.send(&self.line(text)).await
    }

    pub(crate) async fn reply(&self, request: &Value, payload: Value) -> Answer {
        assert_eq!(request["type"], "request", "{request}");
        let mut response = self.envelope("response", &text(&request["from"]), payload);
        response["correlationId"] = request["correlationId"].clone();
        self.bus.send(&response).await
    }

    pub(crate) async fn poll(&self) -> Vec<Value> {
        let answer = good(self.bus.get(&format!("/poll?agentId={}", self.id)).await);
        answer["messages"].as_array().unwrap().clone()
    }

    /// Polls until something comes, which has to be one envelope.
    pub(crate) async fn next(&self) -> Value {
        let some = async || Some(self.poll().await).filter(|it| !it.is_empty()).ok_or("nothing");
        let mut all = wait::until("an envelope", LIMIT, some).await;
        assert_eq!(all.len(), 1, "{all:#?}");
        all.remove(0)
    }
}
