//! A client that makes the requests of 0xAgent's transport.

use std::cell::Cell;

use serde_json::{Value, json};

use super::Endpoint;
use crate::call::Caller;
use crate::process::{TIMEOUT, text};
use crate::wait;

/// The token of the bus.
pub const TOKEN: &str = "open-sesame";

/// A status and a body. The status is 0 if no answer came.
pub type Answer = (u16, Value);

/// Returns an error response of the bus.
pub fn error(status: u16, text: &str) -> Answer {
    (status, json!({"error": text}))
}

/// Returns the body of a response that must be a success.
#[track_caller]
pub fn ok_body((status, body): Answer) -> Value {
    assert_eq!(status, 200, "{body}");
    body
}

/// Returns the settings of a node that serves the bus.
pub fn settings(address: &str, token: Option<&str>) -> Value {
    json!({"timing": "wired", "rateLimit": 0, "bus": address, "busToken": token})
}

/// Calls a tool as a person.
pub async fn person_call(node: &Endpoint, tool: &str, args: Value) -> Value {
    let pat = Caller::Other("person:pat".to_owned());
    node.http().call_as(&pat, tool, args, None).await.unwrap()
}

/// Posts a message to a room as a person.
pub async fn post_as_person(node: &Endpoint, room: &str, text: &str) {
    person_call(node, "send_message", json!({"meetingId": room, "message": text})).await;
}

/// Sends a request, and returns the response.
pub async fn answer(request: reqwest::RequestBuilder) -> Answer {
    let whole = async {
        let response = request.send().await?;
        Ok((response.status().as_u16(), response.json().await?))
    };
    whole.await.unwrap_or_else(|error: reqwest::Error| (0, error.to_string().into()))
}

/// A client of one node's bus.
#[derive(Debug, Clone)]
pub struct Bus {
    /// `http://ADDRESS:PORT`.
    pub url: String,
    /// The token that requests carry.
    pub token: &'static str,
    /// The HTTP client.
    pub http: reqwest::Client,
}

impl Bus {
    /// Waits until the node's log names the address of its bus.
    pub async fn of(node: &Endpoint, read_log: impl Fn() -> String) -> Self {
        let url = wait::until("the address of the bus", TIMEOUT, async || {
            let log = read_log();
            let rest = log.split_once("the bus is served at ").and_then(|it| it.1.split_once('\n'));
            rest.map(|(url, _)| url.to_owned()).ok_or(log)
        });
        Self { url: url.await, token: TOKEN, http: node.http().client().clone() }
    }

    /// Sends a GET request.
    pub async fn get(&self, path: &str) -> Answer {
        answer(self.http.get(format!("{}{path}", self.url)).header("x-bus-token", self.token)).await
    }

    /// Sends a POST request.
    pub async fn post(&self, path: &str, body: Value) -> Answer {
        let request = self.http.post(format!("{}{path}", self.url)).json(&body);
        answer(request.header("x-bus-token", self.token)).await
    }

    /// Starts an agent: its first heartbeat, and its greeting.
    pub async fn connect(&self, id: &str, channel: &str) -> Agent {
        let id = id.to_owned();
        let channel = channel.to_owned();
        let agent = Agent { bus: self.clone(), id, channel, count: Cell::new(0) };
        agent.heartbeat().await;
        let greeting = json!({"online": true, "agent": agent.id, "host": "h"});
        ok_body(self.send(&agent.envelope("event", "broadcast", greeting)).await);
        agent
    }

    /// Relays or broadcasts an envelope.
    pub async fn send(&self, envelope: &Value) -> Answer {
        let path = if envelope["to"] == "broadcast" { "/broadcast" } else { "/relay" };
        self.post(path, envelope.clone()).await
    }
}

/// An agent on the bus.
#[derive(Debug)]
pub struct Agent {
    bus: Bus,
    /// The agent's id.
    pub id: String,
    channel: String,
    /// The number of envelopes that the agent has made.
    pub count: Cell<u32>,
}

impl Agent {
    /// Registers the agent, and joins its channel.
    pub async fn heartbeat(&self) {
        let own = json!({"agentId": self.id, "url": "http://127.0.0.1:0", "card": {"os": "linux"}});
        assert_eq!(ok_body(self.bus.post("/register", own).await), json!({"ok": true}));
        let home = json!({"channel": self.channel, "agentId": self.id});
        ok_body(self.bus.post("/channels/create", home).await);
    }

    /// Returns a new envelope from this agent.
    pub fn envelope(&self, kind: &str, to: &str, payload: Value) -> Value {
        let id =
            format!("{}-1700000000000-{:07}", self.id, self.count.replace(self.count.get() + 1));
        let mut envelope = json!({"id": id, "type": kind, "from": self.id, "to": to,
            "payload": payload, "timestamp": 1_700_000_000_000_u64, "channel": self.channel});
        if kind == "request" {
            envelope["correlationId"] = id.into();
        }
        envelope
    }

    /// Returns a chat message for the channel.
    pub fn line(&self, text: &str) -> Value {
        self.envelope("event", "broadcast", json!({"kind": "chat", "text": text}))
    }

    /// Broadcasts a chat message.
    pub async fn say(&self, text: &str) -> Answer {
        self.bus.send(&self.line(text)).await
    }

    /// Answers a request.
    pub async fn reply(&self, request: &Value, payload: Value) -> Answer {
        assert_eq!(request["type"], "request", "{request}");
        let mut response = self.envelope("response", &text(&request["from"]), payload);
        response["correlationId"] = request["correlationId"].clone();
        self.bus.send(&response).await
    }

    /// Returns the envelopes that wait for this agent.
    pub async fn poll(&self) -> Vec<Value> {
        let answer = ok_body(self.bus.get(&format!("/poll?agentId={}", self.id)).await);
        answer["messages"].as_array().unwrap().clone()
    }

    /// Polls until something comes, which has to be one envelope.
    pub async fn next(&self) -> Value {
        let some = async || Some(self.poll().await).filter(|it| !it.is_empty()).ok_or("nothing");
        let mut all = wait::until("an envelope", TIMEOUT, some).await;
        assert_eq!(all.len(), 1, "{all:#?}");
        all.remove(0)
    }
}
