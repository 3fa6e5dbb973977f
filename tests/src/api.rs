//! Calls of tools and routes that work on any running node, in a process of its own or in the
//! test's. The submodules have the calls of one family of tools each.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

pub mod bus;
pub mod delivery;
pub mod documents;
pub mod hooks;
pub mod mail;
pub mod mcp;
pub mod meetings;
pub mod projects;
pub mod tokens;

use std::time::Duration;

use serde_json::Value;

use crate::call::{CallError, Caller, Http};
use crate::process::{TIMEOUT, text};
use crate::wait;

/// A running node as its clients see it. Both kinds of test node dereference to it.
#[derive(Debug)]
pub struct Endpoint {
    pub(crate) name: String,
    pub(crate) http: Http,
}

impl Endpoint {
    /// Creates the endpoint of a node.
    pub fn new(name: &str, http: Http) -> Self {
        Self { name: name.to_owned(), http }
    }

    /// Returns the name that the node asked for.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the node's HTTP client.
    pub fn http(&self) -> &Http {
        &self.http
    }

    /// Returns the node's digests.
    pub async fn digest(&self) -> Value {
        let digest = self.http.get("/api/digest").await;
        digest.unwrap_or_else(|failed| panic!("digest of {}: {failed}", self.name))
    }

    /// Returns the digest of the user content.
    pub async fn content_digest(&self) -> String {
        text(&self.digest().await["now"]["content"])
    }
}

/// Waits until all nodes have the same digests, and returns the content digest.
///
/// # Panics
/// On timeout, with each node's digests.
pub async fn converge(nodes: &[&Endpoint], limit: Duration) -> String {
    wait::until("the same digests everywhere", limit, async || {
        let mut all = Vec::new();
        for node in nodes {
            match node.http.get("/api/digest").await {
                Ok(view) => all.push((node.name(), view["now"].clone())),
                Err(error) => return Err(format!("{}: {error}", node.name())),
            }
        }
        match all.as_slice() {
            [(_, first), rest @ ..] if rest.iter().all(|(_, other)| other == first) => {
                Ok(text(&first["content"]))
            }
            _ => Err(format!("{all:#?}")),
        }
    })
    .await
}

/// Returns a conversation of Codex as the caller.
pub fn codex(name: &str) -> Caller {
    Caller::Codex(name.to_owned())
}

/// Returns an instance as the caller.
pub fn instance(name: &str) -> Caller {
    Caller::Instance(name.to_owned())
}

/// Makes a call that must succeed, and returns its result.
pub async fn call(node: &Endpoint, by: &Caller, tool: &str, args: Value) -> Value {
    let answer = node.http().call_as(by, tool, args.clone(), None).await;
    answer.unwrap_or_else(|failed| {
        panic!("{tool} {:.500} on {}: {failed}", args.to_string(), node.name())
    })
}

/// Makes a call that must be refused, and returns the error's code and message.
pub async fn refused(node: &Endpoint, by: &Caller, tool: &str, args: Value) -> (String, String) {
    match node.http().call_as(by, tool, args.clone(), None).await {
        Err(CallError::Refused { body, .. }) => (text(&body["code"]), text(&body["error"])),
        other => panic!("{tool} {:.500} on {}: {other:?}", args.to_string(), node.name()),
    }
}

/// Returns the texts of the messages in a result.
pub fn texts(read: &Value) -> Vec<String> {
    read["messages"].as_array().unwrap().iter().map(|one| text(&one["text"])).collect()
}

/// Waits until a conversation is listed with this status.
pub async fn wait_for_status(node: &Endpoint, id: &str, status: &str) {
    wait::until(&format!("{id} {status}"), TIMEOUT, async || {
        let path = "/api/peers?includeOffline=true";
        let list = node.http().get(path).await.unwrap_or_default();
        let peers = list["peers"].as_array().cloned().unwrap_or_default();
        let is_so = |peer: &Value| peer["id"] == id && peer["status"] == status;
        if peers.iter().any(is_so) { Ok(()) } else { Err(list) }
    })
    .await;
}
