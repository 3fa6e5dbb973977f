//! Talks with the server that Codex's terminals share, about more than one turn.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::{Value, json};

use super::super::said::text_at;
use super::super::{Decision, Said, Talk, Wish};
use super::asks::Asks;

/// The numbers of the first two requests; those about threads follow.
const GREETING: u64 = 1;
const QUESTION: u64 = 2;

/// Returns the first request.
pub(super) fn greeting() -> String {
    let version = env!("CARGO_PKG_VERSION");
    let us = json!({
        "clientInfo": {"name": "nexus", "title": "nexus", "version": version},
        // Without it, nobody can end the commands of a thread.
        "capabilities": {"experimentalApi": true},
    });
    json!({"id": GREETING, "method": "initialize", "params": us}).to_string()
}

/// Returns what follows it: a request.
fn question(method: &str, params: &Value) -> Vec<Said> {
    let hello = json!({"method": "initialized"});
    let question = json!({"id": QUESTION, "method": method, "params": params});
    [hello, question].map(|line| Said::Expects(line.to_string())).into()
}

/// One request; the threads that the answer names are told as sessions.
#[derive(Debug)]
pub(super) struct Once {
    method: &'static str,
    params: Value,
}

impl Once {
    pub(super) fn new(method: &'static str, params: Value) -> Self {
        Self { method, params }
    }
}

impl Talk for Once {
    fn begin(&mut self) -> Option<String> {
        Some(greeting())
    }

    fn hear(&mut self, line: &Value) -> Vec<Said> {
        match line.get("id").and_then(Value::as_u64) {
            Some(GREETING) => question(self.method, &self.params),
            Some(QUESTION) => {
                let open = threads(line).map(|id| Said::Session { id: id.to_owned(), model: None });
                let over = match line.get("error") {
                    Some(error) => Err(text_at(error, "/message").to_owned()),
                    None => Ok(String::new()),
                };
                open.chain([Said::Over(over)]).collect()
            }
            _ => Vec::new(),
        }
    }
}

fn threads(line: &Value) -> impl Iterator<Item = &str> {
    let threads = line.pointer("/result/data").and_then(Value::as_array);
    threads.into_iter().flatten().filter_map(Value::as_str)
}

/// Hears what the agents in all terminals wait for. The server tells everybody which threads wait,
/// and what for only to those who follow the thread; so it is followed for as long as it waits.
#[derive(Debug, Default)]
pub(super) struct Wishes {
    last_request: u64,
    /// The threads that wait, by the number of the request to follow them, with their folders.
    followed: BTreeMap<String, (u64, PathBuf)>,
    asks: Asks,
}

impl Wishes {
    fn request(&mut self, method: &str, params: &Value) -> Said {
        self.last_request = self.last_request.max(QUESTION) + 1;
        let request = json!({"id": self.last_request, "method": method, "params": params});
        Said::Expects(request.to_string())
    }

    /// Follows a thread that waits, and lets it go when it does not any more.
    fn note(&mut self, thread: &str, status: Option<&Value>) -> Option<Said> {
        let flags = status.and_then(|status| status.get("activeFlags")).and_then(Value::as_array);
        let waits = flags.is_some_and(|flags| !flags.is_empty());
        if waits == self.followed.contains_key(thread) {
            return None;
        }
        if !waits {
            self.followed.remove(thread);
            return Some(self.request("thread/unsubscribe", &json!({"threadId": thread})));
        }
        // The whole history of a long session exceeds the size limit of a message.
        let last_turn = json!({"limit": 1, "itemsView": "full"});
        let params =
            json!({"threadId": thread, "excludeTurns": true, "initialTurnsPage": last_turn});
        let said = self.request("thread/resume", &params);
        self.followed.insert(thread.to_owned(), (self.last_request, PathBuf::new()));
        Some(said)
    }

    fn answered(&mut self, id: u64, line: &Value) -> Vec<Said> {
        match id {
            GREETING => question("thread/loaded/list", &json!({})),
            QUESTION => {
                let threads: Vec<_> = threads(line).map(|id| json!({"threadId": id})).collect();
                threads.iter().map(|params| self.request("thread/read", params)).collect()
            }
            _ => {
                let Some(thread) = line.pointer("/result/thread") else { return Vec::new() };
                if let Some((_, folder)) = self.followed.values_mut().find(|(own, _)| *own == id) {
                    *folder = text_at(thread, "/cwd").into();
                    // What it wants to change was told before anybody here followed it.
                    let turn =
                        thread.get("turns").and_then(Value::as_array).and_then(|all| all.last());
                    let turn = line.pointer("/result/initialTurnsPage/data/0").or(turn);
                    let items = turn.and_then(|turn| turn.get("items")?.as_array());
                    let items = items.into_iter().flatten();
                    for item in items.filter(|item| text_at(item, "/status") == "inProgress") {
                        self.asks.note(Some(item));
                    }
                    return Vec::new();
                }
                self.note(text_at(thread, "/id"), thread.get("status")).into_iter().collect()
            }
        }
    }

    fn told(&mut self, method: &str, params: &Value) -> Option<Said> {
        let thread = text_at(params, "/threadId");
        match method {
            "thread/status/changed" => self.note(thread, params.get("status")),
            "item/started" => {
                self.asks.note(params.get("item"));
                None
            }
            "serverRequest/resolved" => {
                let id = params.get("requestId")?.to_string();
                self.asks.forget(&id).then_some(Said::Withdraws(id))
            }
            _ => None,
        }
    }
}

impl Talk for Wishes {
    fn begin(&mut self) -> Option<String> {
        Some(greeting())
    }

    fn hear(&mut self, line: &Value) -> Vec<Said> {
        let params = line.get("params").unwrap_or(&Value::Null);
        match (line.get("method").and_then(Value::as_str), line.get("id")) {
            (Some(method), Some(id)) => {
                let thread = text_at(params, "/threadId").to_owned();
                let folder = self.followed.get(&thread).map(|(_, folder)| folder.clone());
                // What nexus cannot answer, a terminal does.
                let Said::Asks(wish) = self.asks.ask(id, method, params) else { return Vec::new() };
                vec![Said::Asks(Wish { place: Some((thread, folder.unwrap_or_default())), ..wish })]
            }
            (Some(method), None) => {
                let mut said = Vec::from_iter(self.told(method, params));
                // Of a thread that was let go, nobody tells that its requests were answered.
                let thread = text_at(params, "/threadId");
                if !self.followed.contains_key(thread) {
                    said.extend(self.asks.forget_of(thread).into_iter().map(Said::Withdraws));
                }
                said
            }
            (None, id) => {
                id.and_then(Value::as_u64).map(|id| self.answered(id, line)).unwrap_or_default()
            }
        }
    }

    fn answer(&mut self, id: &str, decision: &Decision) -> Option<String> {
        self.asks.answer(id, decision)
    }
}
